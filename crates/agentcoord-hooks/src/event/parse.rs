//! Parses the JSON that a coding agent sends to its hook.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use agentcoord::core::redact::{self, Redacted};
use agentcoord_caller::session_id_from_process;
use serde::Deserialize;
use serde_json::Value;

use super::change::Change;
use super::{Event, NEWS_FOOTER, Subagent, ToolCall, gemini_paths};
use crate::integrations::{EventKind, INTEGRATIONS, Integration};

/// Events can be large, because they contain the new text of a file.
const MAX_EVENT_BYTES: u64 = 256 << 20;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

const TOOL_CALL_ID_POINTERS: [&str; 6] = [
    "/tool_use_id",
    "/tool_call_id",
    "/toolCallId",
    "/tool_call/id",
    "/tool_result/id",
    "/execution_id",
];
const PARENT_SESSION_POINTERS: [&str; 2] = ["/parent_agent_id", "/parent_conversation_id"];
const SUBAGENT_ID_POINTERS: [&str; 2] = ["/agent_id", "/subagent_id"];
const SUBAGENT_KIND_POINTERS: [&str; 2] = ["/agent_type", "/subagent_type"];

/// Why an event can't be understood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum EventError {
    #[error("an event was not valid JSON")]
    InvalidJson,

    #[error("an event had an unknown format")]
    UnknownFormat,

    #[error("an event had no session ID")]
    NoSession,
}

impl Event {
    /// Reads one event, or returns `None` if it's one that hooks ignore.
    ///
    /// This stops at the closing brace, because some coding agents keep the pipe open.
    pub fn read(integration: &'static Integration, source: impl Read) -> Result<Option<Self>, EventError> {
        let mut source = BufReader::new(source.take(MAX_EVENT_BYTES));

        // Coding agents on Windows may send a byte order mark first.
        if source.fill_buf().is_ok_and(|start| start.starts_with(BYTE_ORDER_MARK)) {
            source.consume(BYTE_ORDER_MARK.len());
        }

        let mut deserializer = serde_json::Deserializer::from_reader(source);
        let json = Value::deserialize(&mut deserializer).map_err(|_| EventError::InvalidJson)?;
        Self::from_json(integration, &json)
    }

    pub(crate) fn from_json(integration: &'static Integration, json: &Value) -> Result<Option<Self>, EventError> {
        let fields = &integration.fields;

        let Some(name) = find_text(json, fields.event) else {
            // Copilot CLI and Cursor run Claude Code's hooks, and send them some events in their own format.
            if is_in_any_known_format(json) {
                return Ok(None);
            }
            return Err(EventError::UnknownFormat);
        };
        let Some((kind, sender)) = integration.event_kind(&name).zip(integration.identify_sender(json)) else {
            return Ok(None);
        };

        let reported_session_id = find_session_id(json, fields.session).ok_or(EventError::NoSession)?;
        // Copilot CLI gives a subagent its own session and names the parent. Cursor names the conversation itself.
        let parent_session_id = find_text(json, &PARENT_SESSION_POINTERS).filter(|id| *id != reported_session_id);
        let subagent_session_id = parent_session_id.is_some().then_some(reported_session_id.as_str());
        let subagent = find_subagent(json, subagent_session_id);

        let cwd = find_text(json, fields.cwd).map_or_else(|| PathBuf::from("."), PathBuf::from);
        let tool_use = ToolUse::find(json, integration);
        let mut change = match &tool_use {
            Some(tool_use) => tool_use.to_change(integration, sender, &cwd),
            None => Change::Nothing,
        };
        // Claude Code moves a command to the background when it times out, or when its user asks.
        if let Change::Shell(shell) = &mut change {
            shell.runs_in_background |= json["tool_response"]["backgroundTaskId"].is_string();
        }
        let destroyed_files = match &tool_use {
            Some(ToolUse { tool, input }) => change.list_destroyed_files(tool, input),
            None => Vec::new(),
        };
        let permission_request = match tool_use {
            Some(tool_use) if kind == EventKind::PermissionRequest => {
                tool_use.into_permission_request(integration, sender)
            }
            _ => None,
        };

        Ok(Some(Self {
            integration,
            sender,
            name,
            kind,
            session_id: parent_session_id.unwrap_or_else(|| reported_session_id.clone()),
            reported_session_id,
            subagent,
            cwd,
            home_root: None,
            prompt: find_prompt(json),
            is_automatic_prompt: json["prompt"].as_str().is_some_and(is_automatic),
            change,
            destroyed_files,
            tool: find_text(json, fields.tool),
            tool_call_id: find_text(json, &TOOL_CALL_ID_POINTERS),
            permission_request,
            is_stop_hook_active: json["stop_hook_active"] == true,
            has_background_tasks: json["background_tasks"].as_array().map(|tasks| !tasks.is_empty()),
            is_compaction: json["source"] == "compact",
        }))
    }
}

/// The tool call that an event is about.
struct ToolUse<'a> {
    tool: String,
    input: &'a Value,
}

impl<'a> ToolUse<'a> {
    fn find(json: &'a Value, integration: &Integration) -> Option<Self> {
        let fields = &integration.fields;
        Some(Self {
            tool: find_text(json, fields.tool)?,
            input: fields.input.iter().find_map(|pointer| json.pointer(pointer))?,
        })
    }

