//! Coding agents' hooks, called with the events that the real tools send.
//!
//! The events in `compat/events` were recorded byte for byte, or taken from a tool's documentation. Only the directory
//! and the session ID are replaced.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use agentcoord_testkit::{released, wait};
use serde_json::{Value, json};
use walkdir::WalkDir;

use crate::support::conversation::{Conversation, PLACE, recorded, refused, told};
use crate::support::terminal::{Repository, Said, configure, hook};

/// Adds a linked worktree to a repository.
fn add_worktree(repository: &Repository) -> PathBuf {
    let private = repository.root().join(".git/worktrees/linked");
    std::fs::create_dir_all(&private).unwrap();
    std::fs::write(private.join("HEAD"), "ref: refs/heads/linked\n").unwrap();
    std::fs::write(private.join("commondir"), "../..\n").unwrap();

    let linked = repository.root().with_file_name("linked");
    std::fs::create_dir_all(linked.join("src")).unwrap();
    std::fs::write(linked.join(".git"), format!("gitdir: {}\n", private.display())).unwrap();
    linked
}

/// A coding agent and the event that it sends before an edit, for each tool that changes files.
const EDIT_EVENTS: [(&str, &str); 19] = [
    ("claude-code", "claude-PreToolUse-Edit"),
    ("claude-code", "claude-PreToolUse-Write"),
    ("claude-code", "claude-subagent-PreToolUse-Edit"),
    ("codex", "codex-PreToolUse-apply_patch"),
    ("codex", "codex-PreToolUse-apply_patch-create"),
    // Copilot CLI runs Claude Code's hooks.
    ("claude-code", "copilot-claudefile-PreToolUse-Edit"),
    ("claude-code", "copilot-claudefile-PreToolUse-Write"),
    ("claude-code", "claude-PreToolUse-Bash"),
    ("gemini", "gemini-BeforeTool-replace"),
    ("gemini", "gemini-BeforeTool-write_file"),
    // Our plugins send these.
    ("opencode", "opencode-PreToolUse-edit"),
    ("amp", "amp-PreToolUse-edit"),
    // These come from the tools' documentation. VS Code runs Claude Code's hooks too.
    ("cursor", "cursor-preToolUse-Write"),
    ("claude-code", "vscode-PreToolUse-replace_string_in_file"),
    ("claude-code", "cursor-preToolUse-Write"),
    ("goose", "goose-PreToolUse-edit"),
    ("cline", "cline-PreToolUse-write_to_file"),
    ("windsurf", "windsurf-pre_write_code"),
    ("kiro", "kiro-preToolUse-fs_write"),
];

/// The states a file can be in. Its holder may be in the same checkout ("here") or a linked worktree ("elsewhere").
const FILE_STATES: [&str; 7] = [
    "free",
    "its own",
    "held here",
    "held elsewhere",
    "holder dead",
    "store away",
    "store away, held",
];

/// Puts the event's file in `state`, and returns the hook's response to the event.
fn response_in_state(program: &'static str, event: &str, state: &str) -> String {
    let repository = Repository::new();
    let one = Conversation::new(&repository, program, "one");
    let mut other = Conversation {
        program: "claude-code",
        session: "other",
        ..one.clone()
    };

    let lock_both_files = || ["src/a.rs", "src/new.rs"].map(|file| other.edit(file));
    match state {
        "its own" => drop(one.said(event)),
        "held here" | "store away, held" => drop(lock_both_files()),
        "held elsewhere" => {
            other.root = add_worktree(&repository);
            for file in ["src/a.rs", "src/new.rs"] {
                assert_eq!(other.edit(file), Value::Null);
            }
        }
        "holder dead" => {
            // An agent's process is the hook's nearest ancestor that's a known coding agent.
            let claude = repository.root().join(".git/claude");
            std::os::unix::fs::symlink("/bin/sh", &claude).unwrap();
            for file in ["src/a.rs", "src/new.rs"] {
                let input = json!({"file_path": repository.root().join(file)});
                let event = json!({"hook_event_name": "PreToolUse", "cwd": repository.root(), "session_id": "other",
                    "tool_name": "Edit", "tool_input": input});
                let binary = env!("CARGO_BIN_EXE_agentcoord");
                let script = format!("echo '{event}' | {binary} hook claude-code; true");
                let output = repository
                    .terminal()
                    .program(&claude)
                    .args(["-c", &script])
                    .output()
                    .unwrap();
                assert!(output.status.success() && output.stdout.is_empty(), "{output:?}");
            }
        }
        _ => {}
    }

    if state.starts_with("store away") {
        if state == "store away" {
            other.fire("SessionStart");
        }
        let namespaces = repository.root().join(".git/agentcoord/namespaces");
        for namespace in std::fs::read_dir(namespaces).unwrap() {
            std::fs::remove_file(namespace.unwrap().path().join("agentcoord.db")).unwrap();
        }
    }

    let Said { stdout, stderr, exit } = one.said(event);
    let response = if exit == 0 {
        stdout + &stderr
    } else {
        format!("[exit {exit}] {stdout}{stderr}")
    };
    response.replace(repository.root().to_str().unwrap(), PLACE)
}

