//! Parses a JAAS login configuration file. Only DIGEST-MD5 authentication is supported.
//!
//! ```text
//! Server {
//!     org.apache.zookeeper.server.auth.DigestLoginModule required
//!     user_bob="his password";
//! };
//! ```
//!
//! Deliberately absent: which section is for what (`auth`), and reading the file.

use super::error::Problem;
use std::collections::BTreeMap;

/// One section of the file: the options of all its login modules.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct JaasSection {
    options: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jaas {
    sections: BTreeMap<String, Result<JaasSection, Problem>>,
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
}

impl Jaas {
    /// Parses the text of a file. The error names the first line that cannot be understood.
    pub fn parse(file: &str, text: &str) -> Result<Jaas, Problem> {
        let mut tokens = Tokens { file, rest: text, line: 1 };
        let mut sections = BTreeMap::new();
        while let Some(token) = tokens.next()? {
            let name = tokens.word(Some(token), "the name of a section")?;
            tokens.symbol('{')?;
            let section = section(&mut tokens, &name)?;
            tokens.symbol(';')?;
            if sections.insert(name.clone(), section).is_some() {
                return Err(tokens.problem(format!("there are two sections `{name}`")));
            }
        }
        Ok(Jaas { sections })
    }

    /// The section with this name, if there is one. Fails if it does not use DIGEST-MD5.
    pub fn section(&self, name: &str) -> Result<Option<&JaasSection>, Problem> {
        self.sections.get(name).map(Result::as_ref).transpose().map_err(Clone::clone)
    }
}

/// Parses a section up to its closing brace. The inner error is about its login modules, and matters only if the section is
/// used.
fn section(tokens: &mut Tokens<'_>, name: &str) -> Result<Result<JaasSection, Problem>, Problem> {
    let mut found = Ok(JaasSection::default());
    loop {
        let token = tokens.next()?;
        if token == Some(Token::Symbol('}')) {
            return Ok(found);
        }
        let module = tokens.word(token, "a login module or `}`")?;
        if !module.ends_with(".DigestLoginModule") {
            let reason = match module.contains("Krb5") {
                true => format!("section {name} uses Kerberos, which zkctl does not support"),
                false => format!("section {name} names the Java class {module}, which zkctl cannot run"),
            };
            let fix = "give each user a password: org.apache.zookeeper.server.auth.DigestLoginModule required user_NAME=\"PASSWORD\";";
            found = Err(tokens.problem(reason).fix(fix));
        }
        let flag = tokens.next()?;
        tokens.word(flag, "`required`")?;
        loop {
            let token = tokens.next()?;
            if token == Some(Token::Symbol(';')) {
                break;
            }
            let key = tokens.word(token, "an option or `;`")?;
            tokens.symbol('=')?;
            let value = tokens.next()?;
            let value = tokens.word(value, "a value")?;
            if let Ok(section) = &mut found {
                section.options.insert(key, value);
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    /// With or without quotes.
    Word(String),
    Symbol(char),
}

struct Tokens<'a> {
    file: &'a str,
    rest: &'a str,
    line: usize,
}

impl Tokens<'_> {
    fn problem(&self, reason: impl Into<String>) -> Problem {
        Problem::in_file(self.file, reason).at(self.line)
    }

    fn skip(&mut self, bytes: usize) {
        self.line += self.rest[..bytes].matches('\n').count();
        self.rest = &self.rest[bytes..];
    }

    fn next(&mut self) -> Result<Option<Token>, Problem> {
        loop {
            self.skip(self.rest.len() - self.rest.trim_start().len());
            // One slash begins a comment, too.
            let comment = match self.rest.strip_prefix("/*") {
                Some(comment) => comment.find("*/").map_or(self.rest.len(), |end| end + 4),
                None if self.rest.starts_with('/') => self.rest.find('\n').unwrap_or(self.rest.len()),
                None => break,
            };
            self.skip(comment);
        }
        let Some(first) = self.rest.chars().next() else { return Ok(None) };
        if first == '"' || first == '\'' {
            return self.quoted(first).map(Some);
        }
        let is_word = |c: char| c.is_alphanumeric() || "$_-*.".contains(c) || c > '\u{a0}';
        let length = self.rest.find(|c| !is_word(c)).unwrap_or(self.rest.len());
        let token = match length {
            0 => Token::Symbol(first),
            length => Token::Word(self.rest[..length].into()),
        };
        self.skip(length.max(first.len_utf8()));
        Ok(Some(token))
    }

    fn quoted(&mut self, quote: char) -> Result<Token, Problem> {
        let mut word = String::new();
        let mut chars = self.rest.char_indices().skip(1);
        while let Some((at, c)) = chars.next() {
            match c {
                '\n' => break,
                '\\' => match chars.next() {
                    Some((_, 'n')) => word.push('\n'),
                    Some((_, 't')) => word.push('\t'),
                    Some((_, other)) => word.push(other),
                    None => break,
                },
                c if c == quote => {
                    self.skip(at + 1);
                    if word.contains("${") {
                        return Err(
                            self.problem("zkctl has no Java properties to put in the place of ${...}")
                        );
                    }
                    return Ok(Token::Word(word));
                }
                c => word.push(c),
            }
        }
        Err(self.problem("a quotation mark is not closed on its line"))
    }

    /// The text of a token that must be a word.
    fn word(&self, token: Option<Token>, expected: &str) -> Result<String, Problem> {
        match token {
            Some(Token::Word(word)) => Ok(word),
            Some(Token::Symbol(found)) => Err(self.problem(format!("{expected} is expected, not `{found}`"))),
            None => Err(self.problem(format!("the file ends where {expected} is expected"))),
        }
    }

    fn symbol(&mut self, symbol: char) -> Result<(), Problem> {
        match self.next()? {
            Some(Token::Symbol(found)) if found == symbol => Ok(()),
            _ => Err(self.problem(format!("`{symbol}` is missing"))),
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
        Kerberos {
            com.sun.security.auth.module.Krb5LoginModule required
            useKeyTab=true principal="zookeeper/host@REALM";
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
    fn kerberos_is_refused_where_it_is_asked_for() {
        let refused = Jaas::parse("jaas.conf", FILE).unwrap().section("Kerberos").unwrap_err();
        assert!(refused.to_string().contains("Kerberos, which zkctl does not support"), "{refused}");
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
            ("A {\nM required a=\"${x}\";};", 2, "Java properties"),
            ("# comment", 1, "not `#`"),
        ] {
            let refused = Jaas::parse("jaas.conf", text).unwrap_err();
            assert_eq!(refused.line, Some(line), "{text}: {refused}");
            assert!(refused.reason.contains(reason), "{text}: {refused}");
        }
    }

    proptest::proptest! {
        #[test]
        fn no_text_panics(text in "([A-Za-z{};=/*\"'\\\\ \n\u{e9}]){0,60}") {
            let _ = Jaas::parse("jaas.conf", &text);
        }
    }
}
