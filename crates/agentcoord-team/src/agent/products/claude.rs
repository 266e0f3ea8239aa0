//! Claude Code.

use serde_json::Value;

use super::call::describe_permission;
use super::event::{AgentEvent, text};
use super::product::Product;
use crate::agent::additions::Additions;

pub(super) const PRODUCT: Product = Product {
    name: "claude-code",
    program: "claude",
    options: &["--print", "--output-format=stream-json", "--verbose"],
    mode: Some("--permission-mode=acceptEdits"),
    mode_options: &["--permission-mode", "--dangerously-skip-permissions"],
    choose_default: None,
    start: &[],
    resume: &["--resume=$SESSION"],
    allow_command: Some("--allowedTools=Bash($COMMAND:*)"),
    permissions: "edit files and run the check, the setup and read-only commands, but not rename a file, run a \
        formatter or a script, or add a dependency, unless its own settings allow that",
    allow_all: "--allowedTools=Bash",
    permissions_for_all: "edit files, run any command, read outside the worktree, write temporary files, and search \
        and read the web",
    additions: Additions::Tools,
    api_keys: &["ANTHROPIC_API_KEY"],
    decode,
    reports_cost: true,
    statuses: &[],
    retry_log: None,
    escalation_log: None,
};

fn decode(event: &Value) -> Vec<AgentEvent> {
    let blocks = event["message"]["content"].as_array().into_iter().flatten();
    let limit = &event["rate_limit_info"];
    let mut events = Vec::new();

    match event["type"].as_str().unwrap_or_default() {
        "system" => {
            events.extend(AgentEvent::session(&event["session_id"]));
            if event["subtype"] == "api_retry" {
                events.push(AgentEvent::Setback(format!("{}; retrying", text(&event["error"]))));
            }
        }
        "assistant" => {
            let is_subagent = !event["parent_tool_use_id"].is_null();
            events.push(AgentEvent::Work);
            events.extend(blocks.filter_map(|block| decode_block(block, is_subagent)));
        }
        "user" => {
            // Its other blocks are prompts.
            for block in blocks.filter(|block| block["type"] == "tool_result") {
                let output = text(&block["content"]);
                events.push(AgentEvent::result(
                    &block["tool_use_id"],
                    output,
                    block["is_error"] == true,
                ));
            }
        }
        "result" => return decode_result(event),
        "rate_limit_event" if limit["status"] == "rejected" => {
            events.extend(limit["resetsAt"].as_u64().map(AgentEvent::ResetsAt));
        }
        "rate_limit_event" | "stream_event" | "tool_progress" | "tool_use_summary" => {}
        _ => events.push(AgentEvent::Unknown),
    }
    events
}

fn decode_block(block: &Value, is_subagent: bool) -> Option<AgentEvent> {
    if block["type"] == "tool_use" {
        return Some(AgentEvent::call(&block["id"], &block["name"], &block["input"]));
    }

    let message = block["text"].as_str()?.to_owned();
    if is_subagent {
        Some(AgentEvent::SubagentMessage(message))
    } else {
        Some(AgentEvent::Interim(message))
    }
}

fn decode_result(event: &Value) -> Vec<AgentEvent> {
    let mut events = Vec::new();

    if let Some(message) = event.get("result") {
        events.push(AgentEvent::Message(text(message)));
        if event["is_error"] == true || event["terminal_reason"] == "api_error" {
            events.push(AgentEvent::Error(text(message)));
        }
    }
    for denial in event["permission_denials"].as_array().into_iter().flatten() {
        let permission = describe_permission(&text(&denial["tool_name"]), &denial["tool_input"]);
        events.push(AgentEvent::Refusal(permission));
    }

    events.extend(event["api_error_status"].as_u64().map(AgentEvent::Status));
    events.extend(event["total_cost_usd"].as_f64().map(AgentEvent::SessionCost));
    events.push(AgentEvent::End);
    events
}
