//! What clients ask of a Redis server, as a provider would meter it.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;

use crate::redis_server::RedisServer;

/// Marks the end of a batch in the server's `MONITOR` output.
const MARKER: &str = "end-of-traffic";

/// Records the commands that a server receives, apart from those that scripts run.
#[derive(Debug)]
pub struct Traffic<'a> {
    server: &'a RedisServer,
    monitor: BufReader<UnixStream>,
}

impl<'a> Traffic<'a> {
    /// Starts recording.
    #[must_use]
    pub fn record(server: &'a RedisServer) -> Self {
        let mut monitor = send(server, "MONITOR");
        monitor.read_line(&mut String::new()).expect("the server confirms");
        Self { server, monitor }
    }

    /// Returns the commands since the last call.
    pub fn take(&mut self) -> Vec<String> {
        let mut commands = self.take_with_scripts();
        commands.retain(|line| !line.contains(" lua] "));
        commands
    }

    /// Like [`Traffic::take`], but each call of a script is followed by the commands that it has run.
    pub fn take_with_scripts(&mut self) -> Vec<String> {
        self.server.command(&["ECHO", MARKER]);

        let lines = (&mut self.monitor).lines().map(|line| line.expect("the server is up"));
        lines.take_while(|line| !line.contains(MARKER)).collect()
    }
}

/// Counts a server's TCP connections.
#[must_use]
pub fn count_connections(server: &RedisServer) -> usize {
    list_connections(server).len()
}

/// Returns the client's address for each of a server's TCP connections.
#[must_use]
pub fn list_connections(server: &RedisServer) -> Vec<SocketAddr> {
    let parse_address = |line: String| {
        line.split(' ')
            .find_map(|field| field.strip_prefix("addr=")?.parse().ok())
    };
    let lines = send(server, "CLIENT LIST\r\nQUIT").lines().map_while(Result::ok);
    lines.filter_map(parse_address).collect()
}

fn send(server: &RedisServer, command: &str) -> BufReader<UnixStream> {
    let mut socket = UnixStream::connect(server.socket()).expect("the server is up");
    socket
        .write_all(format!("{command}\r\n").as_bytes())
        .expect("the server is up");
    BufReader::new(socket)
}
