//! Containers that are given nothing but a Redis URL. Their root may be read-only.

use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;
use tempfile::TempDir;

use crate::terminal::Repository;

/// Makes a directory read-only for the command that follows.
const READ_ONLY: &str = r#"mount --bind "$0" "$0" && mount -o remount,bind,ro "$0" && cd "$PWD" && exec "$@""#;

/// A container: a read-only worktree and home directory, and a writable temporary directory.
struct Container {
    repository: Repository,
    temp_dir: TempDir,
    url: Option<String>,
}

impl Container {
    fn new(url: Option<String>) -> Self {
        Self {
            repository: Repository::new(),
            temp_dir: tempfile::tempdir().unwrap(),
            url,
        }
    }

    /// Returns a command to run as an agent. It gets its own mount namespace, so nothing else becomes read-only.
    fn command(&self, agent: &str, args: &[&str]) -> Command {
        let url = self.url.as_deref().unwrap_or_default();
        let terminal = self
            .repository
            .bare()
            .agent(agent)
            .variable("AGENTCOORD_REDIS_URL", url);
        let terminal = terminal.variable("TMPDIR", &self.temp_dir.path().display().to_string());

        let mut command = terminal.program("unshare");
        command
            .args(["--mount", "--map-root-user", "sh", "-c", READ_ONLY])
            .arg(self.repository.root().parent().unwrap());
        command.arg(env!("CARGO_BIN_EXE_agentcoord")).arg("--json").args(args);
        command
    }

    /// Runs a command. Returns its exit code, and its JSON output or error.
    fn run(&self, agent: &str, args: &[&str]) -> (i32, Value) {
        let output = self.command(agent, args).output().unwrap();
        let text = if output.status.success() {
            &output.stdout
        } else {
            &output.stderr
        };

        let response = serde_json::from_slice(text);
        let response = response.unwrap_or_else(|_| panic!("{args:?}: {}", String::from_utf8_lossy(&output.stderr)));
        (output.status.code().unwrap(), response)
    }
}

/// Returns a URL that looks like another machine's, and that names the workspace.
fn remote_url(server: &RedisServer) -> String {
    format!("redis://127.1:{}/0?namespace=shop", server.port())
}

/// Runs three tasks. Each command leaves a helper in its group, and a daemon outside it.
#[test]
fn worker_that_is_pid_1_reaps_its_orphans() {
    let repository = Repository::new();
    let terminal = repository.bare();
    for title in ["one", "two", "three"] {
        let mut add = terminal.program(env!("CARGO_BIN_EXE_agentcoord"));
        assert!(add.args(["tasks", "add", title]).output().unwrap().status.success());
    }

    let script = "zombies() { grep -ls '^State:.Z' /proc/[0-9]*/status | wc -l; }
        for _ in $(seq 300); do [ $(zombies) = 0 ] && break; sleep 0.1; done
        zombies >> zombies; (setsid true &); sleep 600 > /dev/null 2>&1 &";
    let mut command = terminal.program("unshare");
    command.args(["--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"]);
    command.arg(env!("CARGO_BIN_EXE_agentcoord"));
    command.args(["tasks", "work", "--until-empty", "--", "sh", "-c", script]);

    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let zombies = std::fs::read_to_string(repository.root().join("zombies")).unwrap();
    assert_eq!(zombies, "0\n0\n0\n");
}

#[test]
fn read_only_containers_share_a_workspace_through_one_variable() {
    let server = RedisServer::start();
    let [one, two] = [(); 2].map(|()| Container::new(Some(remote_url(&server))));
    assert_eq!(one.run("ann", &["locks", "acquire", "src/a.rs"]).0, 0);
    assert_eq!(
        one.run("ann", &["locks", "acquire", "src/a.rs"]).1["data"]["reacquired"],
        true
    );
    assert_eq!(two.run("ben", &["locks", "acquire", "src/a.rs"]).0, 4);

    drop(one);
    let next = Container::new(Some(remote_url(&server)));
    assert_eq!(
        next.run("eve", &["locks", "acquire", "src/b.rs"]).0,
        0,
        "a removed container doesn't lock others out"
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
fn coding_agent_in_a_sandbox_is_never_sent_to_another_state_directory() {
    let sandbox = Container::new(None);

    for (team, command, advice) in [
        ("", "locks", "MCP tools"),
        ("", "doctor", "MCP tools"),
        ("plan", "status", "carry on without it"),
    ] {
        let mut command = sandbox.command("ann", &[command]);
        let output = command
            .envs([("CODEX_THREAD_ID", "one"), ("AGENTCOORD_TEAM", team)])
            .output()
            .unwrap();

        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            said.contains(advice) && !said.contains("AGENTCOORD_STATE_DIR"),
            "{said}"
        );
    }
}

#[test]
fn read_only_root_without_redis_fails_with_advice() {
    let (exit, error) = Container::new(None).run("ann", &["locks"]);
    let message = error["error"]["message"].as_str().unwrap();
    assert!(
        exit == 2 && message.contains("AGENTCOORD_REDIS_URL"),
        "{exit} {message}"
    );
}
