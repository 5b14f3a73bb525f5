//! Kerberos, against Debian's MIT KDC on loopback.

mod library;