    fn to_change(&self, integration: &Integration, sender: &str, cwd: &Path) -> Change {
        let Some(tool_kind) = integration.tool_kind(sender, &self.tool) else {
            return Change::Nothing;
        };

        match Change::from_tool_input(tool_kind, self.input) {
            Change::Files(paths) if sender == "gemini" => {
                let resolve = |path: &String| gemini_paths::resolve_path(path, self.input, cwd);
                Change::Files(paths.iter().flat_map(resolve).collect())
            }
            change => change,
        }
    }

    /// Returns the call that a permission prompt is about, unless only the user at the terminal can answer it.
    fn into_permission_request(self, integration: &Integration, sender: &str) -> Option<ToolCall> {
        // We don't know how a coding agent that borrows another one's hooks would read a verdict.
        let has_borrowed_hooks = sender != integration.short_name;
        if has_borrowed_hooks || integration.is_question_tool(&self.tool) {
            return None;
        }

        Some(ToolCall {
            tool: self.tool,
            input: self.input.clone(),
        })
    }
}

/// Returns what the user typed, unless it's a slash command.
fn find_prompt(json: &Value) -> Option<Redacted> {
    let prompt = find_text(json, &["/prompt"])?;
    (!prompt.starts_with('/') && !is_automatic(&prompt)).then(|| redact::prose(&prompt))
}

fn is_automatic(prompt: &str) -> bool {
    // Claude Code uses these tags for anything that has finished in the background, and for another session's message.
    ["<task-notification>", "<cross-session-message"]
        .iter()
        .any(|tag| prompt.starts_with(tag))
        || prompt.contains(NEWS_FOOTER)
}

/// Returns the first non-empty string that one of the JSON pointers leads to.
fn find_text(json: &Value, pointers: &[&str]) -> Option<String> {
    pointers
        .iter()
        .filter_map(|pointer| json.pointer(pointer)?.as_str())
        .find(|text| !text.is_empty())
        .map(str::to_owned)
}

fn is_in_any_known_format(json: &Value) -> bool {
    INTEGRATIONS
        .iter()
        .any(|integration| find_text(json, integration.fields.event).is_some())
}

/// Finds the ID of the event's session. If the event has no such field at all, each process counts as one conversation.
/// A field that's empty is a bug in the coding agent, and gives `None`.
fn find_session_id(json: &Value, pointers: &[&str]) -> Option<String> {
    if pointers.iter().any(|pointer| json.pointer(pointer).is_some()) {
        find_text(json, pointers)
    } else {
        session_id_from_process()
    }
}

/// Finds the subagent that an event comes from. If it has a session of its own, that can stand in for its id.
fn find_subagent(json: &Value, subagent_session_id: Option<&str>) -> Option<Subagent> {
    // Cline gives its main agent an id too, with a null parent.
    let is_main_agent = json.get("parent_agent_id").is_some_and(Value::is_null);

    let id = match subagent_session_id {
        Some(session_id) => find_text(json, &SUBAGENT_ID_POINTERS).unwrap_or_else(|| session_id.to_owned()),
        None if is_main_agent => return None,
        None => find_text(json, &SUBAGENT_ID_POINTERS)?,
    };
    let kind = find_text(json, &SUBAGENT_KIND_POINTERS).unwrap_or_else(|| "agent".to_owned());
    Some(Subagent { id, kind })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read_claude_event(text: &str) -> Result<Option<Event>, EventError> {
        let claude = Integration::find("claude-code").expect("a known coding agent");
        Event::read(claude, text.as_bytes())
    }

    #[test]
    fn malformed_events_are_errors() {
        let deeply_nested = "[".repeat(100_000);

        for text in [
            "",
            "{",
            "null",
            "[]",
            "{}",
            "\0",
            "\u{feff}{}",
            r#"{"hook_event_name":7}"#,
            &deeply_nested,
        ] {
            for integration in &INTEGRATIONS {
                assert!(Event::read(integration, text.as_bytes()).is_err(), "{text:.20}");
            }
        }
    }

    #[test]
    fn text_around_an_event_is_ignored() {
        let text = "\u{feff}{\"hook_event_name\":\"Stop\",\"session_id\":\"s\"} and more";

        let event = read_claude_event(text).expect("valid").expect("handled");

        assert_eq!(event.kind, EventKind::Stop);
    }

    #[test]
    fn empty_session_id_is_an_error() {
        let result = read_claude_event(r#"{"hook_event_name":"Stop","session_id":""}"#);

        assert_eq!(result.err(), Some(EventError::NoSession));
    }

    #[test]
    fn subagents_are_recognised_in_every_format() {
        for (mut json, session_id, subagent_id) in [
            (json!({}), "own", None),
            (json!({"agent_id": "a"}), "own", Some("a")),
            (json!({"agent_id": "a", "parent_agent_id": null}), "own", None),
            (json!({"parent_agent_id": "parent"}), "parent", Some("own")),
            (
                json!({"parent_agent_id": "parent", "agent_id": "a"}),
                "parent",
                Some("a"),
            ),
            (json!({"parent_conversation_id": "own"}), "own", None),
        ] {
            json["hook_event_name"] = json!("Stop");
            json["session_id"] = json!("own");

            let event = read_claude_event(&json.to_string()).expect("valid").expect("handled");

            assert_eq!(event.session_id, session_id, "{json}");
            assert_eq!(event.subagent_id(), subagent_id, "{json}");
        }
    }
}
