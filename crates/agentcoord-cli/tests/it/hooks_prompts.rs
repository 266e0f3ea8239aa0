//! Permission prompts as approvals, tested with events recorded from real coding agents.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::secrets::files_containing;
use crate::support::approvers::Project;
use crate::support::conversation::{PLACE, recorded};
use crate::support::terminal::{Repository, Running, Said, Terminal, configure, hook};

const PROMPTS_VARIABLE: &str = "AGENTCOORD_HOOKS_PERMISSION_PROMPTS";
const EDIT: &str = "claude-PermissionRequest-Edit";

/// A hook that's waiting for a person's decision.
struct Prompt {
    hook: Running,
    approval: Value,
}

impl Prompt {
    /// Calls the hook as coding agents do, from a shell in its own process group.
    fn new(repository: &Repository, terminal: &Terminal, event: &Value) -> Self {
        let coding_agent = if event.get("turn_id").is_some() {
            "codex"
        } else {
            "claude-code"
        };

        let mut shell = terminal.clone().variable(PROMPTS_VARIABLE, "1h").program("sh");
        let script = format!("{} hook {coding_agent} || exit 0", env!("CARGO_BIN_EXE_agentcoord"));
        let mut child = shell
            .args(["-c", &script])
            .process_group(0)
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        child
            .stdin
            .take()
            .unwrap()
            .write_all(&encode_event(repository, event))
            .unwrap();

        let approvals = terminal.until(&["approvals"], |approvals| approvals["items"][0].is_object());
        Self {
            hook: Running::from(child),
            approval: approvals["items"][0].clone(),
        }
    }

    fn id(&self) -> &str {
        self.approval["id"].as_str().unwrap()
    }

    /// Waits for the hook to exit, and returns its decision, or null if it printed nothing.
    fn decision(self) -> Value {
        let Said { stdout, stderr, exit } = self.hook.finish();
        assert_eq!((exit, stderr.as_str()), (0, ""));
        if stdout.is_empty() {
            return Value::Null;
        }

        let mut response: Value = serde_json::from_str(&stdout).unwrap();
        assert_eq!(response["hookSpecificOutput"]["hookEventName"], "PermissionRequest");
        response["hookSpecificOutput"]["decision"].take()
    }
}

/// Serializes an event as if it came from a coding agent in this repository.
fn encode_event(repository: &Repository, event: &Value) -> Vec<u8> {
    event
        .to_string()
        .replace(PLACE, repository.root().to_str().unwrap())
        .into_bytes()
}

/// Checks that the hook exits successfully without printing a decision.
fn assert_hook_is_silent(repository: &Repository, terminal: &Terminal, event: &Value) {
    let output = hook(terminal, &["hook", "claude-code"], &encode_event(repository, event));
    assert_eq!(
        (output.exit, output.stdout.as_str(), output.stderr.as_str()),
        (0, "", ""),
        "{event}"
    );
}

#[test]
fn approval_decision_answers_the_prompt() {
    let repository = Repository::new();
    let server = RedisServer::start();
    for terminal in [repository.terminal(), repository.on_redis(&server.url())] {
        for (event, description, expected_details) in [
            (
                "claude-PermissionRequest-Bash",
                "Bash: touch /w/made",
                "\"command\": \"touch /w/made\"",
            ),
            (EDIT, "Edit: a.rs", "-fn work() {}\n  +fn work() { x() }"),
            (
                "codex-PermissionRequest-Bash",
                "Bash: touch /w/made",
                "\"command\": \"touch /w/made\"",
            ),
            (
                "codex-PermissionRequest-apply_patch",
                "apply_patch: a.rs",
                "-fn work() {}\n  +fn work() { x() }",
            ),
        ] {
            let prompt = Prompt::new(&repository, &terminal, &recorded(event));
            assert_eq!(
                (&prompt.approval["action_type"], &prompt.approval["description"]),
                (&json!("permission"), &json!(description))
            );

            let details = terminal.run(&["approvals", "show", prompt.id()]).stdout;
            assert!(details.contains(expected_details), "{details}");

            terminal.data(&["approve", prompt.id(), "--by", "ada"]);
            assert_eq!(prompt.decision(), json!({"behavior": "allow"}));

            let prompt = Prompt::new(&repository, &terminal, &recorded(event));
            terminal.data(&["reject", prompt.id(), "--by", "ada", "-m", "use staging"]);
            assert_eq!(
                prompt.decision(),
                json!({"behavior": "deny", "message": "ada refused this: use staging"})
            );
        }
    }
}

