//! Why a run can't start or continue.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::StateFileError;
use agentcoord::settings::SettingsError;
use agentcoord_caller::CallerError;
use agentcoord_check::CheckError;
use agentcoord_git::{CommitId, GitError, RepoPath};
use agentcoord_land::{LandError, Returning};
use agentcoord_plan::PlanError;
use agentcoord_util::text::summarize;

use crate::event::TaskName;

/// The result of a step of a run.
pub type Result<T, E = TeamError> = std::result::Result<T, E>;

/// Why a run can't start or continue. A task that fails is an outcome, not an error.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum TeamError {
    #[error(transparent)]
    Land(#[from] LandError),

    #[error("this repository has no commits")]
    NoCommits,

    #[error("git doesn't know your name and email address, which it needs for the agents' commits")]
    NoIdentity,

    #[error("`agentcoord team` is working on this plan, or its branch is being landed")]
    AlreadyRunning,

    #[error("{branch} isn't the branch of a team's run")]
    NoSuchRun { branch: String, known: Vec<String> },

    #[error("{0} has been landed or deleted")]
    BranchGone(String),

    #[error("{0} is being landed, or one of its tasks is being dropped")]
    BranchBusy(String),

    #[error("task {} isn't part of a team's run", .0.id)]
    NotInRun(TaskName),

    #[error("that looks like a secret, and this run's messages are pushed, so anyone who can clone could read it")]
    SecretInMessage,

    #[error("{branch} has been merged or deleted, so its work can no longer be changed there")]
    AlreadyMerged {
        branch: String,
        plan: Option<String>,
        command: String,
    },

    #[error("dropping a task from {branch} was interrupted, so its work is still there")]
    DropInterrupted { branch: String, leftover: String },

    #[error("task {} has no finished work to drop; it may have been dropped already", .0.id)]
    NothingToRevert(TaskName),

    #[error("nothing was dropped: {0}")]
    NotReverted(String),

    /// `command` continues the run.
    #[error(
        "{branch} has a requested change that hasn't been made yet: {}",
        summarize(tasks.iter().map(|task| &task.title), 5)
    )]
    FollowUpOpen {
        branch: String,
        tasks: Vec<TaskName>,
        command: String,
    },

    #[error("{remote} has commits on {branch} that your copy of the branch lacks")]
    RemoteDiffers { branch: String, remote: String },

    #[error("{branch} has been deleted on {remote}, probably by landing it, and {base} doesn't match your copy of it")]
    RemoteDeleted {
        branch: String,
        remote: String,
        base: String,
    },

    #[error("{branch} has been merged, or some of its work was removed or changed by hand, so run `{command}`")]
    NeedsRestart { branch: String, command: String },

    /// `command` pulls the base.
    #[error("{branch} has been merged on the remote, and you haven't pulled that yet")]
    Unpulled { branch: String, command: String },

    /// `command` moves the new plan to the path `spare`, which is quoted for a shell.
    #[error("this is a new plan, but {branch} still has an open pull request for the last one: {link}")]
    PullRequestTaken {
        branch: String,
        link: String,
        command: String,
        spare: String,
    },

    #[error("{branch} has already been merged into {base}, with changes that landing it again could undo")]
    Superseded { branch: String, base: String },

    #[error("you've rewritten {branch}, but {remote} still has the old version")]
    RewriteNotPushed { branch: String, remote: String },

    #[error("someone has rewritten {branch} on {remote}, and your copy of the branch has commits that they removed")]
    RemoteRewritten { branch: String, remote: String },

    #[error("{branch} would bring back {returning}")]
    BaseRewritten {
        branch: String,
        returning: Box<Returning>,
        has_runs_work: bool,
    },

    #[error("{branch} is checked out in {}", root.display())]
    BranchInUse { branch: String, root: PathBuf },

    #[error("another machine is running this plan, and starting it here would remove or restart some of its tasks")]
    RunningElsewhere,

    #[error("{branch} is checked out in {}, where each landing would change the files", root.display())]
    TargetCheckedOut {
        branch: String,
        root: PathBuf,
        command: String,
    },

    #[error("git can't create branches called team/… while there's one called team")]
    BranchInTheWay,

    #[error("the submodule {0} has files or a commit that may only exist there")]
    SubmoduleChanged(RepoPath),

    #[error("an agent has committed {} directly on {branch}, without the check; review or revert it", commit.short())]
    UncheckedCommit { commit: CommitId, branch: String },

    #[error("other machines may share this workspace, and they can only get the landed work through a git remote")]
    NoRemote,

    #[error("the URL of {remote} is the relative path {url}, which git won't find from the agents' worktrees")]
    RelativeRemote {
        remote: String,
        url: String,
        path: PathBuf,
        is_for_push: bool,
    },

    #[error(transparent)]
    Plan(PlanError),

    #[error("{0} has no open tasks")]
    NoTasks(String),

    /// `items` has the title of each part that's left out, and the reason.
    #[error("{plan} asks for no work at the moment")]
    AllLeftOut { plan: String, items: Vec<(String, String)> },

    #[error("HEAD is detached, and there's no main branch to start from instead")]
    NoBase,

    #[error("the run starts from {branch} on {remote}, but {remote} has no such branch")]
    BaseNotPushed { branch: String, remote: String },

    #[error("{plan} has changed on {remote}/{branch}, and your copy lacks those changes")]
    PlanOutdated {
        plan: String,
        remote: String,
        branch: String,
    },

    #[error("{plan} is too long for an agent to split; the limit is {max_kilobytes} KB")]
    PlanTooLong { plan: String, max_kilobytes: usize },

    #[error("no agent could split the plan into tasks, so nothing was started")]
    SplitFailed { problems: Vec<String>, log: PathBuf },

    #[error(
        "the work that landed on {branch} for these open items has been removed or changed by hand: {}",
        summarize(titles, 5)
    )]
    WorkMissing {
        branch: String,
        titles: Vec<String>,
        remedies: Box<Remedies>,
    },

    #[error("task {0} can't be done again while it's still in the queue as a completed task")]
    StillCompleted(String),

    #[error("{branch} has no history in common with {base}")]
    UnrelatedBase { branch: String, base: String },

    #[error("could not update {branch}, because {reason}")]
    TargetStuck { branch: String, reason: String },

    #[error("the record of a run can't be read from {0}")]
    DamagedRecord(String),

    #[error("another process or machine has just changed the run")]
    Overtaken,

    #[error("{0} was changed while its finished items were being ticked, so it was left as it is")]
    PlanBeingEdited(String),

    #[error("the remote can't be reached: {0}")]
    RemoteUnavailable(Box<LandError>),

    /// `has_passed` is whether it has ever passed on the commit that the branch is at.
    #[error("the setup fails on {branch}, without any task's changes ({why})")]
    SetupFails {
        branch: String,
        why: String,
        has_passed: bool,
    },

    #[error("`{command}` fails on {branch} ({why}), before any agent has changed anything")]
    TargetFails {
        command: String,
        branch: String,
        why: String,
        log: PathBuf,
        notes: Box<[String]>,
    },
}

