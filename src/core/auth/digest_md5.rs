//! SASL DIGEST-MD5 authentication (RFC 2831), compatible with Java's.
//!
//! 1. The client begins. The server answers with a challenge: a single-use nonce.
//! 2. The client answers with its name and a hash of its password and that nonce.
//! 3. The server answers with a hash of its own, which proves that it knows the password too.
//!
//! Deliberately absent: `auth-int` and `auth-conf`, which no ZooKeeper client uses.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use sha2::Sha256;
use std::collections::BTreeMap;

/// Longest answer of a client, in bytes. RFC 2831 sets it.
const ANSWER_MAX: usize = 4096;
/// Each nonce is used once.
const NONCE_COUNT: &str = "00000001";

/// The service to authenticate to. Both sides must name the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    protocol: &'static str,
    /// The name of the server's host in other protocols. ZooKeeper has a fixed one.
    realm: &'static str,
}

pub const CLIENTS: Service = Service { protocol: "zookeeper", realm: "zk-sasl-md5" };

pub const SERVERS: Service = Service { protocol: "zookeeper-quorum", realm: "zk-quorum-sasl-md5" };

/// The users that can authenticate.
#[derive(Clone)]
pub struct Accounts {
    pub service: Service,
    pub users: BTreeMap<String, String>,
    /// Random bytes from which nonces are derived.
    pub secret: [u8; 32],
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.users.keys()).finish()
    }
}

impl Accounts {
    /// An unpredictable nonce. `once` must differ for each authentication.
    pub(crate) fn nonce(&self, once: u64) -> String {
        let hash = Sha256::new().chain_update(self.secret).chain_update(once.to_be_bytes()).finalize();
        STANDARD.encode(&hash[..30])
    }
}

/// Authentication state of one connection. A connection can try once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Login {
    #[default]
    NotBegun,
    Challenged {
        nonce: String,
    },
    Over,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Challenge(Vec<u8>),
    /// The client is authenticated as `user`, and gets the server's proof.
    Proven {
        user: String,
        proof: Vec<u8>,
    },
}

/// Why authentication has failed, for the server's log. The client is not told.
pub type DigestError = &'static str;

impl Login {
    /// Handles a client's token. `once` must differ for each authentication, as a connection's number does.
    pub fn answer(&mut self, accounts: &Accounts, once: u64, token: &[u8]) -> Result<Reply, DigestError> {
        match std::mem::replace(self, Login::Over) {
            Login::NotBegun => {
                let (realm, nonce) = (accounts.service.realm, accounts.nonce(once));
                let challenge =
                    format!("realm=\"{realm}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess");
                *self = Login::Challenged { nonce };
                Ok(Reply::Challenge(challenge.into_bytes()))
            }
            Login::Challenged { nonce } => check(accounts, &nonce, token),
            Login::Over => Err("its authentication has already finished"),
        }
    }
}

fn check(accounts: &Accounts, nonce: &str, token: &[u8]) -> Result<Reply, DigestError> {
    let Accounts { service, users, .. } = accounts;
    if token.len() > ANSWER_MAX {
        return Err("the response to the challenge is too long");
    }
    let text = std::str::from_utf8(token).map_err(|_| "the response to the challenge is not UTF-8")?;
    let fields = directives(text).ok_or("the response to the challenge cannot be parsed")?;
    let field = |name: &str| fields.get(name).map(String::as_str);
    let uri = service.uri();
    let expected = [
        ("realm", Some(service.realm)),
        ("nonce", Some(nonce)),
        ("digest-uri", Some(&uri)),
        ("qop", field("qop").and(Some("auth"))),
        ("charset", field("charset").and(Some("utf-8"))),
    ];
    if expected.iter().any(|(name, value)| field(name) != *value) {
        return Err("the response belongs to a different challenge");
    }
    let (Some(user), Some(cnonce), Some(response)) = (field("username"), field("cnonce"), field("response"))
    else {
        return Err("the response to the challenge is incomplete");
    };
    let password = users.get(user).ok_or("there is no such user, or its password is wrong")?;
    let proof = Proof { user, password, nonce, cnonce, authzid: field("authzid"), service: *service };
    if proof.of_client() != response {
        return Err("there is no such user, or its password is wrong");
    }
    // The client may ask to act for another user (`authzid`). It is always the one whose password it knows.
    Ok(Reply::Proven { user: user.into(), proof: format!("rspauth={}", proof.of_server()).into_bytes() })
}

