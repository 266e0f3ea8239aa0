//! opencode.

use serde_json::Value;

use super::call::describe_permission;
use super::event::{AgentEvent, is_failure, text};
use super::product::Product;
use crate::agent::additions::Additions;

pub(super) const PRODUCT: Product = Product {
    name: "opencode",
    program: "opencode",
    options: &["run", "--format=json", "--print-logs", "--log-level=ERROR"],
    mode: None,
    mode_options: &["--auto"],
    choose_default: None,
    start: &[],
    resume: &["--session=$SESSION"],
    allow_command: None,
    permissions: "edit files and run commands, but not read .env or touch anything outside the worktree, which ends \
        the turn, unless its own settings say otherwise",
    allow_all: "--auto",
    permissions_for_all: "do anything that its own settings don't deny",
    additions: Additions::Nothing,
    api_keys: &[
        "ANTHROPIC_API_KEY",
        "OPENAI_API_KEY",
        "OPENROUTER_API_KEY",
        "GEMINI_API_KEY",
    ],
    decode,
    reports_cost: true,
    statuses: &[],
    retry_log: Some("message=\"stream error\""),
    escalation_log: None,
};

fn decode(event: &Value) -> Vec<AgentEvent> {
    let part = &event["part"];
    let error = &event["error"]["data"];
    let mut events = Vec::from_iter(AgentEvent::session(&event["sessionID"]));

    match event["type"].as_str().unwrap_or_default() {
        "text" => events.push(AgentEvent::Message(text(&part["text"]))),
        "tool_use" if part.is_object() => events.extend(decode_call(part)),
        "step_finish" => {
            events.extend(part["cost"].as_f64().map(AgentEvent::RequestCost));
            if part["reason"] == "stop" {
                events.push(AgentEvent::End);
            }
        }
        "error" => {
            events.push(
                error
                    .get("message")
                    .map(text)
                    .map_or(AgentEvent::Unknown, AgentEvent::Error),
            );
            events.extend(error["statusCode"].as_u64().map(AgentEvent::Status));
        }
        "step_start" | "reasoning" => {}
        _ => events.push(AgentEvent::Unknown),
    }
    events
}

/// It only reports a call once that has ended.
fn decode_call(part: &Value) -> Vec<AgentEvent> {
    let tool = &part["tool"];
    let state = &part["state"];
    let error = text(&state["error"]);
    let has_failed = state["status"] == "error" || is_failure(&state["metadata"]["exit"]);

    let mut events = vec![
        AgentEvent::Work,
        AgentEvent::call(&part["callID"], tool, &state["input"]),
        AgentEvent::result(&part["callID"], text(&state["output"]) + &error, has_failed),
    ];
    if error.contains("this specific tool call") {
        events.push(AgentEvent::Refusal(describe_permission(&text(tool), &state["input"])));
    }
    if tool == "task" {
        events.push(AgentEvent::UncountedSubagent);
    }
    events
}
