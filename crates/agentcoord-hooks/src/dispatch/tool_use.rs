//! Handles the events before and after a tool runs, and the permission prompt in between.

use agentcoord::backend::Store;
use agentcoord::core::lock::Lock;
use agentcoord::core::redact;
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::{Outcome, Refusal};
use agentcoord::settings::HookMode;

use super::event_handler::EventHandler;
use crate::briefing::landings::announce_landings;
use crate::briefing::messages::Urgency;
use crate::briefing::reinstall::announce_reinstalls;
use crate::build_slot::{release_build_slot, wait_for_build_slot};
use crate::context::agent::Agent;
use crate::context::error::{HookError, Result};
use crate::context::outcomes::record_outcome;
use crate::context::status::{describe_change, mark_agent_busy, send_heartbeat, set_activity, summarize_tool_call};
use crate::event::change::Change;
use crate::guard::Rejection;
use crate::guard::command_changes::{CommandChanges, record_locked_files};
use crate::guard::discarding::Losses;
use crate::guard::git_ownership::{check_git_ownership, record_git_ownership};
use crate::guard::left_behind::follow_workspace;
use crate::guard::lock_check::{find_unchecked_commits, restore_lock_check};
use crate::guard::locking::LockOutcome;
use crate::guard::refused_files::announce_freed_files;
use crate::guard::renewal::{Renewal, renew_locks};
use crate::guard::tree_wide::{check_tree_wide, warn_of_doubt};
use crate::guard::trial_merge::start_trial_merges;
use crate::integrations::{EventKind, Reply};
use crate::permission::prompt::{approval_wait, request_permission};
use crate::permission::request::build_approval_request;
use crate::state::commands::FinishedCall;

impl EventHandler {
    /// Locks the files that the tool is about to change, or refuses to let it run.
    pub(super) async fn on_pre_tool_use(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let settings = self.settings();
        let command = self.event.change.as_shell();
        let is_warn_mode = settings.hook_mode() == HookMode::Warn;

        self.resume_turn(&agent).await?;
        if self.event.change == Change::UnknownFiles {
            return Err(HookError::UnknownFiles);
        }
        let locker = self.locker(&agent);
        let left_behind = follow_workspace(&locker, &self.changes.commits).await?;
        if command.is_some() {
            self.running_commands(&agent).record_start();
            record_locked_files(&agent.store().await?, &settings.root, &self.state).await?;
        }

        let unchecked_commits = find_unchecked_commits(&self.changes.commits);

        // Files that have been committed, or whose holder has died, are no reason to refuse a command like `git switch`.
        if self.changes.has_tree_wide_command() || !unchecked_commits.is_empty() {
            agent.evict_dead_agents().await?;
            self.committed_locks(&agent).release_all().await?;
        }

        // These checks come before any lock is taken, so that a refused command holds nothing.
        let mut warnings = Vec::new();
        let losses = Losses::find(&agent, self.checkouts(), &self.changes.discards, &mut warnings).await?;
        let objections = [
            left_behind,
            match (
                check_tree_wide(&agent, self.checkouts(), &mut warnings).await?,
                losses.to_objection(&agent),
            ) {
                (Some(locked), Some(_)) => Some(locked.with_advice(agent.audience.advise_on_discarding())),
                (locked, erased) => locked.or(erased),
            },
            check_git_ownership(&agent, &self.changes, &settings.state_dir).await?,
            restore_lock_check(&agent, self.checkouts(), &unchecked_commits).await?,
        ];
        for objection in objections.into_iter().flatten() {
            if !is_warn_mode {
                return Ok(self.refuse(&agent, objection.into_rejection()));
            }
            warnings.push(objection.to_warning());
        }
        if let Some(doubt) = self.changes.doubt {
            warnings.extend(warn_of_doubt(&agent, self.checkouts(), doubt).await?);
        }

        let outcome = locker.lock_changed_files(is_warn_mode, &mut warnings).await?;
        match (outcome, command) {
            (LockOutcome::Refused(rejection), _) => return Ok(self.refuse(&agent, rejection)),
            (_, Some(shell)) => mark_agent_busy(&agent, &shell.command).await?,
            (LockOutcome::NothingLocked, None) => send_heartbeat(&agent).await?,
            // Taking a lock already counts as progress.
            (LockOutcome::Locked, None) => {}
        }

        // This comes last, so that a refused tool call costs no snapshot.
        match self.saving(Some(&agent)).begin(&losses) {
            Ok(notes) => warnings.extend(notes),
            Err(rejection) if is_warn_mode => warnings.push(rejection.message),
            Err(rejection) => return Ok(self.refuse(&agent, rejection)),
        }
        self.authorship(&agent).begin();
        self.authorship(&agent).begin_scripts(self.checkouts()).await?;

        let home = self.event.home_root.as_ref();
        if self.changes.checkouts.keys().any(|root| Some(root) != home) {
            agent.file.update(|session| session.has_worked_elsewhere = true);
        }
        Ok(Reply::from_lines(&warnings))
    }

