//! An event of a coding agent, in the same form for all programs.

use std::path::PathBuf;

use agentcoord_caller::session_id_from_process;
use agentcoord_hooks::integrations::{EventFields, EventKind, INTEGRATIONS, Integration};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::change::{Change, Shell};

/// What has happened, or is about to happen, in a conversation.
#[derive(Clone, Debug)]
pub(super) struct Event {
    /// The program in whose form it came.
    pub(super) program: &'static Integration,
    /// The event's name, which the answer repeats.
    pub(super) name: String,
    pub(super) moment: EventKind,
    /// The word of the program that has sent it.
    pub(super) sender: &'static str,
    /// The program's id of the agent's session.
    pub(super) session: String,
    /// The session under which the event came: that of the agent, or one that its subagent has.
    pub(super) own_session: String,
    pub(super) subagent: Option<Subagent>,
    pub(super) cwd: PathBuf,
    /// What the user has typed.
    pub(super) prompt: Option<String>,
    pub(super) change: Change,
    /// The program's id of the tool's run; empty when it gives none.
    pub(super) call: String,
    /// What a permission prompt is about; none for a question that only the user at the terminal can answer.
    pub(super) request: Option<Request>,
    /// True when the turn goes on only because of an earlier answer.
    pub(super) again: bool,
}

/// A subagent. Its events have the session of its agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subagent {
    pub(super) id: String,
    pub(super) kind: String,
}

/// A run of a tool that needs permission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) tool: String,
    /// The tool's arguments.
    pub(super) input: Value,
}

/// Ids of a tool's run.
const CALLS: [&str; 6] = [
    "/tool_use_id",
    "/tool_call_id",
    "/toolCallId",
    "/tool_call/id",
    "/tool_result/id",
    "/execution_id",
];
/// Ids of the agent that has started a subagent. The events of the subagent have a session of their own.
const PARENTS: [&str; 2] = ["/parent_agent_id", "/parent_conversation_id"];
/// Ids of a subagent.
const SUBAGENTS: [&str; 2] = ["/agent_id", "/subagent_id"];
/// Kinds of subagents.
const KINDS: [&str; 2] = ["/agent_type", "/subagent_type"];

impl Event {
    /// Reads an event. Returns none for one that no hook needs to know, such as that of another known program which runs the
    /// same hooks.
    ///
    /// # Errors
    /// Why the event means nothing.
    pub(super) fn of(program: &'static Integration, event: &Value) -> Result<Option<Self>, &'static str> {
        let word = |pointers: &[&str]| {
            let texts = pointers.iter().filter_map(|pointer| event.pointer(pointer)?.as_str());
            texts.into_iter().find(|text| !text.is_empty()).map(str::to_owned)
        };
        let EventFields {
            event: name,
            session,
            cwd,
            tool,
            input,
        } = &program.fields;
        let Some(name) = word(name) else {
            // Copilot CLI and Cursor run Claude Code's hooks, and send some events to them in their own form.
            let is_known = INTEGRATIONS.iter().any(|program| word(program.fields.event).is_some());
            return if is_known {
                Ok(None)
            } else {
                Err("an event had an unknown form")
            };
        };
        let Some((moment, sender)) = program.event_kind(&name).zip(program.identify_sender(event)) else {
            return Ok(None);
        };
        // An empty id is a mistake of the program. Without the field, all events of a process are one conversation.
        let is_named = session.iter().any(|pointer| event.pointer(pointer).is_some());
        let own = if is_named {
            word(session)
        } else {
            session_id_from_process()
        };
        let own = own.ok_or("an event named no session")?;
        // Copilot CLI gives a subagent a session of its own and names the parent. Cursor names the conversation itself
        // there.
        let (parent, id) = (word(&PARENTS).filter(|parent| *parent != own), word(&SUBAGENTS));
        // Cline gives its main agent an id too, with null as its parent.
        let is_main = event.get("parent_agent_id").is_some_and(Value::is_null);
        let id = parent
            .as_ref()
            .map(|_| id.clone().unwrap_or_else(|| own.clone()))
            .or(id.filter(|_| !is_main));
        let call = word(tool).zip(input.iter().find_map(|pointer| event.pointer(pointer)));
        let is_request = |(tool, _): &(String, &Value)| {
            // How other programs read the answer is not known.
            moment == EventKind::PermissionRequest && sender == program.short_name && !program.is_question_tool(tool)
        };
        let change = call
            .as_ref()
            .and_then(|(tool, input)| Some(Change::of(program.tool_kind(sender, tool)?, input)));
        Ok(Some(Self {
            program,
            name,
            moment,
            sender,
            session: parent.unwrap_or_else(|| own.clone()),
            own_session: own,
            subagent: id.map(|id| Subagent {
                id,
                kind: word(&KINDS).unwrap_or_else(|| "agent".into()),
            }),
            cwd: word(cwd).map_or_else(|| PathBuf::from("."), PathBuf::from),
            prompt: word(&["/prompt"]),
            change: change.unwrap_or(Change::Nothing),
            call: word(&CALLS).unwrap_or_default(),
            request: call.filter(is_request).map(|(tool, input)| Request {
                tool,
                input: input.clone(),
            }),
            again: event["stop_hook_active"] == true,
        }))
    }

    /// Returns whether the model reads what a hook says to this event.
    pub(super) fn is_heard(&self) -> bool {
        self.program.accepts_context(self.moment)
    }

    /// Returns the key of the tool's run, which the events before and after it share.
    pub(super) fn call_key(&self) -> String {
        if self.call.is_empty() {
            format!("{:?}", self.change)
        } else {
            self.call.clone()
        }
    }

    pub(super) fn directory(&self) -> PathBuf {
        match &self.change {
            Change::Shell(Shell {
                directory: Some(directory),
                ..
            }) => self.cwd.join(directory),
            _ => self.cwd.clone(),
        }
    }
}