/// Returns the parts of a response that a coding agent parses: the exit code, or the fields and their one-word values.
fn response_shape(response: &str) -> Vec<String> {
    let Ok(response) = serde_json::from_str::<Value>(response) else {
        let code = response.strip_prefix('[').and_then(|response| response.split_once(']'));
        return code.into_iter().map(|(code, _)| code.to_owned()).collect();
    };

    let with_value = |field: &String| {
        let value = response.pointer(&format!("/{}", field.replace('.', "/")))?;
        let is_keyword = value.as_str().map_or(!value.is_object(), |text| !text.contains(' '));
        is_keyword.then(|| format!("{field} = {value}"))
    };

    released::fields(&response)
        .into_iter()
        .map(|field| with_value(&field).unwrap_or(field))
        .collect()
}

#[test]
fn every_edit_tool_gets_the_right_response_in_every_file_state() {
    let mut table = String::new();
    let mut shapes = Vec::new();

    for (program, event) in EDIT_EVENTS {
        for state in FILE_STATES {
            let response = response_in_state(program, event, state);
            table.push_str(&format!("{event}, {state}: {}\n", response.trim_end()));
            shapes.extend(
                response_shape(&response)
                    .into_iter()
                    .map(|part| format!("{event}, {state}: {part}")),
            );
        }
    }

    released::check("hooks", shapes);
    let filters = vec![
        ("namespaces/[0-9a-f]+", "namespaces/[name]"),
        (r"epoch \d+", "epoch [number]"),
    ];
    insta::with_settings!({filters => filters, prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!("hooks", table);
    });
}

#[test]
fn hook_succeeds_silently_on_unexpected_input() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let edit = recorded("claude-PreToolUse-Edit").to_string();
    let altered_edit = |change: fn(&mut Value)| {
        let mut event = recorded("claude-PreToolUse-Edit");
        change(&mut event);
        event.to_string()
    };

    for (args, text) in [
        (&["hook"][..], edit.as_str()),
        (&["hook", "unheard-of"], &edit),
        (&["hook", "--nonsense"], &edit),
        (&["hook", "claude-code"], ""),
        (&["hook", "claude-code"], "{\"hook_event_name\":"),
        (&["hook", "codex"], "\0"),
        (
            &["hook", "claude-code"],
            &altered_edit(|event| event["tool_name"] = json!("Unheard")),
        ),
        (
            &["hook", "claude-code"],
            &altered_edit(|event| event["tool_input"] = json!(["?"])),
        ),
        (
            &["hook", "claude-code"],
            &altered_edit(|event| event["cwd"] = json!("/nowhere")),
        ),
        (
            &["hook", "claude-code"],
            &altered_edit(|event| event["cursor_version"] = json!("3.13")),
        ),
        (
            &["hook", "claude-code"],
            &altered_edit(|event| event["hook_event_name"] = json!("Unheard")),
        ),
        (&["hook", "claude-code", "--newer", "flag"], &edit),
        (&["--json", "hook", "claude-code"], ""),
    ] {
        let output = hook(&terminal, args, text.as_bytes());
        assert_eq!(
            (output.exit, output.stdout.as_str()),
            (0, ""),
            "{args:?} {text}: {}",
            output.stderr
        );
    }
}

#[test]
fn agent_has_one_name_in_its_hooks_and_shells() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");

    one.edit("src/a.rs");
    let shell = one.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    assert_eq!(shell.data(&["me"])["locks"]["items"][0]["path"], "src/a.rs");
    assert!(told(&one.fire("SessionStart")).starts_with(&format!("You are {} in AgentCoord", one.name())));
}

