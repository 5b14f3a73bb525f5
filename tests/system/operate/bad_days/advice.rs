//! Reads the advice of a failed command as an operator does: from its text, so that any release can be explored.

/// Commands that only show something.
const LOOKS: [&str; 5] = ["status", "logs", "check", "audit", "data"];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Advised {
    /// A command, as its arguments. Words in capitals are still to be filled in.
    Command(Vec<String>),
    /// The same command with these arguments more.
    Again(Vec<String>),
}

/// The arguments at the start of a text: up to the end of the quote or of the clause.
fn arguments(text: &str) -> Vec<String> {
    let text = &text[..text.find(['`', ';', '\n']).unwrap_or(text.len())];
    let ends = [", ", ". ", " if ", " for "].iter().filter_map(|end| text.find(end));
    text[..ends.min().unwrap_or(text.len())].split_whitespace().map(str::to_owned).collect()
}

/// What an error advises to change, in the order of its text.
pub(super) fn read(said: &str) -> Vec<Advised> {
    let Some((_, error)) = said.split_once("error: ") else { return Vec::new() };
    let mut found = Vec::new();
    for (at, _) in error.char_indices() {
        let rest = &error[at..];
        let command = ["`zkctl ", "run: zkctl "].iter().find_map(|start| rest.strip_prefix(start));
        if let Some(words) = command.map(arguments).filter(|words| !LOOKS.contains(&words[0].as_str())) {
            found.push(Advised::Command(words));
        } else if let Some(flags) = rest.strip_prefix("deploy with --") {
            found.push(Advised::Command(arguments(&format!("deploy --{flags}"))));
        } else if let Some(flags) = rest.strip_prefix("the command again with ") {
            found.push(Advised::Again(arguments(flags)));
        } else if rest.starts_with("the same command again") || rest.starts_with("the command again to") {
            found.push(Advised::Again(Vec::new()));
        }
    }
    found
}

#[test]
fn advice_is_read_from_quotes_and_from_prose() {
    let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let said = "note: `zkctl upgrade` changes it\nerror: `zkctl status` shows why. Mount it and run `zkctl restart`; else run: zkctl remove zk3 \
                --gone; or deploy with --gone 3, or run the command again with --set-aside zk1,zk2";
    let commands =
        ["restart", "remove zk3 --gone", "deploy --gone 3"].map(|line| Advised::Command(words(line)));
    let expected: Vec<_> =
        commands.into_iter().chain([Advised::Again(words("--set-aside zk1,zk2"))]).collect();
    assert_eq!(read(said), expected);
}
