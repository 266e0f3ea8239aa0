//! Follows a submission: waits for its worker, shows its progress and its outcome, and responds to signals.

use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord_caller::IfUnknown;
use agentcoord_check::last_lines;
use agentcoord_land::{LandContext, LandingFailure, Queue, State, Submission, list_steps};
use agentcoord_system::signals::Signal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::Render;
use agentcoord_views::tasks::view::OneTask;
use tokio::time::Instant;

use super::interruption::interrupt;
use super::view::{View, describe_position};
use crate::process::Signals;
use crate::terminal;

/// A landing that takes less than this shows no progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the submission that a `land` command is about.
///
/// From the first [`attach`](Self::attach) on, no signal is lost: it's handled by [`follow`](Self::follow) or, however
/// the command ends, by [`settle`](Self::settle). Before that, there's nothing to cancel, so a signal kills the command.
pub(super) struct Follower<'a> {
    context: &'a Context,
    queue: LandContext<'a>,
    deadline: Option<Instant>,
    attached: Option<Attachment>,
}

/// The submission that signals apply to, and the handler that catches them.
struct Attachment {
    id: Id,
    signals: Signals,
}

/// Why the wait for a worker has ended.
enum Wakeup {
    WorkerExited,
    Deadline,
    Signal(Signal),
}

impl<'a> Follower<'a> {
    pub(super) fn new(context: &'a Context, queue: LandContext<'a>, deadline: Option<Instant>) -> Self {
        Self {
            context,
            queue,
            deadline,
            attached: None,
        }
    }

    /// Returns how much longer the command may wait.
    pub(super) fn time_left(&self) -> Duration {
        self.deadline.map_or(Duration::MAX, |deadline| {
            deadline.saturating_duration_since(Instant::now())
        })
    }

    /// Makes this the submission that Ctrl-C withdraws. Call this before storing it.
    pub(super) fn attach(&mut self, id: &Id) -> Result<&mut Signals, CliError> {
        // Keep the existing handler, which may already have caught a signal.
        let signals = match self.attached.take() {
            Some(previous) => previous.signals,
            None => Signals::catch_termination()?,
        };

        let attachment = self.attached.insert(Attachment {
            id: id.clone(),
            signals,
        });
        Ok(&mut attachment.signals)
    }

    /// Waits until a submission or its replacement is settled, or until the deadline, and returns it.
    ///
    /// # Errors
    /// `INTERRUPTED` after a signal; `FAILED` if the worker was killed.
    pub(super) async fn follow(&mut self, id: &Id) -> Result<Submission, CliError> {
        let LandContext { checkout, queue, .. } = self.queue;
        let mut id = id.clone();

        loop {
            let has_exited = self.wait_for_worker(&id).await?;
            let submission = queue.get(&id)?;

            if let State::Replaced { by } = submission.state {
                // The command that replaced it holds this lock until the new worker has started.
                drop(Queue::lock_worktree(checkout)?);
                id = by;
            } else if has_exited && !submission.is_settled {
                let message = "the landing's worker was killed or crashed; nothing was lost";
                return Err(CliError::new(Exit::Failed, "FAILED", message)
                    .notes(last_lines(&queue.worker_log(&id)))
                    .retryable()
                    .next("resume the landing", "agentcoord land"));
            } else {
                return Ok(submission);
            }
        }
    }

    /// Builds the result for a submission. If it failed after the agent had moved on to other work, the result includes
    /// the steps for getting back to that branch.
    pub(super) async fn show(&self, mut submission: Submission) -> Result<View, CliError> {
        let LandContext { checkout, queue, .. } = self.queue;
        if !submission.is_settled {
            let position = queue.position(&submission)?;
            return Ok(View::waiting(submission.branch, submission.target.branch, position));
        }

        let is_here = checkout.git.current_branch()?.as_ref() == Some(&submission.branch);
        let steps = if is_here && !submission.options.is_background {
            Vec::new()
        } else {
            list_steps(&checkout.root, &submission)?
        };

        // A note that the branch couldn't be moved to the landed commit only matters if that branch is checked out.
        let branch_note = self.queue.acknowledge(&submission)?;
        if is_here {
            submission.notes.extend(branch_note);
        }
        if let State::Failed(LandingFailure::CheckFailed(failure)) = &submission.state {
            submission.notes.extend(failure.notes.clone());
        }
        for note in &submission.notes {
            self.context.note(note);
        }

        let done = match &submission.completed_task {
            // The task may have been pruned since, which mustn't hide that the branch has landed.
            Some(task) => find_task(self.context, task).await.ok().map(OneTask::brief),
            None => None,
        };
        View::finished(checkout, submission, done, steps)
    }

