//! A server's own last `server.N` line, with which the server starts after a reconfig has removed it from its dynamic file.
//!
//! `zkctl.members` keeps the line as a comment, which earlier releases skip.

use super::members::MemberList;
use super::server::{Draft, my_id_from_text};
use super::server_line::{Member, Role};

const COMMENT: &str = "# last: ";

/// The line of `zkctl.members` for the server's own entry, with its line end.
pub fn to_comment(own: &Member) -> String {
    format!("{COMMENT}server.{}={own}\n", own.sid)
}

/// The server's own entry in the text of `zkctl.members`.
pub fn of_stored(stored: &str) -> Option<Member> {
    let line = stored.lines().find_map(|line| line.strip_prefix(COMMENT))?;
    MemberList::from_dynamic_text("", line).ok()?.members.pop()
}

/// Adds the server's last line, without a vote, to the text of a dynamic file that lacks the server. `my_id` is the text of `myid`,
/// and `stored` is the text of `zkctl.members`. `None` if the file lists the server, or if the last line is another server's.
pub fn restore(dynamic: &str, my_id: &str, stored: &str) -> Option<String> {
    let last = of_stored(stored).filter(|last| my_id_from_text(my_id) == Ok(last.sid))?;
    let list = MemberList::from_dynamic_text("", dynamic).ok()?;
    let is_removed = list.get(last.sid).is_none() && list.voters().next().is_some();
    let own = Member { role: Role::Observer, ..last };
    is_removed.then(|| format!("{}\nserver.{}={own}\n", dynamic.trim_end(), own.sid))
}

/// Adapts the settings of zoo.cfg to the text that [`restore`] has returned. Only an ensemble without standalone mode can be left
/// with one voter, whatever the zoo.cfg of the removed server says.
pub fn adapt(draft: &mut Draft, restored: &str) {
    draft.config.peer_type = Some(Role::Observer);
    if MemberList::from_dynamic_text("", restored).is_ok_and(|list| list.voters().count() == 1) {
        draft.config.standalone_enabled = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{DynamicFile, MyId};

    fn stored() -> String {
        let own = MemberList::from_dynamic_text("", "server.3=c:2888:3888;2183").unwrap().members.remove(0);
        format!("0000\n0000\n{}server.1=a:2888:3888\nversion=100000002\n", to_comment(&own))
    }

    #[test]
    fn a_removed_server_is_an_observer_beside_the_last_voter() {
        let text = restore("server.1=a:2888:3888;2181", "3\n", &stored()).unwrap();
        let mut draft =
            Draft::read("zoo.cfg", "dataDir=/d\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile=f\n", &[]);
        adapt(&mut draft, &text);
        let (config, warnings) =
            draft.finish(MyId::Text("3"), Some(DynamicFile { file: "f", text: &text })).unwrap();
        assert!(!config.is_standalone() && warnings.is_empty(), "{warnings:?}");
        assert_eq!((config.role, config.client.unwrap().port), (Role::Observer, 2183));
    }

    #[test]
    fn nothing_is_added_for_another_id_or_to_a_file_that_lists_the_server_or_no_voter() {
        for (dynamic, my_id) in [("server.1=a:2888:3888", "4"), ("server.3=c:2888:3888", "3"), ("", "3")] {
            assert_eq!(restore(dynamic, my_id, &stored()), None, "{dynamic}");
        }
    }
}
