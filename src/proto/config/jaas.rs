//! Parses a JAAS login configuration file. Its sections give passwords for DIGEST-MD5, or Kerberos credentials.
//!
//! ```text
//! Server {
//!     org.apache.zookeeper.server.auth.DigestLoginModule required
//!     user_bob="his password";
//! };
//! ```
//!
//! A file with which Apache ZooKeeper starts gets Java's values; any other is read as it looks.
//!
//! Deliberately absent: which section is for what (`auth`), and reading the file.

use super::error::Problem;
use super::jaas_tokens::{Token, Tokens};
use super::java_properties::{Lookup, expand, jaas_path};
use super::kerberos::KerberosLogin;
use crate::text::{Text, has_raw_bytes, is_utf16, suspects};
use std::collections::BTreeMap;

/// Largest number of sections, login modules and options in a file, together. A file with more is refused.
const ITEMS_MAX: usize = 100_000;

/// Login modules that only carry their options. The last two are Kafka's.
const PASSWORD_MODULES: [&str; 3] = [".DigestLoginModule", ".PlainLoginModule", ".ScramLoginModule"];

/// OpenJDK and IBM each have a module of this name.
const KERBEROS_MODULE: &str = ".Krb5LoginModule";

const PROPERTY_FIX: &str = "set it: zkctl serve -D NAME=VALUE";

/// One section of the file: the options of all its login modules.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct JaasSection {
    options: BTreeMap<String, String>,
    kerberos: Option<KerberosLogin>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jaas {
    sections: BTreeMap<String, Result<JaasSection, Problem>>,
    warnings: Vec<Problem>,
    refusal_by_java: Option<Problem>,
}

/// The warning that Apache ZooKeeper cannot use a file which zkctl reads as it looks.
pub fn refusal_by_java(jaas: &Jaas) -> Option<&Problem> {
    jaas.refusal_by_java.as_ref()
}

impl std::fmt::Debug for JaasSection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.options.keys()).finish()
    }
}

impl JaasSection {
    /// The users that may authenticate (`user_NAME="PASSWORD"`), with their passwords.
    pub fn users(&self) -> BTreeMap<String, String> {
        let user =
            |(key, value): (&String, &String)| Some((key.strip_prefix("user_")?.into(), value.clone()));
        self.options.iter().filter_map(user).collect()
    }

    /// The credentials with which the file's owner authenticates (`username` and `password`).
    pub fn own_login(&self) -> Option<(&str, &str)> {
        Some((self.options.get("username")?, self.options.get("password")?))
    }

    /// The section's first `Krb5LoginModule`. If there is one, Apache ZooKeeper uses only Kerberos.
    pub fn kerberos(&self) -> Option<&KerberosLogin> {
        self.kerberos.as_ref()
    }
}

impl Jaas {
    /// Parses the text of a file, with no Java properties set. The error names the first line that cannot be understood.
    pub fn parse(file: &str, text: &str) -> Result<Jaas, Problem> {
        Jaas::read(file, text.as_bytes(), &[], &|_| None)
    }

    /// Parses a file in UTF-8 or UTF-16. `used` are the sections that the server reads, each with whether it needs that one to
    /// start; none stands for all. `property` gives the value for a `${name}`.
    pub fn read(
        file: &str,
        bytes: &[u8],
        used: &[(&str, bool)],
        property: Lookup<'_>,
    ) -> Result<Jaas, Problem> {
        let text = Text::decode(bytes).map_err(|e| Problem::in_file(file, e.to_string()))?;
        let parse = |text: &str, as_it_looks| {
            Parser { tokens: Tokens::new(file, text, as_it_looks), used, property, items: 0 }.file()
        };
        let utf8 = (!is_utf16(bytes)).then(|| String::from_utf8_lossy(bytes));
        let as_java =
            utf8.as_ref().map_or(Err(Problem::in_file(file, "it is UTF-16")), |text| parse(text, false));
        let is_enough = |jaas: &Jaas| {
            used.iter().all(|(name, is_needed)| !is_needed || jaas.sections.contains_key(*name))
        };
        if as_java.as_ref().is_ok_and(is_enough) {
            return as_java;
        }
        let mut jaas = parse(text.as_str(), true)?;
        if is_enough(&jaas) {
            let (line, cause) = match (utf8.as_deref().and_then(|text| suspects(text).next()), as_java) {
                (Some(suspect), java)
                    if java.as_ref().err().is_none_or(|error| Some(suspect.line) <= error.line) =>
                {
                    (Some(suspect.line), format!("column {} has {suspect}", suspect.column))
                }
                (_, Err(error)) => (error.line, error.reason),
                (_, Ok(_)) => (None, "Java does not find a section".into()),
            };
            let reason = format!(
                "zkctl reads the file as it appears in an editor, but Apache ZooKeeper cannot use the file: {cause}"
            );
            jaas.refusal_by_java = Some(Problem { line, ..Problem::in_file(file, reason) });
            jaas.warnings.extend(jaas.refusal_by_java.clone());
        }
        Ok(jaas)
    }

