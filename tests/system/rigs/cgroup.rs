//! A memory cgroup below the one that the test runs in.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

/// The directories `zkctl-test-PID-*` in `parent` whose process has ended.
pub(crate) fn left_by_aborted_runs(parent: &Path) -> Vec<PathBuf> {
    let is_left = |path: &Path| {
        let (pid, _) = path.file_name()?.to_str()?.strip_prefix("zkctl-test-")?.split_once('-')?;
        Some(!Path::new("/proc").join(pid).exists())
    };
    let paths = fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| is_left(path) == Some(true)).collect()
}

/// It must outlive its processes.
pub(crate) struct Cgroup {
    pub(crate) dir: PathBuf,
    pub(crate) is_v1: bool,
}

impl Cgroup {
    /// `None` if this machine does not let the test limit a cgroup.
    pub(crate) fn with_limit(mb: u64) -> Option<Cgroup> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let below = |marker: &str, root: &str| {
            own.lines().find_map(|line| Some(Path::new(root).join(line.split_once(marker)?.1)))
        };
        let cgroup =
            Cgroup::below(&below(":memory:/", "/sys/fs/cgroup/memory").or(below("0::/", "/sys/fs/cgroup"))?)?;
        cgroup.limit_file().exists().then_some(cgroup).inspect(|cgroup| cgroup.set_limit(mb))
    }

    /// A cgroup without a limit of its own.
    pub(crate) fn below(parent: &Path) -> Option<Cgroup> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        for old in left_by_aborted_runs(parent) {
            // This fails while it has processes.
            left_by_aborted_runs(&old).iter().chain([&old]).for_each(|dir| drop(fs::remove_dir(dir)));
        }
        let dir = parent.join(format!(
            "zkctl-test-{}-{}",
            std::process::id(),
            COUNT.fetch_add(1, Ordering::Relaxed)
        ));
        fs::create_dir(&dir).ok()?;
        Some(Cgroup { is_v1: dir.join("memory.limit_in_bytes").exists(), dir })
    }

    fn limit_file(&self) -> PathBuf {
        self.dir.join(if self.is_v1 { "memory.limit_in_bytes" } else { "memory.max" })
    }

    pub(crate) fn set_limit(&self, mb: u64) {
        fs::write(self.limit_file(), (mb << 20).to_string()).unwrap();
    }

    /// A command that runs its further arguments in this cgroup.
    pub(crate) fn wrapper(&self) -> [&str; 4] {
        ["sh", "-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#, self.dir.to_str().unwrap()]
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.dir);
    }
}
