//! A private Redis or Valkey server for a test.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::TEST_TIMEOUT;
use crate::authority::Authority;
use crate::port::Port;
use crate::wait;

/// The environment variable that lists the server binaries to test against, separated by commas.
pub const SERVERS_VAR: &str = "AGENTCOORD_TEST_SERVERS";

/// A placeholder for the server's port in its arguments.
const PORT_PLACEHOLDER: &str = "{port}";
/// The directory for the copy of the data.
const BACKUP_DIR: &str = "copy";

/// A running server on a free port, with its own directory. Killed on drop.
#[derive(Debug)]
pub struct RedisServer {
    binary: String,
    /// Stays reserved while the server is down.
    port: Port,
    /// A cluster node's second port, which also stays reserved.
    bus: Option<Port>,
    args: Vec<String>,
    dir: TempDir,
    child: Child,
}

impl RedisServer {
    /// Returns the binaries to test against: those in `AGENTCOORD_TEST_SERVERS`, or `redis-server` by default.
    #[must_use]
    pub fn binaries() -> Vec<String> {
        let configured = std::env::var(SERVERS_VAR).unwrap_or_default();
        let configured: Vec<_> = configured
            .split(',')
            .map(str::trim)
            .filter(|binary| !binary.is_empty())
            .map(str::to_owned)
            .collect();

        if configured.is_empty() {
            vec!["redis-server".to_owned()]
        } else {
            configured
        }
    }

    /// Starts the first of [`RedisServer::binaries`] with the settings for tests.
    ///
    /// # Panics
    /// If the binary doesn't exist, because a test without its server proves nothing.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&Self::binaries()[0], &[])
    }

    /// Starts a TLS-only server with a certificate for the given host. It only accepts clients with a certificate from
    /// the same authority.
    #[must_use]
    pub fn start_with_tls(authority: &Authority, host: &str) -> Self {
        Self::start_with_certificate(&authority.issue(host), &authority.certificate(), "yes", &[])
    }

    /// Starts a TLS-only server with the given certificate and key files. It accepts all clients.
    #[must_use]
    pub fn start_with_own_certificate(files: &(String, String)) -> Self {
        Self::start_with_certificate(files, &files.0, "no", &[])
    }

    fn start_with_certificate(
        (cert, key): &(String, String),
        trusted: &str,
        auth_clients: &str,
        args: &[&str],
    ) -> Self {
        let files = [
            "--tls-cert-file",
            cert,
            "--tls-key-file",
            key,
            "--tls-ca-cert-file",
            trusted,
        ];
        let port = [
            "--port",
            "0",
            "--tls-port",
            PORT_PLACEHOLDER,
            "--tls-auth-clients",
            auth_clients,
        ];
        Self::start_with(&Self::binaries()[0], &[args, &port[..], &files[..]].concat())
    }

    /// Starts a cluster node that has no slots and doesn't know any other nodes.
    #[must_use]
    pub fn start_node() -> Self {
        let bus = Port::reserve().expect("a free port");
        let arguments = ["--cluster-enabled", "yes", "--cluster-port", &bus.number().to_string()];
        let mut node = Self::start_with(&Self::binaries()[0], &arguments);
        node.bus = Some(bus);
        node
    }

    /// Starts a sentinel that monitors a primary under the given name. It only fails over when told to.
    #[must_use]
    pub fn start_sentinel(name: &str, primary: &Self) -> Self {
        Self::monitor(Self::start_with(&Self::binaries()[0], &["--sentinel"]), name, primary)
    }

    /// Like [`RedisServer::start_sentinel`], for TLS clients, with the given certificate and key files.
    #[must_use]
    pub fn start_tls_sentinel(name: &str, primary: &Self, files: &(String, String)) -> Self {
        let sentinel = Self::start_with_certificate(files, &files.0, "no", &["--sentinel"]);
        Self::monitor(sentinel, name, primary)
    }

    fn monitor(sentinel: Self, name: &str, primary: &Self) -> Self {
        let port = primary.port().to_string();
        assert_eq!(
            sentinel.command(&["SENTINEL", "MONITOR", name, "127.0.0.1", &port, "1"]),
            "+OK"
        );
        assert_eq!(
            sentinel.command(&["SENTINEL", "SET", name, "down-after-milliseconds", "3600000"]),
            "+OK"
        );
        sentinel
    }

    /// Starts a server binary with additional arguments, such as `["--maxmemory", "1mb"]`.
    ///
    /// # Panics
    /// See [`RedisServer::start`].
    #[must_use]
    pub fn start_with(binary: &str, args: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("a directory for the server");
        let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();

        // Another process may take the port before the server binds it, in which case we try another one.
        for _ in 0..10 {
            let port = Port::reserve().expect("a free port");
            let mut child = spawn(binary, port.number(), &dir, &args);
            if wait_until_ready(&dir, &mut child) {
                return Self {
                    binary: binary.to_owned(),
                    port,
                    bus: None,
                    args,
                    dir,
                    child,
                };
            }
            reap(&mut child);
        }

        let log = std::fs::read_to_string(dir.path().join("server.log")).unwrap_or_default();
        panic!("{binary} never started responding; its log:\n{log}");
    }

    /// Starts a server from a dump file. The server doesn't persist anything itself.
    #[must_use]
    pub fn start_from_dump(dump: &Path) -> Self {
        let mut server = Self::start_with(&Self::binaries()[0], &["--appendonly", "no"]);
        std::fs::copy(dump, server.dir.path().join("dump.rdb")).expect("the dump can be copied");
        server.restart();
        server
    }

    /// Returns the port on 127.0.0.1.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port.number()
    }

    /// Returns the URL.
    #[must_use]
    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}/", self.port())
    }

    /// Returns a URL that reaches the server, but looks like one on another machine.
    #[must_use]
    pub fn remote_url(&self) -> String {
        format!("redis://127.1:{}", self.port())
    }

    /// Returns the path of the unix socket.
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.dir.path().join("redis.sock")
    }

    /// Returns the process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the server, as a crash would.
    pub fn kill9(&mut self) {
        reap(&mut self.child);
    }

    /// Restarts the server on the same port with the same directory, killing it first if it's running.
    pub fn restart(&mut self) {
        self.kill9();
        self.child = spawn(&self.binary, self.port.number(), &self.dir, &self.args);
        assert!(
            wait_until_ready(&self.dir, &mut self.child),
            "{} did not come back on port {}",
            self.binary,
            self.port()
        );
    }

    /// Restarts the server without its data.
    pub fn restart_empty(&mut self) {
        self.kill9();
        self.remove_data();
        self.restart();
    }

    /// Copies the data that's currently on disk, as a backup would.
    pub fn back_up(&self) {
        let from = self.data_dir();
        let to = self.dir.path().join(BACKUP_DIR);
        // Either directory may be missing. If the data directory is, there's nothing to copy.
        drop(std::fs::remove_dir_all(&to));
        std::fs::create_dir_all(&to).expect("a directory for the copy");
        for file in std::fs::read_dir(from).into_iter().flatten().flatten() {
            // The server may be about to replace a file.
            drop(std::fs::copy(file.path(), to.join(file.file_name())));
        }
    }

    /// Restarts the server with the copied data.
    pub fn restart_from_backup(&mut self) {
        self.kill9();
        self.remove_data();
        let copy = self.dir.path().join(BACKUP_DIR);
        if copy.is_dir() {
            std::fs::rename(copy, self.data_dir()).expect("the copy can be moved");
        }
        self.restart();
    }

    fn data_dir(&self) -> PathBuf {
        self.dir.path().join("appendonlydir")
    }

    fn remove_data(&self) {
        // The server may have no data.
        drop(std::fs::remove_dir_all(self.data_dir()));
    }

    /// Suspends the server process. Connections stay open, but requests get no reply.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes the process after [`RedisServer::pause`].
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the server can be signalled");
    }

    /// Sends one command and returns the first line of the reply, for setup and inspection.
    pub fn command(&self, words: &[&str]) -> String {
        send_command(&self.socket(), words).expect("the server replies")
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        reap(&mut self.child);
    }
}

