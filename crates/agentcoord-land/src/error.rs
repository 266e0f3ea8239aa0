//! Why a landing couldn't go ahead.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use agentcoord::backend::state_file::StateFileError;
use agentcoord::core::task::Task;
use agentcoord::settings::SettingsError;
use agentcoord_caller::CallerError;
use agentcoord_check::CheckError;
use agentcoord_commit::CommitError;
use agentcoord_git::{CommitId, GitError, Operation, RepoPath};
use agentcoord_util::text::{summarize, summarize_paths};

/// The result of a step of a landing.
pub type Result<T, E = LandError> = std::result::Result<T, E>;

/// Why a landing couldn't go ahead. Conflicts and failed checks are outcomes, not errors.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum LandError {
    #[error(transparent)]
    Git(#[from] GitError),

    #[error(transparent)]
    StateFile(#[from] StateFileError),

    #[error(transparent)]
    Coordination(#[from] agentcoord::Error),

    #[error(transparent)]
    Check(#[from] CheckError),

    #[error(transparent)]
    Caller(#[from] CallerError),

    #[error(transparent)]
    Locks(#[from] CommitError),

    #[error(transparent)]
    Settings(#[from] SettingsError),

    #[error("the landing was cancelled")]
    Cancelled,

    #[error("this repository has no check")]
    NoCheck,

    #[error("the target branch `{0}` doesn't exist")]
    NoTarget(String),

    #[error("the merge queue has no submission {0}")]
    NotQueued(String),

    #[error("an earlier landing of {0} was interrupted while it was moving the target")]
    DeliveryInDoubt(String),

    #[error("there's no task {0}")]
    UnknownTask(String),

    #[error("you have no claim on task {}", .0.key)]
    NotClaimed(Box<Task>),

    #[error("this work is for task {0}, which has been cancelled")]
    TaskCancelled(String),

    #[error("task {task} was started on {branch}, so only landing that branch can complete it")]
    BoundElsewhere { task: String, branch: String },

    #[error(
        "{branch} was reset after it was submitted, so it's unclear whether its new commits replace the old ones or \
         are other work"
    )]
    AmbiguousReset { branch: String, task: Option<String> },

    #[error("`{0}` isn't a valid name for a branch")]
    InvalidBranchName(String),

    #[error("there's no branch or commit called {0}")]
    UnknownRevision(String),

    #[error("this worktree has work that isn't on a branch of its own, so it can't be set aside")]
    WorkWithoutBranch,

    #[error("switching would overwrite these ignored files or repositories: {}", summarize_paths(.0))]
    SwitchWouldOverwrite(Vec<RepoPath>),

    #[error("{0} has uncommitted work that was set aside")]
    WorkSetAside(String),

    #[error("the work that was set aside on this branch couldn't be restored, and is kept in {name}: {source}")]
    NotRestored { name: String, source: GitError },

    #[error("a {0} is in progress in this worktree")]
    OperationInProgress(Operation),

    #[error("HEAD is detached, so there's no branch to land")]
    DetachedHead,

    #[error("you're on {0}, so there's no branch to land")]
    OnTarget(String),

    #[error("you have uncommitted changes in {}", summarize_paths(paths))]
    Uncommitted { paths: Vec<RepoPath>, has_untracked: bool },

    #[error("the conflicts are resolved, but these other changes aren't staged: {}", summarize_paths(.0))]
    Unstaged(Vec<RepoPath>),

    #[error("the branch has conflicts, and resolving them would overwrite these ignored files or submodules: {}", summarize_paths(.0))]
    IgnoredFilesInTheWay(Vec<RepoPath>),

    #[error("a merge on the branch brings back changes that landed and were later undone, in {}", summarize_paths(.0))]
    UndoneChangeReturns(Vec<RepoPath>),

    #[error("the pre-commit hook refused your resolution of the conflicts\n{0}")]
    ResolutionRefused(String),

    #[error("the commit that had conflicts has been reset, so none of its changes are left")]
    ConflictWasReset,

    #[error("git stopped at a conflict that isn't in any one file\n{0}")]
    ConflictWithoutFiles(String),

    #[error(
        "this branch undoes {commit}, which landed after the branch started, in {}",
        summarize_paths(paths)
    )]
    UndoesLanding {
        commit: String,
        before: CommitId,
        paths: Vec<RepoPath>,
    },

    #[error("this branch would bring back {0}")]
    RestoresRemoved(Box<Returning>),

    #[error("it's on top of commits from {branch}, which have to land first")]
    StackedOnUnlanded {
        branch: String,
        tip: CommitId,
        /// The task that they're for, unless it has been cancelled.
        task: Option<String>,
        /// Whether the branch on top could take their place.
        can_be_replaced: bool,
        onto: String,
    },

    #[error("the branch has no history in common with its target")]
    UnrelatedHistory,

    #[error("a {operation} is in progress on {branch} in {}", root.display())]
    TargetBusy {
        branch: String,
        root: PathBuf,
        operation: Operation,
    },

    #[error(
        "{} has uncommitted changes in {}, so landing would leave it on a detached HEAD, where {} couldn't commit",
        root.display(),
        summarize_paths(paths),
        summarize_paths(editors)
    )]
    EditsInTheWay {
        root: PathBuf,
        paths: Vec<RepoPath>,
        editors: Vec<String>,
    },

    #[error("landing would overwrite your uncommitted changes to {}", summarize_paths(.0))]
    HomeInTheWay(Vec<RepoPath>),

    #[error("{branch} is also checked out in {}, and a landing can only update one checkout", root.display())]
    TargetCheckedOutTwice { branch: String, root: PathBuf },

    #[error("changing this checkout would affect other agents, which are editing these files here: {}", summarize_paths(.0))]
    SharedCheckout(Vec<String>),

    #[error("could not update {}, or restore all of its files afterwards: {source}", root.display())]
    PartlyUpdated { root: PathBuf, source: GitError },

    #[error("{0} keeps moving, so no check has stayed valid long enough to land")]
    TargetKeepsMoving(String),

    #[error("gave up waiting for the merge queue for {0}")]
    QueueStalled(String),

    #[error("{branch} and {remote}/{branch} have diverged")]
    Diverged { branch: String, remote: String },

    #[error("{branch} contains {}, which has been removed from {remote}/{branch}", commit.short())]
    RemovedFromRemote {
        branch: String,
        remote: String,
        commit: CommitId,
    },

    #[error(
        "the pull request would publish commits of your {branch} that aren't on {remote} or on this branch: {}",
        summarize(commits, 5)
    )]
    PublishesOtherCommits {
        branch: String,
        remote: String,
        commits: Vec<String>,
    },

    #[error("could not push {branch} to {remote}: {message}")]
    PushRejected {
        branch: String,
        remote: String,
        message: String,
    },

    #[error("lost contact with {remote} during the push, so the branch may or may not have landed: {source}")]
    PushUnconfirmed { remote: String, source: Box<LandError> },

    #[error("{remote}/{branch} has commits that were never on your branch, and pushing would overwrite them")]
    RemoteBranchChanged { branch: String, remote: String },

    #[error("{0}")]
    PullRequest(String),

    #[error("pull request {link} is open, but couldn't be merged: {reason}")]
    PullRequestBlocked {
        link: String,
        reason: String,
        needs_review: bool,
    },

    #[error("your {onto} already has this work, but pull request {link} hasn't been merged")]
    PullRequestStillOpen { link: String, onto: String },

    #[error("pull request #{0} was closed without being merged")]
    PullRequestClosed(u64),

    #[error("pull request #{number} is still waiting for its checks on GitHub")]
    PullRequestPending { number: u64, repository: String },

    #[error("pull request #{number} was accepted but hasn't been merged, probably because GitHub has queued it")]
    PullRequestNotMerged { number: u64, repository: String },
}

