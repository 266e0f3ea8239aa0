//! Waits for a landing's worker, and shows its progress.

use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;

use agentcoord_land::{Entry, Outcome, Queue};
use agentcoord_system::signals::Signal;
use tokio::time::Instant;

use super::recording::record_wait;
use super::view::describe_position;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::checks::last_lines;
use crate::output;
use crate::process::Signals;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A landing that takes less than this shows no progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long Ctrl-C waits to confirm that the landing was cancelled.
const INTERRUPT_WAIT: Duration = Duration::from_secs(5);

/// Waits for an entry's worker to exit. Returns the finished entry and its outcome, or `None` at the deadline.
///
/// # Errors
/// `INTERRUPTED` after a signal; `FAILED` if the worker died without an outcome.
pub(super) async fn follow(
    context: &Context,
    queue: &Queue,
    entry: &Entry,
    signals: Signals,
    deadline: Option<Instant>,
) -> Result<Option<(Entry, Outcome)>, CliError> {
    let started = Instant::now();
    let will_block = queue.has_worker(&entry.branch) && deadline.is_none_or(|deadline| started < deadline);

    let result = wait_for_worker(context, queue, entry, signals, deadline).await;
    if will_block {
        record_wait(context, &entry.branch, started.elapsed()).await;
    }
    result
}

async fn wait_for_worker(
    context: &Context,
    queue: &Queue,
    entry: &Entry,
    mut signals: Signals,
    deadline: Option<Instant>,
) -> Result<Option<(Entry, Outcome)>, CliError> {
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
            break;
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

        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            signal = signals.wait() => return Err(interrupt(queue, entry, signal).await?),
        }
    }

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
            .notes(last_lines(&log))
            .retryable()
            .next("resume the landing", "agentcoord land"));
    };
    Ok(Some((entry, outcome)))
}

/// Ctrl-C cancels the landing. Coding agents kill their commands with other signals, which leave it running.
async fn interrupt(queue: &Queue, entry: &Entry, signal: Signal) -> Result<CliError, CliError> {
    let error = |message| CliError::new(Exit::from(signal), "INTERRUPTED", message);
    if signal != Signal::INT {
        return Ok(error("the landing continues").next("keep waiting", "agentcoord land"));
    }

    queue.request_cancel(&entry.branch)?;
    let deadline = Instant::now() + INTERRUPT_WAIT;
    while queue.has_worker(&entry.branch) && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    if queue
        .find(&entry.branch)?
        .is_some_and(|entry| entry.outcome == Some(Outcome::Cancelled))
    {
        queue.mark_reported(&entry.id)?;
        return Ok(error("the landing was cancelled"));
    }
    Ok(error("it may have been too late to cancel the landing").next("show the outcome", "agentcoord land"))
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
