//! What `shadow` finds out on the client ports before it joins: the members, the size of the tree, and obstacles to a migration.

use std::collections::{BTreeMap, BTreeSet};

use super::check::other_engine::settings::on_zkctl;
use super::direct::{Direct, Login};
use crate::base::failure::{Failure, exit};
use crate::engine::release_numbers;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::agent::{Mntr, Mode, answer_to_srvr};
use crate::hosts::facts::ANSWER_TIMEOUT;
use crate::inventory::is_wildcard;
use crate::runner::job::Context;
use zkctl_client::four_letter_word;
use zkctl_proto::config::{Draft, HostPort, Member, MemberList, MyId, escaped, is_loopback, names_members};

/// What a znode takes in a snapshot beside its path and data.
const ZNODE_BYTES: u64 = 76;
/// `tickTime` times `syncLimit` in Apache's example configuration, for an ensemble whose settings cannot be seen.
const USUAL_SYNC_LIMIT_MS: u64 = 10_000;
/// Apache's `tickTime` if zoo.cfg has none.
const DEFAULT_TICK_MS: u64 = 3000;

/// The ensemble that is to be followed.
pub struct Production {
    pub quorum_ports: Vec<HostPort>,
    /// The release and the size of the snapshot, for the question.
    pub release: String,
    pub snapshot: String,
    /// Settings that a migration could not carry over; `None` if no settings could be seen.
    pub obstacles: Option<BTreeSet<String>>,
    /// How long the leader waits for its followers to acknowledge a proposal.
    pub sync_limit_ms: u64,
}

fn refusal(what: impl Into<String>) -> Failure {
    Failure::new(exit::PREFLIGHT, what)
}

/// Examines the ensemble of these client ports, or else the inventory's. `zoo_cfg` holds the settings of a member.
pub async fn examine(
    context: &Context,
    named: Option<&[(String, u16)]>,
    login: Login,
    zoo_cfg: Option<BTreeMap<String, String>>,
) -> Result<Production, Failure> {
    let inventory =
        named.is_none().then(|| context.inventory()).transpose()?.map(|(_, inventory)| inventory.ensemble);
    let servers = inventory
        .as_ref()
        .map_or_else(|| named.unwrap_or_default().to_vec(), |ensemble| ensemble.client_ports());
    let direct = Direct::new(&servers, login);
    let survey = direct.survey(false).await;
    let rows = survey.status.nodes.iter().zip(&survey.addresses);
    let serving = rows.filter_map(|(row, address)| Some((row.mode.as_deref()?, address.as_ref()?)));
    let no_server = || {
        refusal("no server of the ensemble serves on its client port")
            .next("`zkctl status` with the same flags shows why")
    };
    let (_, (host, port)) = serving.min_by_key(|(mode, _)| *mode != "leader").ok_or_else(no_server)?;
    let word = |word| four_letter_word(host, *port, direct.login.tls.as_ref(), word, ANSWER_TIMEOUT);
    let Answer::Serving(srvr) = answer_to_srvr(word("srvr").await) else { return Err(no_server()) };
    if srvr.mode == Mode::Standalone {
        return Err(refusal(format!(
            "{host}:{port} is a standalone server, which has no quorum port for a shadow to join"
        )));
    }
    if srvr.mode == Mode::Leader && srvr.version.contains("zkctl") {
        return Err(refusal(format!(
            "the leader runs zkctl ({host}:{port}), and a shadow would delay the expiry of client sessions"
        )));
    }
    let quorum_ports = match (&inventory, direct.member_list()) {
        (Some(ensemble), _) => quorum_ports(&ensemble.members(), host),
        (None, Some((list, source))) => quorum_ports(&list, &source.host),
        (None, None) => {
            return Err(refusal(format!(
                "the members cannot be read from /zookeeper/config on {host}:{port}"
            ))
            .next("authenticate with --auth, --user or --kerberos, or name an inventory"));
        }
    };
    let of_nodes = inventory.iter().flat_map(|ensemble| &ensemble.nodes).map(|node| &node.config);
    let settings: Vec<_> = of_nodes.chain(&zoo_cfg).collect();
    let differences = settings.iter().flat_map(|settings| on_zkctl(settings, release_numbers(&srvr.version)));
    let differences = differences.map(|difference| format!("{}: {}", difference.key, difference.why));
    let obstacles = differences.chain(settings.iter().flat_map(|settings| refused(settings))).collect();
    let reported = settings_in_conf(&word("conf").await.unwrap_or_default());
    let sync_limit_ms = [&reported].into_iter().chain(settings.iter().copied()).find_map(sync_limit_ms);
    Ok(Production {
        sync_limit_ms: sync_limit_ms.unwrap_or(USUAL_SYNC_LIMIT_MS),
        quorum_ports,
        release: srvr.version.split('-').next().unwrap_or_default().to_owned(),
        snapshot: snapshot_size(srvr.znodes, Mntr(&word("mntr").await.unwrap_or_default())),
        obstacles: (!settings.is_empty()).then_some(obstacles),
    })
}

