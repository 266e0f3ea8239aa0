//! Reads the merge queue: what's in it, what's waiting for a fix, and what has left it recently.
//!
//! The queue's own state only has the recent submissions on this machine, so it's combined with the event log.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, UNIX_EPOCH};

use agentcoord::backend::Store;
use agentcoord::core::principal::Principal;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::outcome::{Landing, LandingResult};
use agentcoord_history::{Span, SpanKind, Timeline};
use agentcoord_land::{LandingFailure, Position, Queue, Submission, to_landing_result};
use agentcoord_util::duration;
use agentcoord_util::escape::shorten_principal;
use agentcoord_util::text::shorten_title;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::open_queue;

use crate::range::{HOUR, TimeRange};
use crate::view::ViewParams;

/// How many failures are listed, and how many recent landings.
const MAX_FINISHED_ROWS: usize = 30;
/// After this long, a failure that its agent has seen, or whose worktree is gone, counts as abandoned.
const MAX_FAILURE_AGE: u64 = 24 * HOUR;

pub(crate) struct MergeQueue {
    /// The branches in the queue, each with its place among those for the same target.
    pub(crate) queued: Vec<(usize, Attempt)>,
    /// The branches whose latest attempt failed.
    pub(crate) failed: Listing,
    /// The attempts that ended in the range.
    pub(crate) recent: Listing,
    /// Whether some of the range's events are no longer in the log.
    pub(crate) is_pruned: bool,
}

/// The newest attempts of some kind.
pub(crate) struct Listing {
    pub(crate) attempts: Vec<Attempt>,
    /// How many older ones were left out.
    pub(crate) hidden: usize,
}

/// One attempt to land a branch.
#[derive(Clone)]
pub(crate) struct Attempt {
    pub(crate) landing: Landing,
    pub(crate) who: Option<String>,
    pub(crate) task_title: Option<String>,
    pub(crate) state: State,
    /// When it ended, or when it joined the queue if that's all we know.
    pub(crate) at: WallMs,
    /// Roughly how much longer it will take, if it's in the queue and recent checks give a basis for that.
    pub(crate) estimated_wait: Option<Duration>,
    /// The commit that it landed on top of, if this clone's queue remembers that.
    pub(crate) base: Option<String>,
    /// The output of its failed check, within this clone's queue.
    pub(crate) log: Option<String>,
}

#[derive(Clone, PartialEq)]
pub(crate) enum State {
    Waiting,
    WaitingForSlot,
    Checking(Duration),
    /// Its worker was killed.
    Interrupted,
    Finished(LandingResult),
}

impl Attempt {
    fn from_submission(queue: &Queue, submission: Submission, state: State) -> Self {
        // The queue only records how long a submission took if it landed.
        let took = match submission.state {
            agentcoord_land::State::Landed { seconds, .. } => Duration::from_secs(seconds),
            _ => Duration::ZERO,
        };

        Self {
            at: duration::millis(submission.queued_at.duration_since(UNIX_EPOCH).unwrap_or_default() + took),
            base: submission.landed_on.as_ref().map(ToString::to_string),
            log: find_log(queue, &submission.state),
            landing: Landing::from(&submission),
            who: submission.agent.map(|name| Principal::Agent(&name).to_string()),
            task_title: None,
            state,
            estimated_wait: None,
        }
    }

    fn is_queued(&self) -> bool {
        !matches!(self.state, State::Interrupted | State::Finished(_))
    }

    /// Whether it's being checked, or only needs a build slot for its check to start.
    fn is_at_front(&self) -> bool {
        matches!(self.state, State::Checking(_) | State::WaitingForSlot)
    }

    fn has_landed(&self) -> bool {
        matches!(self.state, State::Finished(LandingResult::Landed { .. }))
    }

    fn needs_fix(&self) -> bool {
        match &self.state {
            State::Waiting | State::WaitingForSlot | State::Checking(_) => false,
            State::Finished(LandingResult::Landed { .. } | LandingResult::Withdrawn { .. }) => false,
            State::Interrupted | State::Finished(_) => true,
        }
    }

    fn search_texts(&self) -> Vec<String> {
        let who = self.who.as_deref().map(shorten_principal);
        let texts = [Some(self.landing.branch.as_str()), who, self.task_title.as_deref()];
        texts.into_iter().flatten().map(str::to_owned).collect()
    }
}

