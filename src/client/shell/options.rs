//! The options of one command, read as Apache ZooKeeper reads them: anywhere on the line, `-sw` for `-s -w`, `-v5` and
//! `-v=5` for `-v 5`, and `--` in front of arguments that begin with a dash.

/// Options and arguments of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Parsed {
    options: Vec<(char, String)>,
    /// What is no option, in order.
    pub(super) arguments: Vec<String>,
}

impl Parsed {
    /// Reads words. `flags` and `valued` hold the letters of options without and with a value.
    pub(super) fn read(words: &[String], flags: &str, valued: &str) -> Result<Parsed, String> {
        let mut parsed = Parsed::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                parsed.arguments.extend(words.cloned());
                break;
            }
            let letters =
                word.strip_prefix('-').filter(|rest| !rest.is_empty() && rest.parse::<f64>().is_err());
            let Some(letters) = letters else {
                parsed.arguments.push(word.clone());
                continue;
            };
            for (at, letter) in letters.char_indices() {
                if flags.contains(letter) {
                    parsed.options.push((letter, String::new()));
                } else if valued.contains(letter) {
                    let attached = &letters[at + letter.len_utf8()..];
                    let value = match attached {
                        "" => words.next().ok_or_else(|| format!("-{letter} needs a value"))?,
                        _ => attached.strip_prefix('=').unwrap_or(attached),
                    };
                    parsed.options.push((letter, value.to_owned()));
                    break;
                } else {
                    return Err(format!(
                        "there is no option {word}; write -- in front of data that begins with -"
                    ));
                }
            }
        }
        Ok(parsed)
    }

    pub(super) fn has(&self, letter: char) -> bool {
        self.options.iter().any(|(known, _)| *known == letter)
    }

    /// The value of an option; the last one counts.
    pub(super) fn value(&self, letter: char) -> Option<&str> {
        self.options.iter().rev().find(|(known, _)| *known == letter).map(|(_, value)| value.as_str())
    }

    /// The value of an option that is a number.
    pub(super) fn number<T: std::str::FromStr>(&self, letter: char) -> Result<Option<T>, String> {
        let parse =
            |value: &str| value.parse().map_err(|_| format!("-{letter} needs a number, not `{value}`"));
        self.value(letter).map(parse).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Parsed, String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Parsed::read(&words, "sw", "v")
    }

    #[test]
    fn options_stand_anywhere_and_may_be_joined() {
        for line in ["-s -v 5 /a", "/a -sv5", "/a -v=5 -s", "-sv 5 /a"] {
            let parsed = read(line).unwrap();
            assert_eq!((parsed.has('s'), parsed.has('w')), (true, false), "{line}");
            assert_eq!(
                (parsed.number('v'), parsed.arguments),
                (Ok(Some(5)), vec!["/a".to_owned()]),
                "{line}"
            );
        }
    }

    #[test]
    fn numbers_and_what_follows_two_dashes_are_data() {
        assert_eq!(read("/a -5 -").unwrap().arguments, ["/a", "-5", "-"]);
        assert_eq!(read("-v -1 /a").unwrap().number('v'), Ok(Some(-1)));
        assert_eq!(read("-- /a -x").unwrap().arguments, ["/a", "-x"]);
    }

    #[test]
    fn what_is_wrong_is_named() {
        assert!(read("/a -x").unwrap_err().starts_with("there is no option -x;"));
        assert_eq!(read("/a -v"), Err("-v needs a value".into()));
        assert_eq!(read("-v y").unwrap().number::<i32>('v'), Err("-v needs a number, not `y`".into()));
    }
}
