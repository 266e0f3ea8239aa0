//! Child processes for tests. Each one runs this test binary in a particular role.

use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

#[cfg(unix)]
use crate::host_program;
use crate::{processes, wakes};

const ROLE_VAR: &str = "AGENTCOORD_FS_PEER";
const DIR_VAR: &str = "AGENTCOORD_FS_PEER_DIR";
/// Distinguishes a peer's messages from the test harness's own output.
const MESSAGE_PREFIX: &str = "peer: ";

/// A running peer, which is killed on drop.
pub(crate) struct Peer {
    child: Child,
    input: ChildStdin,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Peer {
    pub(crate) fn start(role: &str, dir: &Path) -> Self {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "peer::peer_without_a_known_role_fails",
                "--nocapture",
                "--test-threads=1",
            ])
            .env(ROLE_VAR, role)
            .env(DIR_VAR, dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        let input = child.stdin.take().unwrap();
        let output = child.stdout.take().unwrap();
        Self {
            child,
            input,
            lines: BufReader::new(output).lines(),
        }
    }

    /// Returns the peer's next message, or `None` once it has exited.
    pub(crate) fn receive(&mut self) -> Option<String> {
        // The harness prints the test's name on the same line as the first message.
        self.lines
            .by_ref()
            .map_while(Result::ok)
            .find_map(|line| line.split_once(MESSAGE_PREFIX).map(|(_, message)| message.to_owned()))
    }

    pub(crate) fn send(&mut self, line: &str) {
        writeln!(self.input, "{line}").unwrap();
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills the peer with `kill -9`, and returns its remaining messages.
    pub(crate) fn kill(&mut self) -> Vec<String> {
        self.child.kill().unwrap();
        let messages = std::iter::from_fn(|| self.receive()).collect();
        let _status = self.child.wait().unwrap();
        messages
    }

    /// Waits for the peer to exit successfully, and returns all its messages.
    pub(crate) fn finish(mut self) -> Vec<String> {
        let messages = std::iter::from_fn(|| self.receive()).collect();
        let status = self.child.wait().unwrap();

        let mut errors = String::new();
        if let Some(mut stderr) = self.child.stderr.take() {
            let _read = std::io::Read::read_to_string(&mut stderr, &mut errors);
        }
        assert!(status.success(), "{errors}");
        messages
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        let _killed = self.child.kill();
        let _status = self.child.wait();
    }
}

/// Sends a message to the test that started this peer.
#[allow(clippy::print_stdout, reason = "the pipe to the parent process")]
pub(crate) fn send_to_parent(text: &str) {
    println!("{MESSAGE_PREFIX}{text}");
    std::io::stdout().flush().unwrap();
}

/// Reads a line from the test that started this peer.
pub(crate) fn receive_from_parent() -> String {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).unwrap();
    line.trim().to_owned()
}

/// With a role in the environment, this test runs as the peer itself.
#[test]
fn peer_without_a_known_role_fails() {
    let Ok(role) = std::env::var(ROLE_VAR) else {
        let mut peer = Peer::start("none", Path::new("/"));
        assert_eq!(peer.receive(), None);
        assert!(!peer.child.wait().unwrap().success());
        return;
    };

    let dir = std::env::var(DIR_VAR).unwrap();
    let dir = Path::new(&dir);
    match role.as_str() {
        "counter" => processes::increment_under_lock(dir),
        "worker" => processes::complete_tasks(dir),
        "creator" => processes::create_tasks(dir),
        "initializer" => processes::initialize_namespace(dir),
        "releaser" => wakes::release_on_command(dir),
        #[cfg(unix)]
        "stock" => host_program::run_stock_sql(dir),
        #[cfg(unix)]
        "incrementer" | "stock-incrementer" => host_program::increment(dir, role.starts_with("stock")),
        #[cfg(unix)]
        "stock-reader" => host_program::read_twice(dir),
        #[cfg(unix)]
        "forker" => host_program::fork_with_locks(dir),
        #[cfg(unix)]
        "busy-forker" => host_program::fork_while_busy(dir),
        _ => panic!("no role {role}"),
    }
}
