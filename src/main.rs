//! The `zkctl` binary. Everything happens in `cli`.

use zkctl_allocator as _;

fn main() -> std::process::ExitCode {
    zkctl::cli::main()
}
