//! Tells an agent what has become of the branches that it didn't wait for.

use std::path::Path;
use std::time::{Duration, Instant};

use agentcoord::core::ids::Token;

use agentcoord_git::summarize_paths;

use super::steps::list_steps;
use crate::error::Result;
use crate::queue::{Entry, Handoff, HeldTask, Outcome, Queue};

/// A worker settles the task just before it stores the outcome. An agent that may have noticed the one should hear the
/// other, so a worker that's finishing gets this long.
const FINISH_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// An entry is stored before its worker starts. Until it's this old, the lack of a worker means nothing.
const START_WAIT: Duration = Duration::from_secs(60);

/// Who is about to hear the outcomes.
#[derive(Clone, Copy, Debug)]
pub struct Listener<'a> {
    /// The agent's names. There are none for a person, who hears of the landings that no agent queued from `root`.
    pub names: &'a [&'a str],
    /// The root of the checkout that it's in.
    pub root: &'a Path,
}

impl Listener<'_> {
    fn owns(&self, entry: &Entry) -> bool {
        match &entry.agent {
            Some(agent) => self.names.contains(&agent.as_str()),
            None => self.names.is_empty() && entry.root == self.root,
        }
    }
}

/// The outcomes that one listener has yet to hear.
#[derive(Debug)]
pub struct Reports<'a> {
    queue: Queue,
    listener: Listener<'a>,
}

impl<'a> Reports<'a> {
    /// Opens the listener's reports. This starts no git, and neither does finding that there are none.
    pub fn open(listener: Listener<'a>) -> Self {
        Self {
            queue: Queue::locate(listener.root),
            listener,
        }
    }

    /// Returns whether one of the outcomes is a failure.
    pub fn has_failure(&self) -> Result<bool> {
        let ready = self.list_ready()?;
        Ok(ready
            .iter()
            .any(|(entry, _)| !matches!(entry.outcome, Some(Outcome::Landed { .. }))))
    }

    /// Describes the outcomes, and marks them as heard. Concurrent callers never get the same one.
    pub fn take(&self) -> Result<Vec<String>> {
        let mut lines = Vec::new();

        for (entry, handoff) in self.list_ready()? {
            // Describe it first, so that an error doesn't lose it.
            let report = self.describe(&entry, &handoff)?;
            if self.mark_heard(&entry)? {
                lines.extend(report);
            }
        }
        Ok(lines)
    }

    /// Lists the entries whose worker has exited, with or without an outcome.
    fn list_ready(&self) -> Result<Vec<(Entry, Handoff)>> {
        let queue = &self.queue;
        let deadline = Instant::now() + FINISH_WAIT;

        let mut stopped = Vec::new();
        for (entry, _) in queue.pending_handoffs()? {
            if !self.listener.owns(&entry) {
                continue;
            }

            let is_finishing = entry.outcome.is_some() || queue.cancel_marker(&entry.branch).exists();
            while is_finishing && queue.has_worker(&entry.branch) && Instant::now() < deadline {
                std::thread::sleep(POLL_INTERVAL);
            }
            if !queue.has_worker(&entry.branch) {
                stopped.push(entry.id);
            }
        }
        if stopped.is_empty() {
            return Ok(Vec::new());
        }

        // Read them again, because a worker may have stored its outcome in the meantime.
        let mut ready = queue.pending_handoffs()?;
        ready.retain(|(entry, handoff)| {
            let has_started = entry.has_had_worker() || entry.queued_at.elapsed().is_ok_and(|age| age > START_WAIT);
            let is_news = entry.outcome.is_some() || (has_started && !handoff.is_interruption_reported);
            stopped.contains(&entry.id) && is_news
        });
        Ok(ready)
    }

    /// Returns false if someone else got there first.
    fn mark_heard(&self, entry: &Entry) -> Result<bool> {
        if entry.outcome.is_none() {
            return self.queue.set_interruption_reported(&entry.id, true);
        }

        self.queue.update(|state| {
            let stored = state.entry_mut(&entry.id);
            stored.is_some_and(|stored| !std::mem::replace(&mut stored.is_reported, true))
        })
    }

    fn describe(&self, entry: &Entry, handoff: &Handoff) -> Result<Vec<String>> {
        let notes = entry.notes.iter().map(|note| format!("  {note}"));

        let Some(Outcome::Landed { commit, .. }) = &entry.outcome else {
            let mut lines = vec![describe_failure(entry, entry.outcome.as_ref())];
            if let Some(Outcome::CheckFailed(failure)) = &entry.outcome {
                lines.push(format!("  its output is in {}", failure.log.display()));
                lines.extend(failure.notes.iter().map(|note| format!("  {note}")));
            }
            lines.extend(notes);
            lines.extend(list_steps(self.listener.root, &self.queue, entry, handoff)?);
            return Ok(lines);
        };

        let completed = handoff.task.as_ref().filter(|_| entry.completed_task.is_some());
        let completed = completed.map(|task| format!(", which completed {}", task.label()));
        let mut lines = vec![format!(
            "{} has landed on {} as {}{}",
            entry.branch,
            entry.target.branch,
            commit.short(),
            completed.unwrap_or_default()
        )];

        let merged = entry.auto_merged.iter();
        lines.extend(merged.map(|file| format!("  auto-merged {}, keeping both additions", file.path)));
        lines.extend(notes);
        Ok(lines)
    }
}

impl Queue {
    /// Returns `None` unless a claim was handed to the queue with commits that aren't on their target yet. Otherwise it
    /// says in one line why they aren't.
    pub fn explain_unlanded(&self, task: &str, claim: Token) -> Result<Option<String>> {
        let mut handoffs = self.handoffs()?.into_iter();
        let is_for_claim = |held: &HeldTask| held.key == task && held.token == claim;
        let Some(handoff) = handoffs.rfind(|handoff| handoff.task.as_ref().is_some_and(is_for_claim)) else {
            return Ok(None);
        };

        let entry = self.entries()?.into_iter().find(|entry| entry.id == handoff.carrier);
        Ok(
            match entry.as_ref().and_then(|entry| Some((entry, entry.outcome.as_ref()?))) {
                Some((_, Outcome::Landed { .. })) => None,
                Some((entry, outcome)) => Some(describe_failure(entry, Some(outcome))),
                None => Some(format!("{} didn't land", handoff.branch)),
            },
        )
    }
}

/// Says in one line why an entry isn't on its target. Without an outcome, its worker was killed.
pub(super) fn describe_failure(entry: &Entry, outcome: Option<&Outcome>) -> String {
    let Entry { branch, target, .. } = entry;
    let onto = &target.branch;

    let why = match outcome {
        None => return format!("the landing of {branch} was interrupted, because its worker was killed or crashed"),
        Some(Outcome::Landed { .. } | Outcome::NothingToLand) => format!("{onto} already has the same changes"),
        Some(Outcome::Conflict(paths)) => format!("it conflicts with {onto} in {}", summarize_paths(paths)),
        Some(Outcome::CheckFailed(failure)) => format!("the check failed ({})", failure.why),
        Some(Outcome::Rewritten) => "it was amended or rebased while it waited".to_owned(),
        Some(Outcome::Cancelled) => "it was cancelled".to_owned(),
        Some(Outcome::Error(error)) => error.message.replace('\n', "; "),
    };
    format!("{branch} didn't land: {why}")
}
