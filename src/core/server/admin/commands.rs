//! Admin commands from the control socket, and when they are answered.

use super::Admin;
use crate::server::common::{Action, CommandId};
use crate::server::writes::{Ctx, WritePath};
use crate::zab::Service;
use zkctl_proto::config::MemberList;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::wire::order::{self, Order, Outcome};
use zkctl_proto::zxid::Zxid;

impl Admin {
    pub(crate) fn on_command(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        id: CommandId,
        command: &Order,
    ) {
        let done =
            |out: &mut Vec<Action>, text: &str| out.push(Action::Answer { id, outcome: Ok(text.into()) });
        let begun = match command {
            Order::Lead(to) if *to == Some(ctx.settings.me) && ctx.replica.leads() => {
                return done(ctx.out, "this server leads already");
            }
            Order::Lead(to) => {
                let begun = ctx.replica.drive(|zab, out| zab.transfer_leadership(ctx.now.mono, *to, out));
                begun.map(|()| self.transfer = Some(id))
            }
            Order::Members(list) => {
                writes.propose_members(ctx, list).map(|zxid| self.reconfig = Some((id, zxid)))
            }
            Order::Joined(servers) => {
                ctx.replica.drive(|zab, _| zab.note_joined(servers));
                return done(ctx.out, "noted");
            }
            Order::Snapshot => ctx.db.request_snapshot(id),
            Order::Expect(_) | Order::LogLevel(_) | Order::List(_) | Order::History(_) => {
                Err("the runtime does this".into())
            }
        };
        ctx.out.extend(begun.err().map(|why| Action::Answer { id, outcome: Err(why) }));
    }

    pub(crate) fn on_transfer_ended(&mut self, out: &mut Vec<Action>, outcome: Outcome) {
        out.extend(self.transfer.take().map(|id| Action::Answer { id, outcome }));
    }

    /// Answers the commands that a change of this server's role has completed, or made fail.
    pub(crate) fn on_role_changed(&mut self, ctx: &mut Ctx<'_>) {
        match ctx.replica.service() {
            Service::Changing => {}
            Service::Following { leader, .. } | Service::Observing { leader, .. } => {
                self.on_transfer_ended(ctx.out, Ok(format!("server {leader} leads")));
            }
            _ => {
                let why = "this server has stopped leading, but has not joined another leader yet";
                self.on_transfer_ended(ctx.out, Err(why.into()));
            }
        }
        self.review_reconfig(ctx);
    }

    /// Answers a command to change the members when its txn is applied here, or when it can no longer be known whether it
    /// will be.
    pub(crate) fn review_reconfig(&mut self, ctx: &mut Ctx<'_>) {
        let Some((id, version)) = self.reconfig else { return };
        let outcome = if MemberList::reconfig_of(ctx.replica.zab().members().list().version) >= version.0 {
            Ok(order::members_changed(version.0))
        } else if !ctx.replica.leads() {
            Err("this server lost its leadership meanwhile, and the change may or may not be committed"
                .into())
        } else {
            return;
        };
        self.reconfig = None;
        ctx.out.push(Action::Answer { id, outcome });
    }

    pub(crate) fn on_snapshot_written(&self, ctx: &mut Ctx<'_>, zxid: Zxid) {
        if let Some(id) = ctx.db.take_snapshot_request(zxid) {
            let name = SnapshotName { zxid, compression: ctx.settings.storage.compression };
            ctx.out
                .push(Action::Answer { id, outcome: Ok(format!("{}/{name}", ctx.settings.conf.data_dir)) });
        }
    }
}