    /// Takes the event's snapshot if a failure has prevented that. The tool still runs, or has run.
    pub(crate) fn save_without_backend(&self) {
        if self.user_notes.get().is_some() {
            return;
        }

        // The user gets the notes. The model has just been told that its edits aren't protected.
        match self.event.kind {
            EventKind::PreToolUse => drop(self.saving(None).begin(&Losses::default())),
            EventKind::PostToolUse => drop(self.saving(None).finish(None)),
            _ => {}
        }
    }

    /// Refuses the tool call because of another agent's work. Every guard's refusal passes through here, so that all of
    /// them are recorded.
    fn refuse(&self, agent: &Agent, rejection: Rejection) -> Reply {
        if let Some(cause) = rejection.cause {
            let shell = self.event.change.as_shell();
            let command = shell.map(|shell| redact::command(&shell.command).to_string());
            self.refusal
                .get_or_init(|| (agent.clone(), Refusal { command, ..cause }));
        }
        Reply::BlockTool(rejection.message)
    }

    /// Adds the refusal, if there was one, to the event log. Call this once the reply is safe.
    pub(crate) async fn record_refusal(&self) {
        if let Some((agent, refusal)) = self.refusal.get() {
            record_outcome(agent, Outcome::Refused(refusal.clone())).await;
        }
    }

    /// Makes the heavy part of a command that's about to run wait for a build slot.
    pub(crate) async fn on_heavy_command(&self, command: String) -> Result<Reply> {
        let Some((executable, shell)) = self.options.executable.as_ref().zip(self.event.change.as_shell()) else {
            return Ok(Reply::Silence);
        };
        let agent = self.identify_agent().await?;

        wait_for_build_slot(&agent, self.settings(), executable, &shell.command, command).await
    }

    /// Cleans up after a command that won't run, since no further event will mention it.
    pub(crate) async fn on_command_refused(&self) -> Result<()> {
        let agent = self.identify_agent().await?;
        self.authorship(&agent).finish();
        self.saving(Some(&agent)).cancel();
        self.running_commands(&agent).finish_tool_call().await.map(drop)
    }

    pub(super) async fn on_permission_request(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let root = &self.settings().root;

        self.resume_turn(&agent).await?;
        if let Some(call) = &self.event.permission_request
            && let Some(wait) = approval_wait(&self.event, self.settings())
        {
            let cancellation = (self.options.watch_for_cancellation)().map_err(HookError::Cancellation)?;
            let request = build_approval_request(call, describe_change(&self.event, root), &self.event.cwd);
            return request_permission(&agent, &self.event, &self.state, request, wait, cancellation).await;
        }

        // The user may be looking at another terminal, so show the question in the agent's status.
        self.state.update(|state| state.is_asking_user = true);
        let subject = summarize_tool_call(&self.event, root);
        set_activity(&agent, Activity::Asking(&subject)).await?;
        Ok(Reply::Silence)
    }