/// Commits that a branch still has, although they were taken off its target.
#[derive(Clone, Debug)]
pub struct Returning {
    /// The target's name.
    pub target: String,
    /// Where the target is.
    pub base: CommitId,
    /// Their short IDs and subjects, oldest first.
    pub commits: Vec<String>,
    /// The newest of them.
    pub last: CommitId,
    /// Whether all the branch's own work comes after that, so that a rebase from there drops nothing else.
    pub is_below_own_work: bool,
    /// The commit that they have been squashed into, if the branch only has them in that form.
    pub squash: Option<Squash>,
}

/// A commit with exactly the files of work that the worktree had earlier.
#[derive(Clone, Debug)]
pub struct Squash {
    /// The commit on the branch.
    pub commit: CommitId,
    /// The earlier work.
    pub original: CommitId,
}

impl fmt::Display for Returning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commits = summarize(&self.commits, 5);
        write!(
            f,
            "commits that were amended or removed from {}: {commits}",
            self.target
        )
    }
}

impl LandError {
    /// Returns whether this only means that the caller cancelled.
    pub fn is_cancellation(&self) -> bool {
        match self {
            Self::Check(error) => error.is_cancellation(),
            _ => matches!(self, Self::Cancelled | Self::Git(GitError::Interrupted { .. })),
        }
    }

    /// Returns whether the check couldn't run for want of the right dependencies, which says nothing about the work.
    pub fn needs_setup(&self) -> bool {
        matches!(self, Self::Check(CheckError::WrongDependencies { .. }))
    }

    /// Returns a function for `map_err` that says what was being done to which file.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| GitError::io(action, path)(source).into()
    }
}
