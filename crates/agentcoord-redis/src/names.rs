//! Resolves host names the way the system does, even in a statically linked binary.
//!
//! A static binary's libc only consults the hosts file and DNS. Most systems have other sources too, such as mDNS for
//! `nas.local`, and the system's `getent` command queries all of them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::process::{Command, Stdio};

use agentcoord_core::boxed;
use agentcoord_system::spawn::run_blocking;
use futures_util::future::select_ok;
use tokio::net::{TcpStream, lookup_host};

/// Resolves a host name through the system if this binary is statically linked. An empty result means that the caller
/// should fall back to libc.
#[must_use]
pub fn by_system(host: &str) -> Vec<IpAddr> {
    if !needs_getent(host) {
        return Vec::new();
    }

    let output = Command::new("getent")
        .args(["ahosts", "--", host])
        .stdin(Stdio::null())
        .output();
    match output {
        Ok(output) => parse_getent_output(&String::from_utf8_lossy(&output.stdout)),
        Err(_) => Vec::new(),
    }
}

fn needs_getent(host: &str) -> bool {
    cfg!(target_env = "musl") && host != "localhost" && host.parse::<IpAddr>().is_err()
}

/// Parses the output of `getent ahosts`, which has several lines per address, such as `192.168.1.7 STREAM nas.local`.
fn parse_getent_output(output: &str) -> Vec<IpAddr> {
    output
        .lines()
        .filter(|line| line.contains("STREAM"))
        .filter_map(|line| line.split_whitespace().next()?.parse().ok())
        .collect()
}

/// Looks up a server and connects to it.
pub(crate) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    connect_to_any(&resolve_host(host, port).await?).await
}

/// Tries all of a server's addresses at once, because some may be unreachable.
pub(crate) async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    if addresses.is_empty() {
        return Err(io::Error::other("the host has no address"));
    }

    let attempts = addresses.iter().copied().map(TcpStream::connect).map(Box::pin);
    let (socket, _) = select_ok(attempts).await?;
    Ok(socket)
}

/// Returns the address where a server accepts connections, for a client that would only resolve names through libc.
pub(crate) async fn find_reachable_address(host: &str, port: u16) -> Option<IpAddr> {
    if !needs_getent(host) {
        return None;
    }

    let socket = connect(host, port).await.ok()?;
    Some(socket.peer_addr().ok()?.ip())
}

#[boxed]
pub(crate) async fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let addresses = if needs_getent(host) {
        let host = host.to_owned();
        run_blocking(move || by_system(&host)).await.unwrap_or_default()
    } else {
        Vec::new()
    };

    if addresses.is_empty() {
        return Ok(lookup_host((host, port)).await?.collect());
    }
    Ok(addresses
        .into_iter()
        .map(|address| SocketAddr::new(address, port))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn getent_output_yields_each_address_once() {
        let output = "::1 STREAM nas.local\n::1 DGRAM\nfe80::1%eth0 STREAM\n192.168.1.7 STREAM\n192.168.1.7 RAW\n";
        assert_eq!(
            parse_getent_output(output),
            [IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1]), IpAddr::from([192, 168, 1, 7])]
        );
        assert!(parse_getent_output("").is_empty());
    }
}
