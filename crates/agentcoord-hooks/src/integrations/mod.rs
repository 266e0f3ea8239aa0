//! The supported coding agents, with one [`Integration`] for each.
//!
//! An integration says how a coding agent names its events, tools and fields, what format it expects a response in, and
//! which files configure its hooks and MCP servers. Installing and handling hooks is driven by this data, so supporting
//! another coding agent means adding a row to [`INTEGRATIONS`].

mod command_line;
mod config;
mod event;
mod response;
mod table;

use serde_json::{Value, json};

pub use self::command_line::HookCall;
pub(crate) use self::command_line::{INSTALL_DIRS, find_agentcoord_script};
pub(crate) use self::config::{HookConfig, JsonHookConfig, McpConfig, OwnedFile};
pub use self::event::{EventFields, EventKind, ToolKind};
pub(crate) use self::response::ResponseFormat;
pub use self::response::{Reply, Response};
pub(crate) use self::response::{add_user_notes, escape_for_model};
pub use self::table::INTEGRATIONS;

/// Everything that's specific to one coding agent.
#[derive(Debug)]
pub struct Integration {
    /// Its name on the command line, such as `claude-code`.
    pub name: &'static str,
    /// Its name in messages, such as `Claude Code`.
    pub title: &'static str,
    /// Its part of a generated agent name, such as `claude`.
    pub short_name: &'static str,
    /// Where to find things in its events.
    pub fields: EventFields,
    /// What a person has to do before it will run the hooks, or should know about them.
    pub advice: Option<&'static str>,
    /// Other coding agents that also run the hooks in this one's configuration file.
    guests: &'static [Guest],
    /// Its events, by the names it gives them.
    pub(crate) events: &'static [(&'static str, EventKind)],
    /// The events for which it passes a hook's output on to the model.
    context_events: &'static [EventKind],
    /// The tools that hooks care about, by the names it gives them.
    tools: &'static [(&'static str, ToolKind)],
    pub(crate) response_format: ResponseFormat,
    /// Whether it normally runs commands in a sandbox that keeps them from writing to the git directory.
    pub(crate) has_sandbox: bool,
    /// The name of its executable.
    pub(crate) binary: &'static str,
    /// Its configuration directory, in a home directory or a repository.
    pub(crate) config_dir: &'static str,
    pub(crate) hooks: HookConfig,
    /// `None` if it can't configure MCP servers per repository.
    pub(crate) mcp: Option<McpConfig>,
}

/// A coding agent that runs the hooks from another one's configuration file.
#[derive(Debug)]
struct Guest {
    /// A field that tells its events apart from the file owner's.
    marker_field: &'static str,
    /// Its part of a generated agent name, or `None` if its events should be ignored.
    short_name: Option<&'static str>,
}

impl Integration {
    /// Looks up a coding agent by name. A guest's name finds the integration whose configuration it shares.
    pub fn find(name: &str) -> Option<&'static Self> {
        let has_guest = |integration: &&Self| integration.guests.iter().any(|guest| guest.short_name == Some(name));