    /// Renews the agent's locks, records what the tool did, and tells the model what has happened in the meantime.
    pub(super) async fn on_post_tool_use(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let running = self.running_commands(&agent);
        let saving = self.saving(Some(&agent));
        let dropped_commit = running.describe_dropped_commit(&self.settings().state_dir);
        let losses = saving.finish(dropped_commit.as_deref());

        self.clear_answered_question(&agent).await?;
        running.record_background_work();
        let call = running.finish_tool_call().await?;
        let changed = self.authorship(&agent).finish();
        self.locker(&agent).lock_new_directories(&changed).await?;
        let scripted = self.authorship(&agent).finish_scripts(self.checkouts()).await?;
        self.locker(&agent)
            .lock_after_change(&self.settings().root, &scripted)
            .await?;

        let store = agent.store().await?;
        let locks = agent.held_locks(&store).await?;
        self.renew_locks_or_send_heartbeat(&agent, &locks, &call).await?;

        self.follow_up_on_changed_files(&agent)?;
        let unchecked_since = running.take_unchecked_command_time(&call);
        self.record_git_activity(&agent, &call, unchecked_since);
        release_build_slot(&self.event, self.settings());

        let mut lines = saving.announce(&agent, &losses).await;
        lines.extend(dropped_commit);
        if let Some(since) = unchecked_since {
            lines.extend(self.account_for_command_changes(&agent, &store, since).await?);
        }
        // By now the agent's own commands are accounted for, so any other change came from someone else.
        lines.extend(self.foreign_changes(&agent).report(&locks)?);

        if running.may_have_committed(&call) {
            self.committed_locks(&agent).release_all().await?;
            self.authorship(&agent).tidy_up(true);
        }

        lines.extend(announce_freed_files(&agent, &self.state, self.checkouts()).await?);
        lines.extend(self.deliver_news(&agent, Urgency::Notice).await?);
        lines.extend(announce_landings(&agent, &self.event, &self.invocation));
        lines.extend(announce_reinstalls(&agent, self.checkouts()));
        Ok(Reply::from_lines(&lines))
    }

    /// Takes a permission prompt out of the agent's status. No event reports the user's answer, but the tool has run,
    /// so there was one.
    async fn clear_answered_question(&self, agent: &Agent) -> Result<()> {
        let was_asking = self.state.update(|state| std::mem::take(&mut state.is_asking_user));
        if was_asking {
            set_activity(agent, Activity::Working).await?;
        }
        Ok(())
    }

    /// Renews the agent's locks if that's due, and makes sure that the backend sees some progress either way.
    async fn renew_locks_or_send_heartbeat(&self, agent: &Agent, locks: &[Lock], call: &FinishedCall) -> Result<()> {
        let renewal = renew_locks(agent, locks).await?;

        // Renewing a lock and finishing the last command already count as progress.
        let has_finished_last_command = self.event.change.as_shell().is_some() && !call.is_waiting;
        if renewal == Renewal::NotDue && !has_finished_last_command {
            send_heartbeat(agent).await?;
        }
        Ok(())
    }

    /// Records how the tool has left its files, and starts trying to merge them with other checkouts.
    fn follow_up_on_changed_files(&self, agent: &Agent) -> Result<()> {
        let state_dir = &self.settings().state_dir;
        let foreign_changes = self.foreign_changes(agent);

        for (root, changes) in &self.changes.checkouts {
            foreign_changes.record_finished_changes(root, &changes.paths)?;
            start_trial_merges(state_dir, root, &changes.paths, self.options.executable.as_deref());
        }
        Ok(())
    }

    /// Records whose commits, stash entries and open git operations a command has left behind.
    fn record_git_activity(&self, agent: &Agent, call: &FinishedCall, unchecked_since: Option<u64>) {
        let state_dir = &self.settings().state_dir;

        self.running_commands(agent).credit_commits(call, state_dir);
        if let Some(shell) = self.event.change.as_shell()
            && let Some(since) = unchecked_since
        {
            record_git_ownership(agent, state_dir, &shell.command, &self.event.tool_dir(), since);
        }
    }

    /// Looks for files that have changed while the agent's commands ran. It records the agent as the author of its own
    /// files, and returns any warnings for the model.
    async fn account_for_command_changes(&self, agent: &Agent, store: &Store, since: u64) -> Result<Vec<String>> {
        let changes = CommandChanges {
            agent,
            state: &self.state,
            checkouts: self.checkouts(),
        };
        let findings = changes.report(store, since).await?;

        self.authorship(agent).adopt(&findings.own_files);
        Ok(findings.warnings)
    }
}
