//! Secrets in commands, prompts and URLs are neither stored nor shown.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::conversation::{Conversation, PLACE, told};
use crate::support::terminal::Repository;

const SECRET: &str = "hunter2";

/// Lists the files under a directory that contain some text.
pub(crate) fn files_containing(directory: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();

    for entry in fs::read_dir(directory).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_containing(&path, text));
        } else if path.is_file() && String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(text) {
            found.push(path);
        }
    }
    found
}

#[test]
fn secrets_in_prompts_and_commands_reach_no_file_and_no_other_agent() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let agent = Conversation::new(&repository, "claude-code", "one");

    let prompt = format!("deploy with the password {SECRET}");
    agent.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": prompt}));
    agent.shell("PermissionRequest", &format!("mysql -p{SECRET}"));
    agent.shell("PreToolUse", &format!("ANY={SECRET} gh pr list"));

    let brief = Conversation::new(&repository, "claude-code", "two").fire("SessionStart");
    assert!(!told(&brief).contains("deploy"), "{brief}");
    for command in ["status", "agents"] {
        let words = "deploy with the password ***";
        assert!(terminal.data(&[command]).to_string().contains(words), "{command}");
        assert!(
            !terminal.agent("ann").data(&[command]).to_string().contains(words),
            "{command}"
        );
    }
    let copies = files_containing(&repository.root().with_file_name(""), "deploy with");
    assert!(
        matches!(copies.as_slice(), [only] if only.parent().unwrap().ends_with("hook-sessions")),
        "{copies:?}"
    );

    let log = terminal.run(&["log"]).stdout;
    assert!(log.contains("mysql ***") && log.contains("ANY=*** gh pr list"), "{log}");

    let scratch_dir = repository.root().with_file_name("");
    assert!(!files_containing(&scratch_dir, "gh pr list").is_empty());
    assert_eq!(files_containing(&scratch_dir, SECRET), Vec::<PathBuf>::new());
}

#[test]
fn build_queue_shows_a_command_without_its_secrets() {
    let repository = Repository::new();
    let program = env!("CARGO_BIN_EXE_agentcoord");
    let script = format!("{program} status # {SECRET}");

    let output = repository
        .terminal()
        .run(&["locks", "run", "@machine/build", "--", "sh", "-c", &script]);

    assert!(output.stdout.contains("runs sh ***"), "{}", output.stdout);
    assert!(!output.stdout.contains(SECRET), "{}", output.stdout);
}

#[test]
fn messages_and_payloads_are_never_altered() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let text = format!("PASSWORD={SECRET}");

    let task = ann.data(&["tasks", "add", "rotate it", "--payload", &json!(text).to_string()]);
    let thread = ann.data(&["board", "post", "credentials", &text]);

    for (noun, created) in [("tasks", &task["task"]), ("board", &thread["thread"])] {
        let shown = ann.data(&[noun, "show", created["id"].as_str().unwrap()]);
        assert!(shown.to_string().contains(&text), "{shown}");
    }
}

#[test]
fn config_hides_the_password_in_any_form_of_url() {
    let repository = Repository::new();

    for url in ["unix:///none.sock?pass=PW", "redis://PW@127.0.0.1:1", ":PW@127.0.0.1:1"] {
        let terminal = repository
            .terminal()
            .variable("AGENTCOORD_REDIS_URL", &url.replace("PW", SECRET));
        let output = terminal.run(&["config"]);

        let text = output.stdout + &output.stderr;
        assert!(text.contains("***") && !text.contains(SECRET), "{text}");
    }
}

#[test]
fn reason_that_a_script_gives_for_a_failure_is_redacted() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let reason = format!("can't clone https://ann:{SECRET}@example.org/shop");

    for ending in [&["fail", "--no-retry"][..], &["release", "--delay", "1h"]] {
        ann.data(&["tasks", "add", "Clone"]);
        let claimed = ann.data(&["tasks", "claim"]);
        let id = claimed["task"]["id"].as_str().unwrap();
        ann.data(&[&["tasks"], ending, &[id, "-m", &reason]].concat());
    }

    let scratch_dir = repository.root().with_file_name("");
    assert!(!files_containing(&scratch_dir, "ann:[redacted]@example.org").is_empty());
    assert_eq!(files_containing(&scratch_dir, SECRET), Vec::<PathBuf>::new());
}
