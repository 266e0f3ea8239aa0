//! Takes a branch that no agent has checked out through the merge queue, from a worktree in the run's directory.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord_git::{Checkout, Git};
use agentcoord_land::{
    Home, LandContext, LandError, LandingFailure, LandingWorker, OpenPullRequest, Options, Plan, Request, State,
    Submission, TaskChoice, TeamRunner, Withdrawal, WorkerError,
};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};

use crate::error::{Result, TeamError};
use crate::record::dir::{LANDING_DIR, RUNS_DIR};

/// What has come of landing a branch.
#[derive(Debug)]
pub enum Landing {
    /// The merge queue has dealt with it.
    Finished(Box<Submission>),
    /// The target has everything already.
    Needless,
    /// It conflicts with the target in these files.
    Conflict(Vec<String>),
}

/// A landing of a run's branch, or of a revert on that branch. The caller has [`lock_branch`].
pub(crate) struct SideLanding<'a> {
    pub(crate) context: LandContext<'a>,
    /// The run's name and directory.
    pub(crate) run: &'a str,
    pub(crate) dir: &'a Path,
    pub(crate) branch: &'a str,
    pub(crate) onto: &'a str,
}

impl SideLanding<'_> {
    /// Lands the branch, unless `stop` resolves first.
    pub(crate) async fn land(
        &self,
        options: Options,
        may_revert: bool,
        explain: impl Fn(LandError) -> WorkerError,
        stop: impl Future<Output = ()>,
    ) -> Result<Landing> {
        let home = Home {
            root: self.context.checkout.root.clone(),
        };
        let request = Request {
            caller: None,
            task: TaskChoice::NoTask,
            options: Options {
                home: Some(home),
                ..options
            },
            may_revert,
            may_only_wait: false,
            max_fetch_time: Duration::from_secs(10),
        };
        let worktree = self.add_worktree()?;
        let context = LandContext {
            checkout: &worktree,
            team: Some(TeamRunner {
                name: self.run,
                checkout: self.context.checkout,
            }),
            ..self.context.landing_on(self.onto)
        };

        let landing = submit(context, request, explain, stop).await;

        // The caller needs to know how the landing went, even if cleaning up after it fails.
        if let Err(error) = self.withdraw_failed(context).await {
            tracing::warn!(%error, "could not withdraw the failed submissions of {}", self.branch);
        }
        remove_worktree(&self.context.checkout.git, self.dir);

        // Merging the branch into the local target doesn't end its review.
        if matches!(landing, Ok(Landing::Needless))
            && let Some(OpenPullRequest { link, .. }) = self.context.find_open_pull_request(self.branch)?
        {
            let onto = self.onto.to_owned();
            return Err(LandError::PullRequestStillOpen { link, onto }.into());
        }
        landing
    }

    /// Withdraws the branch's failed submissions, because nobody can fix them once the worktree is gone.
    async fn withdraw_failed(&self, context: LandContext<'_>) -> Result<()> {
        for submission in context.queue.submissions()? {
            if submission.branch == self.branch && submission.state.is_failed() {
                context.withdraw(&submission.id, Withdrawal::Cancelled).await?;
            }
        }
        Ok(())
    }

    fn add_worktree(&self) -> Result<Checkout> {
        let checkout = self.context.checkout;
        let root = self.dir.join(LANDING_DIR);

        // A command that was killed may have left the worktree. Even if someone has deleted its directory since, git
        // reserves the path and the branch until it's told to remove the worktree.
        if root.exists() || self.is_worktree_registered() {
            force_remove_worktree(&checkout.git, &root);
        }
        if let Some(holder) = checkout.checkouts_of(self.branch)?.pop() {
            return Err(TeamError::BranchInUse {
                branch: self.branch.to_owned(),
                root: holder.root,
            });
        }

        let git = checkout.git.without_hooks().with_env("GIT_LFS_SKIP_SMUDGE", "1");
        git.command(["worktree", "add", "--quiet"])
            .arg(&root)
            .arg(self.branch)
            .run()?;
        Ok(Checkout::discover(&root)?)
    }

    /// Returns whether git has a record of the run's worktree, without starting a git process.
    ///
    /// For each worktree, `.git/worktrees/<id>/gitdir` has the absolute or relative path of its `.git` file. A record
    /// that we can't read is skipped, because git can't read it either.
    fn is_worktree_registered(&self) -> bool {
        let Ok(records) = std::fs::read_dir(self.context.checkout.common_dir.join("worktrees")) else {
            return false;
        };
        let own_git_file = Path::new(RUNS_DIR).join(self.run).join(LANDING_DIR).join(".git");

        records
            .flatten()
            .filter_map(|record| std::fs::read_to_string(record.path().join("gitdir")).ok())
            .any(|git_file| Path::new(git_file.trim_end()).ends_with(&own_git_file))
    }
}

