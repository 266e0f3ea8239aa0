//! What the queue stores about one branch.

use std::path::PathBuf;
use std::time::SystemTime;

use agentcoord::core::ids::{Id, Token};
use agentcoord_git::{Checkout, CommitId, Git, Interrupt, RepoPath, raw_path};
use serde::{Deserialize, Serialize};

use crate::auto_merge::{AutoMerge, AutoMergeScope};
use crate::error::Result;
use crate::history::{LandedCommits, was_rewritten};
use crate::target::{Delivery, Target};

/// What the agent asked for. It's remembered across conflicts and kills.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    /// Land as one commit.
    pub is_squashed: bool,
    /// Land through a pull request.
    pub uses_pull_request: bool,
    /// The task to complete afterwards.
    pub task: Option<String>,
    /// Which files may be auto-merged.
    #[serde(default)]
    pub auto_merge: AutoMergeScope,
}

impl Options {
    /// Adds the options of an earlier attempt to land the same work.
    pub(crate) fn inherit(&mut self, earlier: &Self) {
        self.is_squashed |= earlier.is_squashed;
        self.uses_pull_request |= earlier.uses_pull_request;
        self.task = self.task.take().or_else(|| earlier.task.clone());
    }
}

/// One attempt to land a branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Tells this attempt from others for the same branch.
    pub id: Id,
    /// The branch. The queue has at most one entry for each.
    pub branch: String,
    /// The commit to land. The branch may have moved on since.
    pub tip: CommitId,
    /// How many commits that adds to the target.
    pub commits: usize,
    /// Where it lands.
    pub target: Target,
    /// How it lands.
    pub options: Options,
    /// The worktree it came from, which supplies ignored files to the check.
    #[serde(with = "raw_path")]
    pub root: PathBuf,
    /// The agent that's landing it.
    pub agent: Option<String>,
    /// When it joined the queue.
    pub queued_at: SystemTime,
    /// Entries share a check only if this is the same. It stands for the settings that the check runs with.
    pub batch_key: String,
    /// The build slots that the agent's command was running inside. The head of the queue may borrow them.
    pub slot_tokens: Vec<Token>,
    /// The worker's process id, for people who need to find it.
    pub process: u32,

    /// The files that were auto-merged.
    pub auto_merged: Vec<AutoMerge>,
    /// The check that let it land.
    pub check: Option<CheckRun>,
    /// Anything else the agent should know.
    pub notes: Vec<String>,
    /// The task that was completed.
    pub completed_task: Option<String>,
    /// How it ended. An entry with neither an outcome nor a worker was interrupted.
    pub outcome: Option<Outcome>,
    /// Whether a command has shown the outcome.
    pub is_reported: bool,

    /// The commit that the branch's own changes start from.
    pub(crate) start: Option<CommitId>,
    /// Whether the agent has just resolved a conflict. It goes first, so that the target doesn't move under it again.
    pub(crate) has_resolved_conflict: bool,
    /// The checks that failed with this branch at the top of the batch.
    pub(crate) failures: Vec<FailedCheck>,
    /// The branch whose worker is moving the target for this entry. It's too late to cancel while that lasts.
    pub(crate) delivered_by: Option<String>,
}

impl Entry {
    pub(crate) fn new(branch: String, tip: CommitId, target: Target, options: Options, root: PathBuf) -> Self {
        Self {
            id: Id::random(),
            branch,
            tip,
            commits: 0,
            target,
            options,
            root,
            agent: None,
            queued_at: SystemTime::now(),
            batch_key: String::new(),
            slot_tokens: Vec::new(),
            process: 0,
            auto_merged: Vec::new(),
            check: None,
            notes: Vec::new(),
            completed_task: None,
            outcome: None,
            is_reported: false,
            start: None,
            has_resolved_conflict: false,
            failures: Vec::new(),
            delivered_by: None,
        }
    }