        INTEGRATIONS
            .iter()
            .find(|integration| integration.name == name)
            .or_else(|| INTEGRATIONS.iter().find(has_guest))
    }

    /// Lists the names that [`Integration::find`] accepts, separated by commas.
    pub fn list_names() -> String {
        let mut names = Vec::new();
        for integration in &INTEGRATIONS {
            names.push(integration.name);
            names.extend(integration.guests.iter().filter_map(|guest| guest.short_name));
        }

        // Several guests can share a name.
        names.dedup();
        names.join(", ")
    }

    /// Returns the short name of the coding agent that sent an event, or `None` if the event should be ignored.
    pub fn identify_sender(&self, event: &Value) -> Option<&'static str> {
        match self.guests.iter().find(|guest| event.get(guest.marker_field).is_some()) {
            Some(guest) => guest.short_name,
            None => Some(self.short_name),
        }
    }

    /// Looks up an event by the name that this coding agent gives it.
    pub fn event_kind(&self, event_name: &str) -> Option<EventKind> {
        let (_, kind) = self.events.iter().find(|(name, _)| *name == event_name)?;
        Some(*kind)
    }

    /// Returns whether a hook's output for this kind of event reaches the model.
    pub fn accepts_context(&self, kind: EventKind) -> bool {
        self.context_events.contains(&kind)
    }

    /// Whether a hook can keep the model from ending its turn.
    pub(crate) fn can_continue_turn(&self) -> bool {
        // Our plugins use Claude Code's format, but ignore the response at the end of a turn.
        matches!(self.hooks, HookConfig::Json(_))
            && matches!(
                self.response_format,
                ResponseFormat::Claude | ResponseFormat::Gemini | ResponseFormat::Cursor
            )
    }

    /// Looks up a tool of this coding agent, or of the guest whose short name is `sender`.
    pub fn tool_kind(&self, sender: &str, tool_name: &str) -> Option<ToolKind> {
        let (_, kind) = self.tools.iter().find(|(name, _)| *name == tool_name)?;

        // Copilot CLI calls its shell tool `Bash`, whichever shell it really runs.
        if *kind == ToolKind::PosixShell && sender != self.short_name {
            return Some(ToolKind::SystemShell);
        }
        Some(*kind)
    }

    /// Returns whether a tool asks the user a question, which no hook can answer for them.
    pub fn is_question_tool(&self, tool_name: &str) -> bool {
        self.tool_kind(self.short_name, tool_name) == Some(ToolKind::Question)
    }

    /// Encodes a reply the way `sender` expects it. `None` means that the hook prints nothing.
    pub fn encode_reply(&self, sender: &str, event_name: &str, reply: Reply) -> Option<Response> {
        let format = if sender == "copilot" {
            ResponseFormat::Copilot
        } else {
            self.response_format
        };
        format.encode(event_name, reply)
    }

    /// Builds an event like the ones this coding agent sends, for testing that its hooks work.
    pub(crate) fn sample_event(&self, cwd: &str) -> Value {
        let (event_name, _) = self.events[0];

        let mut event = json!({});
        set_field(&mut event, self.fields.event[0], event_name);
        set_field(&mut event, self.fields.session[0], "check");
        set_field(&mut event, self.fields.cwd[0], cwd);
        event
    }
}

impl PartialEq for Integration {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Integration {}

/// Sets the field at a JSON pointer, creating the objects that lead to it.
fn set_field(event: &mut Value, pointer: &str, text: &str) {
    // Indexing a null turns it into an object.
    let field = pointer.split('/').skip(1).fold(event, |value, key| &mut value[key]);
    *field = json!(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guests_share_the_integration_whose_hooks_they_run() {
        for (name, expected) in [
            ("codex", Some("codex")),
            ("cursor", Some("cursor")),
            ("copilot", Some("claude-code")),
            ("vscode", Some("claude-code")),
            ("claude", None),
        ] {
            assert_eq!(Integration::find(name).map(|found| found.name), expected, "{name}");
        }
    }

    #[test]
    fn guests_are_told_apart_by_their_fields() {
        let claude = Integration::find("claude-code").expect("an integration");

        assert_eq!(claude.identify_sender(&json!({})), Some("claude"));
        assert_eq!(claude.identify_sender(&json!({"timestamp": 1})), Some("copilot"));
        assert_eq!(claude.identify_sender(&json!({"cursor_version": "2"})), None);

        assert_eq!(claude.tool_kind("claude", "Bash"), Some(ToolKind::PosixShell));
        assert_eq!(claude.tool_kind("copilot", "Bash"), Some(ToolKind::SystemShell));
    }

    #[test]
    fn sample_events_have_a_known_name() {
        for integration in &INTEGRATIONS {
            let event = integration.sample_event("/work");
            let name = event.pointer(integration.fields.event[0]).and_then(Value::as_str);

            assert!(name.and_then(|name| integration.event_kind(name)).is_some(), "{event}");
        }
    }
}
