//! Why Kerberos failed: a cause in plain words, and the library's text.

use std::fmt;

use zkctl_proto::text::escape_control;

/// The kinds of failure that call for different remedies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    LibraryMissing,
    /// krb5.conf or the name of a principal cannot be used.
    Configuration,
    KeytabUnreadable,
    NotInKeytab,
    /// The ticket cache is missing or empty, or belongs to another principal.
    NoTicket,
    KdcUnreachable,
    /// The KDC does not know the client.
    UnknownPrincipal,
    /// The KDC does not know the server.
    UnknownService,
    /// The keytab has another key than the KDC.
    WrongKey,
    ClockSkew,
    UnknownKeyVersion,
    EncryptionType,
    /// The ticket is for another service than the acceptor.
    WrongService,
    Replay,
    /// The replay cache cannot be written.
    ReplayCache,
    Expired,
    BadToken,
    NameLookup,
    Other,
}

impl Cause {
    /// The cause in plain words.
    pub fn words(self) -> &'static str {
        match self {
            Cause::LibraryMissing => "the Kerberos library cannot be loaded",
            Cause::Configuration => "wrong Kerberos configuration",
            Cause::KeytabUnreadable => "unreadable keytab",
            Cause::NotInKeytab => "principal not in the keytab",
            Cause::NoTicket => "no ticket",
            Cause::KdcUnreachable => "KDC unreachable",
            Cause::UnknownPrincipal => "unknown principal",
            Cause::UnknownService => "unknown service principal",
            Cause::WrongKey => "the key in the keytab does not match the key in the KDC",
            Cause::ClockSkew => "clock skew",
            Cause::UnknownKeyVersion => "unknown key version",
            Cause::EncryptionType => "refused encryption type",
            Cause::WrongService => "wrong service name",
            Cause::Replay => "replayed token",
            Cause::ReplayCache => "unusable replay cache",
            Cause::Expired => "expired ticket",
            Cause::BadToken => "malformed token",
            Cause::NameLookup => "a host name cannot be looked up",
            Cause::Other => "Kerberos error",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}: {detail}")]
pub struct Error {
    pub cause: Cause,
    /// One line, without control characters.
    pub detail: String,
}

/// The longest detail, in characters. It can quote names from a token that is not authenticated.
const DETAIL_MAX: usize = 600;

/// The first of libkrb5's error codes. The others are given here as offsets; up to 127 these are the codes of RFC 4120.
const KRB5_ERRORS: i32 = -1_765_328_384;
const GSSAPI_ERRORS: i32 = 39_756_032;
const PROFILE_ERRORS: i32 = -1_429_577_728;
const ASN1_ERRORS: i32 = 1_859_794_432;

impl Error {
    pub(crate) fn new(cause: Cause, detail: impl fmt::Display) -> Error {
        let detail: String = detail.to_string().chars().take(DETAIL_MAX).collect();
        Error { cause, detail: escape_control(&detail, &[]) }
    }

    /// Classifies a failure by GSSAPI's major status and libkrb5's error code.
    pub(crate) fn of_status(major: u32, code: i32, text: &str) -> Error {
        let is_in = |table: i32| (0..256).contains(&code.wrapping_sub(table));
        let cause = match (code.wrapping_sub(KRB5_ERRORS), (major >> 16) & 0xff) {
            (6, _) => Cause::UnknownPrincipal,
            (7, _) => Cause::UnknownService,
            (14 | 150 | 188 | 236 | 237, _) => Cause::EncryptionType,
            (24 | 31 | 210, _) => Cause::WrongKey,
            (29 | 154 | 156 | 220, _) => Cause::KdcUnreachable,
            (32, _) => Cause::Expired,
            (33 | 37 | 148, _) => Cause::ClockSkew,
            (34 | 163, _) => Cause::Replay,
            (35 | 144, _) => Cause::WrongService,
            // The keytab has the version, but not with the ticket's encryption type.
            (44, _) if text.contains("enctype") => Cause::EncryptionType,
            (44 | 230, _) => Cause::UnknownKeyVersion,
            (45 | 181, _) => Cause::NotInKeytab,
            (133..=136 | 224, _) => Cause::Configuration,
            (139..=142 | 146 | 193..=195 | 199 | 212, _) => Cause::NoTicket,
            (159..=162 | 164..=172 | 211, _) => Cause::ReplayCache,
            (179 | 180 | 182 | 184 | 213 | 235, _) => Cause::KeytabUnreadable,
            // KG_KEYTAB_NOMATCH; KG_CCACHE_NOMATCH, KG_TGT_MISSING, KG_EMPTY_CCACHE
            _ if code == GSSAPI_ERRORS + 1 => Cause::NotInKeytab,
            _ if matches!(code.wrapping_sub(GSSAPI_ERRORS), 0 | 2 | 12) => Cause::NoTicket,
            _ if is_in(PROFILE_ERRORS) => Cause::Configuration,
            // GSS_S_BAD_MECH, GSS_S_BAD_SIG, GSS_S_DEFECTIVE_TOKEN
            (39..=41, _) | (_, 1 | 6 | 9) => Cause::BadToken,
            _ if is_in(ASN1_ERRORS) => Cause::BadToken,
            // GSS_S_NO_CRED
            (_, 7) => Cause::NoTicket,
            // GSS_S_CREDENTIALS_EXPIRED, GSS_S_CONTEXT_EXPIRED
            (_, 11 | 12) => Cause::Expired,
            _ => Cause::Other,
        };
        Error::new(cause, text)
    }
}
