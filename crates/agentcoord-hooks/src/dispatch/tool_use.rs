//! Handles the events before and after a tool runs, and the permission prompt in between.

use agentcoord::activity::Activity;

use crate::event::change::Change;
use crate::guard::{LockOutcome, Rejection, Renewal};
use crate::handler::EventHandler;
use crate::handler::agent::Agent;
use crate::handler::error::{HookError, Result};
use crate::integrations::Reply;

impl EventHandler {
    /// Locks the files that the tool is about to change, or refuses to let it run.
    pub(super) async fn on_pre_tool_use(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let is_command = self.event.change.as_shell().is_some();

        if self.event.change == Change::UnknownFiles {
            return Err(HookError::UnknownFiles);
        }
        if is_command {
            self.record_command_start(&agent);
            self.record_locked_files().await?;
        }

        // Files that have been committed are no reason to refuse a command such as `git switch`.
        if self
            .changes
            .checkouts
            .values()
            .any(|changes| !changes.tree_wide_commands.is_empty())
        {
            self.committed_locks().await?.release_all().await?;
        }

        // These come before any lock is taken, so that a command that they refuse holds nothing.
        let mut warnings = Vec::new();
        let objections = [self.check_tree_wide(&agent).await?, self.check_git_ownership()];
        for objection in objections.into_iter().flatten() {
            if !self.is_warn_mode() {
                return Ok(self.refuse(&agent, objection.into_rejection()));
            }
            warnings.push(objection.to_warning());
        }
        warnings.extend(self.warn_of_doubt(&agent).await?);

        let outcome = self.lock_changed_files(&agent, &mut warnings).await?;
        match outcome {
            LockOutcome::Refused(rejection) => return Ok(self.refuse(&agent, rejection)),
            _ if is_command => self.mark_agent_busy(&agent).await?,
            LockOutcome::NothingLocked => self.send_heartbeat(&agent).await?,
            // Taking a lock already counts as progress.
            LockOutcome::Locked => {}
        }
        self.begin_changes(&agent);
        Ok(Reply::from_lines(&warnings))
    }

    /// Refuses the tool call because of another agent's work. Every guard's refusal passes through here, so that all of
    /// them are recorded.
    fn refuse(&self, agent: &Agent, rejection: Rejection) -> Reply {
        if let Some(cause) = rejection.cause {
            self.note_refusal(agent.principal(), cause);
        }
        Reply::BlockTool(rejection.message)
    }

    /// Cleans up after a command that won't run, since no further event will mention it.
    pub(crate) async fn on_command_refused(&self) -> Result<()> {
        let agent = self.identify_agent().await?;
        self.finish_changes(&agent);
        self.finish_tool_call(&agent).await.map(drop)
    }

    pub(super) async fn on_permission_request(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;

        if let Some((request, wait)) = self.event.permission_request.as_ref().zip(self.approval_wait()) {
            return self.request_permission(&agent, request, wait).await;
        }

        // The user may be looking at another terminal, so show the question in the agent's status.
        self.state.update(|state| state.is_asking_user = true);
        let subject = self.summarize_tool_call();
        self.set_activity(&agent, Activity::Asking(&subject)).await?;
        Ok(Reply::Silence)
    }

    /// Renews the agent's locks, records what the tool did, and tells the model what has happened in the meantime.
    pub(super) async fn on_post_tool_use(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let command = self.event.change.as_shell();

        // No event reports the user's answer, but the tool has run, so there was one.
        if self.state.update(|state| std::mem::take(&mut state.is_asking_user)) {
            self.set_activity(&agent, Activity::Working).await?;
        }

        let call = self.finish_tool_call(&agent).await?;
        let changed = self.finish_changes(&agent);
        self.lock_new_directories(&agent, &changed).await?;

        let store = self.store().await?;
        let locks = agent.held_locks(&store).await?;
        let renewal = self.renew_locks(&agent, &locks).await?;

        // Renewing a lock and finishing the last command already count as progress.
        if renewal == Renewal::NotDue && (command.is_none() || call.is_waiting) {
            self.send_heartbeat(&agent).await?;
        }

        for (root, changes) in &self.changes.checkouts {
            self.record_finished_changes(&agent, root, &changes.paths)?;
            self.start_trial_merges(root, &changes.paths);
        }

        let unchecked_since = self.take_unchecked_command_time(&call);
        self.credit_commits(&agent, &call);
        if let Some((shell, since)) = command.zip(unchecked_since) {
            self.record_git_ownership(&agent, &shell.command, since);
        }
        self.release_build_slot();

        let mut lines = Vec::new();
        if let Some(since) = unchecked_since {
            lines.extend(self.report_changes_by_commands(&agent, &store, since).await?);
        }
        // By now the agent's own commands are accounted for, so any other change came from someone else.
        lines.extend(self.report_foreign_changes(&locks)?);

        if self.may_have_committed(&call) {
            self.committed_locks().await?.release_all().await?;
            self.tidy_up_changes(true);
        }
        lines.extend(self.announce_freed_files(&agent).await?);
        lines.extend(self.peek_urgent_messages(&agent).await?);
        lines.extend(self.announce_landings(&agent));
        lines.extend(self.announce_reinstalls(&agent));
        Ok(Reply::from_lines(&lines))
    }
}