/// The settings in the answer to `conf`. There are none if that word is not whitelisted.
fn settings_in_conf(answer: &str) -> BTreeMap<String, String> {
    let pairs = answer.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn sync_limit_ms(settings: &BTreeMap<String, String>) -> Option<u64> {
    let number = |key: &str| settings.get(key)?.trim().parse::<u64>().ok();
    Some(number("syncLimit")?.saturating_mul(number("tickTime").unwrap_or(DEFAULT_TICK_MS)))
}

/// The settings with which zkctl's server would not start. Files that they do not name may be named by flags of the JVM.
fn refused(settings: &BTreeMap<String, String>) -> Vec<String> {
    let mut text = "dataDir=/\nclientPort=1\njava.security.auth.login.config=/\n".to_owned();
    for store in ["ssl.keyStore", "ssl.trustStore", "ssl.quorum.keyStore", "ssl.quorum.trustStore"] {
        text += &format!("{store}.location=unknown.pem\n");
    }
    for (key, value) in settings.iter().filter(|(key, _)| !names_members(key) && *key != "standaloneEnabled")
    {
        text += &format!("{}={}\n", escaped(key), escaped(value));
    }
    let refused = Draft::read("zoo.cfg", &text, &[]).finish(MyId::Unchecked, None).err();
    let errors = refused.into_iter().flat_map(|refused| refused.errors);
    errors.filter_map(|error| Some(format!("{}: {}", error.key?, error.reason))).collect()
}

/// A wildcard or loopback address in the list means the machine of the server that has told it, which is `source`.
fn quorum_ports(list: &MemberList, source: &str) -> Vec<HostPort> {
    let mut places: Vec<HostPort> = list.voters().flat_map(Member::quorum_places).collect();
    for place in &mut places {
        if is_wildcard(&place.host) || (is_loopback(&place.host) && !is_loopback(source)) {
            place.host = source.into();
        }
    }
    places
}

fn snapshot_size(znodes: u64, mntr: Mntr<'_>) -> String {
    let data = mntr.number("approximate_data_size");
    let megabytes = (znodes * ZNODE_BYTES + data.unwrap_or(0)).div_ceil(1 << 20);
    match data {
        Some(_) => format!("{znodes} znodes, about {megabytes} MB"),
        None if mntr.is_refused() => format!(
            "{znodes} znodes, {megabytes} MB plus their paths and data (mntr would tell how much, but is not whitelisted)"
        ),
        None => format!("{znodes} znodes, {megabytes} MB plus their paths and data"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_with_which_zkctl_does_not_start_is_an_obstacle() {
        let count = |key: &str| {
            let settings = [("secureClientPort", "2281"), ("dynamicConfigFile", "/f"), (key, "true")];
            refused(&settings.map(|(key, value)| (key.into(), value.into())).into()).len()
        };
        assert_eq!(["sslQuorum", "quorum.auth.enableSasl", "ssl.ocsp", "ssl.crl"].map(count), [0, 0, 1, 1]);
    }

    #[test]
    fn the_sync_limit_is_read_from_conf() {
        let limit = |answer| sync_limit_ms(&settings_in_conf(answer));
        assert_eq!(limit("tickTime=500\ninitLimit=10\nsyncLimit=4\nmembership: \n"), Some(2000));
        assert_eq!(limit("conf is not executed because it is not in the whitelist.\n"), None);
    }
}
