//! A process with the name of a coding agent, which calls the hooks for as long as it lives.

use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdout, Stdio};

use agentcoord_system::quote::shell_quote;
use serde_json::{Value, json};

use crate::support::conversation::{refused, told};
use crate::support::scene::{Scene, is_refused};
use crate::support::terminal::Running;

pub(super) struct Program<'a> {
    scene: &'a Scene,
    process: Running,
    replies: BufReader<ChildStdout>,
    host: &'static str,
    pub(super) session: String,
    pub(super) subagent: Option<String>,
}

impl<'a> Program<'a> {
    pub(super) fn claude(scene: &'a Scene, session: &str) -> Self {
        Self::start(scene, "claude", "claude-code", session)
    }

    pub(super) fn codex_daemon(scene: &'a Scene, session: &str) -> Self {
        Self::start(scene, "codex", "codex", session)
    }

    fn start(scene: &'a Scene, name: &str, host: &'static str, session: &str) -> Self {
        let path = scene.path(".git").join(name);
        if !path.exists() {
            std::os::unix::fs::symlink("/bin/sh", &path).unwrap();
        }
        let mut command = scene.terminal.clone().with_binary_on_path().program(path);
        command.args(["-s", "--", "--managed-daemon"]).env("TMUX_PANE", "%77");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

        let mut program = Self {
            scene,
            replies: BufReader::new(child.stdout.take().unwrap()),
            process: Running(child),
            host,
            session: session.to_owned(),
            subagent: None,
        };
        program.fire("SessionStart");
        program
    }

    pub(super) fn send(&mut self, name: &str, mut event: Value) -> Value {
        event["hook_event_name"] = json!(name);
        event["session_id"] = json!(self.session);
        event["agent_id"] = json!(self.subagent);
        event["cwd"] = json!(self.scene.path("."));

        let call = format!(
            "printf %s {} | agentcoord hook {}",
            shell_quote(&event.to_string()),
            self.host
        );
        writeln!(
            self.process.child().stdin.as_mut().unwrap(),
            r"{call} | tr -d '\n'; echo"
        )
        .unwrap();
        let mut line = String::new();
        self.replies.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap_or_default()
    }

    pub(super) fn fire(&mut self, name: &str) -> Value {
        self.send(name, json!({}))
    }

    /// Runs a command unless it's refused. Either way, returns what the hook said beforehand.
    pub(super) fn run(&mut self, command: &str) -> Result<String, String> {
        self.use_tool(
            &json!({"tool_name": "Bash", "tool_input": {"command": command}}),
            command,
        )
    }

    pub(super) fn append(&mut self, file: &str, line: &str) -> Result<String, String> {
        let call = json!({"tool_name": "Edit", "tool_input": {"file_path": self.scene.path(file)}});
        self.use_tool(&call, &format!("echo {line} >> {file}"))
    }

    fn use_tool(&mut self, call: &Value, command: &str) -> Result<String, String> {
        let response = self.send("PreToolUse", call.clone());
        if is_refused(&response) {
            return Err(refused(&response).to_owned());
        }
        self.scene.terminal.run_program("sh", &["-c", command]).expect_success();
        self.send("PostToolUse", call.clone());
        Ok(told(&response).to_owned())
    }

    /// Ends the process, without any event.
    pub(super) fn exit(&mut self) {
        drop(self.process.child().stdin.take());
        self.process.wait();
    }

    /// Does what `/clear` does.
    pub(super) fn clear(&mut self, session: &str) {
        self.fire("SessionEnd");
        session.clone_into(&mut self.session);
        self.fire("SessionStart");
    }
}

/// Returns a command whose inline script adds a line to a file.
pub(super) fn script(file: &str, line: &str) -> String {
    format!("perl - <<'EOF'\nopen F, '>>', '{file}';\nprint F \"{line}\\n\";\nEOF")
}
