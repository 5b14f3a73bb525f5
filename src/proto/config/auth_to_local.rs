//! Maps the Kerberos principal of a client to its `sasl` identity, as Apache ZooKeeper does. Stored ACLs hold these strings.

use super::java_regex::{Substitution, whole_text_regex};
use super::kerberos::Principal;
use regex_lite::Regex;

/// One rule of `security.auth_to_local`.
#[derive(Clone, Debug)]
pub(super) enum Rule {
    /// The first component, for principals of the default realm.
    Default,
    /// `RULE:[components:format](filter)s/from/to/g`.
    Custom { components: usize, format: String, filter: Option<Regex>, substitution: Option<Substitution> },
}

impl Rule {
    pub(super) fn parse_all(text: &str) -> Result<Vec<Rule>, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim_ascii());
        while !rest.is_empty() {
            let (rule, after) = Rule::parse(rest).map_err(|why| {
                format!("`{}` {why}", rest.split_ascii_whitespace().next().unwrap_or_default())
            })?;
            rules.push(rule);
            rest = after.trim_ascii_start();
        }
        Ok(rules)
    }

    /// Parses the rule at the beginning of `text`. Returns it with the text that follows.
    fn parse(text: &str) -> Result<(Rule, &str), String> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Rule::Default, rest));
        }
        let head = || {
            let (count, rest) = text.strip_prefix("RULE:[")?.split_once(':')?;
            Some((count.parse().ok().filter(|_| !count.starts_with('+'))?, rest.split_once(']')?))
        };
        let (components, (format, mut rest)) = head().ok_or(
            "is neither DEFAULT nor RULE:[n:format](regex)s/from/to/g; the regex must not contain `)`, \
             and `from` must not contain `/`",
        )?;
        let (mut filter, mut substitution) = (None, None);
        if let Some((regex, after)) = rest.strip_prefix('(').and_then(|rest| rest.split_once(')')) {
            filter = Some(whole_text_regex(regex)?);
            rest = after;
        }
        if let Some((from, after)) = rest.strip_prefix("s/").and_then(|rest| rest.split_once('/'))
            && let Some((to, after)) = after.split_once('/')
        {
            substitution = Some(Substitution::new(from, to, after.starts_with('g'))?);
            rest = after.strip_prefix('g').unwrap_or(after);
        }
        Ok((Rule::Custom { components, format: format.into(), filter, substitution }, rest))
    }

    /// The short name, if the rule applies. `parts` are the realm and the components.
    fn apply(&self, parts: &[&str], default_realm: &str) -> Result<Option<String>, String> {
        let Rule::Custom { components, format, filter, substitution } = self else {
            return Ok((parts[0] == default_realm).then(|| parts[1].to_owned()));
        };
        if *components != parts.len() - 1 {
            return Ok(None);
        }
        let mut pieces = format.split('$');
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let rest = piece.trim_start_matches(|c: char| c.is_ascii_digit());
            let number = &piece[..piece.len() - rest.len()];
            let part = number.parse().ok().and_then(|number: usize| parts.get(number));
            text.extend([
                *part.ok_or_else(|| format!("names the component `${number}`, which does not exist"))?,
                rest,
            ]);
        }
        if filter.as_ref().is_some_and(|filter| !filter.is_match(&text)) {
            return Ok(None);
        }
        substitution.as_ref().map_or(Ok(text.clone()), |substitution| substitution.apply(&text)).map(Some)
    }
}

/// The rules of `security.auth_to_local`, with the two `kerberos.remove…` settings.
#[derive(Clone, Debug)]
pub struct NameMapping {
    pub(super) rules: Vec<Rule>,
    pub(super) default_realm: String,
    pub(super) removes_host: bool,
    pub(super) removes_realm: bool,
}

