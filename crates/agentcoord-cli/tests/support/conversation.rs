//! A coding agent's conversation, as its hooks see it.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::terminal::{Repository, Said, Terminal, hook};

/// A coding agent's conversation in a checkout.
#[derive(Clone)]
pub(crate) struct Conversation {
    pub(crate) terminal: Terminal,
    pub(crate) root: PathBuf,
    pub(crate) program: &'static str,
    pub(crate) session: &'static str,
    pub(crate) subagent: Option<&'static str>,
}

impl Conversation {
    pub(crate) fn new(repository: &Repository, program: &'static str, session: &'static str) -> Self {
        std::fs::write(repository.root().join("src/a.rs"), "fn a() {}\n").unwrap();

        Self {
            terminal: repository.terminal(),
            root: repository.root(),
            program,
            session,
            subagent: None,
        }
    }

    pub(crate) fn subagent(&self, id: &'static str) -> Self {
        Self {
            subagent: Some(id),
            ..self.clone()
        }
    }

    /// Calls the hook with a recorded event, as if this conversation had sent it.
    pub(crate) fn said(&self, event: &str) -> Said {
        let mut event = recorded(event);
        for field in ["session_id", "sessionId"] {
            if event.get(field).is_some() {
                event[field] = json!(self.session);
            }
        }
        self.send(event)
    }

    pub(crate) fn send(&self, mut event: Value) -> Said {
        if let Some(id) = self.subagent {
            event["agent_id"] = json!(id);
            event["agent_type"] = json!("explore");
        }
        let text = event.to_string().replace(PLACE, self.root.to_str().unwrap());
        hook(&self.terminal, &["hook", self.program], text.as_bytes())
    }

    /// Sends an event and returns the hook's response, or null if it printed nothing.
    pub(crate) fn answer(&self, mut event: Value) -> Value {
        event["session_id"] = json!(self.session);
        let output = self.send(event);
        assert_eq!((output.exit, output.stderr.as_str()), (0, ""));

        if output.stdout.is_empty() {
            Value::Null
        } else {
            serde_json::from_str(&output.stdout).unwrap()
        }
    }

    pub(crate) fn fire(&self, event: &str) -> Value {
        self.answer(json!({"hook_event_name": event, "cwd": PLACE}))
    }

    pub(crate) fn tool(&self, event: &str, tool: &str, input: Value) -> Value {
        self.answer(json!({"hook_event_name": event, "cwd": PLACE, "tool_name": tool, "tool_input": input}))
    }

    pub(crate) fn edit(&self, file: &str) -> Value {
        self.tool("PreToolUse", "Edit", json!({"file_path": format!("{PLACE}/{file}")}))
    }

    pub(crate) fn edited(&self, file: &str) -> Value {
        self.tool("PostToolUse", "Edit", json!({"file_path": format!("{PLACE}/{file}")}))
    }

    /// Writes a file, calling the hooks before and after.
    pub(crate) fn write(&self, file: &str, text: &str) {
        assert_eq!(self.edit(file), Value::Null, "the edit of {file} is allowed");
        std::fs::write(self.root.join(file), text).unwrap();
        self.edited(file);
    }

    /// Runs a shell command between its two events, and returns the response to the second.
    pub(crate) fn run(&self, command: &str) -> Value {
        self.shell("PreToolUse", command);
        let status = self
            .terminal
            .program("sh")
            .args(["-c", command])
            .current_dir(&self.root)
            .status();
        assert!(status.unwrap().success(), "{command}");

        self.shell("PostToolUse", command)
    }

    pub(crate) fn shell(&self, event: &str, command: &str) -> Value {
        self.tool(event, "Bash", json!({"command": command}))
    }

    /// Returns its agent's name.
    pub(crate) fn name(&self) -> String {
        let shell = self.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", self.session);
        shell.data(&["me"])["name"].as_str().unwrap().to_owned()
    }
}

/// Returns the text that the model reads.
pub(crate) fn told(response: &Value) -> &str {
    response["hookSpecificOutput"]["additionalContext"]
        .as_str()
        .unwrap_or_default()
}

/// Returns the reason why a tool call was denied.
pub(crate) fn refused(response: &Value) -> &str {
    let output = &response["hookSpecificOutput"];
    assert_eq!(output["permissionDecision"], "deny", "{response}");
    output["permissionDecisionReason"].as_str().unwrap()
}

/// The working directory in the recorded events.
pub(crate) const PLACE: &str = "/w/shop";

/// Returns a recorded event.
pub(crate) fn recorded(name: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/events")
        .join(name)
        .with_extension("json");
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

pub(crate) fn start_two_agents(repository: &Repository) -> [Conversation; 2] {
    ["one", "two"].map(|session| {
        let mut agent = Conversation::new(repository, "claude-code", session);
        agent.terminal = agent.terminal.variable("AGENTCOORD_BACKEND", "");
        agent
    })
}
