//! What the client port refuses, how the log explains it, and that other clients notice nothing.

use std::fs;
use std::time::Duration;

use super::clients_site::{SERVICE, Site};
use super::identities::{identities, kazoo, lock};
use super::library::is_own_process;
use crate::security::sasl::MODULE;
use harness::client::{Client, Reply};
use harness::command::Finished;
use harness::engine::Engine;
use harness::server::Server;
use harness::writer::Writer;
use zkctl_gssapi::{Credentials, Initiator, Library};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

/// Waits for the line that refuses a client for this cause.
#[track_caller]
fn has_logged(server: &Server, cause: &str) {
    println!(
        "{}",
        server.log().wait_for_line(&["client 127.0.0.1:", &format!("SASL authenticate: {cause}")])
    );
}

pub(super) fn send(client: &mut Client, token: &[u8]) -> Reply {
    let mut body = Vec::new();
    jute::put_buffer(&mut body, token);
    client.call(OpCode::Sasl, body).unwrap()
}

#[test]
fn replayed_cut_and_foreign_tokens_are_refused() {
    if !is_own_process("kerberos::refusals::replayed_cut_and_foreign_tokens_are_refused") {
        return;
    }
    let site = Site::new();
    let mut server = site.server(Engine::Zkctl, "");
    let credentials =
        Credentials::Keytab { path: Some(site.kdc.keytab("alice.keytab", &["alice"])), principal: None };
    let alice = Initiator::new(Library::load(Some(&site.kdc.conf())).unwrap(), credentials);
    server.wait_serving();
    let address = server.address();
    let bystander = Writer::of_one_znode(address);
    // A client that has sent its first token, that token, and its last one.
    let half_way = || {
        let (mut client, (mut exchange, first)) = (Client::of(address), alice.start(SERVICE, false).unwrap());
        let reply = send(&mut client, &first);
        assert_eq!(reply.err, ErrorCode::OK);
        let last = exchange.step(Reader::new(&reply.body).buffer().unwrap().unwrap()).unwrap();
        (client, first, last)
    };
    let (mut client, used, last) = half_way();
    let done = send(&mut client, &last);
    assert_eq!(
        (done.err, done.body),
        (ErrorCode::OK, (-1i32).to_be_bytes().into()),
        "Java waits for a null buffer"
    );

    let is_refused = |token: &[u8]| send(&mut Client::of(address), token).err == ErrorCode::AUTHFAILED;
    assert!(is_refused(&used));
    has_logged(&server, "replayed token");
    assert_eq!(
        send(&mut half_way().0, &last).err,
        ErrorCode::AUTHFAILED,
        "the last token of another connection"
    );
    bystander.wait_for(10);
    bystander.end();

    // This one writes between the attempts, instead of taking a core from them.
    let mut bystander = Client::with_session(&[address], Duration::from_secs(40));
    let (_, first) = alice.start(SERVICE, false).unwrap();
    for length in 0..first.len() {
        assert!(is_refused(&first[..length]), "{length} of {} bytes", first.len());
        assert!(bystander.call(OpCode::GetData, harness::client::get_body("/")).unwrap().err.is_ok());
    }
    for length in 0..last.len() {
        let (mut client, _, last) = half_way();
        assert_eq!(
            send(&mut client, &last[..length]).err,
            ErrorCode::AUTHFAILED,
            "{length} of {} bytes",
            last.len()
        );
    }
    // The identifier of SPNEGO, and the bare AP-REQ.
    assert!(is_refused(b"\x60\x0a\x06\x06\x2b\x06\x01\x05\x05\x02\xa0\x00") && is_refused(&first[17..]));
    has_logged(&server, "malformed token");
    assert!(!is_refused(&first));

    server.kill();
    server.start();
    server.wait_serving();
    assert!(is_refused(&used), "the replay cache outlives a restart");
}

