//! The files that a pod makes of the chart's ConfigMap and Secrets: zoo.cfg, the key store and the JAAS file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::release::Release;
use zkctl_ops::base::durable::{self, Access};
use zkctl_ops::hosts::agent::read_config;
use zkctl_proto::config::{MemberList, escaped};
use zkctl_proto::text::Kind;

pub(super) fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, String> {
    result.map_err(|e| format!("{}: {e}", path.display()))
}

/// Replaces a file in one step, unless it has this content already. Only its owner can read it.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> Result<(), String> {
    if fs::read(path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    at(path, durable::replace(path, bytes, Access::PRIVATE))
}

/// A line of zoo.cfg whose value is a path.
pub(super) fn line(key: &str, path: &Path) -> String {
    format!("{key}={}\n", escaped(&path.to_string_lossy()))
}

/// Joins `tls.key` and `tls.crt`, since a PEM key store is one file. The server notices when that changes.
pub(super) fn write_key_store(release: &Release) -> Result<(), String> {
    let secret = release.mounts.join("tls");
    if !secret.exists() {
        return Ok(());
    }
    // The kubelet renews a Secret by switching this link. Following it once gives a key and a certificate of the same version.
    let version = fs::canonicalize(secret.join("..data")).unwrap_or(secret);
    let read = |name: &str| {
        let text = File::open(version.join(name)).and_then(|file| Kind::KeyStore.read(file));
        text.map_err(|e| {
            format!("tls.secretName: key {name}: {e}; the Secret needs tls.key, tls.crt and ca.crt")
        })
    };
    read("ca.crt")?;
    let pem = format!("{}\n{}", read("tls.key")?.as_str(), read("tls.crt")?.as_str());
    replace(&release.run_dir.join("keystore.pem"), pem.as_bytes())
}

/// The JAAS file for a Secret whose keys are users, and whose values are their passwords.
fn jaas(secret: &Path) -> Result<String, String> {
    let mut users = Vec::new();
    for entry in at(secret, fs::read_dir(secret))? {
        let name = at(secret, entry)?.file_name().to_string_lossy().into_owned();
        // These are the kubelet's own.
        if name.starts_with("..") {
            continue;
        }
        let problem = |why: String| format!("sasl.secretName: the password of {name} {why}");
        let text = File::open(secret.join(&name)).and_then(|file| Kind::Secret.read(file));
        let password =
            text.and_then(|text| text.one_line().map(str::to_owned)).map_err(|e| problem(e.to_string()))?;
        if password.is_empty() {
            return Err(problem("is empty".into()));
        }
        let quoted = password.replace('\\', r"\\").replace('"', "\\\"").replace("${", "${dollar}{");
        users.push(format!("  user_{name}=\"{quoted}\"\n"));
    }
    if users.is_empty() {
        return Err(
            "the Secret named by sasl.secretName is empty; add a key for each user, with the password as its value".into()
        );
    }
    users.sort();
    Ok(format!(
        "Server {{\n  org.apache.zookeeper.server.auth.DigestLoginModule required\n{}  ;\n}};\n",
        users.concat()
    ))
}

/// Writes the key store and the JAAS file, and returns the text of zoo.cfg without members.
pub(super) fn prepare(release: &Release) -> Result<String, String> {
    let path = release.mounts.join("config/zoo.cfg");
    let mut text = at(&path, read_config(&path))? + "\n";
    text += &line("dataDir", &release.data_dir);
    if release.log_dir != release.data_dir {
        text += &line("dataLogDir", &release.log_dir);
    }
    write_key_store(release)?;
    let secret = release.mounts.join("sasl");
    if secret.exists() {
        let (path, jaas) = (release.run_dir.join("jaas.conf"), jaas(&secret)?);
        replace(&path, jaas.as_bytes())?;
        text += &line("java.security.auth.login.config", &path);
        // JAAS has no escape for `${`, but does not expand a property's value again.
        if jaas.contains("${dollar}") {
            text += "dollar=$\n";
        }
    }
    Ok(text)
}

pub(super) fn with_members(settings: &str, list: &MemberList) -> String {
    let lines = list.members.iter().map(|member| format!("server.{}={member}\n", member.sid));
    lines.fold(settings.to_owned(), |text, line| text + &line)
}

/// Writes the server's zoo.cfg, and returns its path.
pub(super) fn write_zoo_cfg(release: &Release, settings: &str, list: &MemberList) -> Result<PathBuf, String> {
    let path = release.run_dir.join("zoo.cfg");
    replace(&path, with_members(settings, list).as_bytes()).map(|()| path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Jaas;

    #[test]
    fn a_password_reaches_the_server_as_it_is() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        assert!(jaas(dir).unwrap_err().contains("is empty"));
        fs::create_dir(dir.join("..data")).unwrap();
        for (saved, password) in [
            ("plain", "plain"),
            ("from a file\r\n", "from a file"),
            ("\u{feff}a\"b\\1;ü//", "a\"b\\1;ü//"),
            ("${user.home}${{x}}$", "${user.home}${{x}}$"),
        ] {
            fs::write(dir.join("app-1.eu"), saved).unwrap();
            let property = |name: &str| (name == "dollar").then(|| "$".to_owned());
            let read = Jaas::read("jaas.conf", jaas(dir).unwrap().as_bytes(), &[], &property).unwrap();
            let users = read.section("Server").unwrap().unwrap().users();
            assert_eq!(users, [("app-1.eu".to_owned(), password.to_owned())].into());
        }
        for saved in ["", "secret\nmore"] {
            fs::write(dir.join("bob"), saved).unwrap();
            let refused = jaas(dir).unwrap_err();
            assert!(
                refused.starts_with("sasl.secretName: the password of bob") && !refused.contains("secret\n"),
                "{refused}"
            );
        }
    }
}
