//! The start of a server's pod. A member starts once the volumes of this install are compared. Any other pod waits until the
//! ensemble is founded, or until it finds a leader, whose members it joins.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Signal, getpid, kill_process};

use super::agent::{PodStatus, block_on, status};
use super::names::{await_own_name, check_own_name, look_up};
use super::release::{Release, own_pod};
use super::secret::{self, Start};
use super::settings;
use super::steps::Log;
use super::volume::{Content, Volume};
use zkctl_ops::hosts::agent::{ClientPort, Mode, configuration};
use zkctl_ops::planner::protections::Adoption;
use zkctl_proto::config::{MemberList, Role};
use zkctl_proto::wire::words::ServerReport;

/// How long another pod may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a waiting pod looks for what a Job has written.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a pod is without a leader before its log says what to do, and how often that is repeated.
const ADVICE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));

/// What `serve` needs.
pub struct ServerFiles {
    pub zoo_cfg: PathBuf,
    pub state_file: PathBuf,
}

/// Waits until this pod's server may start, and writes its files. A thread goes on to renew the key store, and to advise
/// while the server has no leader or no vote.
pub fn prepare_server(release: &Release, log: Log) -> Result<ServerFiles, String> {
    let pod = own_pod();
    let ordinal = pod.strip_prefix(&format!("{}-", release.name)).and_then(|ordinal| ordinal.parse().ok());
    let ordinal = ordinal.ok_or_else(|| format!("{pod} is not a pod of StatefulSet {}", release.name))?;
    let settings = settings::prepare(release)?;
    open_volume(release, ordinal)?;
    let watched = release.clone();
    thread::spawn(move || watch(&watched, ordinal, log));
    let on_volume = |e: io::Error| format!("{}: {e}", release.data_dir.display());
    if Volume::lock(release).and_then(|volume| volume.content()).map_err(on_volume)? != Content::Empty {
        // `zkctl backup` finds the database by it while the pod waits.
        settings::write_zoo_cfg(release, &settings, &release.voters(1))?;
    }
    let mut search: Option<thread::JoinHandle<Option<MemberList>>> = None;
    let members = loop {
        let volume = Volume::lock(release).map_err(on_volume)?;
        // The leader of a list without another voter is this pod's predecessor, which a forced deletion has left running.
        let has_other_voter =
            |list: &MemberList| list.voters().any(|voter| voter.sid != release.sid(ordinal));
        if let Some(list) = search
            .take_if(|search| search.is_finished())
            .and_then(|search| search.join().ok()?)
            .filter(has_other_voter)
        {
            volume.join(&joining(release, ordinal, list)).map_err(on_volume)?;
        }
        if let Some(members) = volume.members().map_err(on_volume)? {
            break members;
        }
        drop(volume);
        // A slow name server must not delay a founding.
        search.get_or_insert_with(|| {
            let (release, settings) = (release.clone(), settings.clone());
            thread::spawn(move || find_leader(&release, &settings).or_else(|| pause(ANSWER_TIMEOUT / 4)))
        });
        thread::sleep(POLL_INTERVAL);
    };
    if let Some(member) = release.foreign_member(&members) {
        return Err(format!(
            "this volume belongs to an ensemble whose server {} is {}. Install with that ensemble's original name, \
             namespace, clusterDomain and firstId. To move the data elsewhere, use a backup and the Helm value \
             restoreFrom. If that ensemble never served clients, delete the claims and the pods, and raise the Helm \
             value generation",
            member.sid,
            member.address().host
        ));
    }
    await_own_name(release, log);
    let settings = loop {
        match secret::for_start(release)? {
            Start::With(secret) => {
                secret.await_key_from();
                break secret.add_to(release, &settings)?;
            }
            Start::Without => break settings,
            Start::Later => thread::sleep(POLL_INTERVAL),
        }
    };
    let role = members.get(release.sid(ordinal)).map(|own| own.role).unwrap_or_default();
    let zoo_cfg = settings::write_zoo_cfg(release, &format!("{settings}peerType={role}\n"), &members)?;
    Ok(ServerFiles { zoo_cfg, state_file: release.state_file() })
}

fn pause<T>(time: Duration) -> Option<T> {
    thread::sleep(time);
    None
}

