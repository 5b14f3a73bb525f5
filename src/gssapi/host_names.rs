//! The canonical name of a host, which Java puts into service principals.

use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};

use super::error::{Cause, Error};
use super::ffi::reverse_lookup;

fn addresses(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
}

/// The name of the host's first address, IPv4 before IPv6. It is `host` if the address has no name, or one that does not lead back to it.
/// Blocks on DNS, and needs no Kerberos library.
pub fn canonical_name(host: &str) -> Result<String, Error> {
    let first = addresses(host).ok().and_then(|all| all.into_iter().min_by_key(IpAddr::is_ipv6));
    let address =
        first.ok_or_else(|| Error::new(Cause::NameLookup, format!("no address was found for {host}")))?;
    let name =
        reverse_lookup(address)?.filter(|name| addresses(name).is_ok_and(|all| all.contains(&address)));
    Ok(name.unwrap_or_else(|| host.to_owned()))
}
