//! Gets news to an agent during its turn, or as the turn ends. After that, it's up to the [`waiter`](super::waiter).

use super::event_handler::EventHandler;
use crate::briefing::messages::Urgency;
use crate::briefing::news::{fetch_news, grant_turn};
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::event::NEWS_FOOTER;
use crate::integrations::{EventKind, Reply};

impl EventHandler {
    /// Formats the news that's at least this urgent, provided that the model will see this response.
    pub(super) async fn deliver_news(&self, agent: &Agent, min_urgency: Urgency) -> Result<Vec<String>> {
        if !self.event.response_reaches_model() {
            return Ok(Vec::new());
        }

        // Where prompts can't carry text, nothing is worth saving for the next one.
        let can_wait = self.event.integration.accepts_context(EventKind::UserPromptSubmit);
        let min_urgency = if can_wait { min_urgency } else { Urgency::Low };
        let news = fetch_news(agent, &self.settings().state_dir, false).await?;
        Ok(news.deliver(min_urgency, &self.invocation).await)
    }

    /// Keeps the agent from stopping if it has news to deal with first.
    pub(super) async fn extend_turn_for_news(&self, agent: &Agent) -> Result<Option<Reply>> {
        // In a team, the last message is the agent's report.
        if !self.event.can_continue_turn() || agent.is_in_team() {
            return Ok(None);
        }

        let news = fetch_news(agent, &self.settings().state_dir, true).await?;
        let should_extend = match news.urgency() {
            Urgency::Notice => !self.event.is_stop_hook_active,
            urgency => grant_turn(agent, urgency).await?,
        };
        if !should_extend {
            return Ok(None);
        }
        Ok(add_footer(news.deliver(Urgency::Notice, &self.invocation).await).map(Reply::ContinueTurn))
    }
}

/// Returns `None` if there's nothing to say.
pub(super) fn add_footer(mut lines: Vec<String>) -> Option<Vec<String>> {
    if lines.is_empty() {
        return None;
    }
    lines.push(NEWS_FOOTER.to_owned());
    Some(lines)
}
