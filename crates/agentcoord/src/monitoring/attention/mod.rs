//! Finds everything that needs a person: approvals, questions, failed tasks, and agents that are waiting or hung.
//!
//! The inbox, the status overview, the dashboard and notifications all show this one list, and any [`Incident`].

mod agents;
mod approvals;
mod failures;
mod incident;
mod landings;
mod need;
mod no_worker;
mod overdue;
mod schedules;
mod tags;
mod tasks;

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord_core::agent::Agent;
use agentcoord_core::{Result, Store, limits};
use parking_lot::Mutex;
use serde::Serialize;

#[doc(hidden)]
pub use self::agents::detect_hang;
pub use self::failures::FailureGroup;
use self::failures::RecentFailures;
pub use self::incident::Incident;
#[doc(hidden)]
pub use self::incident::{Health, read_health};
pub use self::landings::{FAILED_LANDING_TAG, report_failed_landing};
pub use self::need::{BlockedTask, HungAgent, Need, NeedKind, Reason, UnfinishedTask};
#[doc(hidden)]
pub use self::no_worker::{MissingWorker, find_missing_workers, list_missing_workers};
pub use self::overdue::{Holdup, OverdueTasks, Stall};
#[doc(hidden)]
pub use self::tags::{Concern, Setback, TagHealth};
use crate::session::expired::{ExpiredProcess, list_expired};

/// The tag of a thread in which a team's agent asks a question.
pub const QUESTION_TAG: &str = "team-question";

/// Lists everything that needs a person, in the order of [`NeedKind`].
///
/// An agent counts as hung once it has gone `stuck_after` without a heartbeat or without progress.
pub async fn list_needs(store: &Store, stuck_after: Duration) -> Result<Vec<Need>> {
    let agents = store.agents();
    let (agents, backlog) = tokio::try_join!(biased; agents.list(false), Backlog::read(store))?;

    backlog.into_needs(store, &agents, stuck_after).await
}

/// How many older needs were left out of the list, to keep it readable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Omitted {
    /// Unanswered questions.
    pub questions: usize,
    /// Tasks that failed within the last day.
    pub failures: usize,
}

/// The approvals, questions, tasks and expired processes that need a person.
///
/// This is the first half of [`list_needs`], for callers that already have the agents or want to report what was left
/// out.
#[derive(Debug)]
pub struct Backlog {
    /// Pending approvals and unanswered questions.
    requests: Vec<Need>,
    /// Landings that failed in the background. They only need a person once their agent has stopped.
    failed_landings: Vec<Need>,
    /// Tasks that failed recently, or that block other tasks.
    tasks: Vec<Need>,
    failure_groups: Vec<FailureGroup>,
    expired: Vec<ExpiredProcess>,
    omitted: Omitted,
    unread_approvals: usize,
    ungrouped_failures: usize,
}

/// Reads the [`Backlog`] again and again, without rereading the requests and failures that it has already seen.
#[derive(Debug, Default)]
pub struct BacklogReader {
    known: Mutex<(Vec<Need>, RecentFailures)>,
    is_brief: bool,
}

impl BacklogReader {
    /// Creates a reader that only groups the latest few hundred failures.
    #[doc(hidden)]
    #[must_use]
    pub fn brief() -> Self {
        Self {
            is_brief: true,
            ..Self::default()
        }
    }

    /// Reads the backlog from the backend.
    pub async fn read(&self, store: &Store) -> Result<Backlog> {
        self.read_up_to(store, None).await
    }

    /// Like [`BacklogReader::read`], but only counts the approvals after the oldest `max_approvals`. An agent that's
    /// waiting for one of those may then seem to be stuck.
    #[doc(hidden)]
    pub async fn read_up_to(&self, store: &Store, max_approvals: Option<usize>) -> Result<Backlog> {
        let (known_requests, known_failures) = std::mem::take(&mut *self.known.lock());

        // Send the reads together, so that they share round trips to a Redis server that may be far away.
        let ((mut requests, unread_approvals), questions, failures, blockers, expired) = tokio::try_join!(
            biased;
            approvals::find_needs(store, known_requests, max_approvals),
            store.questions(),
            known_failures.refresh(store, self.is_brief),
            store.blockers(),
            list_expired(store),
        )?;

        let (tasks, omitted_failures) = tasks::find_needs(&failures, blockers);
        let failure_groups = failures.group();
        let ungrouped_failures = failures.unread;
        *self.known.lock() = (requests.clone(), failures);

        let (failed_landings, questions) = landings::split_off_landings(questions);
        let omitted = Omitted {
            questions: questions.len().saturating_sub(limits::QUESTIONS),
            failures: omitted_failures,
        };
        requests.extend(questions.into_iter().skip(omitted.questions).map(Need::from));

        Ok(Backlog {
            requests,
            failed_landings,
            tasks,
            failure_groups,
            expired,
            omitted,
            unread_approvals,
            ungrouped_failures,
        })
    }
}

impl Backlog {
    /// Reads the backlog from the backend.
    pub async fn read(store: &Store) -> Result<Self> {
        BacklogReader::default().read(store).await
    }

    /// Groups the recent failures by cause, largest group first. This includes the ones that were [`Omitted`].
    #[must_use]
    pub fn failure_groups(&self) -> &[FailureGroup] {
        &self.failure_groups
    }

    /// Lists the processes that have recently lost their sessions. Only some of them need a person.
    #[must_use]
    pub fn expired(&self) -> &[ExpiredProcess] {
        &self.expired
    }

    /// Counts what was left out.
    #[must_use]
    pub fn omitted(&self) -> Omitted {
        self.omitted
    }

    /// Counts the approvals that [`BacklogReader::read_up_to`] has left out.
    #[doc(hidden)]
    #[must_use]
    pub fn count_unread_approvals(&self) -> usize {
        self.unread_approvals
    }

    /// Counts the recent failures that were too many to read, and so aren't in any group.
    #[doc(hidden)]
    #[must_use]
    pub fn count_ungrouped_failures(&self) -> usize {
        self.ungrouped_failures
    }

    /// Adds the agents that are waiting or hung, and returns the whole list in the order of [`NeedKind`].
    ///
    /// This only queries the backend if a hung agent holds a lock or a task.
    pub async fn into_needs(self, store: &Store, agents: &[Agent], stuck_after: Duration) -> Result<Vec<Need>> {
        // A task's request doesn't hold up the worker that made it, so it's no excuse for being hung.
        let is_from_agent = |need: &&Need| !matches!(need.reason, Reason::Approval { task: Some(_), .. });
        let requesters: BTreeSet<&str> = self
            .requests
            .iter()
            .filter(is_from_agent)
            .filter_map(|need| need.agent.as_deref())
            .collect();
        let agent_needs = agents::find_needs(store, agents, &requesters, stuck_after).await?;

        let mut needs = self.requests;
        needs.extend(landings::find_abandoned(self.failed_landings, agents, stuck_after));
        needs.extend(self.tasks);
        needs.extend(agent_needs);
        needs.extend(self.expired.iter().filter_map(agents::expired_need));

        // The sort is stable, so each kind keeps its own order.
        needs.sort_by_key(Need::kind);
        Ok(needs)
    }
}
