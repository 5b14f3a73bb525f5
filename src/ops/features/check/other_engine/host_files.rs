//! Reads small files of a host into memory, such as key stores, without an agent.

use std::cell::Cell;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::hosts::transport::{Command, Fleet, Target};
use zkctl_proto::text::Kind;
use zkctl_security::ReadFile;

pub(crate) const READ: &str = include_str!("host_files.sh");

/// The content of a file, or a message that names the file and says why there is none.
type Content = Result<Vec<u8>, String>;

/// The files of one host. Each is fetched once. Methods fail if the host does not answer.
pub(crate) struct HostFiles<'a> {
    fleet: &'a Fleet,
    target: Target,
    known: BTreeMap<String, Content>,
    /// Where relative paths begin, if that is known.
    pub(crate) directory: Option<String>,
}

impl<'a> HostFiles<'a> {
    pub(crate) fn new(fleet: &'a Fleet, target: Target) -> HostFiles<'a> {
        HostFiles { fleet, target, known: BTreeMap::new(), directory: None }
    }

    pub(crate) async fn read(&mut self, path: &str) -> Result<Content, String> {
        if let Some(content) = self.known.get(path) {
            return Ok(content.clone());
        }
        let full = std::path::Path::new(self.directory.as_deref().unwrap_or_default()).join(path);
        let command = Command::host_script(
            READ,
            [full.display().to_string(), (Kind::KeyStore.max_bytes() + 1).to_string()],
        );
        let said = self.fleet.run_on(&self.target, command).await?.into_text()?;
        let content = match said.rsplit_once("zkctl-file ").map(|(_, answer)| answer.trim()) {
            None => Err("is not there".to_owned()),
            Some("relative") => {
                Err("is a relative path, so it depends on how the server is started".to_owned())
            }
            Some("closed") => Err("may not be read by the ssh user".to_owned()),
            Some(answer) => {
                let bytes = answer.strip_prefix('=').and_then(|text| STANDARD.decode(text).ok());
                let bytes = bytes.ok_or_else(|| format!("the copy of {path} is incomplete"))?;
                Kind::KeyStore.read_bytes(bytes.as_slice()).map_err(|why| why.to_string())
            }
        };
        let content = content.map_err(|why| format!("{path} {why}"));
        self.known.insert(path.to_owned(), content.clone());
        Ok(content)
    }

    /// Runs a function that reads files. It is run again for each file that it asks for and that is not fetched yet.
    pub(crate) async fn with<T>(&mut self, work: impl Fn(ReadFile<'_>) -> T) -> Result<T, String> {
        loop {
            let path = {
                let wanted = Cell::new(None);
                let result = work(&|path| {
                    self.known.get(path).cloned().unwrap_or_else(|| {
                        wanted.set(Some(path.to_owned()));
                        Err(String::new())
                    })
                });
                let Some(path) = wanted.into_inner() else { return Ok(result) };
                path
            };
            drop(self.read(&path).await?);
        }
    }
}
