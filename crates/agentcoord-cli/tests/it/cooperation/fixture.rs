//! A Claude Code session with its shell and its MCP server.

use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdout, Stdio};

use serde_json::{Value, json};

use crate::support::conversation::{Conversation, PLACE, told};
use crate::support::scene::Scene;
use crate::support::terminal::{Running, Terminal};

/// The hooks that an earlier release installed for Claude Code.
pub(super) const RELEASED_HOOKS: &str = include_str!("hooks-5c292506.json");

/// Starts a session in the main checkout, and gives it a prompt.
pub(super) fn start_claude(scene: &Scene, session: &'static str) -> Conversation {
    let claude = scene.agent("claude-code", session, ".");
    prompt(&claude, "Work");
    claude
}

pub(super) fn prompt(agent: &Conversation, text: &str) -> String {
    told(&agent.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": text}))).to_owned()
}

/// Returns what the model sees after a tool that changes nothing.
pub(super) fn read_a_file(agent: &Conversation) -> String {
    told(&agent.tool("PostToolUse", "Read", json!({}))).to_owned()
}

pub(super) fn shell_of(agent: &Conversation) -> Terminal {
    agent.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", agent.session)
}

/// Sends a message, and returns the notes for its author.
pub(super) fn post(author: &Terminal, recipient: &str, text: &str) -> String {
    let output = author.run(&["board", "post", "Note", text, "--to", recipient]);
    assert_eq!(output.exit, 0, "{}", output.text());
    output.text()
}

/// Returns the approval's ID, and the output that the agent sees.
pub(super) fn request_approval(agent: &Conversation) -> (String, String) {
    let output = shell_of(agent).run(&["approvals", "request", "deploy", "Ship it"]);
    (output.stdout.split(' ').next().unwrap().to_owned(), output.text())
}

#[track_caller]
pub(super) fn assert_says(text: &str, words: &str) {
    assert!(text.contains(words), "`{words}` isn't in: {text}");
}

/// An MCP server on stdio.
pub(super) struct Server {
    process: Running,
    replies: BufReader<ChildStdout>,
    calls: u32,
    /// Its instructions and its list of tools.
    pub(super) introduction: String,
}

impl Server {
    pub(super) fn start(agent: &Conversation) -> Self {
        let mut command = shell_of(agent).command(&["-C", ".", "mcp"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut server = Self {
            replies: BufReader::new(child.stdout.take().unwrap()),
            process: Running(child),
            calls: 0,
            introduction: String::new(),
        };

        let client = json!({"name": "claude-code", "version": "2"});
        let hello = json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client});
        let instructions = server.ask("initialize", &hello);
        server.send(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
        server.introduction = format!("{instructions}{}", server.ask("tools/list", &json!({})));
        server
    }

    /// Makes a call that the hooks have seen coming.
    pub(super) fn call_as(&mut self, agent: &Conversation, tool: &str, arguments: &Value) -> Result<String, String> {
        agent.answer(json!({
            "hook_event_name": "PreToolUse", "cwd": PLACE, "tool_use_id": self.calls.to_string(),
            "tool_name": format!("mcp__agentcoord__{tool}"), "tool_input": arguments,
        }));
        self.call(tool, arguments)
    }

    pub(super) fn call(&mut self, tool: &str, arguments: &Value) -> Result<String, String> {
        let meta = json!({"claudecode/toolUseId": self.calls.to_string()});
        self.calls += 1;

        let result = self.ask(
            "tools/call",
            &json!({"name": tool, "arguments": arguments, "_meta": meta}),
        );
        let text = result["content"][0]["text"].as_str().unwrap().to_owned();
        if result["isError"] == true { Err(text) } else { Ok(text) }
    }

    fn ask(&mut self, method: &str, params: &Value) -> Value {
        self.send(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}));

        let mut line = String::new();
        self.replies.read_line(&mut line).unwrap();
        serde_json::from_str::<Value>(&line).unwrap()["result"].take()
    }

    fn send(&mut self, message: &Value) {
        writeln!(self.process.child().stdin.as_mut().unwrap(), "{message}").unwrap();
    }
}