#[test]
fn unanswered_prompt_is_left_to_the_coding_agent() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    assert_hook_is_silent(
        &repository,
        &terminal.clone().variable(PROMPTS_VARIABLE, "50ms"),
        &recorded(EDIT),
    );

    let approvals = terminal.data(&["approvals", "--all"]);
    assert!(
        approvals["items"].as_array().unwrap().len() == 1 && approvals["items"][0]["status"] != "pending",
        "{approvals}"
    );
}

#[test]
fn approval_is_cancelled_when_its_hook_is_killed() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    // Codex kills the whole group and closes the pipe. Claude Code sends SIGTERM to each process.
    for signal in [Signal::KILL, Signal::TERM] {
        let mut prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
        let group = Pid::from_child(prompt.hook.child());
        kill_process_group(group, signal).unwrap();
        drop(prompt.hook.child().stdout.take());
        terminal.until(&["approvals", "show", prompt.id()], |shown| {
            shown["approval"]["status"] == "cancelled"
        });
        prompt.hook.wait();
    }
}

#[test]
fn answering_in_the_coding_agent_withdraws_that_tools_approval() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let shell = terminal.clone().variable(PROMPTS_VARIABLE, "1h");
    let event = |name: &str, file: &str| {
        let mut event = recorded(EDIT);
        event["hook_event_name"] = json!(name);
        event["tool_input"]["file_path"] = json!(format!("{PLACE}/{file}"));
        event
    };

    let prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
    assert_hook_is_silent(&repository, &shell, &event("PostToolUse", "b.rs"));
    assert_eq!(
        terminal.data(&["approvals"])["items"][0]["id"],
        prompt.id(),
        "another tool has run"
    );
    assert_hook_is_silent(&repository, &shell, &event("PostToolUse", "a.rs"));
    assert_eq!(prompt.decision(), Value::Null);

    let prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
    assert_hook_is_silent(&repository, &shell, &event("Stop", "a.rs"));
    assert_eq!(prompt.decision(), Value::Null);
    assert_eq!(terminal.data(&["approvals"])["items"], json!([]));
}

#[test]
fn command_is_shown_whole_for_approval_but_not_kept_in_a_state_file() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let command = "mysql -phunter2 shop";
    let event = |name: &str| {
        json!({"hook_event_name": name, "session_id": "s", "cwd": PLACE, "tool_name": "Bash",
            "tool_input": {"command": command}})
    };

    let prompt = Prompt::new(&repository, &terminal, &event("PermissionRequest"));
    assert!(
        terminal
            .run(&["approvals", "show", prompt.id()])
            .stdout
            .contains(command)
    );

    // The hook records the prompt just after requesting the approval.
    let state_files = repository.root().join(".git/agentcoord/hooks");
    terminal.until(&["approvals"], |_| {
        !files_containing(&state_files, prompt.id()).is_empty()
    });
    assert!(files_containing(&state_files, "hunter2").is_empty());

    assert_hook_is_silent(
        &repository,
        &terminal.clone().variable(PROMPTS_VARIABLE, "1h"),
        &event("PostToolUse"),
    );
    assert_eq!(prompt.decision(), Value::Null);
}