/// Returns the branch that has a revert for the run with this name, for as long as that's being landed.
pub(crate) fn name_revert_branch(run: &str) -> String {
    format!("team/{run}-revert")
}

/// Withdraws a revert whose command was killed, unless it turns out to have landed. The caller has [`lock_branch`].
pub(crate) async fn settle_interrupted_revert(context: LandContext<'_>, run: &str) -> Result<()> {
    let branch = name_revert_branch(run);
    for submission in context.queue.submissions()? {
        if submission.branch == branch && submission.state.is_open() {
            let ended = work_on(context, &submission.id, explain_plainly, std::future::ready(())).await?;
            context.acknowledge(&ended)?;
        }
    }
    Ok(())
}

/// Describes an error for a landing whose outcome no person reads directly, so it has no next steps.
pub(crate) fn explain_plainly(error: LandError) -> WorkerError {
    WorkerError {
        awaits_review: false,
        needs_setup: error.needs_setup(),
        exit: 1,
        message: error.to_string(),
        next: Vec::new(),
    }
}

/// Becomes the only command in this clone that lands the run in `dir`, or drops work from its `branch`.
pub(crate) fn lock_branch(dir: &Path, branch: &str) -> Result<LockFile> {
    lock_file(dir, "branch.lock", branch, locks::try_lock)
}

/// Keeps the run in `dir` from taking feedback while it's being landed, because it would land without that. A landing
/// takes this lock exclusively, and feedback shares it.
pub(crate) fn lock_feedback(dir: &Path, branch: &str, try_lock: TryLock) -> Result<LockFile> {
    lock_file(dir, "feedback.lock", branch, try_lock)
}

type TryLock = fn(&LockFile) -> std::result::Result<(), TryLockError>;

fn lock_file(dir: &Path, name: &str, branch: &str, try_lock: TryLock) -> Result<LockFile> {
    files::create_private_directories(dir).map_err(TeamError::io("create", dir))?;
    let path = dir.join(name);
    let lock = LockFile::open(|| File::create(&path)).map_err(TeamError::io("create", &path))?;
    match try_lock(&lock) {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(TeamError::BranchBusy(branch.to_owned())),
        Err(TryLockError::Error(error)) => Err(TeamError::io("lock", &path)(error)),
    }
}

/// Removes the worktree from which the run in `dir` is landed. One may be left from a command that was killed.
pub(crate) fn remove_worktree(git: &Git, dir: &Path) {
    let root = dir.join(LANDING_DIR);
    if root.exists() {
        force_remove_worktree(git, &root);
    }
}

/// A failure is only logged. If the worktree is still in the way, the next attempt to add it reports that.
fn force_remove_worktree(git: &Git, root: &Path) {
    let removed = git
        .command(["worktree", "remove", "--force", "--force"])
        .arg(root)
        .run();
    tracing::debug!(?removed, "removed the worktree for landing a run");
}

async fn submit(
    context: LandContext<'_>,
    request: Request,
    explain: impl Fn(LandError) -> WorkerError,
    stop: impl Future<Output = ()>,
) -> Result<Landing> {
    let id = match context.plan(request).await? {
        Plan::Submit(draft) => draft.submit(context).await?.id,
        Plan::Existing(submission) => submission.id,
        Plan::NothingToLand(_) => return Ok(Landing::Needless),
        Plan::OnlyWait(error) => return Err(error.into()),
        Plan::Conflict(_, conflicts) => {
            return Ok(Landing::Conflict(
                conflicts.files.iter().map(|file| file.path.to_string()).collect(),
            ));
        }
    };

    let submission = work_on(context, &id, explain, stop).await?;
    context.acknowledge(&submission)?;
    Ok(match &submission.state {
        State::Withdrawn(Withdrawal::NothingToLand) => Landing::Needless,
        State::Failed(LandingFailure::Conflict(paths)) => {
            Landing::Conflict(paths.iter().map(ToString::to_string).collect())
        }
        _ => Landing::Finished(Box::new(submission)),
    })
}

/// Lands a submission in this process, or withdraws it if `stop` resolves first.
pub(crate) async fn work_on(
    context: LandContext<'_>,
    id: &Id,
    explain: impl Fn(LandError) -> WorkerError,
    stop: impl Future<Output = ()>,
) -> Result<Submission> {
    let withdraw_on_stop = async {
        stop.await;
        context.withdraw(id, Withdrawal::Cancelled).await?;
        // The worker has to keep running after the withdrawal, so that it can wind down, or finish a landing that's too
        // far along to stop. Returning would cancel it, so this future only ever resolves with an error.
        std::future::pending().await
    };

    let worker = LandingWorker::start(context, id.clone())?;
    tokio::select! {
        // If `stop` has resolved already, the withdrawal starts before the worker does.
        biased;
        result = withdraw_on_stop => result,
        result = worker.run(explain) => result,
    }?;

    // This releases the worker's lock, which other commands may be waiting for.
    drop(worker);
    Ok(context.queue.get(id)?)
}
