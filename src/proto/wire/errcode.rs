//! Error codes of replies and error txns (`KeeperException.Code`).

use std::fmt;

/// An error code as sent on the wire. May be a number that has no name.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct ErrorCode(pub i32);

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal;)*) => {
        impl ErrorCode {
            $($(#[$doc])* pub const $name: ErrorCode = ErrorCode($number);)*

            /// Apache ZooKeeper's name of the code, without underscores; `None` for a number without a name.
            pub fn name(self) -> Option<&'static str> {
                match self.0 { $($number => Some(stringify!($name)),)* _ => None }
            }
        }
    };
}

codes! {
    OK = 0;
    /// Marks where the codes of system errors begin; never sent.
    SYSTEMERROR = -1;
    /// In a failed multi: the result of the operations after the one that failed.
    RUNTIMEINCONSISTENCY = -2;
    /// Never sent.
    DATAINCONSISTENCY = -3;
    /// Reported by client libraries; never sent.
    CONNECTIONLOSS = -4;
    /// The request cannot be decoded.
    MARSHALLINGERROR = -5;
    /// The server does not support this operation.
    UNIMPLEMENTED = -6;
    /// Reported by client libraries; never sent.
    OPERATIONTIMEOUT = -7;
    /// A path or flag is not valid.
    BADARGUMENTS = -8;
    /// Used inside Apache ZooKeeper's servers; never sent.
    UNKNOWNSESSION = -12;
    /// reconfig: no quorum of the new member list is connected and synchronised.
    NEWCONFIGNOQUORUM = -13;
    /// reconfig: an earlier one is not finished.
    RECONFIGINPROGRESS = -14;
    /// Marks where the codes of client errors begin: they are lower than this one. Never sent.
    APIERROR = -100;
    NONODE = -101;
    /// The ACL does not permit this.
    NOAUTH = -102;
    /// The znode does not have the expected version.
    BADVERSION = -103;
    /// Ephemerals cannot have children.
    NOCHILDRENFOREPHEMERALS = -108;
    NODEEXISTS = -110;
    NOTEMPTY = -111;
    /// The session has expired or was closed.
    SESSIONEXPIRED = -112;
    /// Reported by client libraries; never sent.
    INVALIDCALLBACK = -113;
    /// The ACL is empty, or has an entry that is not valid.
    INVALIDACL = -114;
    /// `addauth` failed. The server closes the connection after this answer.
    AUTHFAILED = -115;
    /// The session has moved to another server. The connection is closed without an answer.
    SESSIONMOVED = -118;
    /// The server is read-only and the request is a write.
    NOTREADONLY = -119;
    /// A local session that may not become a global one cannot create ephemerals.
    EPHEMERALONLOCALSESSION = -120;
    /// checkWatches and removeWatches: the connection has no such watch.
    NOWATCHER = -121;
    /// Reported by client libraries; never sent.
    REQUESTTIMEOUT = -122;
    /// `reconfigEnabled` is off.
    RECONFIGDISABLED = -123;
    /// The server requires SASL, and the client has not authenticated itself with it.
    SESSIONCLOSEDREQUIRESASLAUTH = -124;
    /// The write would exceed a hard quota.
    QUOTAEXCEEDED = -125;
    /// The request waited too long in a queue.
    THROTTLEDOP = -127;
}

impl ErrorCode {
    pub fn is_ok(self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => f.write_str(name),
            None => write!(f, "error {}", self.0),
        }
    }
}

impl fmt::Debug for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_their_names() {
        assert_eq!(ErrorCode(-101).to_string(), "NONODE");
        assert_eq!(ErrorCode(-126).to_string(), "error -126");
        assert!(ErrorCode::OK.is_ok() && !ErrorCode::NONODE.is_ok());
    }
}
