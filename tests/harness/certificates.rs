//! Certificates from a CA of the test's own, as OpenSSL and Java's keytool write them.

use crate::run_dir::fresh_dir;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;

/// The password of every store.
pub const PASSWORD: &str = "secret";

const SCRIPT: &str = r#"
set -e
cd "$1"
keytool() { command keytool -J-XX:+UseSerialGC -J-XX:TieredStopAtLevel=1 "$@"; }
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 3650 -subj "/O=Example/CN=Test authority"
one() {
  openssl req -newkey rsa:2048 -nodes -keyout $1.key -out $1.csr -subj "$2"
  echo "subjectAltName=$3" >$1.ext
  openssl x509 -req -in $1.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 3650 -out $1.crt -extfile $1.ext
  cat $1.key $1.crt ca.pem >$1.pem
  openssl pkcs12 -export -in $1.crt -inkey $1.key -certfile ca.pem -name $1 -out $1.p12 -passout pass:secret
  keytool -importkeystore -srckeystore $1.p12 -srcstoretype PKCS12 -srcstorepass secret \
    -destkeystore $1.jks -deststoretype JKS -deststorepass secret -noprompt
}
one server "/O=Example/CN=zk" IP:127.0.0.1,DNS:localhost
one elsewhere "/O=Example/CN=other" IP:10.9.8.7
one client "/O=Example, Inc./OU=R\\+D/CN=anna" email:anna@example.com
keytool -importcert -file ca.pem -alias ca -keystore trust.jks -storetype JKS -storepass secret -noprompt
keytool -importcert -file ca.pem -alias ca -keystore trust.p12 -storetype PKCS12 -storepass secret -noprompt
"#;

/// The directory with the files: `server`, `elsewhere` and `client`, each as `.pem`, `.p12` and `.jks`; `trust` and `ca.pem`. A
/// server's certificate names 127.0.0.1; that of `elsewhere` names another host. All tests of a run have the same authority.
pub fn make(directory: &Path) -> PathBuf {
    static MADE: OnceLock<PathBuf> = OnceLock::new();
    let all = MADE.get_or_init(|| with_own_authority(&fresh_dir("certificates")));
    let made = directory.join("certificates");
    fs::create_dir_all(&made).unwrap();
    for file in fs::read_dir(all).unwrap().map(|file| file.unwrap().path()) {
        fs::copy(&file, made.join(file.file_name().unwrap())).unwrap();
    }
    made
}

/// The same of another authority, which takes seconds.
pub fn with_own_authority(directory: &Path) -> PathBuf {
    let done = Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(directory).output().unwrap();
    assert!(done.status.success(), "tests/install-deps installs what is missing: {done:?}");
    directory.to_owned()
}

/// One more certificate of the same authority, as `NAME.pem`, for these alternative names.
pub fn add(made: &Path, name: &str, alternatives: &str) {
    const SCRIPT: &str = r#"
set -e
cd "$1"
openssl req -newkey rsa:2048 -nodes -keyout $2.key -out $2.csr -subj "/O=Example/CN=$2"
echo "subjectAltName=$3" >$2.ext
openssl x509 -req -in $2.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 3650 -out $2.crt -extfile $2.ext
cat $2.key $2.crt ca.pem >$2.pem
"#;
    let done = Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(made).args([name, alternatives]).output();
    assert!(done.as_ref().unwrap().status.success(), "{done:?}");
}

/// Adds `forged.pem`: the key and subject of `client`, signed by another CA that has the name of the real one.
pub fn forge(made: &Path) {
    const SCRIPT: &str = r#"
set -e
cd "$1"
openssl req -x509 -newkey rsa:2048 -nodes -keyout forged-ca.key -out forged-ca.pem -days 3650 -subj "/O=Example/CN=Test authority"
openssl x509 -req -in client.csr -CA forged-ca.pem -CAkey forged-ca.key -CAcreateserial -days 3650 -out forged.crt -extfile client.ext
cat client.key forged.crt forged-ca.pem >forged.pem
"#;
    let done = Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(made).output().unwrap();
    assert!(done.status.success(), "{done:?}");
}

/// A connection from this address with the certificate of this name. It stays open until it is killed or the server closes it.
pub fn connect(made: &Path, name: &str, port: u16, from: &str) -> Child {
    Command::new("openssl")
        .args(["s_client", "-quiet", "-CAfile", "ca.pem", "-connect", &format!("127.0.0.1:{port}")])
        .args([
            "-cert",
            &format!("{name}.crt"),
            "-key",
            &format!("{name}.key"),
            "-bind",
            &format!("{from}:0"),
        ])
        .current_dir(made)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// The lines of zoo.cfg with which `prefix` (`ssl.` or `ssl.quorum.`) gets the certificate of this name, and trusts the authority.
pub fn lines(made: &Path, prefix: &str, name: &str, kind: &str) -> String {
    let trust = if kind == "pem" { "ca.pem".to_owned() } else { format!("trust.{kind}") };
    let file = |name: &str| made.join(name).display().to_string();
    format!(
        "{prefix}keyStore.location={}\n{prefix}keyStore.password={}\n\
         {prefix}trustStore.location={}\n{prefix}trustStore.password={PASSWORD}\n",
        file(&format!("{name}.{kind}")),
        if kind == "pem" { "" } else { PASSWORD },
        file(&trust)
    )
}
