//! Resolves host names the way the system does, even in a statically linked binary.
//!
//! A static binary's libc only consults the hosts file and DNS. Most systems have other sources too, such as mDNS for
//! `nas.local`, and the system's `getent` command queries all of them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Stdio};

use agentcoord_core::boxed;
use redis::RedisFuture;
use redis::io::AsyncDNSResolver;
use tokio::net::{TcpStream, lookup_host};

/// Resolves a host name through the system if this binary is statically linked. An empty result means that the caller
/// should fall back to libc.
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

/// Parses the output of `getent ahosts`, which has several lines per address, such as `192.168.1.7 STREAM nas.local`.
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

/// Returns the address where a server accepts connections, for a client that would only resolve names through libc.
pub(crate) async fn answering(host: &str, port: u16) -> Option<IpAddr> {
    if !needs_system(host) {
        return None;
    }
    Some(connect(host, port).await.ok()?.peer_addr().ok()?.ip())
}

/// The resolver used by the `redis` crate.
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
