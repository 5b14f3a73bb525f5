//! Completion: what the word under the cursor can be.

use super::command::{COMMANDS, find};
use super::words::is_blank;

/// The candidates for the last word of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Candidates {
    /// One of these words.
    Words(Vec<String>),
    /// A child of this znode whose name begins like this.
    Child { parent: String, prefix: String },
}

/// Where the last word of a line begins, and what can complete it.
pub fn wanted(line: &str) -> (usize, Candidates) {
    let start = word_start(line);
    let word = &line[start..];
    let before: Vec<&str> = line[..start].split(is_blank).filter(|word| !word.is_empty()).collect();
    let words = |all: &mut dyn Iterator<Item = &str>| {
        Candidates::Words(all.filter(|one| one.starts_with(word)).map(|one| format!("{one} ")).collect())
    };
    let wanted = match before.as_slice() {
        [] | ["help"] => words(&mut COMMANDS.iter().map(|spec| spec.name)),
        ["printwatches"] => words(&mut ["on", "off"].into_iter()),
        [.., "-m"] => words(&mut ["PERSISTENT", "PERSISTENT_RECURSIVE"].into_iter()),
        [name, ..] if word.starts_with('-') => {
            let letters = find(name).map_or(String::new(), |spec| format!("{}{}", spec.flags, spec.valued));
            let options: Vec<String> = letters.chars().map(|letter| format!("-{letter}")).collect();
            words(&mut options.iter().map(String::as_str))
        }
        _ => match word.trim_start_matches(['"', '\'']).rsplit_once('/') {
            Some((parent, prefix)) if word.trim_start_matches(['"', '\'']).starts_with('/') => {
                let parent = if parent.is_empty() { "/" } else { parent };
                Candidates::Child { parent: parent.into(), prefix: prefix.into() }
            }
            _ => Candidates::Words(Vec::new()),
        },
    };
    (start, wanted)
}

/// The last word begins after the last blank that is in no quotes.
fn word_start(line: &str) -> usize {
    let mut start = 0;
    let mut quote = None;
    for (at, c) in line.char_indices() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if is_blank(c) => start = at + c.len_utf8(),
            None if at == start && (c == '"' || c == '\'') => quote = Some(c),
            None => {}
        }
    }
    start
}

/// The words that stand for these children; in quotes where a name has blanks.
pub fn paths(parent: &str, prefix: &str, names: &[String]) -> Vec<String> {
    let parent = parent.trim_end_matches('/');
    let mut fitting: Vec<&String> = names.iter().filter(|name| name.starts_with(prefix)).collect();
    fitting.sort_unstable();
    let word = |name: &&String| {
        let path = format!("{parent}/{name}");
        if path.contains(char::is_whitespace) { format!("\"{path}\"") } else { path }
    };
    fitting.iter().map(word).collect()
}

/// The usage of the command that a line holds alone, shown behind the cursor.
pub fn hint(line: &str) -> Option<&'static str> {
    let name = line.strip_suffix(' ')?;
    find(name).ok().map(|spec| spec.usage).filter(|usage| !usage.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_word_decides() {
        let words = |all: &[&str]| Candidates::Words(all.iter().map(|w| format!("{w} ")).collect());
        let child =
            |parent: &str, prefix: &str| Candidates::Child { parent: parent.into(), prefix: prefix.into() };
        for (line, start, wants) in [
            ("del", 0, words(&["delete", "deleteall", "delquota"])),
            ("help li", 5, words(&["listquota"])),
            ("printwatches o", 13, words(&["on", "off"])),
            ("ls -", 3, words(&["-s", "-w", "-R"])),
            ("get /", 4, child("/", "")),
            ("get -s /a/b", 7, child("/a", "b")),
            ("get \"/a b/c", 4, child("/a b", "c")),
            ("set /a 'x y' /", 13, child("/", "")),
            ("get a", 4, words(&[])),
        ] {
            assert_eq!(wanted(line), (start, wants), "{line}");
        }
    }

    #[test]
    fn children_become_paths() {
        let names = ["b2".to_owned(), "b 1".into(), "c".into()];
        assert_eq!(paths("/", "b", &names), ["\"/b 1\"", "/b2"]);
        assert_eq!(paths("/a", "c", &names), ["/a/c"]);
        assert_eq!(
            (hint("get "), hint("get"), hint("quit ")),
            (Some("[-s] [-w] [-b] [-x] path"), None, None)
        );
    }
}
