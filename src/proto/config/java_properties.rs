//! Java's `${property}` syntax, and the forms of `java.security.auth.login.config`.

/// The value of a Java system property, if it is set.
pub(super) type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Most bytes by which properties may lengthen a text. Beyond that it is refused.
const GROWTH_MAX: usize = 4096;

/// Replaces each `${name}` as Java's `PropertyExpander` does. The error is a predicate that quotes nothing, since the text
/// may be a password.
pub(super) fn expand(text: &str, property: Lookup<'_>) -> Result<String, &'static str> {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, inner)) = rest.split_once("${") {
        let is_literal = inner.starts_with('{');
        let Some((name, after)) = inner.split_once(if is_literal { "}}" } else { "}" }) else { break };
        out.push_str(before);
        match name {
            _ if is_literal => out.extend(["${", name, "}}"]),
            "/" => out.push('/'),
            _ => out.push_str(&property(name).ok_or("refers to a ${property} that is not set")?),
        }
        if out.len() > text.len() + GROWTH_MAX {
            return Err("grows by more than 4 KiB when its ${properties} are expanded");
        }
        rest = after;
    }
    out.push_str(rest);
    if out.is_empty() && !text.is_empty() { Err("has a ${property} that is empty") } else { Ok(out) }
}

/// The path in a value of `java.security.auth.login.config`, which may start with `=` and may be a `file:` URL.
pub(super) fn jaas_path(value: &str) -> String {
    let value = value.strip_prefix('=').unwrap_or(value);
    let Some((_, path)) =
        value.split_at_checked(5).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("file:"))
    else {
        return value.into();
    };
    let mut rest = path.strip_prefix("//localhost").or(path.strip_prefix("//")).unwrap_or(path);
    let mut bytes = Vec::new();
    while let Some((before, after)) = rest.split_once('%') {
        let digits = after.get(..2).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.extend(before.bytes().chain([byte.unwrap_or(b'%')]));
        rest = &after[digits.map_or(0, str::len)..];
    }
    bytes.extend(rest.bytes());
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jaas_file_is_named_by_a_path_or_a_url() {
        for (value, path) in [
            ("/etc/a%20b.conf", "/etc/a%20b.conf"),
            ("=/etc/jaas.conf", "/etc/jaas.conf"),
            ("file:/etc/a%20b%C3%A9%.conf", "/etc/a bé%.conf"),
            ("=FILE:///etc/jaas.conf", "/etc/jaas.conf"),
            ("file://localhost/etc/jaas.conf", "/etc/jaas.conf"),
            ("file:conf/jaas.conf", "conf/jaas.conf"),
            ("file://${user.home}/jaas.conf", "${user.home}/jaas.conf"),
        ] {
            assert_eq!(jaas_path(value), path);
        }
    }

    #[test]
    fn properties_cannot_blow_up_a_value() {
        assert!(expand(&"${a}".repeat(10), &|_| Some("x".repeat(1000))).unwrap_err().contains("4 KiB"));
    }
}
