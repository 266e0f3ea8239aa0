//! Which agent a conversation, subagent or MCP client counts as.

use serde_json::{Value, json};

use crate::support::conversation::PLACE;
use crate::support::scene::{Scene, is_refused};
use crate::support::terminal::{hook, named_pipe};

/// Events of a subagent that has a session of its own.
#[test]
fn subagent_with_its_own_session_is_below_its_agent() {
    let scene = Scene::new();
    let edit = |program: &'static str, event: &str, tool: &str, fields: Value| {
        let mut event = json!({"hook_event_name": event, "cwd": PLACE, "tool_name": tool,
            "tool_input": {"file_path": format!("{PLACE}/src/a.rs")}});
        event
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let said = scene.agent(program, "", ".").send(event);
        is_refused(&serde_json::from_str(&said.stdout).unwrap_or_default())
    };
    let copilot = |fields| edit("claude-code", "PreToolUse", "Edit", fields);
    let time = "2026-12-23T19:05:15Z";
    assert!(!copilot(json!({"session_id": "P", "timestamp": time})));
    assert!(!copilot(
        json!({"session_id": "C", "timestamp": time, "agent_id": "C", "parent_agent_id": "P"})
    ));
    assert!(copilot(
        json!({"session_id": "D", "timestamp": time, "agent_id": "D", "parent_agent_id": "P"})
    ));
    assert!(copilot(json!({"session_id": "Q", "timestamp": time})));
    scene
        .agent("claude-code", "P", ".")
        .answer(json!({"hook_event_name": "SessionEnd", "cwd": PLACE, "timestamp": time}));

    let cursor = |fields| edit("cursor", "preToolUse", "Write", fields);
    assert!(!cursor(json!({"session_id": "chat"})));
    let begin = json!({"hook_event_name": "subagentStart", "cwd": PLACE, "session_id": "chat", "subagent_id": "worker",
        "subagent_type": "explore", "parent_conversation_id": "chat"});
    scene.agent("cursor", "chat", ".").send(begin);
    assert!(!cursor(json!({"session_id": "worker"})));
    assert!(cursor(json!({"session_id": "stranger"})));
}

/// Calls hooks from a process that has the name of a coding agent.
fn in_program(scene: &Scene, name: &str, script: &str) -> String {
    let program = scene.path(".git").join(name);
    std::fs::create_dir_all(program.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
    let event = r#"event() { printf '{"session_id":"%s","cwd":"%s","hook_event_name":"%s","tool_name":"Edit","tool_input":{"file_path":"%s/src/a.rs"}}' "$1" "$PWD" "$2" "$PWD" | $AC hook claude-code; }"#;
    let terminal = scene.terminal.clone().variable("AC", env!("CARGO_BIN_EXE_agentcoord"));
    terminal
        .run_program(program, &["-c", &format!("{event}\n{script}\ntrue")])
        .expect_success()
}

#[test]
fn conversation_is_over_when_its_process_begins_another_one() {
    let scene = Scene::new();
    let script = "event old SessionStart >/dev/null; event old PreToolUse; event new SessionStart >/dev/null; event new PreToolUse";
    assert_eq!(in_program(&scene, "claude", script), "");
}

#[test]
fn conversation_in_two_processes_is_two_agents() {
    let scene = Scene::new();
    let fifo = scene.path(".git/go");
    named_pipe(&fifo);
    let first = std::thread::scope(|scope| {
        let holder = scope.spawn(|| {
            in_program(
                &scene,
                "claude",
                "event one SessionStart >/dev/null; event one PreToolUse; echo > .git/go; read x < .git/go",
            )
        });
        std::fs::read_to_string(&fifo).unwrap();
        let said = in_program(&scene, "second/claude", "event one SessionStart; event one PreToolUse");
        std::fs::write(&fifo, "end\n").unwrap();
        assert_eq!(holder.join().unwrap(), "");
        said
    });
    assert!(
        first.contains("This conversation is also running in process"),
        "{first}"
    );
    assert!(first.contains("src/a.rs is locked by claude-"), "{first}");
}

#[test]
fn first_calls_of_an_mcp_client_are_one_agent() {
    let scene = Scene::new();
    let mut lines = vec![
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-06-18",
            "capabilities": {}, "clientInfo": {"name": "t", "version": "1"}}}),
        json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
    ];
    lines.extend((0..8).map(|number| {
        json!({"jsonrpc": "2.0", "id": number + 2, "method": "tools/call",
            "params": {"name": "lock_acquire", "arguments": {"paths": [format!("{number}.rs")], "intent": "x"}}})
    }));
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    hook(&scene.terminal, &["--as", "amber", "mcp"], text.as_bytes());
    // Options after the command reach the tools too, so this agent stays in its namespace.
    hook(
        &scene.terminal,
        &["--as", "heron", "mcp", "--namespace", "other"],
        text.as_bytes(),
    );
    let agents = scene.terminal.data(&["agents", "list", "--all"]);
    let names: Vec<&str> = agents["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|agent| agent["name"].as_str())
        .collect();
    assert_eq!(names, ["amber"]);
}