    /// Opens the worktree that the entry came from, or returns `fallback` if it's been removed.
    ///
    /// Whatever depends on the agent's own git settings, hooks or dependencies has to run there.
    pub(crate) fn open_worktree(&self, fallback: &Checkout) -> Checkout {
        Checkout::open(&self.root).unwrap_or_else(|| fallback.clone())
    }

    /// Fetches the target, if it has a remote.
    pub(crate) fn fetch_target(&self, fallback: &Checkout, interrupt: &Interrupt) -> Result<()> {
        if self.target.delivery == Delivery::Local {
            return Ok(());
        }
        self.target.fetch(&self.open_worktree(fallback).git, interrupt)
    }

    /// Returns whether a worker was killed while it was moving the target, so that only the remote knows the result.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.outcome.is_none() && self.delivered_by.is_some()
    }

    /// Asks git whether the queued commit is on the target, and returns what it landed as.
    pub(crate) fn find_landed(&self, git: &Git) -> Result<Option<CommitId>> {
        if git.find_commit(self.tip.as_str())?.is_none() {
            return Ok(None);
        }

        let records = LandedCommits::load(git)?;
        for target in self.target.tips(git)? {
            if let Some(commit) = records.find_landed(git, &self.tip, &target)? {
                return Ok(Some(commit));
            }
        }
        Ok(None)
    }

    /// Returns whether a worker has started on this entry.
    pub fn has_had_worker(&self) -> bool {
        self.process != 0
    }

    /// Returns whether one check may cover both entries.
    pub(crate) fn can_share_check_with(&self, other: &Self) -> bool {
        // Pull requests are merged one at a time, so the target would pass through trees that were never checked.
        let is_pull_request = matches!(self.target.delivery, Delivery::PullRequest(_));
        !is_pull_request && self.target == other.target && self.batch_key == other.batch_key
    }

    /// Returns whether the agent has amended or rebased the queued commit, which then won't land.
    pub fn is_rewritten(&self, checkout: &Checkout) -> Result<bool> {
        let target = &self.target.tips(&checkout.git)?[0];
        was_rewritten(checkout, &self.branch, &self.tip, target)
    }

    /// Returns the outcome if no command has shown it yet.
    pub fn unreported_outcome(&self) -> Option<&Outcome> {
        self.outcome.as_ref().filter(|_| !self.is_reported)
    }
}

/// How a landing ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The change is on the target.
    Landed {
        /// The commit that brought it there.
        commit: CommitId,
        /// How long that took, including the wait.
        seconds: u64,
    },
    /// The target got the same changes some other way.
    NothingToLand,
    /// The target has moved, and these files now conflict.
    Conflict(Vec<RepoPath>),
    /// The branch fails the check on top of the target.
    CheckFailed(FailedCheck),
    /// The branch was amended or rebased while it waited, so the old version didn't land.
    Rewritten,
    /// The landing was cancelled.
    Cancelled,
    /// The worker ran into an error.
    Error(WorkerError),
}

/// A check that passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckRun {
    /// The command.
    pub command: String,
    /// How long it took, including setup.
    pub seconds: u64,
    /// Whether the setup command ran first.
    pub ran_setup: bool,
    /// Whether the same tree had already passed, so that it didn't run.
    #[serde(rename = "cached")]
    pub is_cached: bool,
}

/// A check that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    /// The command that failed, which may be the setup command.
    pub command: String,
    /// How it failed, such as `exit code 1`.
    pub why: String,
    /// How long it ran.
    pub seconds: u64,
    /// The file with its output.
    #[serde(with = "raw_path")]
    pub log: PathBuf,
    /// Where the target was.
    pub onto: CommitId,
    /// What may explain the failure.
    pub notes: Vec<String>,
    /// The tree and the commands.
    pub(crate) key: String,
}

/// A worker's error, in the form in which the caller shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerError {
    /// The exit code.
    pub exit: u8,
    /// What went wrong.
    pub message: String,
    /// Next steps, each as a purpose and a command.
    #[serde(default)]
    pub next: Vec<(String, String)>,
}
