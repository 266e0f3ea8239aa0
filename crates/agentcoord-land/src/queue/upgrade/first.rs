//! Imports the queue's first format, as written by release 45eb191e.
//!
//! It had at most one landing for each worktree. A shared state file listed the landings in progress, and each worker
//! left its outcome in a file in its own worktree's git directory.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord_git::{Checkout, CommitId, Git, RepoPath, checkout_roots, git_dir_of};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::auto_merge::AutoMerge;
use crate::error::Result;
use crate::history::LandedCommits;
use crate::queue::store::{Queue, lock_file};
use crate::submission::{FailedCheck, LandingFailure, Options, State, Submission, WorkerError};
use crate::target::{Delivery, Target};

pub(super) const STATE_FILE: &str = "state";
/// The phase of an entry that was waiting for its turn.
const WAITING_PHASE: &str = "waits";

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Contents {
    entries: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
struct Entry {
    branch: String,
    agent: Option<String>,
    phase: String,
    root: PathBuf,
    tip: CommitId,
    /// An earlier tip of the branch that has landed. Nothing says what it landed as.
    before: Option<CommitId>,
    is_squashed: bool,
    process: u32,
    /// What replaces `tip`, once the target contains it.
    landed: Option<CommitId>,
}

/// The content of a worktree's [`outcome_file`].
#[derive(Debug, Deserialize)]
struct Unread {
    outcome: Outcome,
    head: CommitId,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Landed {
        commit: String,
        commits: usize,
        seconds: u64,
        task: Option<String>,
        kept: Vec<String>,
        notes: Vec<String>,
    },
    Nothing,
    Conflict,
    Failed {
        why: String,
        log: PathBuf,
        onto: CommitId,
    },
    Cancelled,
    Error(WorkerError),
}

/// Imports each worktree's landing. `onto` is the configured target, which that release didn't store.
pub(super) fn import(queue: &Queue, checkout: &Checkout, onto: Option<&str>) -> Result<()> {
    let git = &checkout.git;
    let path = queue.dir.join(STATE_FILE);
    let _lock = lock_file(&path)?;
    let contents: Contents = read(&path)?.unwrap_or_default();

    let target = Target::find(git, onto, Delivery::Local)?;
    record_landed_commits(git, &contents.entries, &target)?;

    for root in checkout_roots(&checkout.common_dir) {
        let outcome_file = outcome_file(&root);
        if outcome_file.exists()
            && let Some(worktree) = Checkout::open(&root)
        {
            let old = contents.entries.iter().find(|entry| entry.root == worktree.root);
            let submission = convert(&worktree, old, read(&outcome_file)?, &target)?;
            queue.adopt(git, Vec::from_iter(submission))?;
            state_file::remove(&outcome_file)?;
        }
    }

    Ok(state_file::remove(&path)?)
}

/// Records which commits have landed, so that they aren't replayed when their branch is submitted again.
fn record_landed_commits(git: &Git, entries: &[Entry], target: &Target) -> Result<()> {
    let target_tip = target.state(git)?.base;
    for old in entries {
        if let Some(landed) = &old.landed
            && git.find_commit(landed.as_str())?.is_some()
        {
            LandedCommits::record(git, [&old.tip], landed)?;
        }
        // All we know is that its replacement is somewhere in the target's history.
        LandedCommits::record(git, &old.before, &target_tip)?;
    }
    Ok(())
}

/// Converts a worktree's landing, if it was still waiting or has a result that the agent hasn't seen.
fn convert(
    worktree: &Checkout,
    old: Option<&Entry>,
    unread: Option<Unread>,
    target: &Target,
) -> Result<Option<Submission>> {
    let git = &worktree.git;
    // That release removed the entry once the branch had landed, so fall back on the worktree and the outcome.
    let branch = old.map(|old| old.branch.clone()).or(git.current_branch()?);
    let tip = old.map(|old| &old.tip).or(unread.as_ref().map(|unread| &unread.head));
    let (Some(branch), Some(tip)) = (branch, tip.cloned()) else {
        return Ok(None);
    };

    let options = Options {
        is_squashed: old.is_some_and(|old| old.is_squashed),
        ..Options::default()
    };
    let mut submission = Submission::new(branch, tip, target.clone(), options, worktree.root.clone());
    submission.agent = old.and_then(|old| old.agent.clone());
    submission.process = old.map_or(0, |old| old.process);

    let was_waiting = old.is_some_and(|old| old.phase == WAITING_PHASE);
    submission.state = match unread.map(|unread| unread.outcome) {
        None if was_waiting => State::Queued,
        // There's nothing to resume, and nothing that the agent needs to hear.
        None | Some(Outcome::Nothing | Outcome::Cancelled) => return Ok(None),
        Some(Outcome::Conflict) => State::Failed(LandingFailure::Conflict(Vec::new())),
        Some(Outcome::Error(error)) => State::Failed(LandingFailure::Error(error)),
        Some(Outcome::Failed { why, log, onto }) => State::Failed(convert_failed_check(why, log, onto)),
        Some(Outcome::Landed {
            commit,
            commits,
            seconds,
            task,
            kept,
            notes,
        }) => {
            let Some(commit) = git.find_commit(&commit)? else {
                return Ok(None);
            };
            let to_auto_merge = |path: &String| AutoMerge::new(RepoPath::new(path), Vec::new());
            submission.commits = commits;
            submission.completed_task = task;
            submission.auto_merged = kept.iter().map(to_auto_merge).collect();
            submission.notes = notes;
            State::Landed { commit, seconds }
        }
    };
    submission.is_settled = !submission.state.is_open();
    Ok(Some(submission))
}

/// Converts a failed check. That release stored nothing else about it, so the other fields are empty.
fn convert_failed_check(why: String, log: PathBuf, onto: CommitId) -> LandingFailure {
    LandingFailure::CheckFailed(FailedCheck {
        command: String::new(),
        why,
        seconds: 0,
        log,
        onto,
        notes: Vec::new(),
        is_target_broken: false,
        involves_setup: false,
        commit: None,
        review: None,
        key: String::new(),
    })
}

/// Returns the file that a worktree's worker keeps locked, and leaves its outcome in.
fn outcome_file(root: &Path) -> PathBuf {
    git_dir_of(root).join("agentcoord/landing")
}

/// Reads one of these files. An empty file is how that release said "nothing".
fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    if path.metadata().map_or(true, |found| found.len() == 0) {
        return Ok(None);
    }
    Ok(DurableFile::new(path).read()?)
}
