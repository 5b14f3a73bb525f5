//! The agent: the part of zkctl that runs on a node's host. It gathers facts, writes files, and starts and stops the server.
//! The operator's side calls it as `zkctl probe` and `zkctl host`, with JSON requests and responses. It decides nothing about
//! other nodes.

mod accounts;
mod admin_commands;
mod apache;
mod apply;
mod changes;
mod charset;
mod client_port;
mod config_file;
mod control;
mod dependants;
mod destroy;
mod drop_in;
pub mod earlier_wording;
mod env_hook;
mod full_tree;
mod init_script;
mod java;
mod launcher;
mod log_selection;
mod log_tail;
mod logs;
mod marks;
mod mntr;
mod owner;
mod probe;
mod process;
pub mod protocol;
mod ps;
mod reconfig;
mod relay;
mod removed_server;
mod roles;
pub(crate) mod saved_flags;
pub(crate) mod script_facts;
pub mod secret;
mod selinux;
mod server_login;
pub(crate) mod server_release;
mod service_command;
mod siblings;
mod sockets;
mod srvr;
mod start_watch;
mod state;
mod storage_facts;
mod units;
mod unreadable_files;
mod untrusted_user;
mod vitals;
mod wire;

pub use admin_commands::{give_in, time_for};
pub use apache::configuration;
pub(crate) use apache::{
    allows_reconfig, client_of_member, lacking_flags, members_in, process_facts as apache_process_facts,
    static_settings,
};
pub use changes::Change;
pub(crate) use charset::Charset;
pub use client_port::ClientPort;
pub(crate) use client_port::answer_to_srvr;
pub use client_port::ask;
pub use config_file::{read_config, read_draft};
pub(crate) use control::{FULL_DISK, FULL_DISKS, NO_SESSIONS};
pub(crate) use dependants::list_name as dependants_list;
pub use drop_in::{
    ForwardedCall, JvmFlags, ScriptCall, ScriptOutput, client_address_of, data_directories, script_settings,
    secure_client_address_of,
};
pub(crate) use full_tree::FullTree;
pub(crate) use java::Java;
pub(crate) use logs::time_of;
pub use marks::foreign_database;
pub use mntr::Mntr;
pub use probe::probe;
pub(crate) use probe::{free_at, has_systemd, process_facts, srvr_answer};
pub use protocol::{Request, Response};
pub use removed_server::read_dynamic;
pub(crate) use roles::PathRole;
pub(crate) use script_facts::OldUnit;
pub(crate) use siblings::Sibling;
pub(crate) use sockets::socket_address;
pub use srvr::Mode;
pub(crate) use srvr::Srvr;
pub use state::{State, Unit, note_members, write_state};
pub(crate) use state::{has_no_server, settings_sha256, sha256};
pub(crate) use storage_facts::{Directory, DirectoryUser, Owner, Storage};
pub(crate) use units::{FUNCTIONS as UNIT_FUNCTIONS, unit_word, working_directory};
pub(crate) use unreadable_files::{NodeFile, UnreadableFiles, unreadable_files};
pub(crate) use untrusted_user::UntrustedUser;
pub(crate) use vitals::{ask_vitals, is_apache};
pub(crate) use wire::read_probe;

/// Answers one request of the operator's side.
pub async fn answer(request: Request) -> Response {
    let result = match request {
        Request::Survey(request) => probe::survey(&request).await.map(|host| Response::Facts(Box::new(host))),
        Request::Apply(wanted) => apply::apply(&wanted).map(Response::Applied),
        Request::Note { node, cluster_file } => apply::note(&node, cluster_file).map(Response::Applied),
        Request::Start(node) => control::start(&node).await.map(Response::Started),
        Request::Stop(node) => control::stop(&node).await.map(|was| Response::Stopped { was_running: was }),
        Request::Restart(node) => control::restart(&node).await.map(Response::Started),
        Request::Await(wanted) => {
            control::wait(&wanted).await.map(|found| Response::Awaited(Box::new(found)))
        }
        Request::Switch { node, release, programs } => {
            apply::switch(&node, &programs, &release).map(Response::Applied)
        }
        Request::Retire(node) => {
            control::stop(&node).await.and_then(|_| apply::retire(&node).map(Response::Applied))
        }
        Request::Destroy { node, data } => destroy::destroy(&node, data).map(Response::Applied),
        Request::Order { node, order } => admin_commands::give(&node, &order).await.map(Response::Ordered),
        Request::Reconfigure { node, members } => {
            admin_commands::reconfigure(&node, members).await.map(Response::Ordered)
        }
        Request::ReconfigureAsClient { node, auth, members } => {
            reconfig::as_client(&node, auth.as_deref(), members.as_deref()).await.map(Response::Ordered)
        }
        Request::ReadSecret(node) => secret::read(&node).map(Response::Secret),
        Request::Word { node, word } => probe::word(&node, &word).await.map(Response::Word),
        Request::ReadLog { node, from, lines, search } => {
            logs::read(&node, from, lines, search.as_ref()).map(Response::LogPart)
        }
        Request::Changes { node, count } => changes::read(&node, count).map(Response::Changes),
        Request::Log { node, lines } => Ok(Response::Log(log_tail::last_lines(&node, lines))),
    };
    result.unwrap_or_else(|message| Response::Failed { message })
}
