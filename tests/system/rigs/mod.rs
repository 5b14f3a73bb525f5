//! What these tests run on: hosts, networks, disks, containers, a browser. The parts that need no root are in the harness.

pub(crate) mod ballast;
pub(crate) mod browser;
pub(crate) mod cgroup;
pub(crate) mod disk_ensemble;
pub(crate) mod disk_images;
pub(crate) mod kubernetes;
pub(crate) mod lan;
pub(crate) mod library_client;
pub(crate) mod load;
pub(crate) mod manual_apache;
pub(crate) mod name_server;
pub(crate) mod pki;
pub(crate) mod podman;
pub(crate) mod power_switch;
pub(crate) mod ssh_hosts;
pub(crate) mod systemd_hosts;
