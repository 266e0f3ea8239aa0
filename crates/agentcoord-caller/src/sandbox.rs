//! Explains why a command fails in a coding agent's sandbox.

use agentcoord::Error;
use agentcoord_system::files::check_writable;

use crate::error::CallerError;
use crate::invocation::Invocation;

impl Invocation {
    /// Replaces the usual advice for a state directory that can't be written, which is to choose another. An agent that
    /// did so would be alone in a new workspace, where every file is free.
    pub(crate) fn explain_sandbox(&self, error: CallerError) -> CallerError {
        let CallerError::Backend(Error::Invalid { field: "state-dir", .. }) = &error else {
            return error;
        };
        if !self.is_in_sandbox() {
            return error;
        }

        let advice = if self.is_in_team() {
            "you don't need `agentcoord` for your task, so carry on without it"
        } else {
            "use AgentCoord's MCP tools instead, or ask to run the command outside the sandbox"
        };
        let allowed = format!("a writable directory, but this command seems to run in a sandbox; {advice}");
        Error::invalid("state-dir", self.settings().state_dir.display().to_string(), allowed).into()
    }

    /// Whether a coding agent's own command can't write to the state directory.
    fn is_in_sandbox(&self) -> bool {
        // Hooks and the MCP server run outside the sandbox, so they have another problem.
        if self.is_hook() || self.is_mcp_call() || self.conversation().is_none() {
            return false;
        }

        let nearest = self.settings().state_dir.ancestors().find(|path| path.exists());
        nearest.is_some_and(|dir| dir.is_dir() && check_writable(dir).is_err())
    }
}
