//! Claims a task for an agent, for `tasks claim` and for the commands whose `--next` moves on to another task.

use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::task::{ClaimTask, TaskDetail};
use agentcoord::task::TaskOutcome;
use agentcoord_caller::Caller;
use agentcoord_hooks::{TaskActivity, track_tasks};
use agentcoord_land::{NextClaim, record_claim};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::{list_queued_tasks, wait_for_failed_landing};

use super::overlap::{Overlap, find_overlaps};
use super::remaining::RemainingTasks;
use crate::operations::waiting::interruptible;

/// How long to wait for a task. The default doesn't wait.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wait {
    pub(crate) limit: Option<Duration>,
    /// Stop waiting as soon as no task can become available.
    pub(crate) until_empty: bool,
}

/// The outcome of trying to claim a task.
#[derive(Debug)]
pub(crate) enum ClaimOutcome {
    Claimed {
        task: Box<TaskDetail>,
        dependency_results: Vec<TaskOutcome>,
        overlaps: Vec<Overlap>,
    },
    NothingToClaim {
        waited: bool,
        remaining: RemainingTasks,
    },
}

impl ClaimOutcome {
    /// Adds what an agent needs to know about a task that it has claimed.
    pub(crate) async fn describe(context: &Context, task: TaskDetail) -> Result<Self, CliError> {
        let results = context.connection().await?.dependency_results(&task).await;
        let dependency_results = results.map_err(|error| {
            let show = format!("agentcoord tasks show {}", task.task.key);
            CliError::from(error).next("you have claimed the task; to read it", show)
        })?;

        Ok(Self::Claimed {
            overlaps: find_overlaps(context, &task.task).await,
            task: Box::new(task),
            dependency_results,
        })
    }
}

/// How the wait for a task has ended.
enum ClaimReply {
    Task(Box<TaskDetail>),
    NoTask,
    /// The claim itself has failed, rather than something that we did while waiting.
    Refused(agentcoord::Error),
}

impl From<agentcoord::Result<Option<TaskDetail>>> for ClaimReply {
    fn from(result: agentcoord::Result<Option<TaskDetail>>) -> Self {
        match result {
            Ok(Some(task)) => Self::Task(Box::new(task)),
            Ok(None) => Self::NoTask,
            Err(error) => Self::Refused(error),
        }
    }
}

/// Claims the best task that matches `request`.
///
/// The inner error is the backend's response to the claim itself, which the caller may want to explain. The outer one
/// is any other failure, such as an interruption.
pub(crate) async fn claim_task(
    context: &Context,
    caller: &Caller,
    mut request: ClaimTask,
    wait: Wait,
) -> Result<agentcoord::Result<ClaimOutcome>, CliError> {
    let connection = context.connection().await?;
    let max_wait = wait.limit.unwrap_or_default();
    let waited = !max_wait.is_zero();

    request.wait = Some(duration::millis(max_wait));
    // A claim that's made from the command line always has a deadline.
    request.fallback = Some(limits::SHELL_TASK_LEASE);

    let tags = request.tags.clone();
    let last_try = ClaimTask {
        wait: Some(0),
        ..request.clone()
    };

    let mut is_queue_idle = false;
    let claim = async {
        let stops_when_idle = waited && wait.until_empty;
        tokio::select! {
            // A successful claim takes priority over finding the queue empty.
            biased;
            claimed = connection.claim_and_read(&caller.actor, request) => return Ok(ClaimReply::from(claimed)),
            idle = connection.wait_for_idle_queue(Some(&caller.session)), if stops_when_idle => {
                idle?;
            }
            () = wait_for_failed_landing(context, &caller.name), if waited => return Ok(ClaimReply::NoTask),
        }

        // The queue is idle. But only a claim can tell whether a pending task is for this caller, and ours may not have
        // had its reply yet, so we try once more.
        is_queue_idle = true;
        connection.settle().await?;
        let claimed = connection.claim_and_read(&caller.actor, last_try).await;
        Ok(ClaimReply::from(claimed))
    };
    let claimed = match interruptible(context, "a task", wait.limit, claim).await? {
        ClaimReply::Task(task) => Some(task),
        ClaimReply::NoTask => None,
        ClaimReply::Refused(refusal) => return Ok(Err(refusal)),
    };

    // If we gave up on the claim, withdraw it before reporting that.
    connection.settle().await?;

    let miss = if waited {
        TaskActivity::TimedOut(&tags)
    } else {
        TaskActivity::FoundNothing
    };
    let track = |activity| track_tasks(&context.settings().state_dir, &caller.session, activity);
    if let Some(task) = &claimed {
        track(TaskActivity::Claimed(&task.task.key));
        record_claim(&context.settings().root, &task.task.key);
    } else if !is_queue_idle && track(miss) {
        context.note("you can end your turn: you'll be woken when a task is ready");
    }

    let outcome = match claimed {
        Some(task) => ClaimOutcome::describe(context, *task).await?,
        None => {
            let remaining = RemainingTasks::read(&connection.store().await?, caller).await?;
            note_queued_tasks(context, caller);
            ClaimOutcome::NothingToClaim { waited, remaining }
        }
    };
    Ok(Ok(outcome))
}

/// Mentions the caller's tasks in the merge queue, which may be why there's nothing to claim.
fn note_queued_tasks(context: &Context, caller: &Caller) {
    for (task, branch) in list_queued_tasks(context, &caller.name) {
        context.note(&format!(
            "your task {} is waiting for {branch} to land, and any that depend on it start after that",
            task.label()
        ));
    }
}

/// Claims any task without waiting, for an agent that has just finished one.
pub(crate) async fn claim_next_task(context: &Context, caller: &Caller) -> Result<ClaimOutcome, CliError> {
    let any_task = ClaimTask::new(Vec::<String>::new());
    let outcome = claim_task(context, caller, any_task, Wait::default()).await??;
    if let ClaimOutcome::Claimed { task, .. } = &outcome {
        NextClaim::record(context.settings(), &task.task);
    }
    Ok(outcome)
}
