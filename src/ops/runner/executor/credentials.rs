//! The steps that create or replace credentials: system users, CA keys and certificates.

use std::collections::BTreeMap;
use std::io;

use super::{Executor, unfinished};
use crate::base::durable::{self, Access};
use crate::base::failure::{Failure, exit};
use crate::base::git_ignore;
use crate::hosts::transport::{Command, Input, Output};
use crate::planner::step::{AuthorityFile, CertificateFile};
use crate::runner::event::Event;

impl Executor {
    /// Creates system users on one node after the other, since nodes may share a host. zkctl never changes or removes a user.
    pub(super) async fn create_users(&self, users: &BTreeMap<String, Vec<String>>) -> Result<(), Failure> {
        for (user, names) in users {
            for node in self.ensemble.nodes.iter().filter(|node| names.contains(&node.name)) {
                let command = Command::host_script(include_str!("service_user.sh"), [user]);
                if let Err(why) =
                    self.fleet.run(&self.ensemble, node, command).await.and_then(Output::into_text)
                {
                    let mut failure =
                        Failure::new(exit::FAILED, format!("the user `{user}` could not be created"))
                            .state("no server was changed")
                            .next("create it there, or change service.user; then run the command again");
                    failure.at = Some((node.name.clone(), node.host.clone()));
                    failure.answer = Some(why);
                    return Err(failure);
                }
            }
        }
        Ok(())
    }

    /// Writes the file of the cluster's first CA, which only this user may read.
    pub(super) fn create_authority(&self, file: &AuthorityFile) -> Result<(), Failure> {
        let path = file.path.display();
        self.reporter.report(&Event::Note(format!(
            "the key of the cluster's certificate authority is in {path}: back it up, keep it secret, and do not commit it to git"
        )));
        if let Err(error) = git_ignore::add(&file.path) {
            self.reporter.report(&Event::Warning(format!("git does not ignore {path}: {error}")));
        }
        durable::create(&file.path, &file.text, Access::PRIVATE)
            .map_err(|error| not_saved(file, &error).state("no server was changed"))
    }

    /// Replaces certificate files on the hosts. Each file keeps its owner and mode.
    pub(super) async fn write_certificates(&self, files: &[CertificateFile]) -> Result<(), Failure> {
        for CertificateFile { node, path, text } in files {
            let command =
                Command::host_script(r#"replace_file "$1" "$2""#, [path.clone(), text.len().to_string()]);
            let command = command.input(Input::Bytes(text.as_bytes().to_vec()));
            if let Err(answer) =
                self.fleet.run(&self.ensemble, node, command).await.and_then(Output::into_text)
            {
                let mut failure = unfinished(format!("{}: {path} could not be written", node.name));
                failure.answer = Some(answer);
                return Err(failure);
            }
        }
        Ok(())
    }
}

/// Replaces a file with CA keys atomically, for this user only. A symlink stays a symlink.
pub(super) fn replace_authority(file: &AuthorityFile) -> Result<(), Failure> {
    durable::replace(&durable::followed(&file.path), &file.text, Access::PRIVATE).map_err(|error| {
        not_saved(file, &error).next("make its directory writable, and run the command again")
    })
}

fn not_saved(file: &AuthorityFile, error: &io::Error) -> Failure {
    let what = format!("the certificate authority could not be saved in {}: {error}", file.path.display());
    Failure::new(exit::FAILED, what)
}
