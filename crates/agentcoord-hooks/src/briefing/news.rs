//! Delivers an agent's news, and limits how long other agents can keep it running with it.

use std::path::Path;

use agentcoord::core::approval::Approval;
use agentcoord::core::board::{OpenThread, ThreadStatus, UpdateThread};
use agentcoord::core::boxed;
use agentcoord::core::principal::Principal;
use agentcoord::task::TaskOutcome;
use agentcoord_caller::Invocation;
use agentcoord_util::duration::now_millis;
use agentcoord_util::escape::mention;

use super::decisions::{announce_decision, fetch_decisions};
use super::messages::{Unread, Urgency};
use super::tasks::{announce_result, count_earned_wakes, fetch_results};
use super::wanted_files::{announce_wanted_file, fetch_wanted_files};
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::session::{MAX_WAKES, WantedFile};

/// The messages, decisions, results and requests for files that are waiting for an agent.
pub(crate) struct News<'a> {
    agent: &'a Agent,
    unread: Unread<'a>,
    decisions: Vec<Approval>,
    results: Vec<TaskOutcome>,
    wanted_files: Vec<WantedFile>,
    /// Whether its turn is ending, or over.
    is_stopping: bool,
}

#[boxed]
pub(crate) async fn fetch_news<'a>(agent: &'a Agent, state_dir: &'a Path, is_stopping: bool) -> Result<News<'a>> {
    Ok(News {
        agent,
        unread: Unread::fetch(agent).await?,
        decisions: fetch_decisions(agent).await?,
        results: fetch_results(agent).await?,
        wanted_files: fetch_wanted_files(agent, state_dir, is_stopping).await?,
        is_stopping,
    })
}

impl News<'_> {
    /// The highest urgency of anything that the model hasn't heard.
    pub(crate) fn urgency(&self) -> Urgency {
        let decisions = self.decisions.iter().map(|approval| match approval.deciding_vote() {
            Some(_) => Urgency::FromPerson,
            None => Urgency::Notice,
        });
        let from_agents = (!self.results.is_empty() || !self.wanted_files.is_empty()).then_some(Urgency::FromAgent);
        decisions
            .chain(from_agents)
            .chain(self.unread.urgency())
            .max()
            .unwrap_or(Urgency::Low)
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
        lines.extend(
            self.results
                .iter()
                .filter_map(|outcome| announce_result(self.agent, outcome)),
        );
        for request in &self.wanted_files {
            lines.extend(announce_wanted_file(self.agent, request, self.is_stopping));
        }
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

    count_earned_wakes(agent).await?;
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

/// Which waits to cancel.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Waits {
    Files,
    /// Those for tasks too.
    All,
}

/// Cancels some of the agent's waits, and says so if it was promised a wake.
pub(crate) fn cancel_waits(agent: &Agent, waits: Waits) -> Option<String> {
    let cancelled = agent.file.update(|session| {
        let files = std::mem::take(&mut session.awaited_files).into_values();
        let mut cancelled: Vec<String> = files.map(|file| mention(&file.path)).collect();
        if waits == Waits::All {
            session.earlier_claim = None;
            cancelled.extend(session.awaited_claim.take().map(|_| "new tasks".to_owned()));
            if !std::mem::take(&mut session.awaited_tasks).is_empty() {
                cancelled.push("the results of tasks".to_owned());
            }
        }
        cancelled
    });

    (agent.is_wakeable && !cancelled.is_empty()).then(|| {
        format!(
            "Your user has stepped in, so you won't be woken for {} any more. To keep waiting, repeat the edit or the command.",
            cancelled.join(", ")
        )
    })
}

/// Starts afresh after a prompt from the agent's person.
pub(crate) async fn reset_wakes(agent: &Agent) {
    let limit_thread = agent.file.update(|session| {
        session.reset_wakes(now_millis());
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