#[test]
fn session_end_releases_locks_and_tasks() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");

    one.terminal.data(&["tasks", "add", "Rotate keys"]);
    one.edit("src/a.rs");
    one.terminal
        .clone()
        .variable("CLAUDE_CODE_SESSION_ID", "one")
        .data(&["tasks", "claim"]);
    assert_eq!(one.fire("SessionEnd"), Value::Null);
    assert_eq!(one.terminal.data(&["locks"])["items"], json!([]));
    assert_eq!(one.terminal.data(&["tasks"])["items"][0]["status"], "pending");

    let other = Conversation::new(&repository, "codex", "never seen");
    assert_eq!(other.fire("SessionEnd"), Value::Null);
    assert_eq!(
        one.terminal.data(&["agents", "list", "--all"])["items"]
            .as_array()
            .unwrap()
            .len(),
        1,
        "it is not registered"
    );
}

#[test]
fn blocked_agent_is_notified_once_when_the_file_is_free() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation::new(&repository, "claude-code", "two");

    one.edit("src/a.rs");
    refused(&two.edit("src/a.rs"));
    assert_eq!(two.fire("UserPromptSubmit"), Value::Null);

    one.fire("SessionEnd");
    assert_eq!(
        told(&two.fire("UserPromptSubmit")),
        "Files you were blocked from editing are now free: src/a.rs. Someone else's uncommitted changes are still in \
         src/a.rs, so read before you edit, and keep them."
    );
    assert_eq!(two.fire("UserPromptSubmit"), Value::Null);
}

#[test]
fn messages_are_delivered_once_and_urgent_ones_after_a_tool_call() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");

    one.fire("SessionStart");
    let recipient = format!("@{}", one.name());
    let ada = one.terminal.agent("ada");
    ada.data(&["board", "post", "Later", "read this later", "--to", "role:agent"]);
    assert_eq!(one.shell("PostToolUse", "ls"), Value::Null);

    ada.data(&[
        "board",
        "post",
        "Now",
        "stop at once",
        "--to",
        &recipient,
        "--priority",
        "high",
    ]);
    let after_tool = one.shell("PostToolUse", "ls");
    assert!(
        told(&after_tool).contains("stop at once") && !told(&after_tool).contains("later"),
        "{after_tool}"
    );
    assert_eq!(one.shell("PostToolUse", "ls"), Value::Null);

    let at_prompt = one.fire("UserPromptSubmit");
    assert!(
        told(&at_prompt).contains("read this later") && !told(&at_prompt).contains("stop"),
        "{at_prompt}"
    );
    assert_eq!(one.fire("UserPromptSubmit"), Value::Null);
}

#[test]
fn checkout_wide_command_is_refused_while_others_hold_files() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let mut two = Conversation::new(&repository, "codex", "two");

    one.edit("src/a.rs");
    assert_eq!(
        one.shell("PreToolUse", "git stash"),
        Value::Null,
        "these are its own files"
    );

    let response = two.shell("PreToolUse", "cargo test; git stash");
    assert!(
        refused(&response).starts_with("`git stash push` affects the whole checkout, where other"),
        "{response}"
    );
    assert!(refused(&two.shell("PreToolUse", "echo x >> src/a.rs")).contains("locked by claude-"));
    assert_eq!(two.shell("PreToolUse", "cat src/a.rs > src/b.rs"), Value::Null);

    two.root = add_worktree(&repository);
    assert_eq!(
        two.shell("PreToolUse", "git stash"),
        Value::Null,
        "another checkout has its own files"
    );
}

/// Rewrites a file until its ctime advances, because file timestamps are coarse.
pub(crate) fn change(path: &Path) {
    let rewrite = || {
        std::fs::write(path, "changed").unwrap();
        let metadata = path.metadata().unwrap();
        (metadata.ctime(), metadata.ctime_nsec())
    };

    let first = rewrite();
    wait::until("the ctime to advance", || rewrite() != first);
}

#[test]
fn both_agents_are_warned_when_a_command_changes_a_held_file() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation::new(&repository, "codex", "two");

    one.edit("src/a.rs");
    one.edited("src/a.rs");
    assert_eq!(two.shell("PreToolUse", "./format-everything"), Value::Null);

    change(&repository.root().join("src/a.rs"));
    let runner_response = two.shell("PostToolUse", "./format-everything");
    assert!(
        told(&runner_response).contains("is editing, was changed while your command was running"),
        "{runner_response}"
    );

    let holder_response = one.shell("PostToolUse", "ls");
    assert!(
        told(&holder_response).contains("src/a.rs, which you hold, was changed"),
        "{holder_response}"
    );
    assert_eq!(two.shell("PostToolUse", "ls"), Value::Null);
}

