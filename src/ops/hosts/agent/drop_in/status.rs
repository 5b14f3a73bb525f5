//! `zkServer.sh status`.

use std::time::Duration;

use super::call::{ScriptCall, ScriptOutput};
use super::flags;
use super::target::{Endpoint, Target};
use zkctl_client::{Tls, four_letter_word};
use zkctl_proto::config::TlsSettings;

/// How long the server may take to answer, as for Apache's script.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn status(call: &ScriptCall, target: &Target) -> ScriptOutput {
    let mut said = String::new();
    let Some(endpoint) = target.endpoint(&mut said) else {
        said += "Unable to find either secure or unsecure client port in any configs. Terminating.\n";
        return ScriptOutput::new(said, 1);
    };
    let Endpoint { address, port, is_tls } = &endpoint;
    let shown = address.as_deref().unwrap_or("localhost");
    said += &format!("Client port found: {port}. Client address: {shown}. Client SSL: {is_tls}.\n");
    let asked = ask(call, target, &endpoint).await;
    if let Some(mode) = asked.iter().flat_map(|text| text.lines()).find(|line| line.starts_with("Mode")) {
        return ScriptOutput::new(format!("{said}{mode}\n"), 0);
    }
    let output = ScriptOutput::new(said + "Error contacting service. It is probably not running.\n", 1);
    match asked {
        Err(why) if *is_tls => output.because(&format!(
            "{why}\nThe port accepts only TLS. Specify the trust store and key store in CLIENT_JVMFLAGS: \
             -Dzookeeper.ssl.trustStore.location=FILE -Dzookeeper.ssl.keyStore.location=FILE"
        )),
        _ => output,
    }
}

async fn ask(call: &ScriptCall, target: &Target, endpoint: &Endpoint) -> Result<String, String> {
    let port = endpoint.port.parse().map_err(|_| format!("`{}` is not a port", endpoint.port))?;
    let tls = endpoint.is_tls.then(|| tls(call, target)).transpose()?;
    four_letter_word(endpoint.host(), port, tls.as_ref(), "srvr", ANSWER_TIMEOUT)
        .await
        .map_err(|error| error.to_string())
}

/// The stores that the flags name, else the server's own. Host names are not verified: a certificate need not cover the local address.
fn tls(call: &ScriptCall, target: &Target) -> Result<Tls, String> {
    let own = target
        .properties
        .entries
        .iter()
        .map(|entry| (format!("zookeeper.{}", entry.key), entry.value.clone()));
    let given = call.settings(target).unwrap_or_default();
    let is_given = |(name, _): &(String, String)| {
        // A store of the flags does not get the password or the type of the server's.
        let store = name.rsplit_once('.').map_or("", |(store, _)| store);
        given.iter().any(|(other, _)| other.strip_suffix(".location") == Some(store))
    };
    let all: Vec<_> = own.filter(|setting| !is_given(setting)).chain(given.clone()).collect();
    flags::load_tls(&TlsSettings { checks_names: false, ..flags::tls_settings(&all)? })
}
