//! What one dialect makes of a container's variables and files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{Dialect, Generated, Variables, whitelist};
use crate::config::{Properties, my_id_from_text};
use crate::ids::Sid;

/// The first line of a generated zoo.cfg.
const GENERATED: &str = "# Generated from the container's variables.";
/// Follows it if a custom command has yet to run, with the checksums of the translation and of the lines below.
const PROVISIONAL: &str = " Checksums: ";
/// The scripts beside zoo.cfg that Apache's `zkEnv.sh` runs.
pub const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];

/// The files of a container.
pub trait Files {
    /// The text of a file, or why it cannot be read. `None` if there is none.
    fn text(&self, file: &Path) -> Option<Result<String, String>>;

    /// The text of a file that a variable `*_FILE` names.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn secret(&self, file: &str) -> Result<String, String>;

    /// The database in a `dataDir` or `dataLogDir`.
    fn database(&self, dir: &Path) -> Option<Database>;
}

/// A directory with snapshots or transaction logs.
#[derive(Clone)]
pub struct Database {
    /// Without links.
    pub dir: PathBuf,
    /// It has no `currentEpoch`, so it was never part of an ensemble.
    pub is_standalone: bool,
}

/// The configuration with which a server starts.
pub enum Config {
    /// An existing file, or one that the command names.
    File(PathBuf),
    /// One that has to be written.
    Generated(Generated),
}

/// Values by key. A Java property has no `zookeeper.` here.
pub(super) type Settings = BTreeMap<String, String>;

fn checksum(text: &str) -> String {
    let mut crc = flate2::Crc::new();
    crc.update(text.as_bytes());
    format!("{:08x}", crc.sum())
}

impl Generated {
    fn checksum(&self) -> String {
        checksum(&[self.zoo_cfg.as_str(), self.jaas.as_deref().unwrap_or_default()].concat())
    }

    /// Whether this is the text of a generated zoo.cfg that no custom command has edited.
    pub fn wrote(text: &str) -> bool {
        matches!(author(Some(&Ok(text.into()))).0, Author::Nobody | Author::Zkctl)
    }

    /// The text of zoo.cfg, with `more` lines. A provisional one is written before a custom command, which may edit it or set other
    /// variables. Its first line lets the start find out which of the two has happened.
    pub fn text(&self, more: &str, is_provisional: bool) -> String {
        let body = format!("{}{more}", self.zoo_cfg);
        match is_provisional {
            true => format!("{GENERATED}{PROVISIONAL}{} {}\n{body}", self.checksum(), checksum(&body)),
            false => format!("{GENERATED}\n{body}"),
        }
    }
}

/// Who wrote a configuration file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Author {
    /// The file is missing, or provisional and unchanged.
    Nobody,
    /// An earlier start.
    Zkctl,
    /// A custom command has edited a provisional file.
    Command,
    User,
}

/// The author of a file, and the checksum of the translation that a provisional one began as.
pub(super) fn author(text: Option<&Result<String, String>>) -> (Author, Option<&str>) {
    let Some(text) = text else { return (Author::Nobody, None) };
    let header = text.as_ref().ok().and_then(|text| text.strip_prefix(GENERATED)?.split_once('\n'));
    let Some((line, body)) = header else { return (Author::User, None) };
    match line.strip_prefix(PROVISIONAL).and_then(|sums| sums.split_once(' ')) {
        Some((made_of, sum)) if sum == checksum(body) => (Author::Nobody, Some(made_of)),
        Some((made_of, _)) => (Author::Command, Some(made_of)),
        None => (Author::Zkctl, None),
    }
}

/// The entries of a zoo.cfg. The server reports one that cannot be parsed.
pub(super) fn entries(text: &str) -> Settings {
    let properties = Properties::parse("", text.trim_start_matches('\u{feff}')).unwrap_or_default();
    properties.entries.into_iter().map(|entry| (entry.key, entry.value.trim().to_owned())).collect()
}

/// The server's `-D` flags in a variable or a shell script, and in the argument files that it names.
pub(super) fn defines(text: &str, files: &dyn Files) -> Settings {
    let of_text = |text: &str| {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let words = lines.filter(|line| !line.contains("CLIENT_JVMFLAGS=")).flat_map(str::split_whitespace);
        let define = |word: &str| {
            let flag = word.split_once("-D")?.1.trim_end_matches(['"', '\'']);
            let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
            let key =
                name.strip_prefix("zookeeper.").or(name.starts_with("java.security.").then_some(name))?;
            Some((key.to_owned(), value.to_owned()))
        };
        words.filter_map(define).collect::<Settings>()
    };
    let named = text.split_whitespace().filter_map(|word| word.strip_prefix('@'));
    let texts = named.filter(|file| file.starts_with('/')).filter_map(|file| files.text(file.as_ref())?.ok());
    texts.flat_map(|text| of_text(&text)).chain(of_text(text)).collect()
}

