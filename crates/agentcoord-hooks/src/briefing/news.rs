//! Delivers an agent's messages and decisions, and limits how long other agents can keep it running with them.

use agentcoord::core::approval::Approval;
use agentcoord::core::board::{OpenThread, ThreadStatus, UpdateThread};
use agentcoord::core::boxed;
use agentcoord::core::principal::Principal;
use agentcoord_caller::Invocation;

use super::decisions::{announce_decision, fetch_decisions};
use super::messages::{Unread, Urgency};
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::session::MAX_WAKES;

/// The messages and decisions that are waiting for an agent.
pub(crate) struct News<'a> {
    agent: &'a Agent,
    unread: Unread<'a>,
    decisions: Vec<Approval>,
}

#[boxed]
pub(crate) async fn fetch_news<'a>(agent: &'a Agent) -> Result<News<'a>> {
    Ok(News {
        agent,
        unread: Unread::fetch(agent).await?,
        decisions: fetch_decisions(agent).await?,
    })
}

impl News<'_> {
    /// The highest urgency of anything that the model hasn't heard.
    pub(crate) fn urgency(&self) -> Urgency {
        let decisions = self.decisions.iter().map(|approval| match approval.deciding_vote() {
            Some(_) => Urgency::FromPerson,
            None => Urgency::Notice,
        });
        decisions.chain(self.unread.urgency()).max().unwrap_or(Urgency::Low)
    }

    /// Formats whatever is at least this urgent. It then counts as heard, so nothing that can fail may follow.
    #[boxed]
    pub(crate) async fn deliver(&self, min_urgency: Urgency, invocation: &Invocation) -> Vec<String> {
        let mut lines = self.unread.deliver(min_urgency, invocation).await;
        lines.extend(
            self.decisions
                .iter()
                .filter_map(|approval| announce_decision(self.agent, approval)),
        );
        lines
    }
}

/// Decides whether news may give the agent another turn, and counts that turn. If other agents have used theirs up, this
/// says so in people's inbox.
#[boxed]
pub(crate) async fn grant_turn(agent: &Agent, urgency: Urgency) -> Result<bool> {
    if urgency != Urgency::FromAgent {
        return Ok(urgency == Urgency::FromPerson);
    }

    let session = agent.file.read();
    if session.has_wakes_left() {
        return Ok(agent.file.update_and_hold(|session| session.wakes += 1).is_some());
    }

    if session.limit_thread.is_none() && !agent.is_subagent {
        let text = format!(
            "Other agents have woken {} {MAX_WAKES} times since your last prompt, which is the limit. To let it \
             continue, send it a prompt.",
            agent.name
        );
        let thread = OpenThread {
            to: vec![Principal::ANY_PERSON.to_string()],
            ..OpenThread::new(format!("Paused after being woken {MAX_WAKES} times"), Some(text))
        };
        let posted = agent.connection.run(&agent.actor(), thread.seal()).await?;
        agent.file.update(|session| session.limit_thread = Some(posted.thread));
    }
    Ok(false)
}

/// Starts afresh after a prompt from the agent's person.
pub(crate) async fn reset_wakes(agent: &Agent) {
    let limit_thread = agent.file.update(|session| {
        session.wakes = 0;
        session.awaited_files.clear();
        session.limit_thread.take()
    });

    if let Some(thread) = limit_thread {
        // If this fails, the person can still dismiss it.
        drop(
            agent
                .connection
                .run(&agent.actor(), UpdateThread::to(thread, ThreadStatus::Resolved))
                .await,
        );
    }
}