    /// The path that [`Logins::jaas_file`](super::Logins::jaas_file) stands for, with each `${name}` replaced.
    pub fn path(zoo_cfg: &str, jaas_file: &str, property: Lookup<'_>) -> Result<String, Problem> {
        let problem = |reason: &str| Problem::in_file(zoo_cfg, reason).key("java.security.auth.login.config");
        let path = expand(jaas_file, property).map_err(|why| problem(why).fix(PROPERTY_FIX))?;
        if ["http://", "https://", "jar:"].iter().any(|scheme| path.starts_with(scheme)) {
            return Err(problem("zkctl reads only local files")
                .fix("copy the file to this host, and specify its local path"));
        }
        Ok(jaas_path(&path))
    }

    /// The section with this name, if there is one. Fails if it uses neither DIGEST-MD5 nor Kerberos.
    pub fn section(&self, name: &str) -> Result<Option<&JaasSection>, Problem> {
        self.sections.get(name).map(Result::as_ref).transpose().map_err(Clone::clone)
    }

    /// Where the names of sections, and the sections that are used, differ from how they look.
    pub fn warnings(&self) -> &[Problem] {
        &self.warnings
    }
}

struct Parser<'a> {
    tokens: Tokens<'a>,
    used: &'a [(&'a str, bool)],
    property: Lookup<'a>,
    items: usize,
}