impl NameMapping {
    /// The identity of an authenticated principal.
    ///
    /// # Errors
    /// Why the rules give none. The identity is then the whole principal.
    pub fn identity(&self, principal: &str) -> Result<String, String> {
        let Some(Principal { name, host, realm: Some(realm) }) = Principal::parse(principal) else {
            return Err("the principal is not of the form name@REALM or name/host@REALM".into());
        };
        let parts: Vec<&str> = [realm, name].into_iter().chain(host).collect();
        for (number, rule) in (1..).zip(&self.rules) {
            let fault = |why: String| format!("rule {number} of security.auth_to_local {why}");
            let Some(mut identity) = rule.apply(&parts, &self.default_realm).map_err(fault)? else {
                continue;
            };
            if identity.contains(['/', '@']) {
                return Err(fault("leaves a `/` or `@` in the name".into()));
            }
            identity.extend(host.filter(|_| !self.removes_host).into_iter().flat_map(|host| ["/", host]));
            if !self.removes_realm {
                identity.extend(["@", realm]);
            }
            return Ok(identity);
        }
        Err("no rule of security.auth_to_local matches it".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapping(rules: &str, removes_host: bool, removes_realm: bool) -> NameMapping {
        let rules = Rule::parse_all(rules).unwrap();
        NameMapping { rules, default_realm: "A.COM".into(), removes_host, removes_realm }
    }

    #[test]
    fn host_and_realm_are_appended_unless_they_are_removed() {
        for (host, realm, identity) in [
            (false, false, "hbase/h@A.COM"),
            (true, false, "hbase@A.COM"),
            (false, true, "hbase/h"),
            (true, true, "hbase"),
        ] {
            assert_eq!(mapping("DEFAULT", host, realm).identity("hbase/h@A.COM").unwrap(), identity);
        }
    }

    #[test]
    fn the_first_rule_that_applies_makes_the_name() {
        for (rules, principal, outcome) in [
            (r"RULE:[1:$1@$0](.*@\QB.COM\E)s/@.*// DEFAULT", "bob@B.COM", Ok("bob")),
            (r"RULE:[1:$1@$0](.*@\QB.COM\E)s/@.*// DEFAULT", "bob@BxCOM", Err("no rule")),
            ("RULE:[2:$1@$0](rs@A.COM)s/.*/hbase/\n\tDEFAULT", "rs/h@A.COM", Ok("hbase")),
            ("RULE:[2:$1](r|rs)s/r/x/DEFAULT", "rs/h@A.COM", Ok("xs")),
            ("RULE:[2:$1](r)s/r/x/DEFAULT", "rs/h@A.COM", Ok("rs")),
            ("RULE:[1:$1]RULE:[2:$2-$1]", "a/b@C", Ok("b-a")),
            ("RULE:[1:$1]s/a/o/g", "banana@C", Ok("bonono")),
            ("RULE:[1:$1@$0] DEFAULT", "bob@A.COM", Err("rule 1 of security.auth_to_local leaves")),
            ("RULE:[1:$2] DEFAULT", "bob@A.COM", Err("`$2`")),
            ("DEFAULT", "super@B.COM", Err("no rule")),
            ("", "bob@A.COM", Err("no rule")),
            ("DEFAULT", "a/b/c@A.COM", Err("not of the form")),
            ("DEFAULT", r"super\@x@A.COM", Err("not of the form")),
        ] {
            match (mapping(rules, true, true).identity(principal), outcome) {
                (Ok(identity), Ok(expected)) => assert_eq!(identity, expected, "{rules}"),
                (Err(why), Err(part)) => assert!(why.contains(part), "{rules}: {why}"),
                (found, _) => panic!("{rules} for {principal}: {found:?}"),
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn no_rule_panics(rule in r"RULE:\[[12]:[$0-3aé]{0,4}\](\([\\QE\[\]^a.*+é]{0,6}\))?(s/[()\\a.*?é|]{0,6}/[$\\01{}é]{0,4}/g?)?") {
            if Rule::parse_all(&rule).is_ok() {
                let _ = ["aé@A", "a/é@A"].map(|principal| mapping(&rule, false, false).identity(principal));
            }
        }
    }
}
