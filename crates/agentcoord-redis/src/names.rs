//! Finds the addresses of host names as the system does, also in a static program.
//!
//! The C library of a static program reads only the hosts file and asks DNS. Most systems have more sources, such as
//! mDNS for `nas.local`. The program `getent`, a part of the system, asks them all.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Stdio};

use agentcoord_core::boxed;
use redis::RedisFuture;
use redis::io::AsyncDNSResolver;
use tokio::net::{TcpStream, lookup_host};

/// Returns the addresses of a host if this program is static and the system finds any. Otherwise the C library is to be
/// asked.
#[must_use]
pub fn by_system(host: &str) -> Vec<IpAddr> {
    if !needs_system(host) {
        return Vec::new();
    }
    let found = Command::new("getent")
        .args(["ahosts", "--", host])
        .stdin(Stdio::null())
        .output();
    found
        .map(|found| addresses_in(&String::from_utf8_lossy(&found.stdout)))
        .unwrap_or_default()
}

fn needs_system(host: &str) -> bool {
    cfg!(target_env = "musl") && host != "localhost" && host.parse::<IpAddr>().is_err()
}

/// Returns the addresses in what `getent ahosts` prints: lines such as `192.168.1.7 STREAM nas.local`, several for
/// each.
fn addresses_in(printed: &str) -> Vec<IpAddr> {
    let streams = printed.lines().filter(|line| line.contains("STREAM"));
    streams
        .filter_map(|line| line.split_whitespace().next()?.parse().ok())
        .collect()
}

/// Connects to a server.
pub(crate) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    TcpStream::connect(addresses(host, port).await?.as_slice()).await
}

/// Returns the address at which a server answers, for a client that would ask only the C library.
pub(crate) async fn answering(host: &str, port: u16) -> Option<IpAddr> {
    if !needs_system(host) {
        return None;
    }
    Some(connect(host, port).await.ok()?.peer_addr().ok()?.ip())
}

/// Finds addresses for the crate `redis`.
pub(crate) struct Names;

impl AsyncDNSResolver for Names {
    fn resolve<'a, 'b: 'a>(
        &'a self,
        host: &'b str,
        port: u16,
    ) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        Box::pin(async move {
            let found: Box<dyn Iterator<Item = SocketAddr> + Send> = Box::new(addresses(host, port).await?.into_iter());
            Ok(found)
        })
    }
}

#[boxed]
async fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let found = if needs_system(host) {
        let host = host.to_owned();
        tokio::task::spawn_blocking(move || by_system(&host))
            .await
            .unwrap_or_default()
    } else {
        Vec::new()
    };
    if found.is_empty() {
        return Ok(lookup_host((host, port)).await?.collect());
    }
    Ok(found
        .into_iter()
        .map(|address| SocketAddr::new(address, port))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_is_read_once_from_what_getent_prints() {
        let printed = "::1 STREAM nas.local\n::1 DGRAM\nfe80::1%eth0 STREAM\n192.168.1.7 STREAM\n192.168.1.7 RAW\n";
        assert_eq!(
            addresses_in(printed),
            [IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1]), IpAddr::from([192, 168, 1, 7])]
        );
        assert!(addresses_in("").is_empty());
    }
}
