//! Debian's MIT KDC, with two realms that trust each other, in a directory and on a port of its own.

use crate::log::Log;
use crate::paths::installed;
use crate::ports::free_port;
use crate::run_dir::fresh_dir;
use crate::wait::until;
use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicI32, AtomicU32, Ordering};

/// The default realm.
pub const REALM: &str = "EXAMPLE.TEST";
pub const OTHER_REALM: &str = "OTHER.TEST";

type Launch = dyn Fn(&str) -> Command + Send + Sync;

/// A running KDC, which stops when this is dropped.
pub struct Kdc {
    dir: PathBuf,
    port: u16,
    launch: Box<Launch>,
    process: Mutex<Option<Child>>,
    principals: Mutex<BTreeSet<String>>,
    files: AtomicU32,
    /// Seconds by which the clocks of the KDC and of its commands are ahead.
    shift: AtomicI32,
}

/// A section of a JAAS file for a principal with a keytab, as the guides of the Hadoop distributions write it.
pub fn jaas_section(section: &str, keytab: &Path, principal: &str) -> String {
    format!(
        "{section} {{\n  com.sun.security.auth.module.Krb5LoginModule required\n  useKeyTab=true\n  keyTab=\"{}\"\n  storeKey=true\n  \
         useTicketCache=false\n  principal=\"{principal}\";\n}};\n",
        keytab.display()
    )
}

fn sbin(program: &str) -> String {
    installed(Path::new("/usr/sbin").join(program)).display().to_string()
}

fn realm_of(principal: &str) -> &str {
    principal.split_once('@').map_or(REALM, |(_, realm)| realm)
}

impl Kdc {
    pub fn start() -> Kdc {
        Kdc::start_with(|program| Command::new(program), "127.0.0.1")
    }

    /// Runs `krb5kdc` and `kinit` with the command that `launch` makes for them, such as one that enters a network namespace.
    pub fn start_with(launch: impl Fn(&str) -> Command + Send + Sync + 'static, address: &str) -> Kdc {
        let kdc = Kdc {
            dir: fresh_dir("kdc"),
            port: free_port(),
            launch: Box::new(launch),
            process: Mutex::default(),
            principals: Mutex::default(),
            files: AtomicU32::new(0),
            shift: AtomicI32::new(0),
        };
        kdc.write_configuration(address);
        for realm in [REALM, OTHER_REALM] {
            kdc.run(Command::new(sbin("kdb5_util")).args(["-r", realm, "-P", "master", "create", "-s"]), "");
            let trust = [(REALM, OTHER_REALM), (OTHER_REALM, REALM)];
            kdc.admin_in(
                realm,
                &trust.map(|(to, from)| format!("addprinc -pw trust -e aes256-cts krbtgt/{to}@{from}")),
            );
        }
        kdc.restart();
        kdc
    }

    fn write_configuration(&self, address: &str) {
        let (dir, port) = (self.dir.display(), self.port);
        let realms = |body: &dyn Fn(&str) -> String| {
            [REALM, OTHER_REALM].map(|realm| format!("  {realm} = {{\n{}  }}\n", body(realm))).concat()
        };
        // Nothing is looked up in DNS. TCP fails at once when the KDC is down, and does not time out when it is slow.
        let client = format!(
            "[libdefaults]\n  default_realm = {REALM}\n  dns_lookup_kdc = false\n  dns_lookup_realm = false\n  dns_uri_lookup = false\n  \
             dns_canonicalize_hostname = false\n  qualify_shortname = \"\"\n  rdns = false\n  udp_preference_limit = 1\n[realms]\n{}",
            realms(&|_| format!("    kdc = {address}:{port}\n"))
        );
        let server = format!(
            "[kdcdefaults]\n  kdc_listen = \"\"\n  kdc_tcp_listen = {address}:{port}\n  kdc_tcp_listen_backlog = 128\n\
             [logging]\n  default = FILE:{dir}/admin.log\n  kdc = FILE:{dir}/kdc.log\n[realms]\n{}",
            realms(&|realm| format!(
                "    database_name = {dir}/{realm}.db\n    key_stash_file = {dir}/{realm}.stash\n    max_renewable_life = 7d\n    \
                 supported_enctypes = aes256-cts:normal aes128-cts:normal\n    disable_last_success = true\n    disable_lockout = true\n"
            ))
        );
        fs::write(self.conf(), client).unwrap();
        fs::write(self.dir.join("kdc.conf"), server).unwrap();
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The krb5.conf, for `KRB5_CONFIG` and `java.security.krb5.conf`.
    pub fn conf(&self) -> PathBuf {
        self.dir.join("krb5.conf")
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn log(&self) -> Log<'static> {
        Log::file(self.dir.join("kdc.log"))
    }

    /// A command that uses this KDC, and none of the machine's tickets.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        self.configured(&mut command).env("KRB5CCNAME", self.dir.join("no-tickets"));
        command
    }