#[test]
fn tickets_that_do_not_fit_are_refused_and_the_log_says_why() {
    let site = Site::new();
    let strict = fs::read_to_string(site.kdc.conf())
        .unwrap()
        .replace("[realms]", "  permitted_enctypes = aes256-cts\n[realms]");
    let strict = format!("java.security.krb5.conf={}\n", site.write("strict.conf", &strict).display());
    let mut server = site.server(Engine::Zkctl, &strict);
    site.kdc.keytab("alice.keytab", &["alice"]);
    // That the keytab has its key does not make it the server's principal.
    site.kdc.keytab("server.keytab", &["HTTP/localhost"]);
    server.wait_serving();
    let mut bystander = Client::with_session(&[server.address()], Duration::from_secs(40));
    let mut whoami = |target: &str| {
        assert!(bystander.call(OpCode::GetData, harness::client::get_body("/")).unwrap().err.is_ok());
        site.zkctl(
            None,
            &format!(
                "shell --server {} --keytab alice.keytab --server-principal {target} whoami",
                server.address()
            ),
        )
    };
    let refused = |done: Finished, cause: &str| {
        done.expect(1).says("the server did not accept the Kerberos ticket");
        has_logged(&server, cause);
    };
    whoami(SERVICE).expect(0).says("sasl: alice@EXAMPLE.TEST");
    refused(whoami("HTTP/localhost"), "wrong service name");

    site.kdc.admin(&[&format!("set_string {SERVICE} session_enctypes aes128-cts")]);
    refused(whoami(SERVICE), "refused encryption type");
    site.kdc.admin(&[&format!("del_string {SERVICE} session_enctypes")]);

    for (seconds, cause) in [(-900, "clock skew"), (-2 * 86_400, "expired ticket")] {
        site.kdc.shift_clock(seconds);
        refused(whoami(SERVICE), cause);
    }
    site.kdc.shift_clock(0);

    // The same process takes a new key as soon as its keytab has it.
    site.kdc.rotate(&site.kdc.dir().join("elsewhere.keytab"), SERVICE);
    refused(whoami(SERVICE), "unknown key version");
    fs::remove_file(&site.keytab).unwrap();
    refused(whoami(SERVICE), "unreadable keytab");
    site.kdc.keytab("server.keytab", &[SERVICE]);
    whoami(SERVICE).expect(0).says("sasl: alice@EXAMPLE.TEST");
}

/// No rule matches the foreign realm. Apache would then believe the authorization id.
#[test]
fn a_foreign_client_cannot_claim_to_be_super() {
    let site = Site::new();
    let mut server = site.server(Engine::Zkctl, "superUser=super\n");
    let eva = format!("eva,{}", site.kdc.ticket_cache("eva@OTHER.TEST").display());
    server.wait_serving();
    lock(&server);
    Finished::of(kazoo(&site).env("CLAIM", "super").args([server.port.to_string(), eva]), "kazoo").expect(0);
    assert_eq!(identities(&server, "kazoo", 1), ["eva@OTHER.TEST"]);
}

#[test]
fn passwords_work_beside_kerberos_only_with_the_setting() {
    let site = Site::new();
    let jaas = site.kdc.dir().join("server-jaas.conf");
    let both =
        fs::read_to_string(&jaas).unwrap().replace("};", &format!("  {MODULE} user_bob=\"bobsecret\";\n}};"));
    fs::write(jaas, both).unwrap();
    let alice = site.kdc.ticket_cache("alice");
    for (lines, code, said) in
        [("", 1, "SASL authentication failed"), ("zkctl.kerberos.allowDigest=true\n", 0, "sasl: bob")]
    {
        let mut server = site.server(Engine::Zkctl, lines);
        server.wait_serving();
        let whoami = |flags: &str| {
            site.zkctl(Some(&alice), &format!("shell --server localhost:{} {flags} whoami", server.port))
        };
        whoami("--user bob").expect(code).says(said);
        whoami("--kerberos").expect(0).says("sasl: alice@EXAMPLE.TEST");
    }
}
