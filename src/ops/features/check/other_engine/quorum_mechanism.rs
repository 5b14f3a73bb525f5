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
use zkctl_proto::config::escaped;

/// `None` if there is no such change, or that is not known.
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
    let mechanism = |file: &str, bytes: &[u8]| {
        let is_kerberos =
            kerberos_logins(file, bytes, &deployed).iter().any(|(of, _)| *of != Section::Clients);
        if is_kerberos { "Kerberos" } else { "DIGEST-MD5" }
    };
    let was = mechanism(old, &files.read(old).await.ok()?.ok()?);
    let will = match jaas_file::render(node) {
        Some(_) => "Kerberos",
        None => mechanism(new, &files.read(new).await.ok()?.ok()?),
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