/// Refuses a volume that the values do not describe, and writes `myid`.
pub(super) fn open_volume(release: &Release, ordinal: usize) -> Result<(), String> {
    let on_volume = |e: io::Error| match e.kind() {
        io::ErrorKind::PermissionDenied => {
            format!("{}: {e}; set the Helm value uid to the owner of the volume", release.data_dir.display())
        }
        _ => format!("{}: {e}", release.data_dir.display()),
    };
    let volume = Volume::lock(release).map_err(on_volume)?;
    volume.open().map_err(on_volume)?;
    let is_empty = volume.content().map_err(on_volume)? == Content::Empty;
    if let Some(dir) = volume.database_elsewhere().filter(|_| is_empty) {
        let path = dir.strip_prefix(&release.volume).unwrap_or(&dir).display();
        return Err(format!(
            "{} is empty, but the volume holds a database in {}; set persistence.dataPath to \"{path}\"",
            release.data_dir.display(),
            dir.display()
        ));
    }
    let id = release.sid(ordinal).to_string();
    match volume.my_id().map_err(on_volume)? {
        Some(found) if found == id => Ok(()),
        Some(found) if !is_empty => Err(format!(
            "the volume belongs to server {}, but this pod would be server {id}; set the Helm value firstId to the id of pod 0",
            found.escape_debug()
        )),
        _ => volume.write_my_id(&id).map_err(on_volume),
    }
}

/// The list with which an empty pod joins: the leader's, in which it observes unless it is a member already. A voter with an
/// empty database does not vote before it has the leader's.
pub(super) fn joining(release: &Release, ordinal: usize, mut list: MemberList) -> MemberList {
    if list.get(release.sid(ordinal)).is_none() {
        list.members.push(release.member(ordinal, Role::Observer));
        list.members.sort_by_key(|member| member.sid);
    }
    MemberList { version: 0, ..list }
}

/// The client port at `host`, with this release's TLS settings.
fn client_port(release: &Release, settings: &str, host: String) -> Result<ClientPort, String> {
    let config = configuration(Some(&settings::with_members(settings, &release.voters(1))));
    config
        .and_then(|config| ClientPort::at(host, &config))
        .ok_or_else(|| "the Helm value `config` is not valid".into())
}

async fn members_at(port: &ClientPort) -> Result<MemberList, String> {
    let conf = port.word("conf", ANSWER_TIMEOUT).await.map_err(|e| e.to_string())?;
    let list = conf
        .split_once("membership: \n")
        .and_then(|(_, list)| MemberList::from_dynamic_text("conf", list).ok());
    list.ok_or_else(|| "the server's answer to `conf` lists no members".into())
}

/// The members of the pod that leads. A follower does not count: this pod may be the leader that it has not missed yet, and
/// the only voter.
fn find_leader(release: &Release, settings: &str) -> Option<MemberList> {
    let ask = |host: String| async move {
        let port = client_port(release, settings, host).ok()?;
        let srvr = port.word("srvr", ANSWER_TIMEOUT).await.ok()?;
        ServerReport::parse(&srvr).ok().filter(|report| report.mode == Mode::Leader)?;
        // A cached address may belong to another release by now.
        members_at(&port).await.ok().filter(|list| release.foreign_member(list).is_none())
    };
    let mut pods = look_up(&release.domain).into_iter();
    pods.find_map(|pod| block_on(async { Ok(ask(pod.to_string()).await) }).ok()?)
}

fn watch(release: &Release, ordinal: usize, log: Log) {
    let (mut advise_at, mut problem) = (Instant::now() + ADVICE.0, None);
    loop {
        thread::sleep(Duration::from_secs(2));
        let now = settings::write_key_store(release).err();
        if now != problem {
            now.iter().for_each(|why| log(&format!("the certificate could not be updated: {why}")));
            problem = now;
        }
        let Ok(status) = status(release) else { continue };
        if status.secret.is_some_and(|stage| stage.password >= Adoption::Used)
            && secret::is_abandoned(release)
        {
            log(
                "the release was rolled back to one without the ensemble's secret; restarting without the password",
            );
            let _ = kill_process(getpid(), Signal::TERM);
            return;
        }
        let members = status.members();
        let votes =
            members.iter().flat_map(MemberList::voters).any(|voter| voter.sid == release.sid(ordinal));
        if status.serves() && votes {
            advise_at = Instant::now() + ADVICE.0;
        } else if Instant::now() >= advise_at {
            advise_at = Instant::now() + ADVICE.1;
            let text = match status.serves() {
                true => members.map(|members| without_vote(release, &members)),
                false => advice(release, &status),
            };
            text.iter().for_each(|text| log(text));
        }
    }
}

