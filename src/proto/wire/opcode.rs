//! Operation codes. Client requests and txns use the same numbers.

macro_rules! opcodes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $text:literal;)*) => {
        /// The operation of a request or txn. Values are the numbers on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i32)]
        pub enum OpCode { $($(#[$doc])* $name = $number,)* }

        impl OpCode {
            pub fn from_wire(number: i32) -> Option<OpCode> {
                match number { $($number => Some(OpCode::$name),)* _ => None }
            }

            /// Apache ZooKeeper's name of the operation.
            pub fn name(self) -> &'static str {
                match self { $(OpCode::$name => $text,)* }
            }
        }
    };
}

opcodes! {
    /// Sent by servers only.
    Notification = 0, "notification";
    /// Creates a znode; the reply holds its path.
    Create = 1, "create";
    Delete = 2, "delete";
    /// Reads the stat. Can also set a watch on a znode that does not exist.
    Exists = 3, "exists";
    /// Reads data and stat.
    GetData = 4, "getData";
    SetData = 5, "setData";
    /// Reads ACL and stat.
    GetAcl = 6, "getACL";
    SetAcl = 7, "setACL";
    /// Reads the names of the children.
    GetChildren = 8, "getChildren";
    /// Waits until the server has caught up with the leader.
    Sync = 9, "sync";
    Ping = 11, "ping";
    /// Reads the names of the children and the stat.
    GetChildren2 = 12, "getChildren2";
    /// Checks that a znode has the expected version; allowed in a multi only.
    Check = 13, "check";
    /// Several writes that succeed or fail together.
    Multi = 14, "multi";
    /// Like create, but the reply holds path and stat.
    Create2 = 15, "create2";
    /// Changes the ensemble's members.
    Reconfig = 16, "reconfig";
    /// Asks whether the connection has a watch.
    CheckWatches = 17, "checkWatches";
    RemoveWatches = 18, "removeWatches";
    CreateContainer = 19, "createContainer";
    /// Sent by the leader to itself, to delete an unused container or an expired TTL znode.
    DeleteContainer = 20, "deleteContainer";
    /// Creates a znode with a time to live.
    CreateTtl = 21, "createTTL";
    /// Several reads in one request.
    MultiRead = 22, "multiRead";
    /// Authenticates the connection (`addauth`).
    Auth = 100, "auth";
    /// Sets watches again after a reconnect.
    SetWatches = 101, "setWatches";
    /// One step of a SASL exchange.
    Sasl = 102, "sasl";
    /// Reads the paths of the session's ephemerals.
    GetEphemerals = 103, "getEphemerals";
    /// Counts the znodes below a path.
    GetAllChildrenNumber = 104, "getAllChildrenNumber";
    /// Like setWatches, but also sets persistent watches.
    SetWatches2 = 105, "setWatches2";
    /// Sets a persistent watch.
    AddWatch = 106, "addWatch";
    /// Reads the identities of the connection.
    WhoAmI = 107, "whoAmI";
    /// Opens a session. Clients do not send it; servers derive it from the handshake.
    CreateSession = -10, "createSession";
    CloseSession = -11, "closeSession";
    /// Type of the txn of a failed request, and of a failed result in a multi's reply.
    Error = -1, "error";
}

impl OpCode {
    pub fn wire(self) -> i32 {
        self as i32
    }

    /// The abbreviation by which `cons` shows a connection's last operation.
    pub fn letters(self) -> &'static str {
        use OpCode::*;
        match self {
            Ping => "PING",
            CreateSession => "SESS",
            CloseSession => "CLOS",
            Multi => "MULT",
            MultiRead => "MLTR",
            Create | Create2 | CreateTtl | CreateContainer => "CREA",
            Delete | DeleteContainer => "DELE",
            SetData => "SETD",
            Reconfig => "RECO",
            SetAcl => "SETA",
            Sync => "SYNC",
            Check => "CHEC",
            Exists => "EXIS",
            GetData => "GETD",
            SetWatches => "SETW",
            SetWatches2 => "STW2",
            AddWatch => "ADDW",
            GetAcl => "GETA",
            GetChildren | GetChildren2 => "GETC",
            GetAllChildrenNumber => "GETACN",
            CheckWatches => "CHKW",
            RemoveWatches => "REMW",
            WhoAmI => "HOMI",
            GetEphemerals => "GETE",
            Notification | Auth | Sasl | Error => "NA",
        }
    }

    /// Whether the operation becomes a txn.
    pub fn is_write(self) -> bool {
        use OpCode::*;
        matches!(
            self,
            Create
                | Create2
                | CreateContainer
                | CreateTtl
                | Delete
                | DeleteContainer
                | SetData
                | SetAcl
                | Reconfig
                | Multi
                | Check
                | CreateSession
                | CloseSession
        )
    }
}

/// Values of xid that are reserved for certain messages.
pub mod xid {
    /// A watch event, sent by the server.
    pub const NOTIFICATION: i32 = -1;
    pub const PING: i32 = -2;
    pub const AUTH: i32 = -4;
    pub const SET_WATCHES: i32 = -8;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_operations_agree() {
        for number in -200..200 {
            if let Some(op) = OpCode::from_wire(number) {
                assert_eq!(op.wire(), number);
                assert!(!op.name().is_empty());
            }
        }
        assert_eq!(OpCode::from_wire(10), None);
        assert_eq!(OpCode::from_wire(-11), Some(OpCode::CloseSession));
    }
}
