//! Clears away what a turn leaves in a worktree besides its work, before that's committed or another task moves in.

use std::time::Duration;

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::internal::process::{Liveness, ends_within, identify, is_alive};
use agentcoord_caller::variables::TASK_ID;
use agentcoord_git::{Checkout, CommitId};
use agentcoord_system::processes::list_detached;
use agentcoord_system::signals::{Signal, send, send_to_group};

use super::Job;
use super::branch::Branch;
use crate::error::Result;
use crate::team::prompt::ATTACHMENTS_DIR;

const MAX_EXIT_TIME: Duration = Duration::from_secs(10);

impl Job<'_> {
    pub(super) fn clear_leftovers(&mut self, target: &CommitId) -> Result<()> {
        self.undo_setup_edits()?;
        let root = &self.worktree.root;

        // A server that has left its agent's process group would keep its port, and write into the next task's files.
        for process in list_detached(root, TASK_ID).into_iter().filter_map(identify) {
            send(process.pid, Signal::KILL);
            let has_ended = ends_within(&process, MAX_EXIT_TIME);
            tracing::info!(
                has_ended,
                "killed process {}, which an agent had left running",
                process.pid
            );
        }
        // Most prompts have none.
        drop(std::fs::remove_dir_all(root.join(ATTACHMENTS_DIR)));

        // Subagents create worktrees, and so does an agent that compares its work with another commit.
        let roots = agentcoord_git::checkout_roots(&self.worktree.common_dir).into_iter();
        for nested in roots.filter(|nested| nested.starts_with(root) && nested != root) {
            if let Some(worktree) = &Checkout::open(&nested) {
                let branch = Branch {
                    worktree,
                    ..self.branch(target)
                };
                branch.keep_copy_unless_part_of(&self.worktree.git.resolve_head()?)?;
            }
            self.run.pool.remove_nested(&nested);
        }
        Ok(())
    }

    /// An agent's process group dies with its runner, unless the process that sees to that was killed too.
    pub(super) fn kill_agent(agent: &ProcessIdentity) {
        if is_alive(agent) == Liveness::Alive {
            send_to_group(agent.pid, Signal::KILL);
            let has_ended = ends_within(agent, MAX_EXIT_TIME);
            tracing::info!(has_ended, "killed agent {}, which had outlived its runner", agent.pid);
        }
    }
}