/// How pods and voters become the same again.
const MEND_VOTERS: &str = "run `helm upgrade` or `helm rollback` with hooks enabled; if hooks cannot run, for example \
                           with `helm template`, set the Helm value hooks=false";

fn without_vote(release: &Release, members: &MemberList) -> String {
    format!(
        "this pod serves clients but is not a voter, so it adds no fault tolerance to {} (voters: {}). This is \
         expected while the number of replicas is being changed. Otherwise, {MEND_VOTERS}",
        release.name,
        members.voters().count()
    )
}

/// What the log says while this pod does not serve.
fn advice(release: &Release, status: &PodStatus) -> Option<String> {
    if status.content != Content::Member
        && let Err(why) = check_own_name(release)
    {
        return Some(why);
    }
    let job = format!("kubectl -n {} logs -l zkctl/founds={}", release.namespace, release.name);
    Some(match status.content {
        Content::Empty => format!(
            "the volume is empty and no pod is the leader, so this pod waits. An ensemble is created only once. If its \
             data are permanently lost, take a backup in any pod that still has data, delete the remaining claims and \
             raise the Helm value `generation` to create a new ensemble. Also set `restoreFrom` to start from the \
             backup. On a first install, `{job}` says what is missing"
        ),
        Content::Foreign { .. } => format!(
            "the volume holds a database that this chart did not create, so this pod waits; `{job}` shows what the pod \
             is waiting for. If the ensemble serves without this pod, the volume may hold the newest data: take a \
             backup here. After you delete this pod's claims and the pod, the new pod gets the leader's database"
        ),
        Content::Member if status.is_held => format!(
            "this server waits until the volumes of all pods are compared, which happens after each install; `{job}` \
             says what is missing. If that Job is complete, run `helm upgrade`, or delete the Job and apply the chart \
             again"
        ),
        Content::Member if status.awaits_secret => format!(
            "this server waits for the Secret {}-ensemble; `{job}` says what is missing. If that Job is complete, run \
             `helm upgrade`, or delete the Job and apply the chart again",
            release.name
        ),
        Content::Member => {
            let members = status.members()?;
            format!(
                "this server has no leader; an election needs {} of the ensemble's {} voters. If the StatefulSet has fewer \
                 pods than voters, run `{}`, and change `replicas` only with helm upgrade",
                members.majority(),
                members.voters().count(),
                release.scale_back(&members)
            )
        }
    })
}

/// `helm test`: writes through the client service, and counts the voters and the pods that serve. Returns what it found.
pub fn test_service(release: &Release, replicas: usize) -> Result<String, String> {
    let settings = settings::prepare(release)?;
    let port = client_port(release, &settings, release.name.clone())?;
    let tested = block_on(async {
        port.open_session(ANSWER_TIMEOUT * 15).await?;
        members_at(&port).await
    });
    let voters = tested.map_err(|why| format!("service {}: {why}", release.name))?.voters().count();
    if voters != replicas {
        return Err(format!("the ensemble has {voters} voters, but replicas is {replicas}; {MEND_VOTERS}"));
    }
    let serves = |pod: &IpAddr| {
        let members =
            block_on(async { members_at(&client_port(release, &settings, pod.to_string())?).await });
        members.is_ok_and(|list| release.foreign_member(&list).is_none())
    };
    // The pods that an upgrade has just removed may still be stopping.
    let begun = Instant::now();
    loop {
        match look_up(&release.domain).into_iter().filter(serves).count() {
            pods if pods <= voters => return Ok(format!("a write was acknowledged; voters: {voters}")),
            pods if begun.elapsed() > ADVICE.0 => {
                return Err(format!(
                    "{pods} pods serve, but the ensemble has {voters} voters; {MEND_VOTERS}"
                ));
            }
            _ => thread::sleep(ANSWER_TIMEOUT / 2),
        }
    }
}