    /// Handles a signal that arrived while the command wasn't waiting, and otherwise returns its result unchanged.
    pub(super) async fn settle(&mut self, result: Result<View, CliError>) -> Result<View, CliError> {
        let Some(Attachment { id, signals }) = &mut self.attached else {
            return result;
        };
        let Some(signal) = signals.take_pending().await else {
            return result;
        };

        // A failure may be due to a git command that the same signal killed. A success stands, unless it's about a
        // landing that Ctrl-C can still cancel.
        let is_success = result.as_ref().is_ok_and(|view| view.exit() == Exit::Done);
        if is_success {
            let can_still_cancel = signal == Signal::INT && self.queue.queue.get(id)?.state.is_open();
            if !can_still_cancel {
                return result;
            }
        }
        Err(interrupt(self.context, self.queue, id, signal).await?)
    }

    /// Waits for a submission's worker to exit, and shows its progress. Returns false if the deadline comes first.
    async fn wait_for_worker(&mut self, id: &Id) -> Result<bool, CliError> {
        let Self { context, queue, .. } = *self;
        let time_left = self.time_left();
        let signals = self.attach(id)?;
        let has_worker = queue.queue.has_worker(id);
        let started = Instant::now();
        let mut progress = Progress {
            context,
            queue: queue.queue,
            submission: queue.queue.get(id)?,
            shown_bytes: 0,
        };

        if !has_worker || time_left.is_zero() {
            progress.show_log();
            return Ok(!has_worker);
        }

        let wakeup = tokio::select! {
            biased;
            signal = signals.wait() => Wakeup::Signal(signal),
            waited = tokio::time::timeout(time_left, queue.queue.wait_for_worker(id)) => match waited {
                Ok(_) => Wakeup::WorkerExited,
                Err(_elapsed) => Wakeup::Deadline,
            },
            Err(error) = progress.keep_showing() => return Err(error),
        };

        // The time spent waiting is only a statistic, so it doesn't matter if the caller can't be identified.
        let caller = context.invocation().find_caller(IfUnknown::Register).await;
        let agent = caller.ok().flatten().map(|caller| caller.name);
        queue
            .record_wait(agent.as_deref(), &progress.submission.branch, started.elapsed())
            .await;

        let has_exited = match wakeup {
            Wakeup::WorkerExited => true,
            Wakeup::Deadline => false,
            Wakeup::Signal(signal) => {
                // Detach, so that `settle` doesn't start over if Ctrl-C is pressed twice.
                self.attached = None;
                return Err(interrupt(context, queue, id, signal).await?);
            }
        };
        progress.show_log();
        Ok(has_exited)
    }
}

/// Shows where a submission is in the queue, and with `-v`, what its worker is doing.
struct Progress<'a> {
    context: &'a Context,
    queue: &'a Queue,
    submission: Submission,
    /// How much of the worker's log has been shown.
    shown_bytes: u64,
}

/// The parts of a position that are worth a new line when they change. The times are left out, since they always do.
#[derive(PartialEq)]
struct Standing {
    ahead: Vec<String>,
    checking: Option<Vec<String>>,
    obstacle: Option<String>,
}

impl Progress<'_> {
    /// Reports the position once, and then whenever there's news. It only returns if the queue can't be read.
    async fn keep_showing(&mut self) -> Result<(), CliError> {
        let mut shown: Option<Standing> = None;

        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            self.show_log();

            let position = self.queue.position(&self.submission)?;
            let standing = Standing {
                ahead: position.ahead.clone(),
                checking: position.checking.as_ref().map(|(branches, _)| branches.clone()),
                obstacle: position.obstacle.clone(),
            };

            // In between two checks there's nothing to say, even if the queue has moved.
            let is_eventful =
                standing.checking.is_some() || position.is_waiting_for_slot || standing.obstacle.is_some();
            let is_news = match &shown {
                None => true,
                Some(previous) => is_eventful && *previous != standing,
            };
            // An MCP client only gets the output once the landing is over, and by then the position is out of date.
            if is_news && !self.context.invocation().is_mcp_call() {
                self.context
                    .note(&describe_position(&position, &self.submission.target.branch));
                shown = Some(standing);
            }
        }
    }

    fn show_log(&mut self) {
        if self.context.options().verbose > 0 {
            show_new_output(&self.queue.worker_log(&self.submission.id), &mut self.shown_bytes);
        }
    }
}

fn show_new_output(log: &Path, shown_bytes: &mut u64) {
    let mut new = Vec::new();
    let read = std::fs::File::open(log).and_then(|mut file| {
        file.seek(SeekFrom::Start(*shown_bytes))?;
        file.read_to_end(&mut new)
    });

    // An outcome from an older version has no log.
    if read.is_ok_and(|bytes| bytes > 0) {
        *shown_bytes += new.len() as u64;
        terminal::write_stderr(&String::from_utf8_lossy(&new));
    }
}