#[test]
fn agents_in_two_checkouts_are_both_warned_of_a_future_merge() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation {
        root: add_worktree(&repository),
        session: "two",
        ..one.clone()
    };

    assert_eq!(one.edit("src/a.rs"), Value::Null);
    assert!(told(&two.edit("src/a.rs")).contains("in another checkout, so your changes will have to be merged"));
    assert_eq!(two.edit("src/a.rs"), Value::Null, "the warning is shown once");
    assert!(
        told(&one.fire("UserPromptSubmit")).contains("in another checkout, so your changes will have to be merged")
    );

    let output = one.terminal.agent("ada").run(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(output.exit, 4, "an explicit lock applies to all checkouts");
}

#[test]
fn agent_is_reminded_once_of_its_explicit_locks() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");

    one.edit("src/a.rs");
    assert_eq!(one.fire("Stop"), Value::Null, "automatic locks need no reminder");

    one.terminal
        .clone()
        .variable("CLAUDE_CODE_SESSION_ID", "one")
        .data(&["locks", "acquire", "src/b.rs"]);
    let reminder = one.fire("Stop");
    assert!(
        reminder["decision"] == "block" && reminder["reason"].as_str().unwrap().contains("src/b.rs"),
        "{reminder}"
    );
    assert_eq!(one.fire("Stop"), Value::Null);
}

#[test]
fn hooks_mode_determines_how_conflicts_are_handled() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation::new(&repository, "claude-code", "two");

    one.edit("src/a.rs");
    configure(&repository.root(), "[hooks]\nmode = 'warn'\n");
    let warning = two.edit("src/a.rs");
    assert!(told(&warning).contains("src/a.rs is locked by claude-"), "{warning}");

    configure(&repository.root(), "[hooks]\nmode = 'off'\n");
    assert_eq!(two.edit("src/a.rs"), Value::Null);
}

#[test]
fn unknown_config_key_does_not_disable_protection() {
    let repository = Repository::new();
    configure(&repository.root(), "new_key = 'x'\n[hooks]\nnew_key = 'x'\n");
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation::new(&repository, "claude-code", "two");

    one.edit("src/a.rs");
    assert!(refused(&two.edit("src/a.rs")).contains("src/a.rs is locked by claude-"));
}

#[test]
fn unavailable_backend_blocks_edits_only_if_configured_to() {
    let repository = Repository::new();
    let mut one = Conversation::new(&repository, "claude-code", "one");
    one.terminal = repository
        .bare()
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("REDIS_URL", "redis://127.0.0.1:1");

    let response = one.edit("src/a.rs");
    assert!(
        told(&response).starts_with("AgentCoord isn't protecting your edits right now"),
        "{response}"
    );

    one.terminal = one.terminal.variable("AGENTCOORD_HOOKS_ON_ERROR", "closed");
    assert!(refused(&one.edit("src/a.rs")).contains("hooks.on_error is `closed`"));
}

#[test]
fn brief_stays_short_with_200_agents() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");

    for number in 0..200 {
        let agent = one.terminal.agent(&format!("agent-{number}"));
        agent.data(&[
            "agents",
            "register",
            "--working-on",
            &format!("part {number} of a long migration of everything"),
        ]);
        if number % 20 == 0 {
            agent.data(&["locks", "acquire", &format!("src/part-{number}.rs")]);
        }
    }

    let response = one.fire("SessionStart");
    let brief = told(&response);
    assert!(
        brief.len() <= 1_600 && brief.lines().count() <= 40,
        "{} bytes: {brief}",
        brief.len()
    );
    assert!(brief.contains("holds src/part-") && brief.contains(" more"), "{brief}");
}

#[test]
fn hook_does_not_store_its_environment() {
    let repository = Repository::new();
    let mut one = Conversation::new(&repository, "claude-code", "one");

    one.terminal = one
        .terminal
        .variable("ANTHROPIC_API_KEY", "sk-secret")
        .variable("RUST_BACKTRACE", "1");
    for event in ["SessionStart", "UserPromptSubmit", "Stop"] {
        one.fire(event);
    }

    one.edit("src/a.rs");
    one.edited("src/a.rs");

    for entry in WalkDir::new(repository.root().join(".git")) {
        let path = entry.unwrap().into_path();
        if path.is_file() {
            let bytes = std::fs::read(&path).unwrap();
            assert!(!bytes.windows(9).any(|part| part == b"sk-secret"), "{}", path.display());
        }
    }
}
