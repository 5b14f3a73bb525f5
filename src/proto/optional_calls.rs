//! Tells a call that a file system (CIFS, FUSE, a VM share) does not offer from one that has failed. The server and the
//! operator's commands go on without the former.

use rustix::io::Errno;
use std::io;

/// Whether an optional call has failed because the file system, the kernel or a seccomp filter does not offer it.
pub fn is_unsupported(error: &io::Error) -> bool {
    // Without a lock service NFS answers ENOLCK. EBADF: the call needs a file that is open for writing. ENOTSUP is not
    // EOPNOTSUPP on macOS.
    const ANSWERS: [Errno; 8] = [
        Errno::INVAL,
        Errno::NOSYS,
        Errno::OPNOTSUPP,
        Errno::NOTSUP,
        Errno::NOTTY,
        Errno::PERM,
        Errno::NOLCK,
        Errno::BADF,
    ];
    Errno::from_io_error(error).is_some_and(|errno| ANSWERS.contains(&errno))
}

/// Takes the failure of a call for success if the call is not supported.
pub fn if_supported(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if is_unsupported(&error) { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_errors_are_not_missing_features() {
        for errno in [Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::ROFS, Errno::STALE, Errno::WOULDBLOCK] {
            assert!(if_supported(Err(errno.into())).is_err(), "{errno}");
        }
        assert!(if_supported(Err(Errno::OPNOTSUPP.into())).is_ok());
    }
}
