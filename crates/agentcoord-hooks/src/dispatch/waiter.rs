//! Waits in the background while an agent is idle, and wakes it when there's news.
//!
//! It follows the event log and polls a few local files, and only asks the backend when one of those suggests a change.
//! It renews nothing, so the agent's locks and its session expire as usual.

use std::time::Duration;

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::boxed;
use agentcoord::internal::process::{self, Liveness};
use agentcoord::messaging::{EventStream, StreamItem};
use agentcoord_caller::nearest_coding_agent;
use agentcoord_git::CommitId;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::event_handler::EventHandler;
use super::news::add_footer;
use crate::briefing::messages::Urgency;
use crate::briefing::news::{fetch_news, grant_turn};
use crate::briefing::tasks::{announce_ready_task, reserve_ready_task};
use crate::context::agent::Agent;
use crate::context::error::{HookError, Result};
use crate::guard::awaited_files::{list_free_files, read_awaited_heads};
use crate::guard::refused_files::announce_files;
use crate::integrations::EventKind;
use crate::state::session::{SessionState, WantedFile};

/// How often local files are read. It's also the shortest time between two checks of the backend.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Without a leader, no event says that a lock has expired, its holder has died, or a task is due.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The same, for an agent that awaits none of those. Its own session may still expire.
const IDLE_RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// How long the ordinary hook may take to start a session.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// What a waiter can find out without the backend.
#[derive(PartialEq)]
struct LocalState {
    /// The ordinary hook gets the same event, and may still extend the turn.
    is_idle: bool,
    wanted_files: Vec<WantedFile>,
    heads: Vec<Option<CommitId>>,
    /// The verbs of the events that may bring news, or their prefixes.
    verbs: Vec<&'static str>,
    recheck_interval: Duration,
}

impl LocalState {
    fn new(session: SessionState, is_idle: bool) -> Self {
        let mut verbs = vec!["board/", "approval/", "agent/evict", "agent/deregister"];
        let mut recheck_interval = IDLE_RECHECK_INTERVAL;
        if !session.awaited_files.is_empty() {
            verbs.extend(["lock/release", "lock/revoke", "lock/withdraw", "agent/tick"]);
            recheck_interval = RECHECK_INTERVAL;
        }
        if session.awaited_claim.is_some() || !session.awaited_tasks.is_empty() {
            verbs.extend(["task/", "workflow/", "agent/tick"]);
            recheck_interval = RECHECK_INTERVAL;
        }
        Self {
            is_idle,
            heads: read_awaited_heads(&session),
            wanted_files: session.wanted_files,
            verbs,
            recheck_interval,
        }
    }
}

impl EventHandler {
    /// Waits for news that wakes the agent. Returns `None` once `period` is over, the session has ended, or this is no
    /// longer its waiter.
    #[boxed(?Send)]
    pub(crate) async fn wait_for_news(&self, period: Duration) -> Result<Option<Vec<String>>> {
        let deadline = Instant::now() + period;
        let mut cancellation = (self.options.watch_for_cancellation)().map_err(HookError::Cancellation)?;
        let coding_agent = nearest_coding_agent().map(|agent| agent.process);
        let Some((agent, waiter)) = self.become_waiter().await? else {
            return Ok(None);
        };

        let read_local = || {
            let is_running = coding_agent
                .as_ref()
                .is_none_or(|process| process::is_alive(process) == Liveness::Alive);
            let session = agent
                .file
                .read_existing()
                .filter(|session| is_running && session.waiter.as_ref() == Some(&waiter));
            session.map(|session| LocalState::new(session, self.is_idle()))
        };
        let mut events = agent.connection.events(None);

        while let Some(local) = read_local() {
            // An event that comes after this can't be missed.
            let is_following = events.begin().await.is_ok();
            if has_session_ended(&agent).await {
                break;
            }
            let recheck_interval = match self.check_for_news(&agent).await {
                Ok(Some(lines)) => return Ok(Some(lines)),
                Ok(None) if is_following => local.recheck_interval,
                // The backend may come back in time.
                Ok(None) | Err(_) => POLL_INTERVAL,
            };

            let local_change = async {
                while read_local().as_ref() == Some(&local) {
                    sleep(POLL_INTERVAL).await;
                    agent.connection.housekeeping().await;
                }
            };
            tokio::select! {
                () = sleep_until(deadline) => break,
                () = &mut cancellation => break,
                () = local_change => {}
                () = wait_for_event(&mut events, &local.verbs) => {}
                () = sleep(recheck_interval) => {}
            };
        }
        Ok(None)
    }

    /// Replaces the agent's last waiter. Returns `None` if there's no agent to wait for.
    async fn become_waiter(&self) -> Result<Option<(Agent, ProcessIdentity)>> {
        let registered = async {
            while self.event.kind == EventKind::SessionStart && !self.is_idle() {
                sleep(POLL_INTERVAL / 10).await;
            }
        };
        // Looking up the agent of a session that has just ended would register it again.
        if timeout(START_TIMEOUT, registered).await.is_err() || !self.state.exists() {
            return Ok(None);
        }
        let agent = self.identify_agent().await?;
        self.state
            .update(|state| state.pending_context.extend(self.notices.texts()));

        let waiter = process::identify(std::process::id());
        agent.file.update(|session| session.waiter.clone_from(&waiter));
        Ok(waiter.map(|waiter| (agent, waiter)))
    }

    fn is_idle(&self) -> bool {
        self.state.read_existing().is_some_and(|state| state.is_idle)
    }

    async fn check_for_news(&self, agent: &Agent) -> Result<Option<Vec<String>>> {
        if !self.is_idle() {
            return Ok(None);
        }

        let state_dir = &self.settings().state_dir;
        let files = list_free_files(agent, state_dir).await?;
        let news = fetch_news(agent, state_dir, true).await?;
        let task = reserve_ready_task(agent, state_dir).await?;
        let urgency = if files.is_empty() && task.is_none() {
            Urgency::Low
        } else {
            Urgency::FromAgent
        };
        if !grant_turn(agent, news.urgency().max(urgency)).await? {
            return Ok(None);
        }

        let mut lines = news.deliver(Urgency::Notice, &self.invocation).await;
        lines.extend(announce_files(agent, &self.state, self.checkouts(), &files));
        lines.extend(task.map(|task| announce_ready_task(agent, &task)));
        Ok(add_footer(lines))
    }
}

/// Waits for an event with one of these verbs, or until one may have been missed.
async fn wait_for_event(events: &mut EventStream, verbs: &[&str]) {
    while let Ok(StreamItem::Event(event)) = events.next().await {
        if verbs.iter().any(|verb| event.verb.starts_with(verb)) {
            break;
        }
    }
    // Events come in bursts, as when a subagent's locks are released and its parent takes them over.
    sleep(POLL_INTERVAL).await;
    // The next check covers these too.
    while events.ready().is_some() {}
}

/// Whether the agent has been evicted or has expired. During an outage, it's assumed not to have.
async fn has_session_ended(agent: &Agent) -> bool {
    let Ok(store) = agent.store().await else {
        return false;
    };
    let session = store.session(&agent.owner.session).await;
    session.is_ok_and(|session| session.is_none_or(|session| session.ended_at.is_some()))
}
