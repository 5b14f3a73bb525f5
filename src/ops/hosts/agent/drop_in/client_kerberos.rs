//! A client's Kerberos authentication as Apache's client sets it up: from a JAAS section and the JVM's flags.

use std::net::IpAddr;

use super::flags::JvmFlags;
use zkctl_client::Sasl;
use zkctl_gssapi::canonical_name;

impl JvmFlags {
    /// Kerberos authentication, if the client's JAAS section asks for it. Blocks on the KDC.
    ///
    /// # Errors
    /// Why the JAAS file cannot be used, or why there is no ticket.
    pub fn client_kerberos(&self) -> Result<Option<Sasl>, String> {
        let Some((place, section)) = self.client_section()? else { return Ok(None) };
        let Some(login) = section.kerberos() else { return Ok(None) };
        let initiator = self.for_jaas(|java| java.initiator(java.library()?, login));
        let initiator = initiator.and_then(|initiator| initiator.principal().map(|_| initiator));
        let initiator = initiator.map_err(|why| format!("{place}: {why}"))?;
        let get = |name: &str| self.get(name).map(str::to_owned);
        let whole = get("zookeeper.server.principal");
        let service = get("zookeeper.sasl.client.username").unwrap_or_else(|| "zookeeper".into());
        let realm = get("zookeeper.server.realm").map_or_else(String::new, |realm| format!("@{realm}"));
        let canonicalizes = self
            .get("zookeeper.sasl.client.canonicalize.hostname")
            .is_none_or(|on| on.eq_ignore_ascii_case("true"));
        Ok(Some(Sasl::kerberos(initiator, move |host| {
            let principal = whole.clone().unwrap_or_else(|| {
                // Java looks up the name of an address in any case.
                let is_looked_up = canonicalizes || host.parse::<IpAddr>().is_ok();
                let canonical = is_looked_up.then(|| canonical_name(host).ok()).flatten();
                format!("{service}/{}", canonical.as_deref().unwrap_or(host).to_lowercase())
            });
            if principal.contains('@') { principal } else { principal + &realm }
        })))
    }
}
