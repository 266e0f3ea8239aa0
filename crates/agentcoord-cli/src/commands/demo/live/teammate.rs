//! A scripted agent. It does what a coding agent would: runs commands, and calls its hooks around each edit.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tokio::process::Command;

use crate::commands::demo::sandbox::Sandbox;
use crate::commands::demo::team::failed;
use crate::error::CliError;
use crate::exit::Exit;

pub(super) struct Teammate<'a> {
    sandbox: &'a Sandbox,
    name: &'static str,
    checkout: PathBuf,
    /// The ID of the task that it has claimed.
    task: String,
}

impl<'a> Teammate<'a> {
    /// Registers an agent in the main checkout, and claims a task for it.
    pub(super) async fn register(sandbox: &'a Sandbox, name: &'static str, task: &str) -> Result<Self, CliError> {
        let mut teammate = Self {
            sandbox,
            name,
            checkout: sandbox.repository(),
            task: String::new(),
        };

        // A hook would register it too, but would tie it to any real coding agent that the demo is running under.
        // Evicting it in the dashboard would then kill that process.
        teammate.run(&["agents", "register"]).await?;
        teammate.claim(task).await?;
        Ok(teammate)
    }

    pub(super) async fn claim(&mut self, task: &str) -> Result<(), CliError> {
        self.run(&["tasks", "claim", task]).await?;
        task.clone_into(&mut self.task);
        Ok(())
    }

    /// Runs an `agentcoord` command that should succeed, and returns its output.
    pub(super) async fn run(&self, args: &[&str]) -> Result<String, CliError> {
        self.run_expecting(Exit::Done, args).await
    }

    pub(super) async fn run_expecting(&self, exit: Exit, args: &[&str]) -> Result<String, CliError> {
        self.sandbox.run(self.agentcoord(args), exit.code()).await
    }

    /// Runs an `agentcoord` command, and returns its JSON data whatever the exit code is.
    pub(super) async fn query(&self, args: &[&str]) -> Result<Value, CliError> {
        let mut command = self.agentcoord(args);
        command.arg("--json");
        let output = self.sandbox.run_with_input(command, "").await?;

        match serde_json::from_slice::<Value>(&output.stdout) {
            Ok(mut envelope) => Ok(envelope["data"].take()),
            Err(_) => Err(failed(String::from_utf8_lossy(&output.stderr).trim())),
        }
    }

    pub(super) async fn shell(&self, line: &str) -> Result<String, CliError> {
        let mut command = self.sandbox.shell(&self.checkout, line);
        command.env("GIT_AUTHOR_NAME", self.name);
        self.sandbox.run(command, 0).await
    }

    /// Adds a paragraph to the end of a file.
    pub(super) async fn append(&self, file: &str, text: &str) -> Result<(), CliError> {
        if !self.may_edit(file).await? {
            return Err(failed(format!("{} wasn't allowed to edit {file}", self.name)));
        }

        let path = self.checkout.join(file);
        let old = std::fs::read_to_string(&path).map_err(failed)?;
        std::fs::write(&path, format!("{old}\n{text}\n")).map_err(failed)?;

        self.call_hook("PostToolUse", &path).await?;
        Ok(())
    }

    /// Asks the hook for permission to edit a file, which locks it.
    pub(super) async fn may_edit(&self, file: &str) -> Result<bool, CliError> {
        // This fails if the agent has been evicted, so the hook never gets to register it again.
        self.run(&["tasks", "progress", &self.task, "-m", &format!("Editing {file}")])
            .await?;

        let response = self.call_hook("PreToolUse", &self.checkout.join(file)).await?;
        Ok(response["hookSpecificOutput"]["permissionDecision"] != "deny")
    }

    async fn call_hook(&self, event: &str, path: &Path) -> Result<Value, CliError> {
        let event = json!({
            "hook_event_name": event,
            "session_id": self.name,
            "cwd": self.checkout.to_string_lossy(),
            "tool_name": "Edit",
            "tool_input": { "file_path": path.to_string_lossy() },
        });
        let hook = self.agentcoord(&["hook", "claude-code"]);
        let output = self.sandbox.run_with_input(hook, &event.to_string()).await?;

        if output.stdout.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&output.stdout).map_err(failed)
    }

    fn agentcoord(&self, args: &[&str]) -> Command {
        let mut command = self.sandbox.agentcoord(&self.checkout);
        command
            .args(args)
            .env("AGENTCOORD_AGENT", self.name)
            // This puts its commands in the same conversation as its hook events.
            .env("CLAUDE_CODE_SESSION_ID", self.name)
            .env("GIT_AUTHOR_NAME", self.name);
        command
    }
}
