//! Follows a landing: waits for its worker, shows its progress, and responds to signals.

use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use agentcoord_check::last_lines;
use agentcoord_git::Checkout;
use agentcoord_land::{Entry, Outcome, Queue};
use agentcoord_system::signals::Signal;
use tokio::time::Instant;

use super::interruption::interrupt;
use super::recording::record_wait;
use super::view::{View, describe_position};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{self, Render};
use crate::process::Signals;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A landing that takes less than this shows no progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks the landing that a `land` command is about.
///
/// From the first [`attach`](Self::attach) on, no signal is lost: it's handled by [`follow`](Self::follow) or, however
/// the command ends, by [`settle`](Self::settle). Before that, there's nothing to cancel, so a signal kills the command.
pub(super) struct Follower<'a> {
    context: &'a Context,
    checkout: &'a Checkout,
    queue: &'a Queue,
    deadline: Option<Instant>,
    attached: Option<Attachment>,
}

struct Attachment {
    entry: Entry,
    signals: Signals,
}

impl<'a> Follower<'a> {
    pub(super) fn new(
        context: &'a Context,
        checkout: &'a Checkout,
        queue: &'a Queue,
        deadline: Option<Instant>,
    ) -> Self {
        Self {
            context,
            checkout,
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

    /// Makes `entry` the landing that Ctrl-C cancels. Call this before starting its worker.
    pub(super) fn attach(&mut self, entry: &Entry) -> Result<&mut Signals, CliError> {
        let signals = match self.attached.take() {
            Some(earlier) => earlier.signals,
            None => Signals::catch_termination()?,
        };
        let entry = entry.clone();
        Ok(&mut self.attached.insert(Attachment { entry, signals }).signals)
    }

    /// Waits for an entry's worker to exit. Returns the finished entry and its outcome, or `None` at the deadline.
    ///
    /// # Errors
    /// `INTERRUPTED` after a signal; `FAILED` if the worker died without an outcome.
    pub(super) async fn follow(&mut self, entry: &Entry) -> Result<Option<(Entry, Outcome)>, CliError> {
        let started = Instant::now();
        let will_block = self.queue.has_worker(&entry.branch) && !self.time_left().is_zero();

        let result = self.wait_for_worker(entry).await;
        if will_block {
            record_wait(self.context, &entry.branch, started.elapsed()).await;
        }
        result
    }

    /// Handles a signal that arrived while the command wasn't waiting, and otherwise returns its result unchanged.
    pub(super) async fn settle(&mut self, result: Result<View, CliError>) -> Result<View, CliError> {
        let Some(Attachment { entry, signals }) = &mut self.attached else {
            return result;
        };
        let Some(signal) = signals.take_pending().await else {
            return result;
        };

        // A failure may be due to a git command that the same signal killed. A success stands, unless it's about a
        // landing that Ctrl-C can still cancel.
        let is_success = result.as_ref().is_ok_and(|view| view.exit() == Exit::Done);
        let is_unfinished = |latest: Entry| latest.id == entry.id && latest.outcome.is_none();
        if is_success && (signal != Signal::INT || !self.queue.find(&entry.branch)?.is_some_and(is_unfinished)) {
            return result;
        }
        Err(interrupt(self.context, self.checkout, self.queue, entry, signal).await?)
    }

    async fn wait_for_worker(&mut self, entry: &Entry) -> Result<Option<(Entry, Outcome)>, CliError> {
        let Self {
            context,
            checkout,
            queue,
            deadline,
            ..
        } = *self;
        let signals = self.attach(entry)?;

        let log = queue.worker_log(&entry.branch);
        let mut shown_bytes = 0;
        let mut shown_position = None;
        let mut next_progress = Instant::now() + PROGRESS_INTERVAL;

        loop {
            let is_running = queue.has_worker(&entry.branch);
            if context.options().verbose > 0 {
                show_new_output(&log, &mut shown_bytes);
            }
            if !is_running {
                return read_outcome(queue, entry).map(Some);
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Ok(None);
            }

            if Instant::now() >= next_progress {
                next_progress += PROGRESS_INTERVAL;
                let position = queue.position(entry)?;
                let checking = position.checking.as_ref().map(|(branches, _)| branches.clone());
                let is_between_checks = checking.is_none() && !position.is_waiting_for_slot && shown_position.is_some();
                let summary = Some((position.ahead.clone(), checking));
                if summary != shown_position && !is_between_checks {
                    context.note(&describe_position(&position, &entry.target.branch));
                    shown_position = summary;
                }
            }

            if let Ok(signal) = tokio::time::timeout(POLL_INTERVAL, signals.wait()).await {
                // Detach, so that `settle` doesn't start over if Ctrl-C is pressed twice.
                self.attached = None;
                return Err(interrupt(context, checkout, queue, entry, signal).await?);
            }
        }
    }
}

/// Reads the outcome that an entry's worker has left behind.
fn read_outcome(queue: &Queue, entry: &Entry) -> Result<(Entry, Outcome), CliError> {
    let finished = queue
        .find(&entry.branch)?
        .and_then(|entry| Some((entry.outcome.clone()?, entry)));
    let Some((outcome, entry)) = finished else {
        let error = CliError::new(
            Exit::Failed,
            "FAILED",
            "the landing's worker was killed or crashed; nothing was lost",
        );
        return Err(error
            .notes(last_lines(&queue.worker_log(&entry.branch)))
            .retryable()
            .next("resume the landing", "agentcoord land"));
    };
    Ok((entry, outcome))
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
        output::complain(&String::from_utf8_lossy(&new));
    }
}
