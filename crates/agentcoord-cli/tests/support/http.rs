//! A running `agentcoord serve`, and a client that sends only the headers that a test specifies.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use super::terminal::{Running, Terminal};

/// The bearer token that scripts authenticate with.
pub(crate) const TOKEN: &str = "a-token-for-scripts";

/// A running server.
pub(crate) struct Server {
    running: Running,
    stderr: BufReader<Box<dyn Read + Send + Sync>>,
    /// Its address and port.
    pub(crate) address: String,
    /// The one-time code that it printed most recently.
    pub(crate) code: String,
}

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    /// The headers, in lower case.
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Server {
    pub(crate) fn start(terminal: &Terminal, flags: &[&str]) -> Self {
        Self::run(terminal, &[&["serve", "--address", "127.0.0.1:0"], flags].concat())
    }

    /// Starts a server with this command line.
    pub(crate) fn run(terminal: &Terminal, args: &[&str]) -> Self {
        let mut running = terminal.clone().variable("AGENTCOORD_SERVE_TOKEN", TOKEN).start(args);
        let stderr = running.child().stderr.take().unwrap();
        Self::attach(running, Box::new(stderr))
    }

    /// Waits for the sign-in link of a server that has been started.
    pub(crate) fn attach(running: Running, stderr: Box<dyn Read + Send + Sync>) -> Self {
        let mut server = Self {
            running,
            stderr: BufReader::new(stderr),
            address: String::new(),
            code: String::new(),
        };
        server.read_up_to("://");
        server
    }

    /// Reads stderr up to the line that contains `text`, and returns it. If it has a sign-in link, remembers that.
    pub(crate) fn read_up_to(&mut self, text: &str) -> String {
        let mut line = String::new();
        while !line.contains(text) {
            line.clear();
            assert!(
                self.stderr.read_line(&mut line).unwrap() > 0,
                "the server exited before it wrote {text}"
            );
        }

        if let Some((_, link)) = line.split_once("://") {
            let (address, code) = link.trim().split_once("/#").unwrap();
            self.address = address.to_owned();
            self.code = code.to_owned();
        }

        line
    }

    /// Reads what the server writes, up to and including the line with this text.
    pub(crate) fn read_all_up_to(&mut self, text: &str) -> String {
        let mut all = String::new();
        while !all.contains(text) {
            assert!(self.stderr.read_line(&mut all).unwrap() > 0, "no `{text}` in: {all}");
        }
        all
    }

    /// Sends a signal, and returns the exit code once the server has exited.
    pub(crate) fn stop(self, signal: rustix::process::Signal) -> i32 {
        self.running.signal(signal);
        self.running.finish().exit
    }

    /// Sends a request with some headers, and nothing else.
    pub(crate) fn send(&self, line: &str, headers: &[&str], body: &str) -> Reply {
        send(&self.address, line, headers, body)
    }

    /// Gets a page as a script does.
    pub(crate) fn get(&self, path: &str) -> Reply {
        self.send(&format!("GET {path}"), &[&self.host(), &bearer()], "")
    }

    /// Runs an action as a script does.
    pub(crate) fn post(&self, path: &str, body: &Value) -> Reply {
        self.send(
            &format!("POST {path}"),
            &[&self.host(), &bearer(), JSON],
            &body.to_string(),
        )
    }

    /// Exchanges a one-time code for a session.
    pub(crate) fn enter(&self, code: &str) -> Reply {
        self.send(
            "POST /session",
            &[&self.host(), JSON],
            &json!({"code": code}).to_string(),
        )
    }

    pub(crate) fn host(&self) -> String {
        format!("Host: {}", self.address)
    }
}

/// The header for a JSON request body.
pub(crate) const JSON: &str = "Content-Type: application/json";

/// Returns the header that authenticates a script.
pub(crate) fn bearer() -> String {
    format!("Authorization: Bearer {TOKEN}")
}

/// Sends a request, and returns the connection.
pub(crate) fn open(address: &str, line: &str, headers: &[&str], body: &str) -> BufReader<TcpStream> {
    let mut connection = TcpStream::connect(address).unwrap();
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let length = body.len();
    write!(
        connection,
        "{line} HTTP/1.1\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
    .unwrap();
    BufReader::new(connection)
}

/// Sends a request, and reads the whole response.
pub(crate) fn send(address: &str, line: &str, headers: &[&str], body: &str) -> Reply {
    let mut connection = open(address, line, headers, body);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert!(connection.read_line(&mut head).unwrap() > 0, "{line}: no response");
    }

    let head = head.to_lowercase();
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length:"))
        .map(|value| value.trim().parse().unwrap());
    let mut body = vec![0; length.unwrap_or(0)];
    connection.read_exact(&mut body).unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Reply {
        status,
        head,
        body: String::from_utf8(body).unwrap(),
    }
}
