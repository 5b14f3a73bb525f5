//! The command `reconfig`: its options have whole words for names, as in Apache ZooKeeper.

use super::command::Request;
use super::options::Parsed;
use crate::ReconfigRequest;
use std::fmt;
use std::fs::File;
use zkctl_proto::config::{MemberList, text_of};
use zkctl_proto::text::Kind;

/// The members that a reconfig is to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NewMembers {
    /// Who joins or gets another role, and the ids of those who leave.
    Changes { joining: Option<String>, leaving: Option<String> },
    /// The whole list.
    All(String),
}

impl NewMembers {
    pub(super) fn request(&self, from_version: i64) -> ReconfigRequest<'_> {
        let (joining, leaving, members) = match self {
            NewMembers::Changes { joining, leaving } => (joining.as_deref(), leaving.as_deref(), None),
            NewMembers::All(members) => (None, None, Some(members.as_str())),
        };
        ReconfigRequest { joining, leaving, members, from_version }
    }

    /// What servers refuse these arguments for, without saying which it was.
    pub(super) fn rules(&self) -> &'static str {
        match self {
            NewMembers::All(_) => {
                "the list needs two voters or more, and if groups are used, every voter must be in a group"
            }
            NewMembers::Changes { joining: Some(text), .. } if !text.contains(';') => {
                "the entry for a joining server must end with its client port: server.4=HOST:2182:2183;2181"
            }
            NewMembers::Changes { joining: Some(_), .. } => {
                "specify a joining server as server.4=HOST:2182:2183;2181, with ports that no other server on that host uses; \
                 if groups are used, only -members and -file can change the voters"
            }
            NewMembers::Changes { joining: None, .. } => {
                "-remove takes ids, as in 3,4, and must leave two voters or more; if groups are used, only -members and -file \
                 can change the voters"
            }
        }
    }
}

/// The arguments as they are typed.
impl fmt::Display for NewMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NewMembers::All(members) => write!(f, "-members {}", members.trim().replace('\n', ",")),
            NewMembers::Changes { joining, leaving } => {
                let option =
                    |name: &str, value: &Option<String>| value.as_ref().map(|text| format!("{name} {text}"));
                let all = [option("-add", joining), option("-remove", leaving)];
                write!(f, "{}", all.into_iter().flatten().collect::<Vec<_>>().join(" "))
            }
        }
    }
}

/// The options with a value, and the letters by which `Parsed` knows them.
const WORDS: [(&str, &str); 4] = [("-add", "-a"), ("-remove", "-r"), ("-members", "-m"), ("-file", "-f")];

/// Replaces the words by letters.
pub(super) fn with_letters(words: &[String]) -> Vec<String> {
    let letter = |word: &String| WORDS.iter().find(|(long, _)| long == word).map(|(_, letter)| *letter);
    words.iter().map(|word| letter(word).map_or_else(|| word.clone(), str::to_owned)).collect()
}

pub(super) fn parse(parsed: &Parsed) -> Result<Request, String> {
    let value = |letter| parsed.value(letter).map(str::to_lowercase);
    let (joining, leaving, members) = (value('a'), value('r'), value('m'));
    let file = parsed.value('f');
    let is_whole = file.is_some() || members.is_some();
    let is_partial = joining.is_some() || leaving.is_some();
    if !is_whole && !is_partial {
        return Err("one of -add, -remove, -members and -file is needed".into());
    }
    if is_whole && is_partial {
        return Err(
            "-file and -members give the whole list, and cannot be combined with -add and -remove".into()
        );
    }
    if file.is_some() && members.is_some() {
        return Err("-file and -members cannot be combined".into());
    }
    let hex = |text: &str| {
        i64::from_str_radix(text, 16)
            .map_err(|_| format!("-v needs a version as `config` shows it, not `{text}`"))
    };
    let version = parsed.value('v').map(hex).transpose()?.unwrap_or(-1);
    let list = match file.map(list_in).transpose()?.or(members) {
        Some(members) => NewMembers::All(members),
        None => NewMembers::Changes { joining, leaving },
    };
    Ok(Request::Reconfig { list, version, stat: parsed.has('s') })
}

/// The member list in a dynamic configuration file.
fn list_in(file: &str) -> Result<String, String> {
    let bytes = File::open(file).and_then(|file| Kind::ZooCfg.read_bytes(file));
    let text = bytes.map(text_of).map_err(|e| format!("cannot read {file}: {e}"))?;
    let list = MemberList::from_dynamic_text(file, &text);
    let problems = |all: Vec<_>| all.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    list.map(|list| list.to_dynamic_text()).map_err(problems)
}
