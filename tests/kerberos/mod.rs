//! Kerberos, against Debian's MIT KDC on loopback.

mod image;
mod library;
mod migrate;
mod operate;
mod operate_site;
mod quorum;
mod unit;
