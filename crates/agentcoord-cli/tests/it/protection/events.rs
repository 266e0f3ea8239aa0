//! How the hook reads events, and which ones it reports as problems.

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::conversation::PLACE;
use crate::support::scene::Scene;
use crate::support::terminal::{Running, hook};

/// An event ends with its last brace, and the program may keep its pipe open.
#[test]
fn event_is_complete_with_its_last_brace() {
    let scene = Scene::new();
    let mut running = Running::spawn(scene.terminal.command(&["hook", "claude-code"]).stdin(Stdio::piped()));
    let event = json!({"hook_event_name": "SessionStart", "session_id": "s", "cwd": scene.path(".")});
    let mut pipe = running.child().stdin.take().unwrap();
    pipe.write_all(event.to_string().as_bytes()).unwrap();
    let output = running.finish();
    drop(pipe);
    assert!(output.stdout.contains("You are claude-"));
}

/// Events that have nothing for a hook leave no problem for `doctor`, and unreadable ones do.
#[test]
fn only_events_that_mean_nothing_are_problems() {
    let scene = Scene::new();
    let calls = scene.path(".git/agentcoord/hook-calls/claude-code");
    let send = |event: &Value| {
        let text = event
            .to_string()
            .replace(PLACE, scene.repository.root().to_str().unwrap());
        let said = hook(&scene.terminal, &["hook", "claude-code"], text.as_bytes());
        assert_eq!(said.exit, 0);
        (
            said.stdout,
            std::fs::read_to_string(&calls).unwrap_or_default().contains("what"),
        )
    };
    for event in [
        json!({"hookName": "PermissionRequest", "sessionId": "s", "toolName": "edit", "cwd": PLACE}),
        json!({"hook_event_name": "preToolUse", "cursor_version": "3.1", "session_id": "s", "cwd": PLACE}),
        json!({"hook_event_name": "Newer", "session_id": "s", "cwd": PLACE}),
    ] {
        assert_eq!(send(&event), (String::new(), false), "{event}");
    }
    assert_eq!(send(&json!({"event": 7})), (String::new(), true));
    let unreadable = json!({"hook_event_name": "PreToolUse", "session_id": "s", "cwd": PLACE, "tool_name": "Edit",
        "tool_input": {"unheard_of": "src/a.rs"}});
    assert!(
        send(&unreadable)
            .0
            .contains("listed its files in a format that this version doesn't recognize")
    );
}
