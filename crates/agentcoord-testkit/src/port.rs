//! Ports that stay reserved for a test.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A port that stays reserved while no socket listens on it, so that no other test can get it.
#[derive(Debug)]
pub(crate) struct Port {
    number: u16,
    _holder: Option<TcpSocket>,
}

impl Port {
    /// Reserves a free port.
    pub(crate) fn reserve() -> io::Result<Self> {
        let holder = TcpSocket::new_v4()?;
        // Sockets with this option can share an address, as long as at most one of them listens.
        holder.set_reuseaddr(true)?;
        holder.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
        let number = holder.local_addr()?.port();

        // On other systems they can't, so another test may take the port while the server is down.
        Ok(Self {
            number,
            _holder: cfg!(target_os = "linux").then_some(holder),
        })
    }

    pub(crate) fn number(&self) -> u16 {
        self.number
    }
}