    fn configured<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        let shift = self.shift.load(Ordering::Relaxed);
        if shift != 0 {
            // The dynamic loader expands `$LIB`.
            command
                .env("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1")
                .env("FAKETIME", format!("{shift:+}"));
            command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("FAKETIME_DISABLE_SHM", "1");
        }
        command.env("KRB5_CONFIG", self.conf()).env("KRB5_KDC_PROFILE", self.dir.join("kdc.conf"))
    }

    #[track_caller]
    fn run(&self, command: &mut Command, input: &str) -> String {
        let command =
            self.configured(command).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        // kadmin.local exits with 0 after a query has failed.
        let has_failed =
            said.lines().any(|line| line.contains(": ") && !line.contains("No policy specified"));
        assert!(output.status.success() && !has_failed, "{command:?} with {input}: {said}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Runs queries of `kadmin.local` in the default realm.
    #[track_caller]
    pub fn admin(&self, queries: &[&str]) -> String {
        let added = queries
            .iter()
            .filter(|query| query.starts_with("addprinc"))
            .filter_map(|query| query.rsplit(' ').next());
        self.principals.lock().unwrap().extend(added.map(qualified));
        self.admin_in(REALM, &queries.iter().map(|query| query.to_string()).collect::<Vec<_>>())
    }

    #[track_caller]
    fn admin_in(&self, realm: &str, queries: &[String]) -> String {
        self.run(
            Command::new(sbin("kadmin.local")).args(["-r", realm, "-p", "tests"]),
            &(queries.join("\n") + "\n"),
        )
    }

    /// Adds the current keys of principals to a keytab in the KDC's directory, which every user can read. Creates missing principals.
    #[track_caller]
    pub fn keytab(&self, file: &str, principals: &[&str]) -> PathBuf {
        let path = self.dir.join(file);
        let mut known = self.principals.lock().unwrap();
        for realm in principals.iter().map(|principal| realm_of(principal)).collect::<BTreeSet<_>>() {
            let mut queries = Vec::new();
            for principal in principals.iter().filter(|principal| realm_of(principal) == realm) {
                if known.insert(qualified(principal)) {
                    queries.push(format!("addprinc -randkey {principal}"));
                }
                queries.push(format!("ktadd -k {} -norandkey {principal}", path.display()));
            }
            self.admin_in(realm, &queries);
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        path
    }

    /// Gives a principal a new key version, and appends it to a keytab.
    #[track_caller]
    pub fn rotate(&self, keytab: &Path, principal: &str) {
        self.admin_in(realm_of(principal), &[format!("ktadd -k {} {principal}", keytab.display())]);
    }

    /// A new ticket cache with a TGT of the principal, which is created if it is missing.
    #[track_caller]
    pub fn ticket_cache(&self, principal: &str) -> PathBuf {
        self.ticket_cache_with(principal, &[])
    }

    /// The same with further arguments for `kinit`, such as `-l 10s`.
    #[track_caller]
    pub fn ticket_cache_with(&self, principal: &str, arguments: &[&str]) -> PathBuf {
        let number = self.files.fetch_add(1, Ordering::Relaxed);
        let keytab = self.keytab(&format!("kinit-{number}.keytab"), &[principal]);
        let cache = self.dir.join(format!("tickets-{number}"));
        let mut kinit = (self.launch)("/usr/bin/kinit");
        self.run(kinit.args(arguments).arg("-c").arg(&cache).arg("-kt").arg(keytab).arg(principal), "");
        cache
    }

    /// Restarts the KDC with a clock that is ahead by so many seconds. From then on, commands and `kinit` have that clock too.
    pub fn shift_clock(&self, seconds: i32) {
        self.shift.store(seconds, Ordering::Relaxed);
        self.restart();
    }

    pub fn stop(&self) {
        if let Some(mut process) = self.process.lock().unwrap().take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Starts the KDC anew, with the same principals and port.
    pub fn restart(&self) {
        self.stop();
        let starts = || self.log().peek().matches("commencing operation").count();
        let before = starts();
        let mut command = (self.launch)(&sbin("krb5kdc"));
        // With the pid file the command line names the directory, by which the next run finds a KDC that was left behind.
        command.args(["-n", "-r", REALM, "-r", OTHER_REALM, "-P"]).arg(self.dir.join("kdc.pid"));
        let process =
            self.configured(&mut command).stdin(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let mut slot = self.process.lock().unwrap();
        let process = slot.insert(process);
        let has_exited = until("the KDC listens", || {
            let has_exited = process.try_wait().unwrap().is_some();
            (has_exited || starts() > before).then_some(has_exited)
        });
        drop(slot);
        assert!(!has_exited, "krb5kdc has exited:\n{}", self.log().peek());
    }
}

fn qualified(principal: &str) -> String {
    if principal.contains('@') { principal.to_owned() } else { format!("{principal}@{REALM}") }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        self.stop();
    }
}
