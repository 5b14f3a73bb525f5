//! Finds changes of quorum authentication that no rolling restart can make: servers negotiate neither the mechanism nor the
//! service name, so a restarted one would be refused by the others.

use super::host_files::HostFiles;
use super::named_files::{Section, kerberos_logins};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::secret::without_secret;
use crate::hosts::agent::static_settings;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Target;
use crate::inventory::kerberos::{JAAS, SERVICE_PRINCIPAL};
use crate::planner::jaas_file;
use crate::runner::job::Job;
use zkctl_proto::config::{ServerConfig, escaped};

const QUESTION: &str = "whether the mechanism of authentication between servers would change";

/// `None` if there is no such change.
pub(super) async fn finding(job: &Job<'_>, view: &NodeView) -> Option<Finding> {
    let (node, process) = (&view.node, view.process()?);
    let of_jvm = process.jvm_settings.iter().filter(|(key, _)| key == JAAS);
    let of_jvm: String = of_jvm.map(|(key, file)| format!("\n{key}={}\n", escaped(file))).collect();
    let deployed = static_settings(Some(&format!("{}{of_jvm}", without_secret(view.zoo_cfg()?))));
    let deployed = deployed.filter(|config| config.logins.peers.enabled)?;
    let (old, new) = (deployed.logins.jaas_file.as_ref()?, node.config.get(JAAS)?);
    let service = deployed.kerberos().service_principal;
    let renamed = node.config.get(SERVICE_PRINCIPAL).filter(|name| **name != service);
    if old == new && renamed.is_none() {
        return None;
    }
    let mut files = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node));
    let was = mechanism(&mut files, old, &deployed).await;
    let will = match jaas_file::render(node) {
        Some(_) => Ok("Kerberos"),
        None => mechanism(&mut files, new, &deployed).await,
    };
    let (was, will) = match (was, will) {
        (Ok(was), Ok(will)) => (was, will),
        (Err(unknown), _) | (_, Err(unknown)) => return Some(*unknown),
    };
    let change = match renamed {
        _ if was != will => format!("from {was} to {will}"),
        Some(name) if was == "Kerberos" => format!("from {service} to {name}"),
        _ => return None,
    };
    let what = format!(
        "authentication between servers would change {change}, and restarted servers could not join the others"
    );
    let fix = advice!(
        "first deploy the earlier inventory without quorum authentication, then deploy the new inventory. \
         Alternatively, stop all servers with `{}` before you deploy",
        zkctl!("stop")
    );
    Some(Finding::error(what, fix))
}

/// The mechanism that a JAAS file gives the servers.
async fn mechanism(
    files: &mut HostFiles<'_>,
    file: &str,
    config: &ServerConfig,
) -> Result<&'static str, Box<Finding>> {
    let content = files.read(file).await.map_err(|why| Finding::unknown(QUESTION, &why))?;
    // The old file may have been renamed, and only the server's user may be able to read either.
    let bytes = content.map_err(|why| Finding::unchecked(QUESTION, &why))?;
    let is_kerberos = kerberos_logins(file, &bytes, config).iter().any(|(of, _)| *of != Section::Clients);
    Ok(if is_kerberos { "Kerberos" } else { "DIGEST-MD5" })
}
