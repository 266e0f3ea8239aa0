//! The hooks of coding agents, called with the events that the real programs have sent.
//!
//! `compat/events` has these events, byte for byte, or as the documentation of a program shows them. Only their directory
//! and the id of the session are replaced.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use agentcoord_testkit::released;
use serde_json::{Value, json};

use crate::conversation::{Conversation, refused, told};
use crate::terminal::{Repository, Said, configure, hook};

/// Where the programs ran when the events were recorded.
pub(crate) const PLACE: &str = "/w/shop";

/// Returns a recorded event.
pub(crate) fn recorded(name: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/events")
        .join(name)
        .with_extension("json");
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

/// Adds a linked worktree to a repository.
fn worktree(repository: &Repository) -> PathBuf {
    let private = repository.root().join(".git/worktrees/linked");
    std::fs::create_dir_all(&private).unwrap();
    std::fs::write(private.join("HEAD"), "ref: refs/heads/linked\n").unwrap();
    std::fs::write(private.join("commondir"), "../..\n").unwrap();
    let linked = repository.root().with_file_name("linked");
    std::fs::create_dir_all(linked.join("src")).unwrap();
    std::fs::write(linked.join(".git"), format!("gitdir: {}\n", private.display())).unwrap();
    linked
}

/// The events before an edit, one for each tool that changes files, and the program that sends them.
const EDITS: [(&str, &str); 19] = [
    ("claude-code", "claude-PreToolUse-Edit"),
    ("claude-code", "claude-PreToolUse-Write"),
    ("claude-code", "claude-subagent-PreToolUse-Edit"),
    ("codex", "codex-PreToolUse-apply_patch"),
    ("codex", "codex-PreToolUse-apply_patch-create"),
    // Copilot CLI runs the hooks of Claude Code's file.
    ("claude-code", "copilot-claudefile-PreToolUse-Edit"),
    ("claude-code", "copilot-claudefile-PreToolUse-Write"),
    ("claude-code", "claude-PreToolUse-Bash"),
    ("gemini", "gemini-BeforeTool-replace"),
    ("gemini", "gemini-BeforeTool-write_file"),
    // Our plugins send these.
    ("opencode", "opencode-PreToolUse-edit"),
    ("amp", "amp-PreToolUse-edit"),
    // These are as the programs document them. VS Code runs the hooks of Claude Code's file too.
    ("cursor", "cursor-preToolUse-Write"),
    ("claude-code", "vscode-PreToolUse-replace_string_in_file"),
    ("claude-code", "cursor-preToolUse-Write"),
    ("goose", "goose-PreToolUse-edit"),
    ("cline", "cline-PreToolUse-write_to_file"),
    ("windsurf", "windsurf-pre_write_code"),
    ("kiro", "kiro-preToolUse-fs_write"),
];

/// The states of a file, and what brings it there. Another agent acts in the same checkout, or in a linked worktree.
const STATES: [&str; 7] = [
    "free",
    "its own",
    "held here",
    "held elsewhere",
    "holder dead",
    "store away",
    "store away, held",
];

/// Returns the answer to an event while its file is in a state.
fn in_state(program: &'static str, event: &str, state: &str) -> String {
    let repository = Repository::new();
    let one = Conversation::new(&repository, program, "one");
    let mut other = Conversation {
        program: "claude-code",
        session: "other",
        ..one.clone()
    };
    let both = || ["src/a.rs", "src/new.rs"].map(|file| other.edit(file));
    match state {
        "its own" => drop(one.said(event)),
        "held here" | "store away, held" => drop(both()),
        "held elsewhere" => {
            other.root = worktree(&repository);
            for file in ["src/a.rs", "src/new.rs"] {
                assert_eq!(other.edit(file), Value::Null);
            }
        }
        "holder dead" => {
            // The process of the agent is the nearest one above the hook that is known as a coding agent.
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
    let answer = if exit == 0 {
        stdout + &stderr
    } else {
        format!("[exit {exit}] {stdout}{stderr}")
    };
    answer.replace(repository.root().to_str().unwrap(), PLACE)
}

/// Returns what the program reads of an answer: its exit code, or its fields and words, and not its sentences.
fn form(answer: &str) -> Vec<String> {
    let Ok(answer) = serde_json::from_str::<Value>(answer) else {
        let code = answer.strip_prefix('[').and_then(|answer| answer.split_once(']'));
        return code.into_iter().map(|(code, _)| code.to_owned()).collect();
    };
    let word = |field: &String| {
        let value = answer.pointer(&format!("/{}", field.replace('.', "/")))?;
        value
            .as_str()
            .map_or(!value.is_object(), |text| !text.contains(' '))
            .then(|| format!("{field} = {value}"))
    };
    released::fields(&answer)
        .into_iter()
        .map(|field| word(&field).unwrap_or(field))
        .collect()
}

#[test]
fn every_tool_gets_the_answer_of_the_state_of_its_file() {
    let (mut table, mut forms) = (String::new(), Vec::new());
    for (program, event) in EDITS {
        for state in STATES {
            let answer = in_state(program, event, state);
            table.push_str(&format!("{event}, {state}: {}\n", answer.trim_end()));
            forms.extend(
                form(&answer)
                    .into_iter()
                    .map(|part| format!("{event}, {state}: {part}")),
            );
        }
    }
    released::check("hooks", forms);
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
    let foreign = |change: fn(&mut Value)| {
        let mut event = recorded("claude-PreToolUse-Edit");
        change(&mut event);
        event.to_string()
    };
    for (words, text) in [
        (&["hook"][..], edit.as_str()),
        (&["hook", "unheard-of"], &edit),
        (&["hook", "--nonsense"], &edit),
        (&["hook", "claude-code"], ""),
        (&["hook", "claude-code"], "{\"hook_event_name\":"),
        (&["hook", "codex"], "\0"),
        (
            &["hook", "claude-code"],
            &foreign(|event| event["tool_name"] = json!("Unheard")),
        ),
        (
            &["hook", "claude-code"],
            &foreign(|event| event["tool_input"] = json!(["?"])),
        ),
        (
            &["hook", "claude-code"],
            &foreign(|event| event["cwd"] = json!("/nowhere")),
        ),
        (
            &["hook", "claude-code"],
            &foreign(|event| event["cursor_version"] = json!("3.13")),
        ),
        (
            &["hook", "claude-code"],
            &foreign(|event| event["hook_event_name"] = json!("Unheard")),
        ),
        (&["hook", "claude-code", "--newer", "flag"], &edit),
        (&["--json", "hook", "claude-code"], ""),
    ] {
        let said = hook(&terminal, words, text.as_bytes());
        assert_eq!(
            (said.exit, said.stdout.as_str()),
            (0, ""),
            "{words:?} {text}: {}",
            said.stderr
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
fn subagents_exclude_each_other_and_their_locks_end_with_them() {
    let repository = Repository::new();
    let main = Conversation::new(&repository, "claude-code", "one");
    let (first, second) = (main.subagent("a1"), main.subagent("b2"));
    assert_eq!(main.edit("src/a.rs"), Value::Null);
    let name = told(&first.fire("SubagentStart")).split(' ').nth(2).unwrap().to_owned();
    assert!(name.starts_with("explore-"), "{name}");
    assert_eq!(
        first.edit("src/a.rs"),
        Value::Null,
        "its agent's lock does not block it"
    );
    assert!(refused(&second.edit("src/a.rs")).contains(&format!("src/a.rs is locked by {name}")));
    assert_eq!(first.fire("SubagentStop"), Value::Null);
    assert_eq!(second.edit("src/a.rs"), Value::Null);
    main.fire("SessionEnd");
    assert_eq!(
        main.terminal.data(&["agents"])["items"],
        json!([]),
        "the session ends all of them"
    );
}

#[test]
fn session_ends_with_everything_that_it_holds() {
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
fn refused_file_is_told_once_when_it_is_free() {
    let repository = Repository::new();
    let (one, two) = (
        Conversation::new(&repository, "claude-code", "one"),
        Conversation::new(&repository, "claude-code", "two"),
    );
    one.edit("src/a.rs");
    refused(&two.edit("src/a.rs"));
    assert_eq!(two.fire("UserPromptSubmit"), Value::Null);
    one.fire("SessionEnd");
    assert_eq!(
        told(&two.fire("UserPromptSubmit")),
        "Files you were blocked from editing are now free: src/a.rs"
    );
    assert_eq!(two.fire("UserPromptSubmit"), Value::Null);
}

#[test]
fn messages_are_told_once_and_urgent_ones_after_a_tool() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    one.fire("SessionStart");
    let to = format!("@{}", one.name());
    let ada = one.terminal.agent("ada");
    ada.data(&["board", "post", "Later", "read this later", "--to", &to]);
    assert_eq!(one.shell("PostToolUse", "ls"), Value::Null);
    ada.data(&[
        "board",
        "post",
        "Now",
        "stop at once",
        "--to",
        &to,
        "--priority",
        "high",
    ]);
    let now = one.shell("PostToolUse", "ls");
    assert!(
        told(&now).contains("stop at once") && !told(&now).contains("later"),
        "{now}"
    );
    assert_eq!(one.shell("PostToolUse", "ls"), Value::Null);
    let prompt = one.fire("UserPromptSubmit");
    assert!(
        told(&prompt).contains("read this later") && !told(&prompt).contains("stop"),
        "{prompt}"
    );
    assert_eq!(one.fire("UserPromptSubmit"), Value::Null);
}

#[test]
fn command_that_changes_the_whole_checkout_is_refused_while_others_hold_files_in_it() {
    let repository = Repository::new();
    let (one, mut two) = (
        Conversation::new(&repository, "claude-code", "one"),
        Conversation::new(&repository, "codex", "two"),
    );
    one.edit("src/a.rs");
    assert_eq!(
        one.shell("PreToolUse", "git stash"),
        Value::Null,
        "these are its own files"
    );
    let reason = two.shell("PreToolUse", "cargo test; git stash");
    assert!(
        refused(&reason).starts_with("`git stash push` affects the whole checkout, where other"),
        "{reason}"
    );
    assert!(refused(&two.shell("PreToolUse", "echo x >> src/a.rs")).contains("locked by claude-"));
    assert_eq!(two.shell("PreToolUse", "cat src/a.rs > src/b.rs"), Value::Null);
    two.root = worktree(&repository);
    assert_eq!(
        two.shell("PreToolUse", "git stash"),
        Value::Null,
        "another checkout has its own files"
    );
}

/// Changes a file until its time is later than all that has happened before: the clock of files has ticks.
pub(crate) fn change(path: &Path) {
    let changed = || {
        std::fs::write(path, "changed").unwrap();
        let file = path.metadata().unwrap();
        (file.ctime(), file.ctime_nsec())
    };
    let first = changed();
    while changed() == first {}
}

#[test]
fn both_agents_are_told_when_a_command_has_changed_a_held_file() {
    let repository = Repository::new();
    let (one, two) = (
        Conversation::new(&repository, "claude-code", "one"),
        Conversation::new(&repository, "codex", "two"),
    );
    one.edit("src/a.rs");
    one.edited("src/a.rs");
    assert_eq!(two.shell("PreToolUse", "./format-everything"), Value::Null);
    change(&repository.root().join("src/a.rs"));
    let told_two = two.shell("PostToolUse", "./format-everything");
    assert!(
        told(&told_two).contains("is editing, was changed while your command was running"),
        "{told_two}"
    );
    let told_one = one.shell("PostToolUse", "ls");
    assert!(
        told(&told_one).contains("src/a.rs, which you hold, was changed"),
        "{told_one}"
    );
    assert_eq!(two.shell("PostToolUse", "ls"), Value::Null);
}

#[test]
fn agents_in_two_checkouts_are_both_told_that_they_will_meet() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation {
        root: worktree(&repository),
        session: "two",
        ..one.clone()
    };
    assert_eq!(one.edit("src/a.rs"), Value::Null);
    assert!(told(&two.edit("src/a.rs")).contains("in another checkout, so your changes will have to be merged"));
    assert_eq!(two.edit("src/a.rs"), Value::Null, "it is told once");
    assert!(
        told(&one.fire("UserPromptSubmit")).contains("in another checkout, so your changes will have to be merged")
    );
    let person = one.terminal.agent("ada").run(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(
        person.exit, 4,
        "a lock that an agent takes itself holds in all checkouts"
    );
}

#[test]
fn agent_is_reminded_once_of_what_it_has_taken_itself() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    one.edit("src/a.rs");
    assert_eq!(one.fire("Stop"), Value::Null, "locks of hooks end by themselves");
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
fn mode_of_a_repository_decides_what_hooks_do() {
    let repository = Repository::new();
    let (one, two) = (
        Conversation::new(&repository, "claude-code", "one"),
        Conversation::new(&repository, "claude-code", "two"),
    );
    one.edit("src/a.rs");
    configure(&repository.root(), "[hooks]\nmode = 'warn'\n");
    let warning = two.edit("src/a.rs");
    assert!(told(&warning).contains("src/a.rs is locked by claude-"), "{warning}");
    configure(&repository.root(), "[hooks]\nmode = 'off'\n");
    assert_eq!(two.edit("src/a.rs"), Value::Null);
    configure(&repository.root(), "[hooks]\nmode = 'strict'\n");
    let broken = two.edit("src/b.rs");
    assert!(
        told(&broken).contains("invalid hooks.mode `strict`")
            && told(&broken).contains("expected one of auto, warn, off"),
        "{broken}"
    );
    assert_eq!(two.edit("src/b.rs"), Value::Null, "it is told once a session");
}

#[test]
fn unknown_key_of_a_repository_switches_no_protection_off() {
    let repository = Repository::new();
    configure(&repository.root(), "new_key = 'x'\n[hooks]\nnew_key = 'x'\n");
    let (one, two) = (
        Conversation::new(&repository, "claude-code", "one"),
        Conversation::new(&repository, "claude-code", "two"),
    );
    one.edit("src/a.rs");
    assert!(refused(&two.edit("src/a.rs")).contains("src/a.rs is locked by claude-"));
}

#[test]
fn settings_without_approval_let_edits_pass_and_are_told_once() {
    let repository = Repository::new();
    configure(
        &repository.root(),
        "namespace = 'theirs'\n[hooks]\non_error = 'closed'\n",
    );
    let one = Conversation::new(&repository, "claude-code", "one");
    let first = one.edit("src/a.rs");
    assert!(told(&first).contains("which a person must approve first"), "{first}");
    assert_eq!(one.edit("src/a.rs"), Value::Null);
}

#[test]
fn unavailable_store_closes_files_only_where_that_is_set() {
    let repository = Repository::new();
    let mut one = Conversation::new(&repository, "claude-code", "one");
    one.terminal = repository
        .bare()
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("REDIS_URL", "redis://127.0.0.1:1");
    let open = one.edit("src/a.rs");
    assert!(
        told(&open).starts_with("AgentCoord isn't protecting your edits right now"),
        "{open}"
    );
    one.terminal = one.terminal.variable("AGENTCOORD_HOOKS_ON_ERROR", "closed");
    assert!(refused(&one.edit("src/a.rs")).contains("hooks.on_error is `closed`"));
}

#[test]
fn brief_is_short_also_among_200_agents() {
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
    let begin = one.fire("SessionStart");
    let brief = told(&begin);
    assert!(
        brief.len() <= 1_600 && brief.lines().count() <= 40,
        "{} bytes: {brief}",
        brief.len()
    );
    assert!(brief.contains("holds src/part-") && brief.contains(" more"), "{brief}");
}

#[test]
fn hook_keeps_nothing_of_its_environment() {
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
    let mut dirs = vec![repository.root().join(".git")];
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if entry.is_dir() {
                dirs.push(entry);
            } else if entry.is_file() {
                let bytes = std::fs::read(&entry).unwrap();
                assert!(
                    !bytes.windows(9).any(|part| part == b"sk-secret"),
                    "{}",
                    entry.display()
                );
            }
        }
    }
}