/// The client's side: its answer to a challenge, and the proof that the server must then send. `cnonce` is used once.
/// `None` if this is no challenge for this service.
pub fn respond(
    service: Service,
    (user, password): (&str, &str),
    cnonce: &str,
    challenge: &[u8],
) -> Option<(Vec<u8>, Vec<u8>)> {
    let fields = directives(std::str::from_utf8(challenge).ok()?)?;
    let nonce =
        fields.get("nonce").filter(|_| fields.get("realm").is_some_and(|realm| realm == service.realm))?;
    let proof = Proof { user, password, nonce, cnonce, authzid: None, service };
    let (realm, uri, response) = (service.realm, service.uri(), proof.of_client());
    let name = user.replace('\\', "\\\\").replace('"', "\\\"");
    let answer = format!(
        "charset=utf-8,username=\"{name}\",realm=\"{realm}\",nonce=\"{nonce}\",nc={NONCE_COUNT},cnonce=\"{cnonce}\",\
         digest-uri=\"{uri}\",response={response},qop=auth"
    );
    Some((answer.into_bytes(), format!("rspauth={}", proof.of_server()).into_bytes()))
}

impl Service {
    fn uri(self) -> String {
        format!("{}/{}", self.protocol, self.realm)
    }
}

struct Proof<'a> {
    user: &'a str,
    password: &'a str,
    nonce: &'a str,
    cnonce: &'a str,
    authzid: Option<&'a str>,
    service: Service,
}

/// Latin-1 where that has all characters, else UTF-8.
fn encoded(text: &str) -> Vec<u8> {
    let latin: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect();
    latin.unwrap_or_else(|| text.as_bytes().to_vec())
}

impl Proof<'_> {
    fn of_client(&self) -> String {
        self.hash("AUTHENTICATE")
    }

    fn of_server(&self) -> String {
        self.hash("")
    }

    fn hash(&self, method: &str) -> String {
        let [user, realm, password] = [self.user, self.service.realm, self.password].map(encoded);
        let secret = Md5::digest([user, realm, password].join(&b':'));
        let mut first =
            Md5::new().chain_update(secret).chain_update(format!(":{}:{}", self.nonce, self.cnonce));
        if let Some(authzid) = self.authzid {
            first.update(format!(":{authzid}"));
        }
        let second = Md5::digest(format!("{method}:{}", self.service.uri()));
        let [first, second] = [first.finalize(), second].map(hex::encode);
        let (nonce, cnonce) = (self.nonce, self.cnonce);
        hex::encode(Md5::digest(format!("{first}:{nonce}:{NONCE_COUNT}:{cnonce}:auth:{second}")))
    }
}

/// Parses `name=value,name="value"`. Names are in lower case. `None` if the text has another form, or a name twice.
fn directives(text: &str) -> Option<BTreeMap<String, String>> {
    let mut fields = BTreeMap::new();
    let mut rest = text.trim_start_matches(is_separator);
    while !rest.is_empty() {
        let (name, value) = rest.split_once('=')?;
        let (value, after) = match value.trim_start().strip_prefix('"') {
            Some(quoted) => unquoted(quoted)?,
            None => {
                let value = value.trim_start();
                let (value, after) = value.split_at(value.find(is_separator).unwrap_or(value.len()));
                (value.to_owned(), after)
            }
        };
        let name = name.trim_end().to_ascii_lowercase();
        let is_whole = !name.contains(is_separator) && (after.is_empty() || after.starts_with(is_separator));
        if !is_whole || fields.insert(name, value).is_some() {
            return None;
        }
        rest = after.trim_start_matches(is_separator);
    }
    Some(fields)
}

fn is_separator(c: char) -> bool {
    matches!(c, ',' | ' ' | '\t' | '\r' | '\n')
}