fn reap(child: &mut Child) {
    // These only fail if the process has already exited.
    drop(child.kill());
    drop(child.wait());
}

fn spawn(binary: &str, port: u16, dir: &TempDir, args: &[String]) -> Child {
    let path = |name: &str| dir.path().join(name).display().to_string();
    // A sentinel keeps its state in this file.
    std::fs::File::options()
        .create(true)
        .append(true)
        .open(path("server.conf"))
        .expect("a file for settings");

    Command::new(binary)
        .arg(path("server.conf"))
        .args([
            "--port",
            &port.to_string(),
            "--bind",
            "127.0.0.1",
            "--unixsocket",
            &path("redis.sock"),
        ])
        .args([
            "--dir",
            &dir.path().display().to_string(),
            "--logfile",
            &path("server.log"),
        ])
        // With `everysec`, Redis delays writes for up to two seconds while it waits for the disk, but still
        // acknowledges them. A test that killed it at that point would lose acknowledged writes.
        .args([
            "--save",
            "",
            "--appendonly",
            "yes",
            "--appendfsync",
            "no",
            "--daemonize",
            "no",
        ])
        .args(args.iter().map(|arg| arg.replace(PORT_PLACEHOLDER, &port.to_string())))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap_or_else(|e| {
            panic!("could not start `{binary}` ({e}); install Redis 7 or Valkey, or list binaries in {SERVERS_VAR}")
        })
}

/// Waits until the server replies to PING or asks for a password. Returns false if it exits instead.
fn wait_until_ready(dir: &TempDir, child: &mut Child) -> bool {
    // Use the socket, which belongs to this server alone. On the port, the reply could come from another test's server
    // that took it before this one could bind. A server doesn't reply on any address until it's listening on all of
    // them.
    let ping = || send_command(&dir.path().join("redis.sock"), &["PING"]);

    wait::until_ok("Redis to start", || match ping() {
        Ok(line) if line.starts_with("+PONG") || line.starts_with("-NOAUTH") => Ok(true),
        _ if !matches!(child.try_wait(), Ok(None)) => Ok(false),
        reply => Err(reply),
    })
}

fn send_command(socket: &Path, words: &[&str]) -> std::io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    let mut request = format!("*{}\r\n", words.len());
    for word in words {
        request.push_str(&format!("${}\r\n{word}\r\n", word.len()));
    }
    stream.write_all(request.as_bytes())?;

    let mut line = Vec::new();
    let mut byte = [0];
    while stream.read(&mut byte)? == 1 && byte[0] != b'\n' {
        line.push(byte[0]);
    }
    Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_not_ready_if_its_port_is_taken() {
        let first = RedisServer::start();
        let dir = tempfile::tempdir().expect("a directory for the server");
        let mut second = spawn(&RedisServer::binaries()[0], first.port(), &dir, &[]);
        let mistaken = wait_until_ready(&dir, &mut second);
        reap(&mut second);
        assert!(!mistaken);
    }
}
