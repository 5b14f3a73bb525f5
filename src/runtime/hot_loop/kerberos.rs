//! Connects the server to the threads that make its GSSAPI calls.

use super::{Exit, HotLoop};
use crate::failure::exit_code;
use crate::kerberos::Kerberos;
use zkctl_core::server::Action;

impl HotLoop {
    pub(super) fn on_gss_events(&mut self, actions: &mut Vec<Action>) {
        while let Some(event) = self.kerberos.as_ref().and_then(Kerberos::take_event) {
            self.server.handle_gss(self.now(), event, actions);
        }
    }

    #[inline]
    pub(super) fn execute_gss_actions(&mut self) {
        if let Some(kerberos) = &self.kerberos
            && !self.server.take_gss_actions().into_iter().all(|action| kerberos.execute(action))
        {
            let reason = "a thread for Kerberos terminated unexpectedly".into();
            self.exit = Some(Exit { code: exit_code::ERROR, reason });
        }
    }
}