/// The value before the next quotation mark, and the text after that.
fn unquoted(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(chars.next()?.1),
            c => value.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users() -> BTreeMap<String, String> {
        let users = [("chris", "secret"), ("bob", "s3cret \u{e9}\"x"), ("b\"o\\b", "s3cret \u{e9}\"x")];
        users
            .into_iter()
            .chain([("\u{e9}va", "s3cret \u{e9}\"x"), ("b\u{20ac}b", "s3cret \u{e9}\"x")])
            .map(|(name, password)| (name.into(), password.into()))
            .collect()
    }

    fn login(service: Service, nonce: &str, answer: &str) -> Result<(String, String), DigestError> {
        let accounts = Accounts { service, users: users(), secret: [0; 32] };
        let mut login = Login::Challenged { nonce: nonce.into() };
        let reply = login.answer(&accounts, 1, answer.as_bytes());
        assert_eq!(login, Login::Over);
        assert!(login.answer(&accounts, 1, answer.as_bytes()).is_err(), "one try");
        match reply? {
            Reply::Proven { user, proof } => Ok((user, String::from_utf8(proof).unwrap())),
            Reply::Challenge(_) => panic!("a second challenge"),
        }
    }

    /// Section 4 of RFC 2831.
    const OF_RFC: &str = r#"charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",nc=00000001,cnonce="OA6MHXh6VqTrRk",digest-uri="imap/elwood.innosoft.com",response=d388dad90d4bbd760a152321f2143af7,qop=auth"#;
    const IMAP: Service = Service { protocol: "imap", realm: "elwood.innosoft.com" };

    #[test]
    fn the_example_of_the_rfc() {
        let expected = ("chris".into(), "rspauth=ea40f60335c427b5527b84dbabcdfffd".into());
        assert_eq!(login(IMAP, "OA6MG9tEQGm2hh", OF_RFC), Ok(expected));
    }

    #[test]
    fn what_does_not_prove_a_password_is_refused() {
        let refused = |from: &str, to: &str| {
            assert!(OF_RFC.contains(from));
            login(IMAP, "OA6MG9tEQGm2hh", &OF_RFC.replacen(from, to, 1)).unwrap_err()
        };
        let wrong = "there is no such user, or its password is wrong";
        assert_eq!(refused("response=d3", "response=d4"), wrong);
        assert_eq!(refused("response=d388dad", "response=D388DAD"), wrong);
        for name in ["bob", "Chris", "chris ", "chris\0", ""] {
            assert_eq!(refused("\"chris\"", &format!("\"{name}\"")), wrong, "{name}");
        }
        let other = "the response belongs to a different challenge";
        for (from, to) in [
            ("nonce=\"OA", "nonce=\"OB"),
            ("realm=\"elwood.innosoft.com\",", ""),
            ("imap/elwood", "imap/jake"),
            ("qop=auth", "qop=auth-int"),
            ("charset=utf-8", "charset=latin1"),
        ] {
            assert_eq!(refused(from, to), other, "{to}");
        }
        assert_eq!(refused("cnonce=", "nonsense="), "the response to the challenge is incomplete");
        for (from, to) in [("qop=auth", "qop=auth,qop=auth"), ("\"chris\"", "\"chris"), (",nc=", ",nc,=")] {
            assert_eq!(refused(from, to), "the response to the challenge cannot be parsed", "{to}");
        }
        assert!(login(IMAP, "n", &"a".repeat(5000)).unwrap_err().contains("too long"));
    }

    /// Exchanges of OpenJDK 17 with itself, all with the password `s3cret é"x`.
    #[test]
    fn javas_clients_are_understood() {
        for (nonce, user, answer, proof) in [
            (
                "CdmKyB5yDISYEoUiCu4jFG66ZiP6wcwM2eA3yGzl",
                "bob",
                r#"charset=utf-8,username="bob",realm="zk-sasl-md5",nonce="CdmKyB5yDISYEoUiCu4jFG66ZiP6wcwM2eA3yGzl",nc=00000001,cnonce="tOoK8c1Vn60plgYedcAaxON96h4RA6kyI61lGYZ+",digest-uri="zookeeper/zk-sasl-md5",maxbuf=65536,response=34573f97787dc41299087a3f98230245,qop=auth,authzid="bob""#,
                "d94e7bbe8c99339756220a232145ab0c",
            ),
            (
                "pnsP7s4cdYIBagvl2gBeGJ9QD6ig/VXDcrqZhBYt",
                "b\"o\\b",
                r#"charset=utf-8,username="b\"o\\b",realm="zk-sasl-md5",nonce="pnsP7s4cdYIBagvl2gBeGJ9QD6ig/VXDcrqZhBYt",nc=00000001,cnonce="phRL/3IedS5V6kri2AfIJKuHv6Gv49egKR1kypN9",digest-uri="zookeeper/zk-sasl-md5",maxbuf=65536,response=aefed4fb9fb1b9f817be4e16ec00a804,qop=auth,authzid="b\"o\\b""#,
                "99a4033e6ba5301b32605601e940b0e8",
            ),
            (
                "8fyXmQ18ozNR/CeF3R7QnI93eXvIJjYj2Zob36VI",
                "\u{e9}va",
                "charset=utf-8,username=\"\u{e9}va\",realm=\"zk-sasl-md5\",nonce=\"8fyXmQ18ozNR/CeF3R7QnI93eXvIJjYj2Zob36VI\",nc=00000001,cnonce=\"hNEIQIFBiDeLxsAamoeu98Y85x/7jjxR9nraueCR\",digest-uri=\"zookeeper/zk-sasl-md5\",maxbuf=65536,response=ea69eb1af34bd89e7ab6e922167b451e,qop=auth,authzid=\"\u{e9}va\"",
                "f9f527a11480d1c2995eb8bd8ee00e9a",
            ),
            (
                "YXnaJ/mjSZ0sswcVAL/w3qlwMolM+hUmC2U86QIc",
                "b\u{20ac}b",
                "charset=utf-8,username=\"b\u{20ac}b\",realm=\"zk-sasl-md5\",nonce=\"YXnaJ/mjSZ0sswcVAL/w3qlwMolM+hUmC2U86QIc\",nc=00000001,cnonce=\"QyuV0VysHcPU3xJnN42P/PTNA/GRtX9ieyUP82qy\",digest-uri=\"zookeeper/zk-sasl-md5\",maxbuf=65536,response=a8e1dec10e6f6bbf97625a01d42ade36,qop=auth,authzid=\"b\u{20ac}b\"",
                "573e02829f4632b9efaf77f1dea2e533",
            ),
        ] {
            assert_eq!(login(CLIENTS, nonce, answer), Ok((user.into(), format!("rspauth={proof}"))));
            // Blanks and more commas change nothing.
            let spaced = answer.replace(",", ", ,").replace("qop=", "qop = ");
            assert!(login(CLIENTS, nonce, &spaced).is_ok(), "{spaced}");
        }
    }

    #[test]
    fn client_and_server_prove_the_password_to_each_other() {
        let accounts = Accounts { service: CLIENTS, users: users(), secret: [7; 32] };
        for (user, password) in &accounts.users {
            let mut login = Login::default();
            let Ok(Reply::Challenge(challenge)) = login.answer(&accounts, 1, b"") else { panic!() };
            let (answer, due) = respond(CLIENTS, (user, password), "c", &challenge).unwrap();
            let expected = Reply::Proven { user: user.clone(), proof: due };
            assert_eq!(login.answer(&accounts, 1, &answer), Ok(expected));
            assert_eq!(respond(IMAP, (user, password), "c", &challenge), None);
        }
    }

    #[test]
    fn challenges_are_javas_and_differ_by_secret_and_login() {
        let challenge = |secret: u8, once| {
            let accounts = Accounts { service: CLIENTS, users: users(), secret: [secret; 32] };
            let Ok(Reply::Challenge(text)) = Login::default().answer(&accounts, once, b"") else { panic!() };
            let text = String::from_utf8(text).unwrap();
            let rest = text.strip_prefix(r#"realm="zk-sasl-md5",nonce=""#).unwrap();
            rest.strip_suffix(r#"",charset=utf-8,algorithm=md5-sess"#).unwrap().to_owned()
        };
        let nonces = [challenge(1, 1), challenge(1, 2), challenge(2, 1)];
        assert!(nonces.iter().all(|nonce| nonce.len() == 40), "{nonces:?}");
        assert_eq!(std::collections::BTreeSet::from(nonces).len(), 3);
    }

    proptest::proptest! {
        #[test]
        fn no_answer_panics(text in "([a-z=\",\\\\ \u{e9}]){0,60}") {
            let _ = directives(&text);
        }
    }
}
