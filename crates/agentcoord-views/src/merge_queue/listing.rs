//! What `queue`, `status` and `me` show of the merge queue.

use std::time::Duration;

use agentcoord_git::Git;
use agentcoord_land::{LandingFailure, Queue, ReviewFailure, Submission};
use agentcoord_util::duration;
use agentcoord_util::escape::escape_line;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;

/// How long a failure is shown once its agent has seen it, or its worktree is gone.
const MAX_ORPHAN_AGE: Duration = Duration::from_secs(24 * 3_600);

/// A branch that's in the queue, or that couldn't land.
#[derive(Clone, Debug, Serialize)]
pub struct Landing {
    branch: String,
    agent: Option<String>,
    state: State,
    /// How many seconds the check that includes this branch has been running.
    checked_for: Option<u64>,
    /// Roughly how much longer it will take to land.
    estimated_seconds: Option<u64>,
    /// Whether its worker was killed, which leaves it waiting for another `land`.
    interrupted: bool,
    /// Whether its agent has seen the outcome. The JSON of `status` and `me` leaves those out.
    #[serde(skip)]
    pub is_reported: bool,
    #[serde(skip)]
    pub submission: Submission,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Waits,
    CheckFailed,
    Conflict,
    Error,
}

impl State {
    /// Returns `None` for a submission that's over and needs no attention, such as one that has landed.
    fn from_submission(submission: &Submission) -> Option<Self> {
        match &submission.state {
            agentcoord_land::State::Failed(failure) if submission.is_settled => Some(match failure {
                LandingFailure::CheckFailed(_) => Self::CheckFailed,
                LandingFailure::Conflict(_) => Self::Conflict,
                LandingFailure::Error(_) | LandingFailure::Rewritten => Self::Error,
            }),
            _ if submission.is_settled || submission.is_reported() => None,
            _ => Some(Self::Waits),
        }
    }
}

/// Returns whether a submission is old, and its agent has either seen the outcome or deleted the worktree.
fn is_abandoned(submission: &Submission) -> bool {
    let is_old = submission.queued_at.elapsed().is_ok_and(|age| age > MAX_ORPHAN_AGE);
    if !is_old {
        return false;
    }
    submission.is_reported() || !submission.root.exists()
}

impl Landing {
    /// Returns `None` if the submission shouldn't be listed.
    fn new(queue: &Queue, submission: Submission) -> Result<Option<Self>, CliError> {
        let Some(state) = State::from_submission(&submission) else {
            return Ok(None);
        };
        let is_active = queue.is_active(&submission) || queue.has_worker(&submission.id);
        if !is_active && is_abandoned(&submission) {
            return Ok(None);
        }

        let position = queue.position(&submission)?;
        let checking = position
            .checking
            .filter(|(branches, _)| branches.contains(&submission.branch));
        Ok(Some(Self {
            checked_for: checking.map(|(_, elapsed)| elapsed.as_secs()),
            estimated_seconds: position.estimated_wait.map(|wait| wait.as_secs()),
            interrupted: state == State::Waits && !is_active,
            is_reported: submission.is_reported(),
            branch: submission.branch.clone(),
            agent: submission.agent.clone(),
            submission,
            state,
        }))
    }

    /// Lists the files that it changes. That's none if its commits are gone.
    pub(crate) fn list_files(&self, context: &Context) -> Vec<String> {
        let paths = self.submission.changed_paths(&Git::at(&context.settings().root));
        paths.unwrap_or_default().iter().map(ToString::to_string).collect()
    }

    /// Returns the key of the task that a failure is about, once its agent has seen that failure.
    fn reported_task(&self) -> Option<&String> {
        if self.is_reported {
            self.submission.options.task.as_ref()
        } else {
            None
        }
    }

    pub fn has_failed(&self) -> bool {
        self.state != State::Waits || self.interrupted
    }

    pub fn describe_state(&self) -> String {
        let state = match (self.state, self.checked_for) {
            (State::CheckFailed, _) => match self.submission.review_failure() {
                Some(ReviewFailure::Rejected) => "the review rejected it".to_owned(),
                Some(ReviewFailure::NoVerdict) => "the review came to no verdict".to_owned(),
                None => "the check failed".to_owned(),
            },
            (State::Conflict, _) => "conflict".to_owned(),
            (State::Error, _) => "didn't land".to_owned(),
            (State::Waits, _) if self.interrupted => "interrupted".to_owned(),
            (State::Waits, Some(seconds)) => format!("checking for {}", duration::format_short(seconds * 1_000)),
            (State::Waits, None) => "waiting".to_owned(),
        };
        match self.estimated_seconds {
            Some(seconds) => format!("{state}, about {} left", format_estimate(seconds)),
            None => state,
        }
    }

    /// Describes it in a few words.
    pub fn summarize(&self) -> String {
        let agent = self
            .agent
            .as_ref()
            .map(|agent| format!("{agent}, "))
            .unwrap_or_default();
        format!("{} ({agent}{})", escape_line(&self.branch), self.describe_state())
    }
}

/// Lists the branches in the queue in order, followed by those that couldn't land.
///
/// A problem with the queue is only a note, because the rest of the status is still useful.
fn read_landings(context: &Context) -> Vec<Landing> {
    let read = || -> Result<Vec<Landing>, CliError> {
        let queue = Queue::open(&context.settings().root, context.settings())?;
        let submissions = queue.submissions()?.into_iter();
        submissions
            .filter_map(|one| Landing::new(&queue, one).transpose())
            .collect()
    };

    let mut landings = read().unwrap_or_else(|error| {
        context.note(&format!("could not read the merge queue: {}", error.message));
        Vec::new()
    });
    landings.sort_by_key(Landing::has_failed);
    landings
}

/// Like [`read_landings`], but leaves out a failure once its agent has seen it and its task has ended or been pruned,
/// since nobody is going to fix it then.
pub(crate) async fn list_landings(context: &Context) -> Result<Vec<Landing>, CliError> {
    let mut landings = read_landings(context);

    let keys: Vec<String> = landings.iter().filter_map(Landing::reported_task).cloned().collect();
    let records = context.store().await?.task_records(&keys).await?;

    let mut open_tasks = Vec::new();
    for (key, record) in keys.into_iter().zip(records) {
        if record.is_some_and(|task| !task.status.is_final()) {
            open_tasks.push(key);
        }
    }

    landings.retain(|landing| landing.reported_task().is_none_or(|key| open_tasks.contains(key)));
    Ok(landings)
}

/// Returns the first of an agent's branches that's in the queue or couldn't land.
pub fn find_agents_landing(context: &Context, agent: &str) -> Option<Landing> {
    let mut landings = read_landings(context).into_iter();
    landings.find(|landing| !landing.is_reported && landing.agent.as_deref() == Some(agent))
}

/// Formats an estimate, rounded to the nearest minute once it's longer than one.
pub fn format_estimate(seconds: u64) -> String {
    if seconds < 60 {
        format!("{seconds}s")
    } else {
        format!("{}m", seconds.saturating_add(30) / 60)
    }
}
