//! `du`, `find` and `diff`.

use super::progress::counted;
use super::source::{Source, is_ephemeral, next_pair};
use zkctl_client::subtree::{Detail, Hidden, Mode, Sizes, Usage, Znode};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::Context;
use zkctl_ops::features::files::snapshot_file::Difference;
use zkctl_proto::wire::acl::perms;

/// The sizes of the subtrees down to `depth` levels. `max_buffer` is `jute.maxbuffer`.
pub async fn du(source: &mut Source, depth: usize, max_buffer: usize) -> Result<Usage, Failure> {
    let mut sizes = Sizes::new(&source.top, depth, max_buffer);
    while let Some(znode) = source.next().await? {
        source.is_visible(&znode)?;
        sizes.add(&znode.path, znode.stat.data_length.max(0) as u64);
    }
    source.end();
    Ok(Usage { unreadable: source.skipped.clone(), ..sizes.finish() })
}

/// Conditions that a znode must all meet.
#[derive(Default)]
pub struct Filter {
    /// A pattern for the last part of the path, with `*` and `?`.
    pub name: Option<String>,
    pub contains: Option<String>,
    /// Bounds of the time of the last change of the value, in milliseconds since 1970.
    pub changed_before: Option<i64>,
    pub changed_since: Option<i64>,
    /// Bounds of the value's length.
    pub min_size: Option<u64>,
    pub max_size: Option<u64>,
    pub owner: Option<i64>,
    pub is_ephemeral: bool,
    /// Whether anyone may change the znode, its children or its ACL.
    pub is_open: bool,
}

impl Filter {
    /// What must be read of each znode.
    pub fn detail(&self) -> Detail {
        Detail { data: self.contains.is_some(), acl: self.is_open }
    }

    fn matches(&self, path: &str, znode: &Znode) -> bool {
        let (stat, data) = (&znode.stat, znode.data.as_deref().unwrap_or_default());
        let size = stat.data_length.max(0) as u64;
        let is_open =
            || znode.acl.iter().any(|item| item.scheme == "world" && item.perms & !perms::READ != 0);
        self.name.as_ref().is_none_or(|pattern| fits(pattern, path.rsplit('/').next().unwrap_or_default()))
            && self.contains.as_ref().is_none_or(|text| memchr::memmem::find(data, text.as_bytes()).is_some())
            && self.changed_before.is_none_or(|time| stat.mtime < time)
            && self.changed_since.is_none_or(|time| stat.mtime >= time)
            && self.min_size.is_none_or(|least| size >= least)
            && self.max_size.is_none_or(|most| size <= most)
            && self.owner.is_none_or(|session| is_ephemeral(znode) && stat.ephemeral_owner == session)
            && (!self.is_ephemeral || is_ephemeral(znode))
            && (!self.is_open || is_open())
    }
}

/// Whether a name fits a pattern in which `*` stands for any text and `?` for one character.
fn fits(pattern: &str, name: &str) -> bool {
    let (mut pattern, mut name) = (pattern.chars(), name.chars());
    // Where to go on if the last `*` has to take one more character.
    let mut retry = None;
    loop {
        match (pattern.next(), name.clone().next()) {
            (Some('*'), _) => retry = Some((pattern.clone(), name.clone())),
            (None, None) => return true,
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => _ = name.next(),
            _ => {
                let Some((after_star, rest)) = &mut retry else { return false };
                if rest.next().is_none() {
                    return false;
                }
                (pattern, name) = (after_star.clone(), rest.clone());
            }
        }
    }
}

/// Calls `found` with each matching znode and its path, until that returns false.
pub async fn find(
    source: &mut Source,
    filter: &Filter,
    mut found: impl FnMut(&str, &Znode) -> bool,
) -> Result<(), Failure> {
    let needs_stat = filter.changed_before.or(filter.changed_since).or(filter.owner).is_some();
    if source.is_export() && (needs_stat || filter.is_ephemeral) {
        return Err(Failure::new(
            exit::USAGE,
            "an export contains no timestamps or ephemeral znodes, so these filters cannot be used",
        ));
    }
    while let Some(znode) = source.next().await? {
        // No condition looks at digests.
        if znode.hidden == Some(Hidden::Masked) || source.is_visible(&znode)? {
            let path = source.path(&znode);
            if filter.matches(&path, &znode) && !found(&path, &znode) {
                break;
            }
        }
    }
    source.end();
    Ok(())
}

/// Calls `differs` with each path whose value, ACL or mode differs, until that returns false. Unless `all` is set, it
/// ignores what `copy` leaves out. `differs` also gets both values; that of a missing znode is `None`, like null.
pub async fn diff(
    context: &Context,
    [first, second]: [&mut Source; 2],
    all: bool,
    mut differs: impl FnMut(&str, Difference, [Option<&[u8]>; 2]) -> bool,
) -> Result<(), Failure> {
    let knows_modes = !first.is_live() && !second.is_live();
    let mut ephemerals = 0;
    loop {
        let (a, b) = next_pair(first, second).await?;
        let Some(either) = a.as_ref().or(b.as_ref()) else { break };
        let is_system = !all && (first.is_system(either) || second.is_system(either));
        let [a, b] = [&a, &b].map(|znode| znode.as_ref().filter(|znode| all || !is_ephemeral(znode)));
        ephemerals += u64::from(a.or(b).is_none());
        let is_visible = |source: &mut Source, znode: Option<&Znode>| {
            znode.map_or(Ok(true), |znode| source.is_visible(znode))
        };
        if is_system || !is_visible(first, a)? || !is_visible(second, b)? {
            first.skip_below(either);
            second.skip_below(either);
            continue;
        }
        let mode =
            |znode: &Znode| if knows_modes || is_ephemeral(znode) { znode.mode } else { Mode::Persistent };
        let [x, y] = [a, b].map(|znode| znode.map(|znode| (&znode.data, &znode.acl, mode(znode))));
        if let Some(difference) = Difference::between(x, y)
            && !differs(
                &if a.is_some() { first.path(either) } else { second.path(either) },
                difference,
                [a, b].map(|znode| znode?.data.as_deref()),
            )
        {
            break;
        }
    }
    first.end();
    second.end();
    if ephemerals > 0 {
        context.note(format!(
            "note: ignored {}; --all compares ephemerals too",
            counted(ephemerals, "ephemeral")
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names() {
        for (pattern, name, is_match) in [
            ("lock-*", "lock-0001", true),
            ("lock", "lock-0001", false),
            ("*", "", true),
            ("?", "\u{e9}", true),
            ("*a*b", "xaabab", true),
            ("*a*b", "xaaba", false),
            ("a?", "a", false),
        ] {
            assert_eq!(fits(pattern, name), is_match, "{pattern} {name}");
        }
    }
}