impl Listing {
    fn new(mut attempts: Vec<Attempt>) -> Self {
        let hidden = attempts.len().saturating_sub(MAX_FINISHED_ROWS);
        attempts.sort_by_key(|attempt| Reverse(attempt.at));
        attempts.truncate(MAX_FINISHED_ROWS);
        Self { attempts, hidden }
    }
}

impl MergeQueue {
    /// Reads the branches whose name, agent or task title matches the search.
    ///
    /// Without a timeline, the recent attempts are the landings that this clone's queue remembers.
    pub(crate) async fn read(
        context: &Context,
        timeline: Option<&Timeline>,
        params: &ViewParams,
    ) -> Result<Self, CliError> {
        let submissions = read_submissions(context)?;
        let (mut queued, stopped): (Vec<_>, Vec<_>) = submissions.into_iter().partition(Attempt::is_queued);
        // The sort is stable, so the branches behind the front keep their order.
        queued.sort_by_key(|attempt| Reverse(attempt.is_at_front()));

        let mut recent = list_recent(timeline, params.range, &stopped);
        let mut failed = list_unfixed(&stopped, &recent, &queued);

        let store = context.store().await?;
        let tasks = read_tasks(&store, queued.iter().chain(&failed).chain(&recent)).await?;
        let find_task = |attempt: &Attempt| tasks.get(attempt.landing.task.as_ref()?);
        // A failure no longer needs a fix once its task has been cancelled, or has landed from another branch.
        failed.retain(|attempt| !find_task(attempt).is_some_and(|task| task.status.is_final()));

        for attempts in [&mut queued, &mut failed, &mut recent] {
            for attempt in attempts.iter_mut() {
                attempt.task_title = find_task(attempt).map(|task| shorten_title(&task.title).to_owned());
            }
        }

        // Number the branches before searching, so that each one shows its real place in the queue.
        let mut queued = number_by_target(queued);
        queued.retain(|(_, attempt)| params.matches(&attempt.search_texts()));
        failed.retain(|attempt| params.matches(&attempt.search_texts()));
        recent.retain(|attempt| params.matches(&attempt.search_texts()));

        Ok(Self {
            queued,
            failed: Listing::new(failed),
            recent: Listing::new(recent),
            is_pruned: timeline.is_some_and(|timeline| is_range_pruned(timeline, params.range)),
        })
    }
}

fn range_start(timeline: &Timeline, range: TimeRange) -> WallMs {
    timeline.until.saturating_sub(range.millis())
}

fn is_range_pruned(timeline: &Timeline, range: TimeRange) -> bool {
    let start = range_start(timeline, range);
    timeline
        .complete_since
        .is_some_and(|complete_since| complete_since > start)
}

/// Lists the attempts that ended recently. `stopped` has the ones that this clone's queue remembers.
fn list_recent(timeline: Option<&Timeline>, range: TimeRange, stopped: &[Attempt]) -> Vec<Attempt> {
    let mut recent = match timeline {
        Some(timeline) => list_finished(timeline, range_start(timeline, range)),
        None => stopped.iter().filter(|attempt| attempt.has_landed()).cloned().collect(),
    };

    // Only the queue knows a landing's base. The state includes the commit that landed, so it identifies the landing.
    for attempt in &mut recent {
        let remembered = stopped.iter().find(|other| other.state == attempt.state);
        attempt.base = remembered.and_then(|remembered| remembered.base.clone());
    }
    recent
}

/// Lists the latest attempt of each branch, if it failed and the branch hasn't been queued again.
fn list_unfixed(stopped: &[Attempt], recent: &[Attempt], queued: &[Attempt]) -> Vec<Attempt> {
    let is_queued_again = |branch: &str| queued.iter().any(|other| other.landing.branch == branch);

    let mut latest = find_latest_attempts(stopped.iter().chain(recent));
    for attempt in &mut latest {
        // Only the queue knows where the output is, and whether a landing was cancelled after it had failed.
        let is_same = |other: &&Attempt| {
            // The queue doesn't record a person's name.
            other.landing == attempt.landing && (other.who.is_none() || other.who == attempt.who)
        };
        if let Some(remembered) = stopped.iter().rfind(is_same) {
            attempt.log.clone_from(&remembered.log);
            if matches!(remembered.state, State::Finished(LandingResult::Withdrawn { .. })) {
                attempt.state = remembered.state.clone();
            }
        }
    }
    latest.retain(|attempt| attempt.needs_fix() && !is_queued_again(&attempt.landing.branch));
    latest
}

