//! Handles the start and the end of a model's turn.

use agentcoord::core::lock::Lock;
use agentcoord::monitoring::activity::Activity;
use agentcoord::settings::Settings;

use super::event_handler::EventHandler;
use crate::briefing::landings::{announce_failed_landings, announce_landings, list_queued_tasks};
use crate::briefing::messages::Urgency;
use crate::briefing::news::{Waits, cancel_waits, reset_wakes};
use crate::briefing::reinstall::announce_reinstalls;
use crate::briefing::tasks::describe_task;
use crate::context::agent::Agent;
use crate::context::audience::Audience;
use crate::context::error::Result;
use crate::context::status::set_activity;
use crate::guard::left_behind::follow_workspace;
use crate::guard::refused_files::announce_freed_files;
use crate::integrations::Reply;
use crate::state::cleanup::sweep;
use crate::state::conversation::{StateFile, Topic};

impl EventHandler {
    pub(super) async fn on_user_prompt(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let was_idle = self.record_idleness(&agent, false);
        let mut cancelled = None;
        dismiss_waiter(&agent);
        if !self.event.is_automatic_prompt {
            reset_wakes(&agent).await;
            // If the last turn never ended, the person has interrupted it.
            cancelled = cancel_waits(&agent, if was_idle { Waits::Files } else { Waits::All });
        }
        if let Some(prompt) = &self.event.prompt {
            agent.file.update(|session| session.prompt = Some(prompt.to_string()));
        }
        set_activity(&agent, Activity::Working).await?;

        // Some coding agents don't report that the user has interrupted a turn.
        let mut lines = self.finish_turn(&agent).await;
        self.authorship(&agent).mark_turn(true);

        let locks = agent.held_locks(&agent.store().await?).await?;
        lines.extend(self.foreign_changes(&agent).report(&locks)?);

        lines.extend(cancelled);
        self.committed_locks(&agent).release_among(&locks).await?;
        lines.extend(announce_freed_files(&agent, &self.state, self.checkouts()).await?);
        lines.extend(self.deliver_news(&agent, Urgency::Low).await?);
        lines.extend(announce_landings(&agent, &self.event, &self.invocation));
        lines.extend(announce_reinstalls(&agent, self.checkouts()));
        Ok(Reply::from_lines(&lines))
    }

    /// Marks the agent as idle, unless there's something that it should deal with first.
    pub(super) async fn on_stop(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let has_background_work = self.running_commands(&agent).may_outlast_turn();
        self.finish_turn(&agent).await;
        self.authorship(&agent).mark_turn(false);
        self.authorship(&agent).tidy_up(false);
        sweep(&self.settings().state_dir);

        follow_workspace(&self.locker(&agent), &[]).await?;
        let locks = agent.held_locks(&agent.store().await?).await?;
        if has_background_work {
            self.committed_locks(&agent).release_among(&locks).await?;
        } else {
            self.committed_locks(&agent).release_clean(&locks).await?;
        }

        // Each failure is announced only once, so this can't keep a turn going forever.
        let failures = announce_failed_landings(&agent, &self.event, &self.invocation);
        if !failures.is_empty() {
            return Ok(Reply::ContinueTurn(failures));
        }

        if let Some(reply) = self.extend_turn_for_news(&agent).await? {
            return Ok(reply);
        }

        // Only our own record says whether we've reminded it. Claude Code sets `stop_hook_active` throughout a woken turn.
        if !agent.is_in_team()
            && let Some(reminder) = remind_of_unfinished_work(&agent, &locks, self.settings(), &self.state).await?
        {
            if self.event.continues_with_context() {
                return Ok(Reply::from_line(reminder));
            }
            return Ok(Reply::ContinueTurn(vec![reminder]));
        }

        self.record_idleness(&agent, true);
        set_activity(&agent, Activity::Idle).await?;
        Ok(Reply::Silence)
    }

    /// Marks the agent as idle. What we say reaches the model with its next prompt.
    pub(super) async fn on_interrupt(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        let mut lines = self.finish_turn(&agent).await;
        dismiss_waiter(&agent);

        self.record_idleness(&agent, true);
        set_activity(&agent, Activity::Idle).await?;
        lines.extend(cancel_waits(&agent, Waits::All));
        Ok(Reply::from_lines(&lines))
    }

    /// Marks an idle agent as working, so that its files are protected from a person's commit again. A turn can begin
    /// without a prompt, as when a background command ends or another hook extends the last turn.
    pub(super) async fn resume_turn(&self, agent: &Agent) -> Result<()> {
        if self.record_idleness(agent, false) {
            set_activity(agent, Activity::Working).await?;
        }
        Ok(())
    }

    /// Returns whether the agent was idle before. A subagent never is, because it ends with its turn.
    pub(super) fn record_idleness(&self, agent: &Agent, is_idle: bool) -> bool {
        !agent.is_subagent
            && self
                .state
                .update(|state| std::mem::replace(&mut state.is_idle, is_idle))
    }

    /// Concludes the tool calls that haven't reported their end. Returns what to tell the model about their losses.
    pub(super) async fn finish_turn(&self, agent: &Agent) -> Vec<String> {
        self.authorship(agent).abandon();
        self.running_commands(agent).finish_turn();

        let saving = self.saving(Some(agent));
        let losses = saving.finish_turn(self.event.has_background_tasks != Some(false));
        saving.announce(agent, &losses).await
    }
}

/// Makes the last turn's waiter exit, so that it can't restart a turn that the person has interrupted.
fn dismiss_waiter(agent: &Agent) {
    agent.file.update(|session| session.waiter = None);
}

/// Reminds the agent of its explicit locks once per conversation, and of each task once.
async fn remind_of_unfinished_work(
    agent: &Agent,
    locks: &[Lock],
    settings: &Settings,
    state: &StateFile,
) -> Result<Option<String>> {
    let queued = list_queued_tasks(agent, settings);
    let tasks = agent.list_claimed_tasks(&agent.store().await?, &queued).await?;

    let explicit_locks = locks.iter().filter(|lock| lock.checkout.is_none());
    let mut held: Vec<String> = explicit_locks
        .flat_map(|lock| &lock.paths)
        .map(ToString::to_string)
        .collect();
    let mut topics = Vec::new();
    if !held.is_empty() {
        topics.push(Topic::UnfinishedWork);
    }

    for task in &tasks {
        held.push(format!("task {}", describe_task(task)));
        topics.push(Topic::UnfinishedTask {
            key: &task.key,
            failed_attempts: task.failed_attempts.unwrap_or(0),
        });
    }

    if topics.is_empty() {
        return Ok(None);
    }

    // A reminder that can't be recorded, as on a full disk, would extend the turn forever.
    let recorded = state.update_and_hold(|state| topics.iter().filter(|topic| state.told.insert(**topic)).count());
    if recorded.is_none_or(|(new_topics, _)| new_topics == 0) {
        return Ok(None);
    }

    let finish = match agent.audience {
        Audience::Sandboxed => "call the MCP tool `lock_release` or `task_update`",
        Audience::Shell | Audience::Team => "run `agentcoord locks release --all` or `agentcoord tasks done ID`",
    };
    Ok(Some(format!(
        "You still hold {}. If you're done, {finish}. Otherwise, just end your turn. This is the only reminder.",
        held.join(", ")
    )))
}
