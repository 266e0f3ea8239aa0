//! Writes the command with which a person can talk to a task's agent themselves.

use std::path::PathBuf;

use agentcoord::core::task::Task;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_system::quote::shell_quote;

/// A coding agent's conversation.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) program: &'static str,
    pub(super) id: String,
    /// The worktree that it was in.
    pub(super) dir: PathBuf,
}

impl Session {
    /// A worktree is reused or removed once its task has left it, so the session then opens in the current directory.
    pub(super) fn write_command(&self, task: &Task) -> Option<String> {
        let id = &self.id;
        // The ID comes from an agent's output, and a person will paste it into a shell.
        if id.starts_with('-') || !id.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
            return None;
        }

        let state = TaskState::of(task);
        let is_in_worktree = state == TaskState::Active && self.dir.exists();
        let command = match self.program {
            // These open a copy, so the run can still resume the original.
            "claude" => format!("claude --resume {id} --fork-session"),
            // It refuses to open a copy in another directory.
            "codex" if is_in_worktree => format!("codex fork {id} --cd ."),
            // It only looks up IDs among the sessions of the current directory.
            "gemini" => format!("gemini --session-file ~/.gemini/tmp/*/chats/session-*-{id:.8}.jsonl"),
            // The others move the original, so a run that resumed it would work in the person's checkout.
            _ if state != TaskState::Done => return None,
            "codex" => format!("codex resume {id} --cd ."),
            "copilot" => format!("copilot --resume={id} -C ."),
            "opencode" => format!("opencode export {id} | opencode import /dev/stdin && opencode --session {id}"),
            _ => return None,
        };

        Some(if is_in_worktree {
            format!("cd {} && {command}", shell_quote(&self.dir.to_string_lossy()))
        } else {
            command
        })
    }
}
