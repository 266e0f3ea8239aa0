//! Containers that are given the URL of a Redis and nothing else. Their root may be read-only.

use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;
use tempfile::TempDir;

use crate::terminal::Repository;

/// Makes a directory read-only for the command that follows.
const READ_ONLY: &str = r#"mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && cd "$PWD" && exec "$@""#;

/// A container: a worktree and a home that cannot be written, and a directory for temporary files.
struct Container {
    root: Repository,
    temporary: TempDir,
    url: Option<String>,
}

impl Container {
    fn new(url: Option<String>) -> Self {
        Self {
            root: Repository::new(),
            temporary: tempfile::tempdir().unwrap(),
            url,
        }
    }

    /// Returns a command of an agent. It runs in a mount namespace of its own, so nothing else becomes read-only.
    fn command(&self, agent: &str, words: &[&str]) -> Command {
        let url = self.url.as_deref().unwrap_or_default();
        let terminal = self.root.bare().agent(agent).variable("AGENTCOORD_REDIS_URL", url);
        let terminal = terminal.variable("TMPDIR", &self.temporary.path().display().to_string());
        let mut command = terminal.program("unshare");
        command
            .args(["--mount", "--map-root-user", "sh", "-c", READ_ONLY])
            .arg(self.root.root().parent().unwrap());
        command.arg(env!("CARGO_BIN_EXE_agentcoord")).arg("--json").args(words);
        command
    }

    /// Runs a command. Returns its exit code, and its answer or error.
    fn run(&self, agent: &str, words: &[&str]) -> (i32, Value) {
        let output = self.command(agent, words).output().unwrap();
        let text = if output.status.success() {
            &output.stdout
        } else {
            &output.stderr
        };
        let answer = serde_json::from_slice(text);
        let answer = answer.unwrap_or_else(|_| panic!("{words:?}: {}", String::from_utf8_lossy(&output.stderr)));
        (output.status.code().unwrap(), answer)
    }
}

/// Returns a URL as of another machine, with the name of the workspace.
fn far(server: &RedisServer) -> String {
    format!("redis://127.1:{}/0?namespace=shop", server.port())
}

#[test]
fn containers_with_a_read_only_root_share_a_workspace_by_one_variable() {
    let server = RedisServer::start();
    let [one, two] = [(); 2].map(|()| Container::new(Some(far(&server))));
    assert_eq!(one.run("ann", &["locks", "acquire", "src/a.rs"]).0, 0);
    assert_eq!(
        one.run("ann", &["locks", "acquire", "src/a.rs"]).1["data"]["reacquired"],
        true
    );
    assert_eq!(two.run("ben", &["locks", "acquire", "src/a.rs"]).0, 4);
    drop(one);
    let next = Container::new(Some(far(&server)));
    assert_eq!(
        next.run("eve", &["locks", "acquire", "src/b.rs"]).0,
        0,
        "a container that is gone keeps no other out"
    );
    assert_eq!(two.run("ben", &["locks", "acquire", "src/b.rs"]).0, 4);
}

#[test]
fn temporary_state_never_takes_over_from_redis() {
    let server = RedisServer::start();
    let sidecar = Container::new(Some(server.url() + "?namespace=shop"));
    let store = sidecar.run("ann", &["store"]).1;
    assert_eq!(
        (&store["data"]["shared"], &store["data"]["protected"]),
        (&true.into(), &false.into()),
        "{store}"
    );
}

#[test]
fn read_only_root_without_redis_is_an_error_that_names_the_way_out() {
    let (exit, error) = Container::new(None).run("ann", &["locks"]);
    let message = error["error"]["message"].as_str().unwrap();
    assert!(
        exit == 2 && message.contains("AGENTCOORD_REDIS_URL"),
        "{exit} {message}"
    );
}