/// Pairs each attempt with its place among those for the same target, counting from 1.
fn number_by_target(queued: Vec<Attempt>) -> Vec<(usize, Attempt)> {
    let mut lengths: HashMap<String, usize> = HashMap::new();

    let number = |attempt: Attempt| {
        let length = lengths.entry(attempt.landing.target.clone()).or_default();
        *length += 1;
        (*length, attempt)
    };
    queued.into_iter().map(number).collect()
}

fn list_finished(timeline: &Timeline, since: WallMs) -> Vec<Attempt> {
    let to_attempt = |(who, span): (&str, &Span)| match &span.kind {
        SpanKind::Landing { landing, result } if span.end >= since => Some(Attempt {
            state: State::Finished(result.clone()?),
            landing: landing.clone(),
            who: Some(who.to_owned()),
            task_title: None,
            at: span.end,
            estimated_wait: None,
            base: None,
            log: None,
        }),
        _ => None,
    };
    timeline.spans().filter_map(to_attempt).collect()
}

/// Keeps the latest attempt of each branch.
fn find_latest_attempts<'a>(attempts: impl Iterator<Item = &'a Attempt>) -> Vec<Attempt> {
    let mut latest = BTreeMap::new();

    for attempt in attempts {
        let known = latest.entry(&attempt.landing.branch).or_insert(attempt);
        if attempt.at >= known.at {
            *known = attempt;
        }
    }
    latest.into_values().cloned().collect()
}

async fn read_tasks(
    store: &Store,
    attempts: impl Iterator<Item = &Attempt>,
) -> Result<HashMap<String, TaskRecord>, CliError> {
    let keys: Vec<String> = attempts.filter_map(|attempt| attempt.landing.task.clone()).collect();
    let records = store.task_records(&keys).await?;

    let tasks = keys.into_iter().zip(records);
    Ok(tasks.filter_map(|(key, record)| Some((key, record?))).collect())
}

/// Reads the queue's submissions in order, leaving out failures that have been abandoned.
fn read_submissions(context: &Context) -> Result<Vec<Attempt>, CliError> {
    let queue = open_queue(context)?;
    let mut attempts = Vec::new();

    for submission in queue.submissions()? {
        let result = to_landing_result(&submission.state);

        if result.is_none() && queue.is_active(&submission) {
            let position = queue.position(&submission)?;
            let state = classify_queued(&submission, &position);
            attempts.push(Attempt {
                estimated_wait: position.estimated_wait,
                ..Attempt::from_submission(&queue, submission, state)
            });
        } else if submission.state.is_landed() || !is_abandoned(&submission) {
            // It's no longer active, so if it has no result, its worker was killed.
            let state = result.map_or(State::Interrupted, State::Finished);
            attempts.push(Attempt::from_submission(&queue, submission, state));
        }
    }
    Ok(attempts)
}

/// Finds the output of a submission's failed check, as a path within the queue's directory.
pub(crate) fn find_log(queue: &Queue, state: &agentcoord_land::State) -> Option<String> {
    let agentcoord_land::State::Failed(LandingFailure::CheckFailed(failure)) = state else {
        return None;
    };
    Some(failure.log.strip_prefix(queue.dir()).ok()?.to_str()?.to_owned())
}

fn classify_queued(submission: &Submission, position: &Position) -> State {
    match &position.checking {
        Some((branches, elapsed)) if branches.contains(&submission.branch) => State::Checking(*elapsed),
        _ if position.ahead.is_empty() && position.is_waiting_for_slot => State::WaitingForSlot,
        _ => State::Waiting,
    }
}

fn is_abandoned(submission: &Submission) -> bool {
    let age = submission.queued_at.elapsed().unwrap_or_default();
    duration::millis(age) > MAX_FAILURE_AGE && (submission.is_reported() || !submission.root.exists())
}
