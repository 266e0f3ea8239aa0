//! Codex.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_util::environment::Environment;
use serde_json::Value;

use super::call::{Call, describe_permission};
use super::event::{AgentEvent, text};
use super::product::Product;
use crate::agent::action::ActionKind;
use crate::agent::additions::Additions;

pub(super) const PRODUCT: Product = Product {
    name: "codex",
    program: "codex",
    options: &["exec", "--json"],
    mode: Some("--config=sandbox_mode=\"workspace-write\""),
    mode_options: &[
        "--sandbox",
        "-s",
        "sandbox_mode",
        "--dangerously-bypass-approvals-and-sandbox",
        "--yolo",
    ],
    choose_default: Some(choose_approval_policy),
    start: &["-"],
    resume: &["resume", "$SESSION", "-"],
    allow_command: None,
    permissions: "edit files and run commands in its own sandbox, but not open a socket, add a dependency or write \
        to git",
    allow_all: "--config=sandbox_workspace_write.network_access=true",
    permissions_for_all: "edit files and run any command in its own sandbox, which can use the network but can't \
        write to git. npm, pnpm, uv, pip and cargo work there, with separate caches in $CACHES",
    additions: Additions::Caches,
    api_keys: &["CODEX_API_KEY"],
    decode,
    reports_cost: false,
    statuses: &[],
    retry_log: None,
    escalation_log: Some("cannot ask for escalated permissions"),
};

/// The settings and options that choose an approval policy, or may do so.
const POLICY_SETTINGS: [&str; 2] = ["approval_policy", "approvals_reviewer"];
const POLICY_OPTIONS: [&str; 7] = [
    "--ask-for-approval",
    "-a",
    "--profile",
    "-p",
    "--full-auto",
    "--yolo",
    "--dangerously-bypass-approvals-and-sandbox",
];

/// Without a policy, Codex tells its model to ask for approvals, but nobody is there to give them.
fn choose_approval_policy(words: &[String], environment: &Environment, root: &Path) -> Option<&'static str> {
    let names_setting = |text: &str| POLICY_SETTINGS.iter().any(|name| text.contains(name));
    let mut parts = words.iter().flat_map(|word| word.split('='));
    if parts.any(|part| POLICY_OPTIONS.contains(&part) || names_setting(part)) {
        return None;
    }

    let home = environment.variable("CODEX_HOME").map(PathBuf::from);
    let home = home.or_else(|| Some(environment.home()?.join(".codex")));
    for dir in home.into_iter().chain([root.join(".codex"), "/etc/codex".into()]) {
        // If we can't read a file, neither can Codex. A policy in any of its profiles counts.
        let settings = fs::read_to_string(dir.join("config.toml")).unwrap_or_default();
        if settings
            .lines()
            .any(|line| names_setting(line) && !line.trim_start().starts_with('#'))
        {
            return None;
        }
    }
    Some("--config=approval_policy=\"never\"")
}

fn decode(event: &Value) -> Vec<AgentEvent> {
    let item = &event["item"];

    match event["type"].as_str().unwrap_or_default() {
        "thread.started" => Vec::from_iter(AgentEvent::session(&event["thread_id"])),
        "turn.started" => Vec::new(),
        "turn.completed" => vec![AgentEvent::End],
        "turn.failed" => decode_error(&event["error"], "usage limit"),
        "error" => decode_error(event, "status: 429"),
        "item.started" => std::iter::once(AgentEvent::Work).chain(decode_item(item)).collect(),
        _ => decode_item(item),
    }
}

/// It reports no HTTP status, so only the wording shows that it has hit a usage limit.
fn decode_error(error: &Value, sign_of_limit: &str) -> Vec<AgentEvent> {
    match error["message"].as_str() {
        Some(message) if message.contains(sign_of_limit) => {
            vec![AgentEvent::Error(message.to_owned()), AgentEvent::Limit]
        }
        Some(message) => vec![AgentEvent::Error(message.to_owned())],
        None => vec![AgentEvent::Unknown],
    }
}

/// Most items are reported when they start, and again when they end.
fn decode_item(item: &Value) -> Vec<AgentEvent> {
    let call = match item["type"].as_str().unwrap_or_default() {
        "agent_message" => return vec![AgentEvent::Message(text(&item["text"]))],
        "error" => return vec![AgentEvent::Notice(text(&item["message"]))],
        "reasoning" | "todo_list" => return Vec::new(),
        "command_execution" => Call::new(ActionKind::Ran, unwrap_shell(&text(&item["command"]))),
        "file_change" => {
            let changes = item["changes"].as_array().into_iter().flatten();
            Call::edit(changes.map(|change| text(&change["path"])).collect(), String::new())
        }
        "web_search" => Call::new(ActionKind::Searched, text(&item["query"])),
        "mcp_tool_call" | "collab_tool_call" => Call::describe(&text(&item["tool"]), &item["arguments"]),
        _ => return vec![AgentEvent::Unknown],
    };

    let id = text(&item["id"]);
    let mut events = vec![AgentEvent::Call { id, call }];
    if let Some(status @ ("completed" | "failed" | "declined")) = item["status"].as_str() {
        let output = text(&item["aggregated_output"]) + &text(&item["error"]["message"]);
        events.push(AgentEvent::result(&item["id"], output, status != "completed"));
    }
    // A command that fails without an exit code was never started.
    if item["status"] == "failed" && item.get("exit_code").is_some_and(Value::is_null) {
        events.push(AgentEvent::Refusal(describe_permission("", item)));
    }
    events
}

/// Turns `/bin/bash -lc 'make test'` into `make test`.
fn unwrap_shell(command: &str) -> String {
    match shlex::split(command).as_deref() {
        Some([shell, option, script]) if shell.ends_with("sh") && ["-c", "-lc"].contains(&&option[..]) => {
            script.clone()
        }
        _ => command.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persons_own_approval_policy_is_left_alone() {
        for (word, dir, settings, is_ours) in [
            ("--model=any", "home", "# approval_policy = 'untrusted'", true),
            ("--model=any", "home", "approval_policy = 'untrusted'", false),
            ("--model=any", ".codex", "approval_policy = 'untrusted'", false),
            ("--config=approval_policy=untrusted", "home", "", false),
            ("--profile=work", "home", "", false),
        ] {
            let top = tempfile::tempdir().expect("a directory");
            let root = top.path();
            fs::create_dir(root.join(dir)).expect("a directory");
            fs::write(root.join(dir).join("config.toml"), settings).expect("a file");
            let environment = Environment::fixed([("CODEX_HOME", root.join("home"))]);

            let chosen = choose_approval_policy(&[word.to_owned()], &environment, root);
            assert_eq!(chosen.is_some(), is_ours, "{word} {dir} {settings}");
        }
    }
}
