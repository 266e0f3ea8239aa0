//! A checkout in which agents work through their hooks, the way Claude Code calls them.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::fixture::append;
use crate::support::terminal::{Repository, Said, Terminal, run_with_input};

const START: &str = "mkdir -p src @types
    for file in src/a src/b src/c @types/env top 'odd name'; do echo \"$file\" > \"$file\"; done
    agentcoord init --yes --host claude-code; git add --all; git commit --quiet --message start";

pub(super) struct SharedCheckout {
    repository: Repository,
    terminal: Terminal,
}

impl SharedCheckout {
    pub(super) fn new() -> Self {
        let repository = Repository::init();
        let program = std::env::var("AGENTCOORD_TEST_PROGRAM").unwrap_or(env!("CARGO_BIN_EXE_agentcoord").to_owned());
        let bin = Path::new(&program).parent().unwrap();
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let terminal = repository.terminal().variable("PATH", &path);

        let checkout = Self { repository, terminal };
        checkout.sh(START);
        checkout
    }

    pub(super) fn root(&self) -> PathBuf {
        self.repository.root()
    }

    /// Runs a script as a person, and returns its output.
    #[track_caller]
    pub(super) fn sh(&self, script: &str) -> String {
        let said = run(&self.terminal, &format!("set -e; {script}"), "");
        assert_eq!(said.exit, 0, "{script}: {}", said.stderr);
        said.stdout.trim_end().to_owned()
    }

    /// Adds to the pre-commit hook, below our own lines.
    pub(super) fn add_hook(&self, script: &str) {
        let hook = self.root().join(".git/hooks/pre-commit");
        let text = std::fs::read_to_string(&hook).unwrap();
        std::fs::write(hook, format!("{text}{script}\n")).unwrap();
    }

    pub(super) fn agent(&self, session: &'static str) -> Agent {
        let terminal = self.terminal.clone().variable("CLAUDECODE", "1");
        Agent {
            terminal: terminal.variable("CLAUDE_CODE_SESSION_ID", session),
            session,
            dir: self.root(),
            subagent: None,
        }
    }

    /// Lists what the last commit has changed, as in `A new, D old`.
    pub(super) fn last_commit(&self) -> String {
        let changes = self.sh("git -c core.quotePath=false show --format= --name-status --no-renames");
        changes.replace('\t', " ").replace('\n', ", ")
    }

    pub(super) fn status(&self) -> String {
        self.sh("git status --short").replace('\n', ", ")
    }
}

#[derive(Clone)]
pub(super) struct Agent {
    terminal: Terminal,
    session: &'static str,
    dir: PathBuf,
    subagent: Option<&'static str>,
}

impl Agent {
    pub(super) fn in_dir(&self, dir: &str) -> Self {
        Self {
            terminal: self.terminal.clone().directory(self.dir.join(dir)),
            dir: self.dir.join(dir),
            ..self.clone()
        }
    }

    pub(super) fn subagent(&self, id: &'static str) -> Self {
        Self {
            subagent: Some(id),
            ..self.clone()
        }
    }

    pub(super) fn fire(&self, event: &str) {
        self.send(event, json!({}));
    }

    /// Ends its session, which releases its locks, and resumes it.
    pub(super) fn pause(&self) {
        for event in ["Stop", "SessionEnd", "SessionStart", "UserPromptSubmit"] {
            self.fire(event);
        }
    }

    /// Announces an edit. Returns the reason if that's refused.
    pub(super) fn begin_edit(&self, file: &str) -> Result<(), String> {
        self.use_tool("PreToolUse", "Write", json!({"file_path": self.dir.join(file)}))
    }

    /// Adds a line to a file with the editing tool.
    pub(super) fn try_edit(&self, file: &str, line: &str) -> Result<(), String> {
        self.begin_edit(file)?;
        append(&self.dir.join(file), line);
        self.use_tool("PostToolUse", "Write", json!({"file_path": self.dir.join(file)}))
    }

    #[track_caller]
    pub(super) fn edit(&self, file: &str) {
        self.try_edit(file, self.session).unwrap();
    }

    pub(super) fn announce_command(&self, event: &str, command: &str) -> Result<(), String> {
        self.use_tool(event, "Bash", json!({"command": command}))
    }

    /// Runs a command without telling the hooks.
    pub(super) fn run_unseen(&self, command: &str) -> Said {
        run(&self.terminal, command, "")
    }

    pub(super) fn try_shell(&self, command: &str) -> Result<Said, String> {
        self.announce_command("PreToolUse", command)?;
        let said = self.run_unseen(command);
        self.announce_command("PostToolUse", command)?;
        Ok(said)
    }

    /// Runs a command with the shell tool, asserts its exit code, and returns all its output.
    #[track_caller]
    pub(super) fn shell(&self, exit: i32, command: &str) -> String {
        let said = self.try_shell(command).unwrap();
        let output = said.text();
        assert_eq!(said.exit, exit, "{command}: {output}");
        output
    }

    #[track_caller]
    pub(super) fn commit(&self) -> String {
        self.shell(0, "agentcoord commit -m work")
    }

    pub(super) fn name(&self) -> String {
        self.terminal.data(&["me"])["name"].as_str().unwrap().to_owned()
    }

    fn use_tool(&self, event: &str, tool: &str, input: Value) -> Result<(), String> {
        let id = input.to_string();
        let answer = self.send(
            event,
            json!({"tool_name": tool, "tool_input": input, "tool_use_id": id}),
        );

        match answer["hookSpecificOutput"]["permissionDecisionReason"].as_str() {
            Some(reason) => Err(reason.to_owned()),
            None => Ok(()),
        }
    }

    fn send(&self, name: &str, mut event: Value) -> Value {
        event["hook_event_name"] = json!(name);
        event["session_id"] = json!(self.session);
        event["cwd"] = json!(self.dir);
        if let Some(id) = self.subagent {
            (event["agent_id"], event["agent_type"]) = (json!(id), json!("helper"));
        }

        let said = run(&self.terminal, "exec agentcoord hook claude-code", &event.to_string());
        serde_json::from_str(&said.stdout).unwrap_or_default()
    }
}

fn run(terminal: &Terminal, script: &str, input: &str) -> Said {
    run_with_input(terminal.program("bash").args(["-c", script]), input.as_bytes())
}
