//! The ensemble that `shell` and the commands for single znodes act on: that of `--server`, of the container, or of the inventory.

use super::container::own_server;
use super::prelude::*;
use zkctl_client::shell::HardQuotas;
use zkctl_client::{Authentication, ServerList, Tls};
use zkctl_data::put_responsive_first;
use zkctl_ops::features::direct::Login;
use zkctl_ops::features::{ClientPorts, cluster_of, ensemble_check, hard_quotas};

pub(super) struct Target {
    /// What messages call it.
    pub(super) name: String,
    pub(super) list: ServerList,
    pub(super) tls: Option<Tls>,
    pub(super) authentication: Authentication,
    /// Keeps ssh tunnels to the inventory's servers open.
    ports: Option<ClientPorts>,
}

impl Target {
    /// `named` are the servers on the command line.
    pub(super) fn find(
        cli: &Invocation,
        flags: &ClientFlags,
        named: Option<ServerList>,
    ) -> Result<Target, Failure> {
        let Login { tls, sasl, identities } = flags.login()?;
        let mut authentication =
            Authentication { sasl: sasl.map(|(_, sasl)| sasl), identities, ensemble: None };
        let mut target = match named.or_else(|| own_server(cli, tls.is_some())?.parse().ok()) {
            Some(list) => Target { name: list.to_string(), list, tls, authentication, ports: None },
            None => {
                let (ports, tls) = cli.servers(tls, !authentication.identities.is_empty(), |_| None)?;
                authentication.sasl = flags.sasl.at(&ports, authentication.sasl)?.map(|(_, sasl)| sasl);
                authentication.ensemble = Some(ensemble_check(&ports));
                let list = ServerList { servers: ports.servers(), chroot: String::new() };
                Target {
                    name: format!("cluster {}", cluster_of(&ports)),
                    list,
                    tls,
                    authentication,
                    ports: Some(ports),
                }
            }
        };
        let _ = block_on(put_responsive_first(&mut target.list.servers, target.tls.as_ref(), |text| {
            cli.note(&text)
        }));
        Ok(target)
    }

    pub(super) fn hard_quotas(&self) -> HardQuotas {
        self.ports.as_ref().map_or(HardQuotas::Unknown, hard_quotas)
    }
}
