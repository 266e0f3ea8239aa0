//! Imports the queue's second format, as written by release a40972fd.
//!
//! It had one entry for each branch. For each `land --no-wait`, a second file had a handoff, which recorded the task
//! that the agent had left with the queue. Today a submission holds both.

use std::path::PathBuf;
use std::time::SystemTime;

use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord::core::ids::Id;
use agentcoord_git::{CommitId, Git, raw_path};
use agentcoord_util::digest::short_digest;
use serde::Deserialize;

use crate::auto_merge::AutoMerge;
use crate::error::Result;
use crate::queue::store::{Notice, Queue, lock_file};
use crate::submission::{CheckRun, Claim, LandingFailure, Options, Seen, State, Submission, Withdrawal};
use crate::target::Target;

pub(super) const STATE_FILE: &str = "queue.json";
const HANDOFFS_FILE: &str = "handoffs.json";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Contents {
    entries: Vec<Entry>,
    notices: Vec<Notice>,
    passes: Vec<String>,
}

#[derive(Deserialize)]
struct Entry {
    id: Id,
    branch: String,
    tip: CommitId,
    commits: usize,
    target: Target,
    options: Options,
    #[serde(with = "raw_path")]
    root: PathBuf,
    agent: Option<String>,
    queued_at: SystemTime,
    batch_key: String,
    process: u32,
    auto_merged: Vec<AutoMerge>,
    check: Option<CheckRun>,
    notes: Vec<String>,
    completed_task: Option<String>,
    outcome: Option<Outcome>,
    is_reported: bool,
    start: Option<CommitId>,
    delivered_by: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Landed {
        commit: CommitId,
        seconds: u64,
    },
    NothingToLand,
    Cancelled,
    #[serde(untagged)]
    Failed(LandingFailure),
}

#[derive(Deserialize)]
struct Handoff {
    id: Id,
    task: Option<Claim>,
    tip: CommitId,
    /// The entry that was to land its commits: its own, or a later fix.
    carrier: Id,
    branch: String,
    thread: Option<String>,
}

pub(super) fn import(queue: &Queue, git: &Git) -> Result<()> {
    let _lock = lock_file(&queue.dir.join("queue.lock"))?;
    let old = read(queue)?;
    let handoffs_file = DurableFile::<Vec<Handoff>>::new(queue.dir.join(HANDOFFS_FILE));
    let handoffs = handoffs_file.read()?.unwrap_or_default();
    let mut submissions: Vec<Submission> = old.entries.into_iter().map(|entry| convert(queue, entry)).collect();
    for handoff in handoffs {
        add_handoff(git, &mut submissions, handoff)?;
    }

    queue.adopt(git, submissions)?;
    queue.update(|contents| {
        contents.notices.extend(old.notices);
        for key in old.passes {
            contents.record_pass(key);
        }
    })?;
    state_file::remove(&queue.dir.join(STATE_FILE))?;
    Ok(state_file::remove(handoffs_file.path())?)
}

fn convert(queue: &Queue, entry: Entry) -> Submission {
    let is_cancelled = branch_dir(queue, &entry.branch).join("cancelled").exists();
    let state = match entry.outcome {
        Some(Outcome::Landed { commit, seconds }) => State::Landed { commit, seconds },
        Some(Outcome::NothingToLand) => State::Withdrawn(Withdrawal::NothingToLand),
        Some(Outcome::Cancelled) => State::Withdrawn(Withdrawal::Cancelled),
        Some(Outcome::Failed(failure)) => State::Failed(failure),
        // Its worker was killed while it was finishing, so git has to say whether it has landed.
        None if is_cancelled || entry.delivered_by.is_some() => State::Delivering {
            by: entry.id.clone(),
            withdrawal: is_cancelled.then_some(Withdrawal::Cancelled),
        },
        None => State::Queued,
    };

    Submission {
        id: entry.id,
        commits: entry.commits,
        agent: entry.agent,
        queued_at: entry.queued_at,
        is_settled: !state.is_open(),
        state,
        seen: if entry.is_reported { Seen::Shown } else { Seen::Nothing },
        auto_merged: entry.auto_merged,
        check: entry.check,
        completed_task: entry.completed_task,
        notes: entry.notes,
        start: entry.start,
        batch_key: entry.batch_key,
        process: entry.process,
        ..Submission::new(entry.branch, entry.tip, entry.target, entry.options, entry.root)
    }
}

/// Merges a handoff into its entry's submission, and makes that the base of those that are stacked on it.
fn add_handoff(git: &Git, submissions: &mut Vec<Submission>, handoff: Handoff) -> Result<()> {
    ensure_has_submission(submissions, &handoff);

    let has_commits = git.find_commit(handoff.tip.as_str())?.is_some();
    for submission in submissions {
        if submission.id == handoff.id {
            submission.options.is_background = true;
            submission.options.task = handoff.task.as_ref().map(|claim| claim.key.clone());
            submission.claim.clone_from(&handoff.task);
            submission.thread.clone_from(&handoff.thread);
            if handoff.carrier != handoff.id {
                let by = handoff.carrier.clone();
                submission.state = State::Replaced { by };
            }
        } else if submission.id == handoff.carrier {
            // The fix takes over the thread about the failure, unless it has one of its own.
            if submission.thread.is_none() {
                submission.thread.clone_from(&handoff.thread);
            }
        } else if has_commits && is_stacked_on(git, submission, &handoff)? {
            submission.bases.push(handoff.id.clone());
        }
    }
    Ok(())
}

/// Makes up a submission to hold a handoff's claim, if a later entry for the same branch has overwritten its own.
fn ensure_has_submission(submissions: &mut Vec<Submission>, handoff: &Handoff) {
    if submissions.iter().any(|one| one.id == handoff.id) {
        return;
    }
    // A handoff doesn't name its target, so borrow that from any other entry.
    let Some(other) = submissions.first() else { return };

    let branch = handoff.branch.clone();
    let target = other.target.clone();
    let placeholder = Submission {
        id: handoff.id.clone(),
        state: State::Withdrawn(Withdrawal::Cancelled),
        is_settled: true,
        seen: Seen::Shown,
        ..Submission::new(branch, handoff.tip.clone(), target, Options::default(), PathBuf::new())
    };
    submissions.insert(0, placeholder);
}

/// Returns whether a submission is still open, and contains the commits of a handoff.
fn is_stacked_on(git: &Git, submission: &Submission, handoff: &Handoff) -> Result<bool> {
    Ok(submission.state.is_open() && git.is_ancestor(&handoff.tip, &submission.tip)?)
}

fn read(queue: &Queue) -> Result<Contents> {
    let file = DurableFile::new(queue.dir.join(STATE_FILE));
    Ok(file.read()?.unwrap_or_default())
}

fn branch_dir(queue: &Queue, branch: &str) -> PathBuf {
    queue.dir.join("branches").join(&short_digest([branch])[..16])
}
