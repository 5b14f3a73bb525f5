//! The settings of the admin server (`admin.*`) and of the Prometheus endpoint (`metricsProvider.*`).

use super::cause::Cause;
use super::keys::Setting;
use super::server_line::HostPort;
use super::tls::{ClientAuth, TlsSettings};

/// Where a server can be observed by HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// `admin.enableServer`. `None`: the admin server is on if another setting below says where.
    admin_enabled: Option<bool>,
    admin_address: Option<String>,
    admin_port: Option<u16>,
    command_url: Option<String>,
    /// `admin.portUnification`: the admin server also speaks TLS.
    admin_accepts_tls: bool,
    /// `admin.forceHttps`: it speaks nothing else.
    pub admin_demands_tls: bool,
    /// `admin.needClientAuth`: its clients must show a certificate then.
    admin_needs_certificate: bool,
    /// `zkctl.admin.webUi`: whether it serves the web UI beside its commands.
    pub has_web_ui: bool,
    /// Whether `metricsProvider.className` names Apache ZooKeeper's provider for Prometheus.
    has_metrics: bool,
    metrics: HostPort,
    /// Whether `metricsProvider.httpPort` is set, and `metricsProvider.httpsPort`.
    has_http_port: bool,
    has_https_port: bool,
    /// `metricsProvider.exportJvmInfo`: here, whether there are metrics of the process.
    pub has_process_metrics: bool,
    namespaces: usize,
}

impl Default for Observation {
    fn default() -> Observation {
        Observation {
            admin_enabled: None,
            admin_address: None,
            admin_port: None,
            command_url: None,
            admin_accepts_tls: false,
            admin_demands_tls: false,
            admin_needs_certificate: false,
            has_web_ui: true,
            has_metrics: false,
            metrics: HostPort { host: "0.0.0.0".into(), port: 7000 },
            has_http_port: false,
            has_https_port: false,
            has_process_metrics: true,
            namespaces: 0,
        }
    }
}

impl Observation {
    /// Where the admin server listens; `None` if it is off. Only this machine can ask it unless an address is written.
    pub fn admin(&self) -> Option<HostPort> {
        let is_described =
            self.admin_address.is_some() || self.admin_port.is_some() || self.command_url.is_some();
        self.admin_enabled.unwrap_or(is_described).then(|| HostPort {
            host: self.admin_address.clone().unwrap_or_else(|| "127.0.0.1".into()),
            port: self.admin_port.unwrap_or(8080),
        })
    }

    /// How the admin server speaks TLS, with the keys between servers; `None` if it does not.
    pub fn admin_tls(&self, servers: &TlsSettings) -> Option<TlsSettings> {
        let is_on = self.admin().is_some() && (self.admin_accepts_tls || self.admin_demands_tls);
        let client_auth = if self.admin_needs_certificate { ClientAuth::Need } else { ClientAuth::None };
        is_on.then(|| TlsSettings { client_auth, ..servers.clone() })
    }

    /// The path below which the admin server has its commands.
    pub fn command_url(&self) -> &str {
        self.command_url.as_deref().unwrap_or("/commands")
    }

    /// `zkctl.metrics.namespaces`: how many top-level znodes have metrics of their own.
    pub fn namespaces(&self) -> usize {
        self.namespaces
    }

    /// Where Prometheus reads the metrics; `None` if it cannot.
    pub fn metrics(&self) -> Option<&HostPort> {
        let demands_tls = self.has_https_port && !self.has_http_port;
        (self.has_metrics && !demands_tls).then_some(&self.metrics)
    }
}

const PORT: &str = "a port, 1 to 65535";

/// Applies properties of the admin server. Returns whether this is one of them.
pub(super) fn admin_property(o: &mut Observation, s: &mut Setting<'_>) -> bool {
    match s.key {
        "admin.enableServer" => o.admin_enabled = Some(s.bool_or(false)),
        "admin.serverAddress" => o.admin_address = Some(s.value.into()),
        "admin.serverPort" => o.admin_port = s.number(1..=65535, PORT),
        "admin.portUnification" => s.bool(&mut o.admin_accepts_tls),
        "admin.forceHttps" => s.bool(&mut o.admin_demands_tls),
        "admin.needClientAuth" => s.bool(&mut o.admin_needs_certificate),
        "zkctl.admin.webUi" => s.bool(&mut o.has_web_ui),
        "admin.commandURL" => o.command_url = Some(s.value.trim_end_matches('/').into()),
        _ => return false,
    }
    true
}

