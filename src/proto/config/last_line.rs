//! A server's own last `server.N` line, with which the server starts after a reconfig has removed it from its dynamic file.
//!
//! `zkctl.members` keeps the line as a comment, which earlier releases skip.

use std::path::Path;

use super::draft::{Draft, my_id_from_text};
use super::members::MemberList;
use super::server_line::{Member, Role};
use crate::format::files::MEMBERS;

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

/// Adds the server's last line, without a vote, to the text of a dynamic file that lacks the server, and adapts the settings of
/// zoo.cfg to that. `read` returns the text of a file in `dataDir`. `None` if the dynamic file lists the server, or if the last line
/// is another server's.
pub fn restore(draft: &mut Draft, dynamic: &str, read: impl Fn(&Path) -> Option<String>) -> Option<String> {
    let data_dir = Path::new(draft.data_dir()?);
    let (my_id, stored) = (read(&data_dir.join("myid"))?, read(&data_dir.join("version-2").join(MEMBERS))?);
    let last = of_stored(&stored).filter(|last| my_id_from_text(&my_id) == Ok(last.sid))?;
    let list = MemberList::from_dynamic_text("", dynamic).ok()?;
    let voters = list.voters().count();
    if list.get(last.sid).is_some() || voters == 0 {
        return None;
    }
    draft.config.peer_type = Some(Role::Observer);
    // Only an ensemble without standalone mode can be left with one voter, whatever the zoo.cfg of the removed server says.
    draft.config.standalone_enabled &= voters > 1;
    let own = Member { role: Role::Observer, ..last };
    Some(format!("{}\nserver.{}={own}\n", dynamic.trim_end(), own.sid))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{DynamicFile, MyId};

    fn stored() -> String {
        let own = MemberList::from_dynamic_text("", "server.3=c:2888:3888;2183").unwrap().members.remove(0);
        format!("0000\n0000\n{}server.1=a:2888:3888\nversion=100000002\n", to_comment(&own))
    }

    fn restored(dynamic: &str, my_id: &str) -> Option<(Draft, String)> {
        let mut draft =
            Draft::read("zoo.cfg", "dataDir=/d\ninitLimit=5\nsyncLimit=2\ndynamicConfigFile=f\n", &[]);
        let read = |file: &Path| Some(if file.ends_with("myid") { my_id.to_owned() } else { stored() });
        restore(&mut draft, dynamic, read).map(|text| (draft, text))
    }

    #[test]
    fn a_removed_server_is_an_observer_beside_the_last_voter() {
        let (draft, text) = restored("server.1=a:2888:3888;2181", "3\n").unwrap();
        let (config, warnings) =
            draft.finish(MyId::Text("3"), Some(DynamicFile { file: "f", text: &text })).unwrap();
        assert!(!config.is_standalone() && warnings.is_empty(), "{warnings:?}");
        assert_eq!((config.role, config.client.unwrap().port), (Role::Observer, 2183));
    }

    #[test]
    fn nothing_is_added_for_another_id_or_to_a_file_that_lists_the_server_or_no_voter() {
        for (dynamic, my_id) in [("server.1=a:2888:3888", "4"), ("server.3=c:2888:3888", "3"), ("", "3")] {
            assert!(restored(dynamic, my_id).is_none(), "{dynamic}");
        }
    }
}