#[test]
fn prompts_only_become_approvals_if_a_person_opts_in() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let enabled = terminal.clone().variable(PROMPTS_VARIABLE, "1h");

    assert_hook_is_silent(&repository, &terminal, &recorded(EDIT));
    assert_hook_is_silent(
        &repository,
        &terminal.clone().variable(PROMPTS_VARIABLE, "0"),
        &recorded(EDIT),
    );
    assert_hook_is_silent(
        &repository,
        &terminal.clone().variable(PROMPTS_VARIABLE, "2h"),
        &recorded(EDIT),
    );
    assert_hook_is_silent(
        &repository,
        &enabled.clone().variable("AGENTCOORD_HOOKS_MODE", "off"),
        &recorded(EDIT),
    );
    assert_hook_is_silent(
        &repository,
        &enabled
            .clone()
            .variable("AGENTCOORD_BACKEND", "redis")
            .variable("REDIS_URL", "redis://127.0.0.1:1"),
        &recorded(EDIT),
    );

    // A question can't be answered by approving it.
    assert_hook_is_silent(
        &repository,
        &enabled,
        &recorded("claude-PermissionRequest-AskUserQuestion"),
    );
    assert_eq!(terminal.data(&["approvals", "--all"])["items"], json!([]));

    configure(&repository.root(), "[hooks]\npermission_prompts = '1h'\n");
    assert_hook_is_silent(&repository, &terminal, &recorded(EDIT));
    std::fs::remove_file(repository.root().join(".agentcoord/config.toml")).unwrap();
    assert_eq!(
        terminal.data(&["approvals", "--all"])["items"],
        json!([]),
        "a repository's config can't opt in"
    );
}

#[test]
fn prompt_stays_out_of_the_inbox_until_the_approvers_are_approved() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    repository.write(".agentcoord/approvers", "# ada\n");
    configure(&repository.root(), "approvers = '.agentcoord/approvers'\n");

    let enabled = terminal.clone().variable(PROMPTS_VARIABLE, "1s");
    assert_hook_is_silent(&repository, &enabled, &recorded(EDIT));

    assert_eq!(terminal.typing("y", &["trust"]).exit, 0);
    assert_eq!(terminal.data(&["approvals", "--all"])["items"], json!([]));
}

#[test]
fn agent_cannot_answer_its_own_prompt() {
    let project = Project::new();
    let repository = &project.repository;
    let terminal = &project.terminal;
    let ada = project.person("ada");
    let prompt = Prompt::new(repository, terminal, &recorded(EDIT));
    let session = recorded(EDIT)["session_id"].as_str().unwrap().to_owned();
    let agent_shell = terminal
        .clone()
        .variable("CLAUDE_CODE_CHILD_SESSION", "1")
        .variable("CLAUDE_CODE_SESSION_ID", &session);

    for args in [&["approve", prompt.id()][..], &["approve", prompt.id(), "--by", "ada"]] {
        let refused = agent_shell.run(args);
        assert!(
            refused.exit == 5 && refused.stderr.contains("for people only"),
            "{}",
            refused.stderr
        );
    }

    // An agent can pose as a person, but it doesn't have their key.
    assert_ne!(terminal.run(&["approve", prompt.id(), "--by", "ada"]).exit, 0);
    assert_eq!(terminal.data(&["approvals"])["items"][0]["votes"], json!([]));

    ada.data(&["approve", prompt.id()]);
    assert_eq!(prompt.decision(), json!({"behavior": "allow"}));
}

#[test]
fn prompt_to_edit_another_repository_stays_in_the_agents_workspace() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let other = repository.neighbour("other");
    let mut event = recorded(EDIT);
    event["tool_input"]["file_path"] = json!(other.join("a.rs"));

    let prompt = Prompt::new(&repository, &terminal, &event);
    assert_eq!(
        terminal.clone().directory(&other).data(&["approvals"])["items"],
        json!([])
    );

    terminal.data(&["approve", prompt.id(), "--by", "ada"]);
    assert_eq!(prompt.decision(), json!({"behavior": "allow"}));
}
