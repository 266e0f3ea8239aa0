//! Handles the start and the end of a model's turn.

use agentcoord::activity::Activity;
use agentcoord::core::lock::Lock;

use crate::handler::EventHandler;
use crate::handler::agent::Agent;
use crate::handler::error::Result;
use crate::integrations::Reply;
use crate::state::cleanup::sweep;
use crate::state::conversation::Topic;

impl EventHandler {
    pub(super) async fn on_user_prompt(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        self.set_activity(&agent, Activity::Working).await?;

        // Some coding agents don't report that the user has interrupted a turn.
        self.finish_turn(&agent);

        let locks = agent.held_locks(&self.store().await?).await?;
        let mut lines = self.read_all_messages(&agent).await?;
        lines.extend(self.report_foreign_changes(&locks)?);

        self.committed_locks().await?.release_among(&locks).await?;
        lines.extend(self.announce_freed_files(&agent).await?);
        lines.extend(self.announce_landings(&agent));
        lines.extend(self.announce_reinstalls(&agent));
        Ok(Reply::from_lines(&lines))
    }

    /// Marks the agent as idle, unless there's something that it should deal with first.
    pub(super) async fn on_stop(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        self.finish_turn(&agent);
        self.tidy_up_changes(false);
        sweep(&self.settings().state_dir);

        let locks = agent.held_locks(&self.store().await?).await?;
        self.committed_locks().await?.release_among(&locks).await?;

        // Each failure is announced only once, so this can't keep a turn going forever.
        let failures = self.announce_failed_landings(&agent);
        if !failures.is_empty() {
            return Ok(Reply::ContinueTurn(failures));
        }

        // A turn that we've already extended must be allowed to end. In a team, the last message is the agent's report.
        if !self.event.is_stop_hook_active && !self.is_in_team() {
            let messages = self.peek_urgent_messages(&agent).await?;
            if !messages.is_empty() {
                return Ok(Reply::ContinueTurn(messages));
            }

            if let Some(reminder) = self.remind_of_unfinished_work(&agent, &locks).await? {
                return Ok(Reply::ContinueTurn(vec![reminder]));
            }
        }

        self.set_activity(&agent, Activity::Idle).await?;
        Ok(Reply::Silence)
    }

    /// Marks the agent as idle. Nothing that we say would reach the model.
    pub(super) async fn on_interrupt(&self) -> Result<Reply> {
        let agent = self.identify_agent().await?;
        self.finish_turn(&agent);

        self.set_activity(&agent, Activity::Idle).await?;
        Ok(Reply::Silence)
    }

    /// Reminds the agent of its explicit locks and its tasks, once per conversation.
    async fn remind_of_unfinished_work(&self, agent: &Agent, locks: &[Lock]) -> Result<Option<String>> {
        let queued = self.list_queued_tasks(agent);
        let tasks = agent.describe_claimed_tasks(&self.store().await?, &queued).await?;

        let explicit_locks = locks.iter().filter(|lock| lock.checkout.is_none());
        let paths = explicit_locks.flat_map(|lock| &lock.paths).map(ToString::to_string);
        let tasks = tasks.iter().map(|task| format!("task {task}"));
        let held: Vec<String> = paths.chain(tasks).collect();

        if held.is_empty() || !self.state.mark_told(Topic::UnfinishedWork) {
            return Ok(None);
        }
        Ok(Some(format!(
            "You still hold {}. If you're done, run `agentcoord locks release --all` or `agentcoord tasks done ID`. \
             Otherwise, just end your turn. This is the only reminder.",
            held.join(", ")
        )))
    }
}
