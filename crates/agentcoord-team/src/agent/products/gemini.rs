//! Gemini CLI.

use serde_json::Value;

use super::event::{AgentEvent, text};
use super::product::Product;
use crate::agent::additions::Additions;

pub(super) const PRODUCT: Product = Product {
    name: "gemini",
    program: "gemini",
    // It refuses to work in a directory that nobody has trusted, and each worktree is new.
    options: &["--output-format=stream-json", "--skip-trust"],
    mode: Some("--approval-mode=auto_edit"),
    mode_options: &["--approval-mode", "--yolo", "-y"],
    choose_default: None,
    start: &[],
    resume: &["--resume=$SESSION"],
    allow_command: Some("--allowed-tools=run_shell_command($COMMAND)"),
    permissions: "edit files and run the check and the setup, but not delete or rename a file or run any other \
        command, unless its own settings allow that",
    allow_all: "--allowed-tools=run_shell_command",
    permissions_for_all: "edit files and run any command",
    additions: Additions::Nothing,
    api_keys: &["GEMINI_API_KEY", "GOOGLE_API_KEY"],
    decode,
    reports_cost: false,
    statuses: &[(173, 429), (145, 401), (41, 401)],
    retry_log: None,
    escalation_log: None,
};

fn decode(event: &Value) -> Vec<AgentEvent> {
    let id = &event["tool_id"];
    let error = &event["error"];

    let mut events = match event["type"].as_str().unwrap_or_default() {
        "init" => Vec::from_iter(AgentEvent::session(&event["session_id"])),
        "message" if event["role"] == "assistant" => vec![AgentEvent::MessagePart(text(&event["content"]))],
        "message" => Vec::new(),
        "tool_use" => AgentEvent::request(id, &event["tool_name"], &event["parameters"]),
        "tool_result" if event["status"] == "error" => vec![AgentEvent::result(id, text(&error["message"]), true)],
        "tool_result" => vec![AgentEvent::result(id, text(&event["output"]), false)],
        "error" if event["message"].is_string() => vec![AgentEvent::Setback(text(&event["message"]))],
        "result" if error["message"].is_string() => vec![AgentEvent::Error(text(&error["message"])), AgentEvent::End],
        "result" => vec![AgentEvent::End],
        _ => vec![AgentEvent::Unknown],
    };
    if error["type"] == "policy_violation" {
        events.push(AgentEvent::RequestDenied { id: text(id) });
    }
    events
}
