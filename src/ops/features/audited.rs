//! For commands that need no ssh, such as those that change znodes: checks whose ensemble it is, and records the change in its audit log.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::{NodeView, Service};
use crate::hosts::transport::{FactsTimeout, Host, NoFacts, Reply, SshClient, Target, Transport};
use crate::inventory::{self, Ensemble, Inventory};
use crate::runner::job::{Context, Job};

/// How long a host has to accept the ssh connection, and to complete the login. Then the change is made without its record there.
pub(super) const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(8);

/// ssh that asks nothing and gives up soon: these commands need only the client ports.
pub(super) struct OptionalSsh;

impl Transport for OptionalSsh {
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        _: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, NoFacts>> {
        Box::pin(async {
            let client = SshClient::default();
            let why = match tokio::time::timeout(LOGIN_TIMEOUT, client.connect(target, Some(ACCEPT_TIMEOUT)))
                .await
            {
                Ok(Ok(host)) => return Ok(host),
                Ok(Err(why)) => why.into_reason(),
                Err(_) => format!("no login within {} s", LOGIN_TIMEOUT.as_secs()),
            };
            // A slow host is not asked again.
            Err(NoFacts::Unreachable(why))
        })
    }

    fn ask_server<'a>(&'a self, host: &'a str, port: u16, within: Duration) -> Reply<'a, Answer> {
        Box::pin(async move { SshClient::default().ask_server(host, port, within).await })
    }
}

/// The inventory, unless the target names servers of which it has none. The error says why the inventory cannot be used.
async fn inventory_for(
    context: &Context,
    named: Option<&[(String, u16)]>,
) -> Result<Option<Inventory>, String> {
    let Context { directory, argument, environment, .. } = context;
    let located = inventory::locate_if_any(directory, argument.as_deref(), environment.as_deref());
    let Some(file) = located.map_err(|error| error.to_string())? else { return Ok(None) };
    let Ok(inventory) = inventory::load(&directory.join(&file)) else {
        return Err(format!("the inventory {} cannot be loaded", file.display()));
    };
    let own = inventory.ensemble.client_ports();
    let Some(named) = named.filter(|named| !named.iter().any(|server| own.contains(server))) else {
        return Ok(Some(inventory));
    };
    let (named, own) = tokio::join!(addresses(named), addresses(&own));
    Ok(named.iter().any(|address| own.contains(address)).then_some(inventory))
}

/// Whether a change to these servers is recorded in the audit log of the context's inventory.
pub async fn is_audited(context: &Context, named: &[(String, u16)]) -> bool {
    matches!(inventory_for(context, Some(named)).await, Ok(Some(_)))
}

/// The addresses of those servers whose names resolve in time.
async fn addresses(servers: &[(String, u16)]) -> Vec<SocketAddr> {
    let lookup = |server: &(String, u16)| {
        tokio::time::timeout(ACCEPT_TIMEOUT, tokio::net::lookup_host(server.clone()))
    };
    let found = servers.iter().map(lookup).collect::<JoinSet<_>>().join_all().await;
    found.into_iter().flatten().flatten().flatten().collect()
}

/// Fails if the hosts show that the inventory's nodes are those of another cluster, or include servers that a recovery has given
/// up. A host that ssh does not reach shows only whether its server leads.
pub async fn refuse_other_cluster(context: &Context) -> Result<(), Failure> {
    let Ok(Some(inventory)) = inventory_for(context, None).await else { return Ok(()) };
    let unattended = Context { transport: Arc::new(OptionalSsh), ..context.clone() };
    let job = Job::new(&unattended, &inventory);
    let views = job.inquiry().gather(false, FactsTimeout::InAll(ACCEPT_TIMEOUT)).await;
    // A client may reach any server that serves.
    job.usable_nodes(&views, |view| matches!(view.service(), Service::As(_))).await?;
    job.refuse_second_leader(&views).await?;
    job.end(Ok(())).await
}

/// The facts of the hosts that ssh reaches soon and without a prompt.
pub(crate) async fn unattended_facts(context: &Context, inventory: &Inventory) -> Vec<NodeView> {
    let unattended = Context { transport: Arc::new(OptionalSsh), ..context.clone() };
    let job = Job::new(&unattended, inventory);
    let views = job.inquiry().gather(false, FactsTimeout::InAll(ACCEPT_TIMEOUT)).await;
    job.fleet.close().await;
    views
}

/// Like `refuse_other_cluster`, for a command that otherwise needs no ssh. It asks the hosts only if the project gives a reason.
pub async fn refuse_renamed_copy(context: &Context, ensemble: &Ensemble) -> Result<(), Failure> {
    if inventory::may_be_renamed_copy(&context.directory, ensemble) {
        refuse_other_cluster(context).await?;
    }
    Ok(())
}

/// Runs `change`, and records `steps` in the audit log. `named` are the target's servers, unless they were taken from the inventory.
pub async fn audited(
    context: &Context,
    named: Option<&[(String, u16)]>,
    steps: Vec<String>,
    change: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let inventory = inventory_for(context, named).await.unwrap_or_else(|why| {
        context.warning(advice!("`{}` will not show this change: {why}", zkctl!("audit")).to_string());
        None
    });
    let Some(inventory) = inventory else { return change.await };
    let unattended = Context { transport: Arc::new(OptionalSsh), ..context.clone() };
    let job = Job::new(&unattended, &inventory);
    let mut entry = job.entry(&crate::planner::Plan::default());
    entry.steps = steps;
    let unwritten = job.open_entry(job.ensemble.nodes.clone(), entry).await;
    if !unwritten.is_empty() {
        let hosts: Vec<&str> = unwritten.iter().map(|(host, _)| host.as_str()).collect();
        let what = format!("the audit log on {} could not be written without a prompt", hosts.join(", "));
        let fix = advice!(
            "`{}` shows this change only when run in this project directory; other operators see only the changes that \
             are recorded on the hosts over ssh",
            zkctl!("audit")
        );
        context.warning(Finding::warning(what, fix).to_string());
    }
    job.end(change.await).await
}