/// Applies keys of the metrics provider. Returns whether this is one of them.
pub(super) fn metrics_key(o: &mut Observation, s: &mut Setting<'_>) -> bool {
    match s.key {
        "metricsProvider.className" => {
            let class = s.value.rsplit('.').next().unwrap_or_default();
            o.has_metrics = class == "PrometheusMetricsProvider";
            if !o.has_metrics && !matches!(class, "DefaultMetricsProvider" | "NullMetricsProvider") {
                let fix = "write org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
                let reason = "zkctl does not load Java classes, so only `mntr` has the metrics";
                s.warn_because(Cause::OnlyForApache, reason, Some(fix.into()));
            }
        }
        "zkctl.metrics.namespaces" => {
            s.int(&mut o.namespaces, 0..=1000, "how many top-level znodes, 0 to 1000")
        }
        "metricsProvider.httpHost" => o.metrics.host = s.value.into(),
        "metricsProvider.httpPort" | "metricsProvider.httpsPort" if s.value == "-1" => {}
        "metricsProvider.httpPort" => {
            o.has_http_port = true;
            s.int(&mut o.metrics.port, 1..=65535, PORT);
        }
        "metricsProvider.httpsPort" => {
            o.has_https_port = true;
            let reason = "zkctl does not serve metrics over HTTPS, so this port stays closed";
            let fix = "set metricsProvider.httpPort and metricsProvider.httpHost=127.0.0.1, and put a TLS proxy \
                 in front of that port";
            s.warn_because(Cause::AbsentFeature, reason, Some(fix.into()));
        }
        "metricsProvider.exportJvmInfo" => s.bool(&mut o.has_process_metrics),
        _ => return false,
    }
    true
}

#[cfg(test)]
mod tests {
    use crate::config::{Draft, MyId, ServerConfig};

    fn config(lines: &str) -> ServerConfig {
        let text = format!("dataDir=/data\nclientPort=2181\n{lines}");
        Draft::read("zoo.cfg", &text, &[]).finish(MyId::Missing, None).unwrap().0
    }

    #[test]
    fn the_admin_server_is_on_if_a_line_asks_for_it_and_on_loopback_unless_one_says_where() {
        for (lines, place) in [
            ("", None),
            ("admin.enableServer=true", Some("127.0.0.1:8080")),
            ("admin.serverPort=9090", Some("127.0.0.1:9090")),
            ("admin.serverPort=9090\nadmin.enableServer=false", None),
            ("admin.serverAddress=0.0.0.0", Some("0.0.0.0:8080")),
        ] {
            let found = config(lines).observation.admin().map(|place| place.to_string());
            assert_eq!(found.as_deref(), place, "{lines}");
        }
    }

    #[test]
    fn metrics_are_served_where_the_original_serves_them() {
        let class = "metricsProvider.className=org.apache.zookeeper.metrics";
        let port = |lines: &str| config(lines).observation.metrics().map(|place| place.to_string());
        let prometheus = format!("{class}.prometheus.PrometheusMetricsProvider\n");
        assert_eq!(port(&prometheus).as_deref(), Some("0.0.0.0:7000"));
        assert_eq!(
            port(&format!("{prometheus}metricsProvider.httpPort=7001")).as_deref(),
            Some("0.0.0.0:7001")
        );
        assert_eq!(port(&format!("{class}.impl.DefaultMetricsProvider")), None);
        assert_eq!(port("metricsProvider.httpPort=7001"), None);
        let https = format!("{prometheus}metricsProvider.httpsPort=7443\n");
        assert_eq!(port(&https), None);
        assert_eq!(port(&format!("{https}metricsProvider.httpPort=7001")).as_deref(), Some("0.0.0.0:7001"));
    }
}