/// How a dialect would start the server. It has no `Debug`: values may be passwords.
pub(super) struct Reading {
    pub(super) dialect: Dialect,
    /// With the values of `*_FILE`.
    pub(super) variables: Variables,
    /// Or why the dialect cannot start.
    pub(super) config: Result<Config, String>,
    /// Of the file that is read; `Nobody` if the variables count.
    pub(super) author: Author,
    /// Whether that file overrides the dialect's variables, as in its image.
    pub(super) overrides: bool,
    /// The directory whose `SCRIPTS` are run.
    pub(super) scripts: Option<PathBuf>,
    /// Those of zoo.cfg and of the JVM flags.
    pub(super) settings: Settings,
    /// What `myid` holds.
    pub(super) stored_id: Option<Sid>,
}

impl Reading {
    /// `given` is a zoo.cfg that the container's command names.
    pub(super) fn new(dialect: Dialect, all: &Variables, files: &dyn Files, given: Option<&Path>) -> Reading {
        let mut variables = all.clone();
        let checked = variables.read_files(dialect, |file| files.secret(file));
        let checked = checked.and_then(|()| dialect.check(&variables));
        let usual = dialect.config_file(&variables);
        let file = given.unwrap_or(&usual);
        let script =
            |dir: &Path| SCRIPTS.iter().filter_map(|name| files.text(&dir.join(name))).collect::<Vec<_>>();
        let scripts =
            [file, &usual].into_iter().filter_map(Path::parent).filter(|_| dialect != Dialect::Confluent);
        let scripts = scripts.map(|dir| (dir, script(dir))).find(|(_, texts)| !texts.is_empty());

        let mut settings = defines(&dialect.jvm_flags(&variables), files);
        for text in scripts.iter().flat_map(|(_, texts)| texts).flatten() {
            settings.extend(defines(text, files));
        }
        whitelist::adopt(dialect, &mut variables, &settings, files);

        let generated = dialect.generate(&variables);
        let text = files.text(file);
        let (author, made_of) = author(text.as_ref());
        let is_current = generated.as_ref().is_ok_and(|generated| Some(&*generated.checksum()) == made_of);
        let is_read = match author {
            // A command may have edited only the JAAS file.
            Author::Nobody => is_current || given.is_some(),
            _ => given.is_some() || dialect.keeps_config(&variables),
        };
        let overrides = is_read
            && match author {
                Author::Nobody => false,
                Author::Command => is_current,
                Author::Zkctl | Author::User => given.is_some() || dialect != Dialect::Confluent,
            };
        match (&text, &generated) {
            (Some(Ok(text)), _) if is_read => settings.extend(entries(text)),
            (_, Ok(generated)) if !is_read => {
                settings.extend(entries(&generated.zoo_cfg));
                settings.extend(generated.jaas.as_ref().map(|_| (super::JAAS.into(), "generated".into())));
            }
            _ => {}
        }
        let config =
            if is_read { Ok(Config::File(file.to_owned())) } else { generated.map(Config::Generated) };
        let mut reading = Reading {
            dialect,
            config: checked.and(config),
            author: if is_read { author } else { Author::Nobody },
            overrides,
            scripts: scripts.map(|(dir, _)| dir.to_owned()),
            variables,
            settings,
            stored_id: None,
        };
        let my_id = files.text(&reading.data_dir().join("myid"));
        reading.stored_id = my_id.and_then(|text| id_of(&text.ok()?));
        reading
    }

    pub(super) fn data_dir(&self) -> &Path {
        let written = self.settings.get("dataDir").filter(|dir| !dir.is_empty());
        Path::new(written.map_or(self.dialect.data_dir(&self.variables), String::as_str))
    }

    /// The id in the dialect's own variable.
    pub(super) fn wanted_id(&self) -> Option<Sid> {
        id_of(self.variables.get(self.dialect.id_variable())?)
    }

    pub(super) fn id(&self) -> Sid {
        let overwriting = self.wanted_id().filter(|_| self.dialect == Dialect::Confluent);
        overwriting.or(self.stored_id).or(self.wanted_id()).unwrap_or(Sid(1))
    }
}

pub(super) fn id_of(text: &str) -> Option<Sid> {
    my_id_from_text(text).ok()
}