impl Parser<'_> {
    fn file(mut self) -> Result<Jaas, Problem> {
        self.sections().map_err(|error| self.tokens.open_quote.take().unwrap_or(error))
    }

    fn is_used(&self, section: &str) -> bool {
        self.used.is_empty() || self.used.iter().any(|(name, _)| *name == section)
    }

    fn sections(&mut self) -> Result<Jaas, Problem> {
        let mut jaas = Jaas::default();
        while let Some(token) = self.tokens.next()? {
            let name = self.item(Some(token), "the name of a section")?;
            jaas.warnings.append(&mut self.tokens.warnings);
            self.symbol('{')?;
            let section = self.section(&name)?;
            self.symbol(';')?;
            let is_used = self.is_used(&name);
            jaas.warnings.extend(self.tokens.warnings.drain(..).filter(|_| is_used));
            if jaas.sections.insert(name.clone(), section).is_some() {
                return Err(self.tokens.problem(format!("there are two sections `{name}`")));
            }
        }
        Ok(jaas)
    }

    /// Parses a section up to its closing brace. The inner error matters only if the section is used.
    fn section(&mut self, name: &str) -> Result<Result<JaasSection, Problem>, Problem> {
        let (mut options, mut kerberos, mut unusable) = (BTreeMap::new(), None, None);
        loop {
            let token = self.tokens.next()?;
            if token == Some(Token::Symbol('}')) {
                return Ok(unusable.map_or(Ok(JaasSection { options, kerberos }), Err));
            }
            let module = self.item(token, "a login module or `}`")?;
            if !self.tokens.as_it_looks && self.is_used(name) && suspects(&module).next().is_some() {
                return Err(self.tokens.problem("Java finds no such login module"));
            }
            unusable = unusable.or_else(|| self.refusal_of(name, &module));
            self.flag()?;
            if module.ends_with(KERBEROS_MODULE) {
                kerberos = kerberos.or(self.kerberos(name, &mut unusable)?);
                continue;
            }
            let is_credential =
                |key: &str| key.starts_with("user_") || key == "username" || key == "password";
            for (key, value) in self.options(is_credential, &mut unusable)? {
                // Apache ZooKeeper authenticates with the credentials of the first module.
                if key.starts_with("user_") || !options.contains_key(&key) {
                    options.insert(key, value);
                }
            }
        }
    }

    /// Parses the options of a `Krb5LoginModule`. `None` if it yields no principal.
    fn kerberos(
        &mut self,
        section: &str,
        unusable: &mut Option<Problem>,
    ) -> Result<Option<KerberosLogin>, Problem> {
        let mut login =
            KerberosLogin::of(&self.options(|key| KerberosLogin::OPTIONS.contains(&key), unusable)?);
        login.principal = (self.property)("sun.security.krb5.principal").or(login.principal);
        if login.principal.as_deref() != Some("*") {
            return Ok(Some(login));
        }
        let reason = format!(
            "with principal=\"*\", section {section} uses DIGEST-MD5 and not Kerberos, as in Apache ZooKeeper"
        );
        let warning =
            self.tokens.problem(reason).fix("for Kerberos, write principal=\"zookeeper/HOST@REALM\"");
        self.tokens.warnings.push(warning);
        Ok(None)
    }

    fn refusal_of(&self, section: &str, module: &str) -> Option<Problem> {
        if PASSWORD_MODULES.iter().chain([&KERBEROS_MODULE]).any(|known| module.ends_with(known)) {
            return None;
        }
        let reason = format!("section {section} names the Java class {module}, which zkctl cannot run");
        let fix = "give each user a password: org.apache.zookeeper.server.auth.DigestLoginModule required user_NAME=\"PASSWORD\";";
        Some(self.tokens.problem(reason).fix(fix))
    }

    fn flag(&mut self) -> Result<(), Problem> {
        let token = self.tokens.next()?;
        let flag = self.word(token, "`required`")?.to_ascii_lowercase();
        if self.tokens.as_it_looks
            || ["required", "requisite", "sufficient", "optional"].contains(&flag.as_str())
        {
            return Ok(());
        }
        Err(self.tokens.problem("`required` is expected after the login module"))
    }

    /// Parses the options of a module up to their semicolon, and returns those that are wanted. One that cannot be decoded
    /// or expanded makes the section `unusable`.
    fn options(
        &mut self,
        is_wanted: fn(&str) -> bool,
        unusable: &mut Option<Problem>,
    ) -> Result<BTreeMap<String, String>, Problem> {
        let mut options = BTreeMap::new();
        loop {
            let token = self.tokens.next()?;
            if token == Some(Token::Symbol(';')) {
                return Ok(options);
            }
            let key = self.item(token, "an option or `;`")?;
            self.symbol('=')?;
            let token = self.tokens.next()?;
            let value = self.word(token, "a value")?;
            if !is_wanted(&key) {
                continue;
            }
            if self.tokens.as_it_looks && (has_raw_bytes(&key) || has_raw_bytes(&value)) {
                let problem = self.tokens.problem("an option has bytes that are not UTF-8".to_owned());
                unusable.get_or_insert(problem.fix("save the file as UTF-8"));
            }
            match expand(&value, self.property) {
                Ok(value) => {
                    options.insert(key, value);
                }
                Err(why) => {
                    unusable.get_or_insert_with(|| self.tokens.problem(why).key(&key).fix(PROPERTY_FIX));
                }
            }
        }
    }

    /// A word that starts a section, a module or an option.
    fn item(&mut self, token: Option<Token>, expected: &str) -> Result<String, Problem> {
        self.items += 1;
        if self.items > ITEMS_MAX {
            let reason = format!("the file has more than {ITEMS_MAX} sections, modules and options");
            return Err(self.tokens.problem(reason).fix("check that it is the right file"));
        }
        self.word(token, expected)
    }

    /// The text of a token that must be a word.
    fn word(&self, token: Option<Token>, expected: &str) -> Result<String, Problem> {
        let problem = |reason: String| self.tokens.problem(reason);
        match token {
            Some(Token::Word(word)) => Ok(word),
            Some(Token::Symbol(found @ ('{' | '}' | ';' | '='))) => {
                Err(problem(format!("{expected} is expected, not `{found}`")))
            }
            // It may be part of a password.
            Some(Token::Symbol(_)) => Err(problem(format!("{expected} is expected, not punctuation"))
                .fix("put values in double quotes, separate options by spaces, and start comments with //")),
            None => Err(problem(format!("the file ends where {expected} is expected"))),
        }
    }

    fn symbol(&mut self, symbol: char) -> Result<(), Problem> {
        match self.tokens.next()? {
            Some(Token::Symbol(found)) if found == symbol => Ok(()),
            _ => Err(self.tokens.problem(format!("`{symbol}` is missing"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"
        // The server's users.
        Server {
            org.apache.zookeeper.server.auth.DigestLoginModule required
                user_super="adminsecret" /* two
                lines */ user_bob=bobsecret "user_eva@home"="a\"b;";
        };
        Client {
            org.apache.zookeeper.server.auth.DigestLoginModule required username="bob" password="bobsecret";
        };
        Ldap {
            com.sun.security.auth.module.LdapLoginModule required
            useSSL=true;
        };"#;

    #[test]
    fn sections_are_read_with_their_users() {
        let jaas = Jaas::parse("jaas.conf", FILE).unwrap();
        let server = jaas.section("Server").unwrap().unwrap();
        let users = [("bob", "bobsecret"), ("eva@home", "a\"b;"), ("super", "adminsecret")];
        assert_eq!(server.users(), users.map(|(name, password)| (name.into(), password.into())).into());
        assert!(!format!("{server:?}").contains("secret"), "no password is shown");
        let client = jaas.section("Client").unwrap().unwrap();
        assert_eq!((client.own_login(), client.users().len()), (Some(("bob", "bobsecret")), 0));
        assert_eq!(jaas.section("Other"), Ok(None));
    }

    #[test]
    fn another_module_is_refused_where_it_is_asked_for() {
        let refused = Jaas::parse("jaas.conf", FILE).unwrap().section("Ldap").unwrap_err();
        assert!(refused.to_string().contains("LdapLoginModule, which zkctl cannot run"), "{refused}");
        assert_eq!(refused.line, Some(12));
    }

    #[test]
    fn mistakes_are_named_with_their_line() {
        for (text, line, reason) in [
            ("Server {\n M required\n a=\"b };", 3, "not closed"),
            ("Server {\n M required a=b }\n;", 2, "an option or `;` is expected, not `}`"),
            ("Server {\n M required a=b; }", 2, "`;` is missing"),
            ("Server {", 1, "the file ends"),
            ("A {};\nA {};", 2, "two sections"),
            ("A {\nM required a=p@ss;};", 2, "not punctuation"),
            ("A {\nM required a=p#ss\n;};", 2, "needs double quotes"),
        ] {
            let refused = Jaas::parse("jaas.conf", text).unwrap_err();
            assert_eq!(refused.line, Some(line), "{text}: {refused}");
            assert!(refused.reason.contains(reason), "{text}: {refused}");
        }
    }

    #[test]
    fn bytes_that_are_not_utf8_matter_only_in_a_value() {
        let users = |password: &[u8]| {
            let file = [b"# caf\xe9\nServer { a.DigestLoginModule required\nuser_bob='", password, b"'; };"];
            let jaas = Jaas::read("f", &file.concat(), &[("Server", true)], &|_| None).unwrap();
            jaas.section("Server").map(|section| section.unwrap().users()).map_err(|e| e.to_string())
        };
        assert_eq!(users(b"tulip").unwrap()["bob"], "tulip");
        assert!(users(b"caf\xe9").unwrap_err().starts_with("f:3: an option has bytes that are not UTF-8"));
    }

    proptest::proptest! {
        #[test]
        fn no_text_panics(text in "([A-Za-z{};=/*\"'\\\\ \n\u{e9}]){0,60}") {
            let _ = Jaas::parse("jaas.conf", &text);
        }
    }
}
