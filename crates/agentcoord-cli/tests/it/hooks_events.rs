//! Turns that are cut short, events that lack an ID, and commands that change files unannounced.

use serde_json::{Value, json};

use crate::support::conversation::{Conversation, refused, told};
use crate::support::terminal::Repository;

#[test]
fn interrupted_or_failed_turn_leaves_the_agent_idle_with_its_locks() {
    for (program, event) in [
        ("claude-code", "Interrupt"),
        ("claude-code", "StopFailure"),
        ("codex", "Interrupt"),
    ] {
        let repository = Repository::new();
        let one = Conversation::new(&repository, program, "one");
        let status = || one.terminal.data(&["agents"])["items"][0]["status"].take();
        one.fire("Stop");
        let idle = status();
        one.shell("PreToolUse", "touch src/a.rs; sleep 500");
        assert_ne!(status(), idle);

        assert_eq!(one.fire(event), Value::Null);

        assert_eq!(status(), idle, "{event}");
        assert_eq!(one.terminal.data(&["locks"])["items"].as_array().unwrap().len(), 1);
    }
}

#[test]
fn event_without_an_id_releases_nobodys_locks() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    let two = Conversation::new(&repository, "claude-code", "two");
    one.edit("src/a.rs");

    one.fire("SubagentStop");
    let cursor = Conversation::new(&repository, "cursor", "one");
    cursor.send(json!({"hook_event_name": "subagentStop", "subagent_type": "explore"}));

    assert!(refused(&two.edit("src/a.rs")).contains("is locked by"));
}

#[test]
fn background_command_is_watched_after_its_tool_has_returned() {
    for (argument, value) in [
        ("run_in_background", json!(true)),
        ("is_background", json!(true)),
        ("mode", json!("async")),
    ] {
        let repository = Repository::new();
        let one = Conversation::new(&repository, "claude-code", "one");
        one.terminal.data(&["--as", "heron", "locks", "acquire", "src/a.rs"]);
        for event in ["PreToolUse", "PostToolUse"] {
            one.tool(event, "Bash", json!({"command": "sh generate.sh", argument: value}));
        }

        std::fs::write(repository.root().join("src/a.rs"), "generated").unwrap();

        let response = one.tool("PostToolUse", "Edit", json!({"file_path": "src/b.rs"}));
        assert!(told(&response).contains("src/a.rs"), "{argument}: {response}");
    }
}

#[test]
fn holder_is_notified_when_a_script_removes_its_uncommitted_file() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "claude-code", "one");
    one.terminal
        .data(&["--as", "heron", "locks", "acquire", "src/draft.rs", "src/planned.rs"]);
    let draft = repository.root().join("src/draft.rs");
    std::fs::write(&draft, "").unwrap();

    one.shell("PreToolUse", "sh clean.sh");
    std::fs::remove_file(draft).unwrap();
    one.shell("PostToolUse", "sh clean.sh");

    let mail = one.terminal.data(&["--as", "heron", "board", "read"]).to_string();
    assert!(mail.contains("draft.rs, which you hold, was removed"), "{mail}");
    assert!(!mail.contains("planned.rs"), "{mail}");
}

#[test]
fn only_the_subagent_that_was_refused_a_file_hears_that_it_is_free() {
    let repository = Repository::init();
    let parent = Conversation::new(&repository, "claude-code", "one");
    let [holder, sibling] = ["a1", "a2"].map(|id| parent.subagent(id));
    holder.write("src/a.rs", "fn holder() {}\n");
    refused(&sibling.edit("src/a.rs"));

    assert!(!told(&holder.run("true")).contains("now free"));

    holder.fire("SubagentStop");
    assert!(told(&sibling.run("true")).contains("now free: src/a.rs"));
}

#[test]
fn gemini_locks_the_file_that_it_will_really_edit() {
    let repository = Repository::new();
    let one = Conversation::new(&repository, "gemini", "one");
    for file in [
        "src/auth.py",
        "src/oauth.py",
        "src/b.py",
        "b.py",
        "@types/a.ts",
        "lib/a.rs",
    ] {
        repository.write(file, "old");
    }

    for (tool, path, old_string, expected) in [
        ("replace", "auth.py", "old", &["src/auth.py"][..]),
        ("replace", "@auth.py", "old", &["src/auth.py"]),
        ("replace", "a.rs", "old", &["lib/a.rs", "src/a.rs"]),
        ("write_file", "@src/auth.py", "", &["src/auth.py"]),
        ("write_file", "@/src/new.py", "", &["src/new.py"]),
        // These mean what they say.
        ("replace", "b.py", "old", &["b.py"]),
        ("replace", "auth.py", "", &["auth.py"]),
        ("write_file", "auth.py", "", &["auth.py"]),
        ("write_file", "@types/b.ts", "", &["@types/b.ts"]),
    ] {
        let edit = || one.tool("BeforeTool", tool, json!({"file_path": path, "old_string": old_string}));
        edit();
        let locks = one.terminal.data(&["locks"])["items"].take();
        let held = locks.as_array().unwrap().iter().map(|lock| &lock["path"]);
        assert_eq!(json!(Vec::from_iter(held)), json!(expected), "{tool} {path}");
        one.fire("SessionEnd");
        one.fire("SessionStart");

        let heron = one.terminal.agent("heron");
        heron.data(&["locks", "acquire", &format!("./{}", expected[0])]);
        assert_eq!(edit()["decision"], "deny", "{tool} {path}");
        heron.data(&["locks", "release", "--all"]);
    }
}
