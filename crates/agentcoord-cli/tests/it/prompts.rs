//! Permission prompts of coding agents as approvals, with the events that the real programs have sent.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::hooks::{PLACE, recorded};
use crate::secrets::files_containing;
use crate::signatures::Project;
use crate::terminal::{Repository, Running, Said, Terminal, configure, hook};

const SWITCH: &str = "AGENTCOORD_HOOKS_PERMISSION_PROMPTS";
const EDIT: &str = "claude-PermissionRequest-Edit";

/// A hook that waits for a person.
struct Prompt {
    hook: Running,
    approval: Value,
}

impl Prompt {
    /// Calls the hook as the programs do, in a shell with a process group of its own.
    fn new(repository: &Repository, terminal: &Terminal, event: &Value) -> Self {
        let program = if event.get("turn_id").is_some() {
            "codex"
        } else {
            "claude-code"
        };
        let mut shell = terminal.clone().variable(SWITCH, "1h").program("sh");
        let call = format!("{} hook {program} || exit 0", env!("CARGO_BIN_EXE_agentcoord"));
        let mut child = shell
            .args(["-c", &call])
            .process_group(0)
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(&text(repository, event)).unwrap();
        let asked = terminal.until(&["approvals"], |asked| asked["items"][0].is_object());
        Self {
            hook: Running::from(child),
            approval: asked["items"][0].clone(),
        }
    }

    fn id(&self) -> &str {
        self.approval["id"].as_str().unwrap()
    }

    /// Returns what the program reads; null when the hook says nothing.
    fn decision(self) -> Value {
        let Said { stdout, stderr, exit } = self.hook.finish();
        assert_eq!((exit, stderr.as_str()), (0, ""));
        if stdout.is_empty() {
            return Value::Null;
        }
        let mut answer: Value = serde_json::from_str(&stdout).unwrap();
        assert_eq!(answer["hookSpecificOutput"]["hookEventName"], "PermissionRequest");
        answer["hookSpecificOutput"]["decision"].take()
    }
}

/// Returns an event as a program in this repository sends it.
fn text(repository: &Repository, event: &Value) -> Vec<u8> {
    event
        .to_string()
        .replace(PLACE, repository.root().to_str().unwrap())
        .into_bytes()
}

/// Returns the answer to a prompt that must not wait.
fn silent(repository: &Repository, terminal: &Terminal, event: &Value) {
    let said = hook(terminal, &["hook", "claude-code"], &text(repository, event));
    assert_eq!(
        (said.exit, said.stdout.as_str(), said.stderr.as_str()),
        (0, "", ""),
        "{event}"
    );
}

#[test]
fn answer_of_a_person_is_the_answer_to_the_prompt() {
    let (repository, server) = (Repository::new(), RedisServer::start());
    for terminal in [repository.terminal(), repository.on_redis(&server.url())] {
        for (event, what, shown) in [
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
                (&json!("permission"), &json!(what))
            );
            let details = terminal.run(&["approvals", "show", prompt.id()]).stdout;
            assert!(details.contains(shown), "{details}");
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
fn prompt_without_an_answer_in_time_is_left_to_the_program() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    silent(&repository, &terminal.clone().variable(SWITCH, "50ms"), &recorded(EDIT));
    let all = terminal.data(&["approvals", "--all"]);
    assert!(
        all["items"].as_array().unwrap().len() == 1 && all["items"][0]["status"] != "pending",
        "{all}"
    );
}

#[test]
fn approval_ends_with_the_hook_that_waits_for_it() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    // Codex kills the whole group and closes the pipe. Claude Code asks each process to end.
    for signal in [Signal::KILL, Signal::TERM] {
        let mut prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
        let group = Pid::from_child(prompt.hook.child());
        kill_process_group(group, signal).unwrap();
        drop(prompt.hook.child().stdout.take());
        terminal.until(&["approvals", "show", prompt.id()], |shown| {
            shown["approval"]["status"] == "cancelled"
        });
        prompt.hook.child().wait().unwrap();
    }
}

#[test]
fn answer_in_the_program_withdraws_the_approval_of_that_tool() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let shell = terminal.clone().variable(SWITCH, "1h");
    let event = |name: &str, file: &str| {
        let mut event = recorded(EDIT);
        event["hook_event_name"] = json!(name);
        event["tool_input"]["file_path"] = json!(format!("{PLACE}/{file}"));
        event
    };
    let prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
    silent(&repository, &shell, &event("PostToolUse", "b.rs"));
    assert_eq!(
        terminal.data(&["approvals"])["items"][0]["id"],
        prompt.id(),
        "another tool has run"
    );
    silent(&repository, &shell, &event("PostToolUse", "a.rs"));
    assert_eq!(prompt.decision(), Value::Null);

    let prompt = Prompt::new(&repository, &terminal, &recorded(EDIT));
    silent(&repository, &shell, &event("Stop", "a.rs"));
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

    silent(
        &repository,
        &terminal.clone().variable(SWITCH, "1h"),
        &event("PostToolUse"),
    );
    assert_eq!(prompt.decision(), Value::Null);
}

#[test]
fn prompts_only_become_approvals_if_a_person_opts_in() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let on = terminal.clone().variable(SWITCH, "1h");
    silent(&repository, &terminal, &recorded(EDIT));
    silent(&repository, &terminal.clone().variable(SWITCH, "0"), &recorded(EDIT));
    silent(&repository, &terminal.clone().variable(SWITCH, "2h"), &recorded(EDIT));
    silent(
        &repository,
        &on.clone().variable("AGENTCOORD_HOOKS_MODE", "off"),
        &recorded(EDIT),
    );
    silent(
        &repository,
        &on.clone()
            .variable("AGENTCOORD_BACKEND", "redis")
            .variable("REDIS_URL", "redis://127.0.0.1:1"),
        &recorded(EDIT),
    );
    // A yes would not answer these.
    silent(&repository, &on, &recorded("claude-PermissionRequest-AskUserQuestion"));
    assert_eq!(terminal.data(&["approvals", "--all"])["items"], json!([]));

    configure(&repository.root(), "[hooks]\npermission_prompts = '1h'\n");
    silent(&repository, &terminal, &recorded(EDIT));
    std::fs::remove_file(repository.root().join(".agentcoord/config.toml")).unwrap();
    assert_eq!(
        terminal.data(&["approvals", "--all"])["items"],
        json!([]),
        "a clone has set it"
    );
}

#[test]
fn agent_cannot_answer_its_own_prompt() {
    let project = Project::new();
    let (repository, terminal, ada) = (&project.repository, &project.terminal, project.person("ada"));
    let prompt = Prompt::new(repository, terminal, &recorded(EDIT));
    let session = recorded(EDIT)["session_id"].as_str().unwrap().to_owned();
    let own = terminal
        .clone()
        .variable("CLAUDE_CODE_CHILD_SESSION", "1")
        .variable("CLAUDE_CODE_SESSION_ID", &session);
    for words in [&["approve", prompt.id()][..], &["approve", prompt.id(), "--by", "ada"]] {
        let refused = own.run(words);
        assert!(
            refused.exit == 5 && refused.stderr.contains("for people only"),
            "{}",
            refused.stderr
        );
    }
    // As a program that hides that it belongs to an agent, but has no key of a person.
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
