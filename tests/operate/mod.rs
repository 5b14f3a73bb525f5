//! Ensembles on this machine, operated without SSH.

mod ansible;
mod apache_adoption;
mod apache_install;
mod apache_reconfig;
mod apache_settings;
mod apache_top;
mod backup;
mod lifecycle;
mod membership;
mod migrations;
mod service_user;
mod systemctl;
mod tls;
mod tls_rotation;
mod writer;
