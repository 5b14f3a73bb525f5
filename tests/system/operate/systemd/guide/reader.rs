//! The pages of the guide, and a reader who types their commands on the operator's machine.

use crate::rigs::load::Operator as _;
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::command::Finished;
use harness::examples::{Example, blocks, commands};
use harness::paths;
use harness::shown_output::ShownOutput;
use harness::wait::until;
use jiff::Timestamp;
use std::fs;

/// A page of the guide, or a part of one.
pub(super) struct Page {
    name: String,
    text: String,
}

impl Page {
    /// The English pages in the order of the table of contents. Fails unless there are `N`.
    pub(super) fn all<const N: usize>() -> [Page; N] {
        let read = |path: &str| fs::read_to_string(paths::root().join("docs").join(path)).unwrap();
        let contents = read("SUMMARY.md");
        let links = contents.split("](").skip(1).map(|rest| rest.split(')').next().unwrap());
        let names = links.filter(|link| link.starts_with("guide/") && !link.ends_with(".zh.md"));
        let pages: Vec<Page> = names.map(|name| Page { name: name.into(), text: read(name) }).collect();
        pages.try_into().unwrap_or_else(|_| panic!("the guide no longer has {N} pages"))
    }

    /// Returns `words`, which the page must have.
    #[track_caller]
    pub(super) fn quote<'a>(&self, words: &'a str) -> &'a str {
        let in_one_line = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(in_one_line.contains(words), "{} does not say: {words}", self.name);
        words
    }

    /// The parts before and after a heading.
    pub(super) fn split_at_heading(&self, heading: &str) -> (Page, Page) {
        let (before, after) = self.text.split_once(&format!("\n## {heading}\n")).unwrap();
        let part = |text: &str| Page { name: self.name.clone(), text: text.into() };
        (part(before), part(after))
    }
}

/// An ensemble on hosts, which takes the place of the local ensemble in the examples.
struct RealEnsemble {
    name: &'static str,
    /// The address of a host for a new server.
    spare_host: &'static str,
}

/// A shell in one directory of the operator's machine.
pub(super) struct Reader<'a> {
    world: &'a SystemdHosts,
    directory: String,
    /// The directory of the installed zkctl.
    bin: String,
    ensemble: Option<RealEnsemble>,
}

impl<'a> Reader<'a> {
    /// Begins in a new directory.
    pub(super) fn new(world: &'a SystemdHosts, directory: &str) -> Reader<'a> {
        let directory = world.path(directory);
        fs::create_dir(&directory).unwrap();
        Reader { world, directory, bin: world.path(""), ensemble: None }
    }

    pub(super) fn on_ensemble(self, name: &'static str, spare_host: &'static str) -> Reader<'a> {
        Reader { ensemble: Some(RealEnsemble { name, spare_host }), ..self }
    }

    /// One more byte makes zkctl another build.
    pub(super) fn install_another_build(&mut self) {
        let new = self.world.path("new");
        self.run(&format!("mkdir {new} && cp {}/zkctl {new} && echo >>{new}/zkctl", self.bin));
        self.bin = new;
    }

    /// Runs a line of shell. Its stderr goes to its stdout, as on a terminal.
    pub(super) fn try_run(&self, line: &str) -> Finished {
        let script = format!("cd {} && PATH={}:$PATH && exec 2>&1 && {line}", self.directory, self.bin);
        let mut command = self.world.operator_command(&["sh", "-c", &script]);
        Finished::of(command.env_remove("XDG_STATE_HOME"), line)
    }

    /// Runs a line that must succeed, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, line: &str) -> String {
        self.try_run(line).expect(0).stdout
    }

    /// Replaces a text in the inventory of a cluster.
    #[track_caller]
    pub(super) fn edit(&self, cluster: &str, from: &str, to: &str) {
        let file = format!("{}/inventories/{cluster}.yaml", self.directory);
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(from), "{from} in\n{text}");
        fs::write(file, text.replace(from, to)).unwrap();
    }

    /// Runs the `console` blocks of a page, and returns all that they have printed.
    pub(super) fn follow(&self, page: &Page) -> String {
        let (mut all, mut before_last_set) = (String::new(), 0);
        for example in blocks(&page.text).iter().flat_map(|block| commands(block)) {
            let (line, expected) = self.adapted(&example);
            if line.starts_with("zkctl set ") {
                before_last_set = Timestamp::now().as_second();
                // `--to-time` includes the whole second that it names.
                until("the next second has begun", || Timestamp::now().as_second() > before_last_set);
            }
            // The reader's value is older than ten minutes, and the test's is not.
            let done = self.try_run(&line.replace("--to-time 10m", &format!("--to-time {before_last_set}")));
            // The hosts' disks are in memory, which a reader's are not.
            let lines = done.stdout.lines().filter(|line| !line.contains("is in memory only"));
            let said: String = lines.map(|line| format!("{line}\n")).collect();
            let is_true = (done.code != 0) == expected.is_failure() && expected.matches(&said);
            assert!(is_true, "{}: {line}\n{expected}\n--- but it says:\n{said}", page.name);
            all += &said;
        }
        all
    }

    /// The command and its output, with this reader's backup, cluster and hosts.
    fn adapted(&self, example: &Example) -> (String, ShownOutput) {
        let shown = example.command.strip_prefix("$ ").unwrap();
        let expected = ShownOutput::new(shown, &example.expected);
        let Some(RealEnsemble { name, spare_host }) = self.ensemble else { return (shown.into(), expected) };
        let word = |word: &str| match word {
            "local" => name.to_owned(),
            "127.0.0.1" => spare_host.to_owned(),
            _ if word.starts_with("backups/") => "$(ls backups/* | tail -n 1)".to_owned(),
            _ => word.to_owned(),
        };
        let line = shown.split(' ').map(word).collect::<Vec<_>>().join(" ");
        (line, expected.replace("cluster local", &format!("cluster {name}")).replace("127.0.0.1", "…"))
    }
}
