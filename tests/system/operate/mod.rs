//! The operator's commands: on this machine without SSH, on `hosts` with sshd, and on hosts that boot `systemd`.

mod ansible;
pub(crate) mod apache_adoption;
mod apache_install;
mod apache_leftovers;
mod apache_protections;
mod apache_readings;
mod apache_reconfig;
mod apache_settings;
mod apache_top;
mod backup;
mod bad_days;
mod default_ports;
mod evidence;
mod hosts;
mod layouts;
mod lifecycle;
mod membership;
mod migrations;
mod service_user;
mod shared_name;
mod ssh_config;
mod sudo_scripts;
mod systemctl;
mod systemd;
mod tls;
mod tls_rotation;
