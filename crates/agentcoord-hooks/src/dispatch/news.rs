//! Gets news to an agent: during its turn, as the turn ends, or by waking it afterward.

use std::time::Duration;

use agentcoord::core::boxed;
use agentcoord::process::{self, Liveness};
use agentcoord_caller::nearest_coding_agent;
use tokio::time::Instant;

use super::event_handler::EventHandler;
use crate::briefing::messages::Urgency;
use crate::briefing::news::{fetch_news, grant_turn};
use crate::context::agent::Agent;
use crate::context::error::{HookError, Result};
use crate::event::NEWS_FOOTER;
use crate::guard::awaited_files::list_ready_files;
use crate::guard::refused_files::announce_files;
use crate::integrations::{EventKind, Reply};

/// No event reports a person's commit or a newer waiter, so the waiter has to poll.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl EventHandler {
    /// Formats the news that's at least this urgent, provided that the model will see this response.
    pub(super) async fn deliver_news(&self, agent: &Agent, min_urgency: Urgency) -> Result<Vec<String>> {
        if !self.event.response_reaches_model() {
            return Ok(Vec::new());
        }

        // Where prompts can't carry text, nothing is worth saving for the next one.
        let can_wait = self.event.integration.accepts_context(EventKind::UserPromptSubmit);
        let min_urgency = if can_wait { min_urgency } else { Urgency::Low };
        Ok(fetch_news(agent).await?.deliver(min_urgency, &self.invocation).await)
    }

    /// Keeps the agent from stopping if it has news to deal with first.
    pub(super) async fn extend_turn_for_news(&self, agent: &Agent) -> Result<Option<Reply>> {
        // In a team, the last message is the agent's report.
        if !self.event.can_continue_turn() || agent.is_in_team() {
            return Ok(None);
        }

        let news = fetch_news(agent).await?;
        let should_extend = match news.urgency() {
            Urgency::Notice => !self.event.is_stop_hook_active,
            urgency => grant_turn(agent, urgency).await?,
        };
        if !should_extend {
            return Ok(None);
        }
        Ok(add_footer(news.deliver(Urgency::Notice, &self.invocation).await).map(Reply::ContinueTurn))
    }

    /// Waits for news that wakes the agent. Returns `None` once `period` is over, the session has ended, or this is no
    /// longer its waiter.
    ///
    /// Waiting only reads from the backend, so the agent's locks and its session expire as usual.
    #[boxed(?Send)]
    pub(crate) async fn wait_for_news(&self, period: Duration) -> Result<Option<Vec<String>>> {
        let deadline = Instant::now() + period;
        let mut cancellation = (self.options.watch_for_cancellation)().map_err(HookError::Cancellation)?;
        let coding_agent = nearest_coding_agent().map(|agent| agent.process);

        // Looking up the agent of a session that has just ended would register it again.
        if !self.state.exists() {
            return Ok(None);
        }
        let agent = self.identify_agent().await?;
        self.state
            .update(|state| state.pending_context.extend(self.notices.texts()));

        let Some(waiter) = process::identify(std::process::id()) else {
            return Ok(None);
        };
        agent.file.update(|session| session.waiter = Some(waiter.clone()));

        loop {
            let is_current = agent
                .file
                .read_existing()
                .is_some_and(|session| session.waiter.as_ref() == Some(&waiter));
            let is_running = coding_agent
                .as_ref()
                .is_none_or(|process| process::is_alive(process) == Liveness::Alive);
            if !is_current || !is_running || has_session_ended(&agent).await {
                break;
            }

            match self.check_for_news(&agent).await {
                Ok(Some(lines)) => return Ok(Some(lines)),
                Ok(None) => {}
                // The backend may come back in time.
                Err(error) => tracing::debug!(%error, "could not check for news"),
            }

            tokio::select! {
                () = tokio::time::sleep_until(deadline) => break,
                () = &mut cancellation => break,
                () = tokio::time::sleep(POLL_INTERVAL) => agent.connection.housekeeping().await,
            };
        }
        Ok(None)
    }

    async fn check_for_news(&self, agent: &Agent) -> Result<Option<Vec<String>>> {
        // The ordinary hook gets the same event, and may still extend the turn.
        if !self.state.read_existing().is_some_and(|state| state.is_idle) {
            return Ok(None);
        }

        let files = list_ready_files(agent, &self.settings().state_dir).await?;
        let news = fetch_news(agent).await?;
        let file_urgency = if files.is_empty() {
            Urgency::Low
        } else {
            Urgency::FromAgent
        };
        if !grant_turn(agent, news.urgency().max(file_urgency)).await? {
            return Ok(None);
        }

        let mut lines = news.deliver(Urgency::Notice, &self.invocation).await;
        lines.extend(announce_files(agent, &self.state, &files));
        Ok(add_footer(lines))
    }
}

/// Whether the agent has been evicted or has expired. During an outage, it's assumed not to have.
async fn has_session_ended(agent: &Agent) -> bool {
    let Ok(store) = agent.store().await else {
        return false;
    };
    let session = store.session(&agent.owner.session).await;
    session.is_ok_and(|session| session.is_none_or(|session| session.ended_at.is_some()))
}

/// Returns `None` if there's nothing to say.
fn add_footer(mut lines: Vec<String>) -> Option<Vec<String>> {
    if lines.is_empty() {
        return None;
    }
    lines.push(NEWS_FOOTER.to_owned());
    Some(lines)
}
