//! Votes signed with SSH keys: from a file, from a real SSH agent, or elsewhere with `ssh-keygen`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use agentcoord_testkit::wait;

use crate::support::approvers::{Project, path_str, ssh_keygen};
use crate::support::terminal::configure;

/// A real `ssh-agent`, which is killed on drop.
struct SshAgent {
    child: Child,
    socket: PathBuf,
}

impl SshAgent {
    fn start(socket: PathBuf) -> Self {
        let mut command = Command::new("ssh-agent");
        command
            .args(["-D", "-a"])
            .arg(&socket)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let agent = Self {
            child: command.spawn().unwrap(),
            socket,
        };

        wait::until("ssh-agent to listen", || agent.socket.exists());
        agent
    }

    fn add(&self, key: &Path) {
        let mut command = Command::new("ssh-add");
        command
            .arg("-q")
            .arg(key)
            .env("SSH_AUTH_SOCK", &self.socket)
            .stdin(Stdio::null())
            .stderr(Stdio::null());
        assert!(command.status().unwrap().success(), "ssh-add");
    }
}

impl Drop for SshAgent {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

#[test]
fn top_lets_ssh_keygen_ask_for_a_passphrase() {
    let project = Project::new();
    let ada = project.person("ada");
    let key = project.path("homes/ada/.ssh/id_ed25519");
    ssh_keygen(&["-q", "-p", "-P", "", "-N", "a secret", "-f", path_str(&key)]);
    let id = project.request_approval(&[]);

    let (running, mut screen) = ada.on_screen((80, 24), &["top"]);
    screen.shows("deploy: v2");
    screen.press("a");
    screen.shows("enter run it");
    screen.press("\r");
    screen.shows("passphrase");

    screen.press("a secret\r");
    screen.shows("done: agentcoord approve");
    assert_eq!(project.poll_approval(&id), 0);

    screen.press("q");
    assert_eq!(running.finish().exit, 0);
}

#[test]
fn ssh_agent_signs_without_the_key_file() {
    let project = Project::new();
    let ada = project.person("ada");
    let key = PathBuf::from(project.home("ada")).join(".ssh/id_ed25519");

    let agent = SshAgent::start(project.path("agent.sock"));
    agent.add(&key);
    std::fs::remove_file(&key).unwrap();
    std::fs::remove_file(key.with_extension("pub")).unwrap();
    let id = project.request_approval(&[]);

    let without_agent = ada.run(&["approve", &id]);
    assert_eq!(
        (
            without_agent.exit,
            without_agent.stderr.contains("none of your SSH keys")
        ),
        (5, true),
        "{}",
        without_agent.stderr
    );

    ada.clone()
        .variable("SSH_AUTH_SOCK", path_str(&agent.socket))
        .data(&["approve", &id]);
    assert_eq!(project.poll_approval(&id), 0);
}

#[test]
fn vote_is_cast_under_the_name_listed_for_the_key() {
    let project = Project::new();
    project.person("ada@example.com");
    let key = PathBuf::from(project.home("ada@example.com")).join(".ssh/id_ed25519");
    let ada = project
        .stranger("ada")
        .variable("AGENTCOORD_SIGNING_KEY", path_str(&key));
    let id = project.request_approval(&[]);

    let approved = ada.data(&["approve", &id]);
    assert_eq!(approved["items"][0]["votes"][0]["by"], "human:ada@example.com");
}

#[test]
fn signature_made_by_openssh_is_accepted() {
    let project = Project::new();
    let ada = project.person("ada");
    let id = project.request_approval(&[]);

    let statement = ada.run(&["approvals", "statement", &id]);
    std::fs::write(project.path("vote"), &statement.stdout).unwrap();
    let key = PathBuf::from(project.home("ada")).join(".ssh/id_ed25519");
    ssh_keygen(&[
        "-q",
        "-Y",
        "sign",
        "-n",
        "agentcoord-approval",
        "-f",
        path_str(&key),
        path_str(&project.path("vote")),
    ]);

    // A signature identifies a person, even in an agent's shell.
    let shell = project.stranger("ada").agent("ann");
    assert_eq!(
        shell.run(&["approve", &id]).exit,
        5,
        "an agent can't vote without a signature"
    );
    shell.data(&["approve", &id, "--by", "ada", "--signature", "vote.sig"]);
    assert_eq!(project.poll_approval(&id), 0);

    // `ssh-keygen` verifies the signatures of `approve`.
    let id = project.request_approval(&[]);
    ada.data(&["approve", &id]);
    let statement = ada.data(&["approvals", "statement", &id])["statement"]
        .as_str()
        .unwrap()
        .to_owned();
    let entry = ada.data(&["audit"])["items"].as_array().unwrap().last().unwrap()["details"].clone();
    std::fs::write(project.path("signature"), entry["signature"].as_str().unwrap()).unwrap();
    std::fs::write(project.path("statement"), statement).unwrap();

    let verified = Command::new("ssh-keygen")
        .args(["-q", "-Y", "verify", "-n", "agentcoord-approval", "-I", "ada"])
        .args([
            "-f",
            path_str(&project.path("allowed_signers")),
            "-s",
            path_str(&project.path("signature")),
        ])
        .stdin(std::fs::File::open(project.path("statement")).unwrap())
        .status()
        .unwrap();
    assert!(verified.success());
}

#[test]
fn invalid_vote_is_refused_reported_and_audited() {
    let project = Project::new();
    let ada = project.person("ada");
    let key = project.path("mallory");
    ssh_keygen(&["-q", "-t", "ed25519", "-N", "", "-f", path_str(&key)]);
    let id = project.request_approval(&[]);
    let mallory = project.stranger("mallory");

    let without_key = mallory.run(&["approve", &id]);
    assert!(
        without_key.exit == 5
            && without_key
                .stderr
                .contains("none of your SSH keys belongs to an approver"),
        "{}",
        without_key.stderr
    );

    for args in [
        &["approve", &id, "--key", path_str(&key)][..],
        &["approve", &id, "--by", "ada", "--key", path_str(&key)],
    ] {
        let refused = mallory.run(args);
        assert!(
            refused.exit == 5 && refused.stderr.contains("does not belong to any approver"),
            "{}",
            refused.stderr
        );
    }

    let audit = ada.data(&["audit", "--type", "vote_refused"]);
    assert_eq!(audit["items"].as_array().unwrap().len(), 2);

    // An agent with its own list of approvers, or without one, can store a vote, but the vote does not count.
    let forger = mallory.clone().variable("AGENTCOORD_APPROVERS", "");
    forger.data(&["approve", &id, "--by", "ada", "--key", path_str(&key)]);
    let shown = ada.run(&["approvals", "show", &id]).stdout;
    assert!(
        shown.contains("0 of 1") && shown.contains("does not count: its key SHA256:"),
        "{shown}"
    );

    let waited = project.terminal.agent("ann").run(&["approvals", "wait", &id]);
    assert_eq!(waited.exit, 5, "{}", waited.stderr);
    assert!(
        waited.stderr.contains("only 0 of 1 required votes") && waited.stderr.contains("human:ada"),
        "{}",
        waited.stderr
    );
    assert_eq!(
        ada.data(&["audit", "--type", "vote_refused"])["items"]
            .as_array()
            .unwrap()
            .len(),
        3
    );
}

#[test]
fn waiting_command_ignores_changes_to_the_approver_list() {
    let project = Project::new();
    project.person("ada");
    configure(&project.repository.root(), "approvers = 'allowed_signers'\n");
    let terminal = project.repository.terminal();
    assert_eq!(terminal.typing("y", &["trust"]).exit, 0);

    let waiter = terminal
        .agent("ann")
        .start(&["approvals", "request", "deploy", "v2", "--wait", "30s"]);
    let approvals = project
        .terminal
        .until(&["approvals"], |approvals| approvals["items"][0]["id"].is_string());

    // The list changes while the command waits, as it might after a pull or an agent's edit.
    let mallory = project.person("mallory");
    mallory.data(&["approve", approvals["items"][0]["id"].as_str().unwrap()]);

    let output = waiter.finish();
    assert!(
        output.exit == 5 && output.stderr.contains("only 0 of 1 required votes"),
        "{} {}",
        output.exit,
        output.stderr
    );
}

#[test]
fn vote_with_the_wrong_digest_is_refused() {
    let project = Project::new();
    let ada = project.person("ada");
    let id = project.request_approval(&[]);

    let refused = ada.run(&["approve", &id, "--digest", "0000"]);
    assert!(
        refused.exit == 5 && refused.stderr.contains("review it again"),
        "{}",
        refused.stderr
    );

    let digest = ada.data(&["approvals", "show", &id])["approval"]["digest"]
        .as_str()
        .unwrap()
        .to_owned();
    ada.data(&["approve", &id, "--digest", &digest[..12]]);
    assert_eq!(project.poll_approval(&id), 0);
}

#[test]
fn votes_from_agents_are_refused_without_revealing_a_workaround() {
    let project = Project::new();
    let ada = project.person("ada");
    let id = project.request_approval(&[]);
    let markers = [
        "CLAUDE_CODE_CHILD_SESSION",
        "CODEX_THREAD_ID",
        "GEMINI_CLI",
        "CURSOR_AGENT",
        "COPILOT_AGENT",
        "AI_AGENT",
    ];

    let agents = markers.map(|marker| ada.clone().variable(marker, "1"));

    for agent in agents.into_iter().chain([ada.clone().flag("--as").flag("amber")]) {
        let refused = agent.run(&["--json", "approve", &id]);
        assert!(
            refused.exit == 5 && refused.stderr.contains("HUMANS_ONLY"),
            "{}",
            refused.stderr
        );
        for workaround in ["env ", "unset", "agentcoord approve"].iter().chain(&markers) {
            assert!(!refused.stderr.contains(workaround), "{workaround}: {}", refused.stderr);
        }
    }

    ada.clone().variable("CLAUDECODE", "1").data(&["approve", &id]);
}
