//! What a coding agent sent to its hook, in a form that's the same for all of them.
//!
//! [`parse`] turns JSON into an [`Event`], [`change`] reads a tool's arguments, and [`targets`] works out which
//! repositories and lock paths they refer to.

pub(crate) mod change;
mod gemini_paths;
mod nested_checkouts;
pub(crate) mod parse;
pub(crate) mod targets;

use std::path::PathBuf;

use agentcoord::core::redact::Redacted;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::change::{Change, ShellCommand};
use crate::integrations::{EventKind, Integration};

/// The last line of news that starts or extends a turn. Coding agents report such text as a prompt, and this tells it
/// from a person's.
pub(crate) const NEWS_FOOTER: &str = "(Delivered by AgentCoord.)";

/// Something that has happened, or is about to happen, in a coding agent's conversation.
#[derive(Clone, Debug)]
pub struct Event {
    /// The integration whose format the event came in.
    pub(crate) integration: &'static Integration,
    /// The coding agent that sent it. Some run the hooks that were configured for another one.
    pub(crate) sender: &'static str,
    /// The coding agent's own name for the event, which the response repeats.
    pub(crate) name: String,
    pub(crate) kind: EventKind,
    /// The coding agent's id for the main agent's session.
    pub(crate) session_id: String,
    /// The session id that the event came with. It differs from `session_id` if a subagent has a session of its own.
    pub(crate) reported_session_id: String,
    pub(crate) subagent: Option<Subagent>,
    pub(crate) cwd: PathBuf,
    /// The root of the checkout that contains `cwd`, once that has been looked up.
    pub(crate) home_root: Option<PathBuf>,
    /// The start of what the user typed, unless it's a slash command.
    pub(crate) prompt: Option<Redacted>,
    /// Whether the prompt came from a hook, a background task or another session, rather than from a person.
    pub(crate) is_automatic_prompt: bool,
    pub(crate) change: Change,
    /// The files that an edit deletes or writes from scratch.
    pub(crate) destroyed_files: Vec<String>,
    pub(crate) tool: Option<String>,
    pub(crate) tool_call_id: Option<String>,
    /// The tool call that a permission prompt is about, unless only the user at the terminal can answer it.
    pub(crate) permission_request: Option<ToolCall>,
    /// Whether the turn is only continuing because of an earlier response to a `Stop` event.
    pub(crate) is_stop_hook_active: bool,
    /// Whether anything is running in the background as a turn ends. Only recent versions of Claude Code say.
    pub(crate) has_background_tasks: Option<bool>,
    /// Whether a session is only starting again because it was compacted, possibly in the middle of a turn.
    pub(crate) is_compaction: bool,
}

/// A subagent, as its coding agent identifies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subagent {
    pub(crate) id: String,
    pub(crate) kind: String,
}

/// A tool and its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ToolCall {
    pub(crate) tool: String,
    pub(crate) input: Value,
}

impl Event {
    /// The point in the conversation that the event reports.
    #[must_use]
    pub fn kind(&self) -> EventKind {
        self.kind
    }

    /// Whether the coding agent shows the response to this event to its model.
    pub(crate) fn response_reaches_model(&self) -> bool {
        self.integration.accepts_context(self.kind)
    }

    /// Whether the coding agent lets a hook keep the model from ending its turn.
    pub(crate) fn can_continue_turn(&self) -> bool {
        self.integration.can_continue_turn()
    }

    /// Whether plain text keeps the turn going, without being shown to the user as a problem.
    pub(crate) fn continues_with_context(&self) -> bool {
        self.kind == EventKind::Stop && self.sender == "claude" && self.has_background_tasks.is_some()
    }

    /// Whether the agent is about to wait for a prompt.
    pub(crate) fn begins_idleness(&self) -> bool {
        self.kind == EventKind::Stop || (self.kind == EventKind::SessionStart && !self.is_compaction)
    }

    pub(crate) fn subagent_id(&self) -> Option<&str> {
        self.subagent.as_ref().map(|subagent| subagent.id.as_str())
    }

    /// The ID of the call, if one of our own MCP tools is about to run.
    pub(crate) fn upcoming_mcp_call(&self) -> Option<&str> {
        if self.kind != EventKind::PreToolUse || !self.tool.as_ref()?.contains("agentcoord") {
            return None;
        }
        self.tool_call_id.as_deref()
    }

    /// A key that's the same in the events before and after a shell command.
    pub(crate) fn command_key(&self) -> Option<String> {
        let fingerprint = || self.change.as_shell().map(ShellCommand::fingerprint);
        self.tool_call_id.clone().or_else(fingerprint)
    }

    /// Identifies the tool call. If the coding agent gives an edit no ID, we use its file names instead.
    pub(crate) fn call_id(&self) -> String {
        self.command_key().unwrap_or_else(|| match &self.change {
            Change::Files(files) => files.join(" "),
            _ => String::new(),
        })
    }

    /// The directory that the tool runs in.
    pub(crate) fn tool_dir(&self) -> PathBuf {
        match self.change.as_shell().and_then(|shell| shell.directory.as_ref()) {
            Some(directory) => self.cwd.join(directory),
            None => self.cwd.clone(),
        }
    }
}
