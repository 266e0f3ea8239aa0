//! GitHub Copilot CLI.

use serde_json::Value;

use super::event::{AgentEvent, is_failure, text};
use super::product::Product;
use crate::agent::additions::Additions;

pub(super) const PRODUCT: Product = Product {
    name: "copilot",
    program: "copilot",
    options: &["--output-format=json", "--no-ask-user", "--allow-tool=write"],
    mode: None,
    mode_options: &["--allow-all-tools", "--allow-all", "--yolo"],
    choose_default: None,
    start: &[],
    resume: &["--resume=$SESSION"],
    allow_command: Some("--allow-tool=shell($PROGRAM:*)"),
    permissions: "edit files and run read-only commands and the programs of the check and the setup, but not make a \
        directory, delete or rename a file, or run any other program",
    allow_all: "--allow-tool=shell",
    permissions_for_all: "edit files and run any command that names no URL and no path outside the worktree",
    additions: Additions::Nothing,
    api_keys: &["COPILOT_PROVIDER_API_KEY"],
    decode,
    reports_cost: false,
    statuses: &[],
    retry_log: None,
    escalation_log: None,
};

fn decode(event: &Value) -> Vec<AgentEvent> {
    let data = &event["data"];
    let id = &data["toolCallId"];
    let mut events = Vec::new();

    match event["type"].as_str().unwrap_or_default() {
        "assistant.message" => events.extend(data.get("content").map(text).map(AgentEvent::Message)),
        "tool.execution_start" => events.extend(AgentEvent::request(id, &data["toolName"], &data["arguments"])),
        "tool.execution_complete" => {
            let output = text(&data["result"]["content"]) + &text(&data["error"]["message"]);
            let output = output.rsplit_once("<shellId: ").map_or(&output[..], |(own, _)| own);
            let has_failed = data["success"] == false || is_failure(&data["shellExecution"]["exitCode"]);
            events.push(AgentEvent::result(id, output.to_owned(), has_failed));
        }
        "session.error" => {
            events.extend(data.get("message").map(text).map(AgentEvent::Error));
            events.extend(data["statusCode"].as_u64().map(AgentEvent::Status));
        }
        "result" => {
            events.extend(AgentEvent::session(&event["sessionId"]));
            events.push(AgentEvent::End);
        }
        kind if event["ephemeral"] == true || is_bookkeeping(kind) => {}
        _ => events.push(AgentEvent::Unknown),
    }
    if data["error"]["code"] == "denied" {
        events.push(AgentEvent::RequestDenied { id: text(id) });
    }
    events
}

fn is_bookkeeping(kind: &str) -> bool {
    match kind.split_once('.') {
        Some(("assistant" | "hook" | "model" | "permission" | "session" | "subagent" | "system" | "user", _)) => true,
        _ => kind == "abort",
    }
}
