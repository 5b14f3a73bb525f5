//! Java's regular expressions and replacement texts, for `security.auth_to_local`.
//!
//! An expression is translated for `regex-lite`, which matches in linear time. What it lacks or would read differently is
//! refused: look-around, back references, possessive quantifiers, nested classes and flags other than `i`.

use regex_lite::{Captures, Regex, escape};

/// Java's `\p{NAME}` for the ASCII classes.
const CLASSES: [&str; 12] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "XDigit",
    "Space",
];

fn lacks(what: &str) -> String {
    format!("uses {what}, which zkctl's regular expressions do not support")
}

/// Translates what follows a backslash. Returns the text after it.
fn escaped<'a>(text: &'a str, is_in_class: bool, out: &mut String) -> Result<&'a str, String> {
    let mut chars = text.chars();
    match chars.next().ok_or("has a regular expression that ends with a backslash")? {
        'Q' => {
            let (literal, rest) = chars.as_str().split_once(r"\E").unwrap_or((chars.as_str(), ""));
            out.push_str(&escape(literal));
            return Ok(rest);
        }
        sign @ ('p' | 'P') => {
            let named = chars.as_str().strip_prefix('{').and_then(|rest| rest.split_once('}'));
            let (name, rest) =
                named.filter(|(name, _)| CLASSES.contains(name)).ok_or(lacks("a Unicode class"))?;
            let class = format!("[:{}{}:]", if sign == 'P' { "^" } else { "" }, name.to_ascii_lowercase());
            out.push_str(&if is_in_class { class } else { format!("[{class}]") });
            return Ok(rest);
        }
        same @ ('d' | 'D' | 's' | 'S' | 'w' | 'W' | 'b' | 'B' | 'A' | 'z' | 't' | 'n' | 'r' | 'f' | 'x'
        | 'u') => {
            out.extend(['\\', same]);
        }
        // They differ only before a line break, which a principal does not hold.
        'Z' => out.push_str(r"\z"),
        other if other.is_ascii_alphanumeric() => return Err(lacks(&format!("`\\{other}`"))),
        literal => out.push_str(&escape(&literal.to_string())),
    }
    Ok(chars.as_str())
}

fn translate(java: &str) -> Result<String, String> {
    let (mut out, mut rest) = (String::new(), java);
    let (mut is_in_class, mut follows_quantifier) = (false, false);
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        if std::mem::replace(&mut follows_quantifier, !is_in_class && "*+?}".contains(c)) && c == '+' {
            return Err(lacks("a possessive quantifier"));
        }
        match c {
            '\\' => {
                rest = escaped(rest, is_in_class, &mut out)?;
                continue;
            }
            '[' if is_in_class => return Err(lacks("a class within a class")),
            '[' => is_in_class = true,
            // As the first member of a class it is literal.
            ']' if out
                .strip_suffix('^')
                .unwrap_or(&out)
                .strip_suffix('[')
                .is_some_and(|o| !o.ends_with('\\')) => {}
            ']' => is_in_class = false,
            '(' if !is_in_class && rest.starts_with('?') => {
                let is_named =
                    rest.starts_with("?<") && rest[2..].starts_with(|c: char| c.is_ascii_alphabetic());
                if !is_named
                    && !["?:", "?i)", "?i:", "?-i)", "?-i:"].iter().any(|known| rest.starts_with(known))
                {
                    return Err(lacks("look-around, an atomic group or a flag other than (?i)"));
                }
            }
            _ => {}
        }
        out.push(c);
    }
    Ok(out)
}

fn compile(translated: &str) -> Result<Regex, String> {
    Regex::new(translated).map_err(|why| format!("has a regular expression that zkctl cannot use ({why})"))
}

/// An expression that must match a whole text, as in Java's `Matcher.matches`.
pub(super) fn whole_text_regex(java: &str) -> Result<Regex, String> {
    compile(&format!(r"\A(?:{})\z", translate(java)?))
}

/// Java's `Matcher.replaceFirst`, or `replaceAll`.
#[derive(Clone, Debug)]
pub(super) struct Substitution {
    from: Regex,
    to: String,
    replaces_all: bool,
}

impl Substitution {
    pub(super) fn new(from: &str, to: &str, replaces_all: bool) -> Result<Substitution, String> {
        Ok(Substitution { from: compile(&translate(from)?)?, to: to.into(), replaces_all })
    }

    /// As in Java, a wrong replacement shows only when there is a match.
    pub(super) fn apply(&self, text: &str) -> Result<String, String> {
        let (mut out, mut copied, mut next) = (String::new(), 0, Some(0));
        // Unlike the library's own loop, Java's finds an empty match right after another match.
        while let Some(groups) = next.and_then(|at| self.from.captures_at(text, at)) {
            let Some(found) = groups.get(0) else { break };
            out.push_str(&text[copied..found.start()]);
            self.expand(&groups, &mut out)
                .ok_or("has a replacement that refers to a nonexistent capture group")?;
            copied = found.end();
            let step =
                if found.is_empty() { text[copied..].chars().next().map(char::len_utf8) } else { Some(0) };
            next = step.filter(|_| self.replaces_all).map(|step| copied + step);
        }
        Ok(out + &text[copied..])
    }

    fn expand(&self, groups: &Captures<'_>, out: &mut String) -> Option<()> {
        let mut chars = self.to.chars();
        while let Some(c) = chars.next() {
            if c != '$' {
                out.push(if c == '\\' { chars.next()? } else { c });
                continue;
            }
            let mut number;
            if let Some((name, rest)) = chars.as_str().strip_prefix('{').and_then(|rest| rest.split_once('}'))
            {
                number = self.from.capture_names().position(|known| known == Some(name))?;
                chars = rest.chars();
            } else {
                number = Some(chars.next()?.to_digit(10)? as usize).filter(|first| *first < groups.len())?;
                // Further digits belong to the number while there is such a group.
                while let Some(digit) = chars.clone().next().and_then(|c| c.to_digit(10))
                    && number * 10 + (digit as usize) < groups.len()
                {
                    number = number * 10 + digit as usize;
                    chars.next();
                }
            }
            out.push_str(groups.get(number).map_or("", |group| group.as_str()));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutions_give_what_java_gives() {
        for (text, from, to, result) in [
            ("abc", ".*", "x", "xx"),
            ("aéc", "", "-", "-a-é-c-"),
            ("bob@A.COM", r"(.*)\@.*", "$1_x$10", "bob_xbob0"),
            ("bob", "(?<first>b)(x)?o", r"${first}$2\$", "b$b"),
            ("Bob-1", r"[\p{Upper}\d]|\P{Alpha}", "", "ob"),
            ("a<b]", r"\<|[]]", "", "ab"),
            ("a.b+", r"\Q.\E|[*+]+\Z", "", "ab"),
            ("Bob", "(?i)B", "", "o"),
            ("aab", "^a+?", "", "ab"),
        ] {
            assert_eq!(Substitution::new(from, to, true).unwrap().apply(text).unwrap(), result, "{from}");
        }
        for to in ["$1", "$", "\\", "${x}"] {
            assert!(Substitution::new("a", to, false).unwrap().apply("a").is_err(), "{to}");
        }
    }

    #[test]
    fn what_would_match_differently_is_refused() {
        for regex in [
            "a++",
            "a{2}+",
            "(?=a)",
            "(?<!a)",
            "(?U)a",
            r"(a)\1",
            "[[:alpha:]]",
            "[a&&b]",
            r"\p{L}",
            r"\v",
            "*",
            "[a",
        ] {
            assert!(Substitution::new(regex, "", false).is_err(), "{regex}");
        }
    }
}
