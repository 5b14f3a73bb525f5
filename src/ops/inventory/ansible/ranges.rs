//! Ansible's host patterns: `zk[01:03].example:2222`.

/// Most hosts in one pattern, so that a typo cannot exhaust the memory.
const HOSTS_MAX: usize = 100_000;
const LETTERS: &str = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The hosts of a pattern, and its port.
pub(super) fn expand(pattern: &str) -> Result<(Vec<String>, Option<&str>), String> {
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let (hosts, port) = match pattern.rsplit_once(':').filter(|(_, port)| is_port(port)) {
        Some((host, port)) => match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(inner) => (inner, Some(port)),
            // A colon outside a range belongs to an IPv6 address.
            None if host.split(['[', ']']).step_by(2).any(|part| part.contains(':')) => (pattern, None),
            None => (host, Some(port)),
        },
        None if pattern.ends_with(':') && !pattern.ends_with("::") => {
            return Err("a host ends with `:`".into());
        }
        None => (pattern, None),
    };
    let (mut names, mut rest) = (vec![String::new()], hosts);
    while let Some((head, after)) = rest.split_once('[') {
        let (range, tail) = after.split_once(']').ok_or("a `[` has no `]`")?;
        let values = values(range)
            .ok_or("a range must have a form such as `[1:3]`, `[01:10]`, `[1:9:2]` or `[a:c]`")?;
        if names.len() * values.len() > HOSTS_MAX {
            return Err(format!("a pattern expands to more than {HOSTS_MAX} hosts"));
        }
        names = names
            .iter()
            .flat_map(|name| values.iter().map(move |value| format!("{name}{head}{value}")))
            .collect();
        rest = tail;
    }
    Ok((names.into_iter().map(|name| name + rest).collect(), port))
}

/// The values of `FIRST:LAST` or `FIRST:LAST:STEP`.
fn values(range: &str) -> Option<Vec<String>> {
    let (first, last, step) = match range.split(':').collect::<Vec<_>>()[..] {
        [first, last] => (first, last, 1),
        [first, last, step] => (first, last, step.parse().ok().filter(|step| *step > 0)?),
        _ => return None,
    };
    let letter = |text: &str| LETTERS.find(text).filter(|_| text.len() == 1);
    if let (Some(first), Some(last)) = (letter(first), letter(last)) {
        return Some(LETTERS.get(first..=last)?.chars().step_by(step).map(String::from).collect());
    }
    let width = if first.len() > 1 && first.starts_with('0') { first.len() } else { 0 };
    let numbers = if first.is_empty() { 0 } else { first.parse::<u64>().ok()? }..=last.parse().ok()?;
    let values = numbers.step_by(step).take(HOSTS_MAX + 1).map(|number| format!("{number:0width$}"));
    (width == 0 || width == last.len()).then(|| values.collect())
}