impl TeamError {
    /// Returns whether the backend is unavailable, or a session or a claim has ended. Another try may get further.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self, Self::Land(LandError::Coordination(_) | LandError::Caller(_)))
    }

    /// Returns whether someone has deleted or rewritten the target, which only a person can put right.
    pub(crate) fn is_tampering(&self) -> bool {
        matches!(
            self,
            Self::BranchGone(_)
                | Self::Land(LandError::NoTarget(_) | LandError::Diverged { .. } | LandError::RemovedFromRemote { .. })
        )
    }

    /// Returns whether the backend doesn't have what was asked for.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(
            self,
            Self::Land(LandError::Coordination(agentcoord::Error::NotFound { .. }))
        )
    }

    /// Returns a function for `map_err` that says what was being done to which file.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| GitError::io(action, path)(source).into()
    }
}

/// The merge queue uses the same parts, and its errors already explain theirs.
macro_rules! convert_through_land_error {
    ($($source:ty),*) => {$(
        impl From<$source> for TeamError {
            fn from(error: $source) -> Self {
                Self::Land(error.into())
            }
        }
    )*};
}
convert_through_land_error!(agentcoord::Error, CallerError, CheckError);
convert_through_land_error!(GitError, SettingsError, StateFileError);

/// What a person can do about work that's missing from a run's branch.
#[derive(Debug)]
pub struct Remedies {
    /// The IDs of the tasks that can still be dropped from the run.
    pub droppable: Vec<String>,
    /// Where the branch last had the work, if going back there would restore it.
    pub commit: Option<CommitId>,
    /// The commits that have reverted the work.
    pub reverts: Vec<CommitId>,
    /// Whether some of it has only been changed by hand.
    pub may_be_present: bool,
    /// Whether the branch still exists.
    pub has_branch: bool,
    /// The remote that the branch is pushed to.
    pub remote: Option<String>,
}
