//! Lands a run's branch on its base, without touching the caller's checkout except as any landing does.

use std::path::PathBuf;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord_git::{Checkout, CommitId, branch_ref};
use agentcoord_land::{
    Failure, LandContext, LandError, Options, Plan, Request, State, Submission, TaskChoice, TeamRunner, Withdrawal,
    Worker, WorkerError,
};
use agentcoord_system::locks::LockFile;

use crate::error::{Result, TeamError};
use crate::record::{Records, RunRecord};
use crate::refs::Refs;
use crate::review::close_review;
use crate::team::{RUNS_DIR, lock_runner};

/// A run that's about to be landed. No runner can start on it in the meantime.
#[derive(Debug)]
pub struct Handover<'a> {
    context: LandContext<'a>,
    refs: Refs,
    record: RunRecord,
    /// The branch that it lands on.
    pub base: String,
    dir: PathBuf,
    _lock: LockFile,
}

/// What has come of landing a run.
#[derive(Debug)]
pub enum Landing {
    /// The merge queue has dealt with it.
    Finished(Box<Submission>),
    /// The base has everything already.
    Needless,
    /// It conflicts with the base in these files.
    Conflict(Vec<String>),
}

impl<'a> Handover<'a> {
    /// Finds the run that has this target, and makes sure that it isn't going on.
    pub async fn open(context: LandContext<'a>, branch: &str) -> Result<Self> {
        let refs = Refs::new(context);
        Records(&refs).fetch()?;
        let record = Records(&refs).find(branch)?;
        let Some((base, record)) = record.and_then(|record| Some((record.base.clone()?, record))) else {
            let records = Records(&refs)
                .list()?
                .into_iter()
                .filter(|record| record.base.is_some());
            let known = records.map(|record| record.target).collect();
            return Err(TeamError::NoSuchRun {
                branch: branch.to_owned(),
                known,
            });
        };

        let dir = context.checkout.common_dir.join(RUNS_DIR).join(&record.name);
        let lock = lock_runner(&dir)?;
        if refs.remote.is_some() {
            ensure_not_running_elsewhere(context, &record.name).await?;
        }
        refs.pull(&refs.locate(branch)?)?;
        Ok(Self {
            context,
            refs,
            record,
            base,
            dir,
            _lock: lock,
        })
    }

    /// Returns the path of the run's plan.
    pub fn plan(&self) -> Option<&str> {
        self.record.plan.as_deref()
    }

    /// Returns the caller's copy of the plan if it's on the base, where the run's own ticks may not have reached it.
    pub fn find_unticked_plan(&self) -> Result<Option<PathBuf>> {
        let is_on_base = self.refs.git().current_branch()?.as_ref() == Some(&self.base);
        let path = self
            .plan()
            .map(|plan| self.context.invocation.settings().root.join(plan));
        Ok(path.filter(|path| is_on_base && path.exists()))
    }

    /// Takes the branch through the merge queue, unless `stop` resolves first.
    pub async fn land(
        &self,
        options: Options,
        may_revert: bool,
        explain: fn(LandError) -> WorkerError,
        stop: impl Future<Output = ()>,
    ) -> Result<Landing> {
        let request = Request {
            caller: None,
            task: TaskChoice::NoTask,
            options,
            may_revert,
            may_only_wait: false,
            max_fetch_time: Duration::from_secs(10),
        };
        let worktree = self.add_worktree()?;
        let context = LandContext {
            checkout: &worktree,
            team: Some(TeamRunner {
                name: &self.record.name,
                checkout: self.context.checkout,
            }),
            ..self.context.landing_on(&self.base)
        };

        let landing = submit(context, request, explain, stop).await;
        // Nobody can fix a failed submission in a worktree that's gone.
        for failed in context.queue.submissions()? {
            if failed.branch == self.record.target && failed.state.is_failed() {
                context.withdraw(&failed.id, Withdrawal::Cancelled).await?;
            }
        }
        self.remove_worktree();
        landing
    }

    /// Deletes the run's branches that have nothing but landed work, and returns the others.
    pub async fn clean_up(&self, landing: &Landing) -> Result<Vec<String>> {
        let (git, target) = (self.refs.git(), &self.record.target);
        // A pull request is merged on the remote, which the settings needn't name.
        let base = if let Landing::Finished(submission) = landing
            && let State::Landed { commit, .. } = &submission.state
        {
            commit.clone()
        } else {
            self.context.landing_on(&self.base).resolve_target()?
        };
        let entries = self.record.entries.iter().chain(&self.record.retired);
        let prefixes: Vec<String> = entries
            .map(|entry| format!("team/{}-{}", self.record.name, entry.mark))
            .collect();

        let mut kept = Vec::new();
        for name in git.list_refs(&branch_ref(""))? {
            let branch = name.trim_start_matches("refs/heads/");
            if branch != target && !prefixes.iter().any(|prefix| branch.starts_with(prefix)) {
                continue;
            }
            let tip = git.resolve(&name)?;
            if self.refs.is_merged(&tip, &base)? && self.context.checkout.checkouts_of(branch)?.is_empty() {
                git.command(["update-ref", "-d", &name, tip.as_str()]).run()?;
            } else {
                kept.push(branch.to_owned());
            }
        }

        close_review(self.context.invocation.connection().await?, target).await?;
        kept.extend(self.delete_remote_branch(&base)?);
        Ok(kept)
    }

    /// Returns its name if it stays.
    fn delete_remote_branch(&self, base: &CommitId) -> Result<Option<String>> {
        let target = &self.record.target;
        let Some((remote, tip)) = self.refs.remote.as_ref().zip(self.refs.fetch_branch(target)?) else {
            return Ok(None);
        };
        let lease = format!("--force-with-lease={}:{tip}", branch_ref(target));
        let push = self
            .refs
            .git()
            .command(["push", "--quiet", &lease, "--delete", "--", remote, &branch_ref(target)]);

        let is_gone = self.refs.is_merged(&tip, base)? && push.until(&self.refs.limit).run().is_ok();
        Ok((!is_gone).then(|| format!("{remote}/{target}")))
    }

    fn add_worktree(&self) -> Result<Checkout> {
        // One may be left from a command that was killed.
        self.remove_worktree();
        let branch = self.record.target.clone();
        if let Some(holder) = self.context.checkout.checkouts_of(&branch)?.pop() {
            return Err(TeamError::BranchInUse {
                branch,
                root: holder.root,
            });
        }
        if self.refs.git().find_commit(&branch_ref(&branch))?.is_none() {
            return Err(TeamError::BranchGone(branch));
        }

        let git = self.refs.git().without_hooks().with_env("GIT_LFS_SKIP_SMUDGE", "1");
        git.command(["worktree", "add", "--quiet"])
            .arg(self.worktree_root())
            .arg(&branch)
            .run()?;
        Ok(Checkout::discover(&self.worktree_root())?)
    }

    fn remove_worktree(&self) {
        let remove = self.refs.git().command(["worktree", "remove", "--force", "--force"]);
        let removed = remove.arg(self.worktree_root()).run();
        tracing::debug!(?removed, "removed the worktree for landing a run");
    }

    /// Nothing but git runs there, so it can be inside the git directory.
    fn worktree_root(&self) -> PathBuf {
        self.dir.join("landing")
    }
}

async fn submit(
    context: LandContext<'_>,
    request: Request,
    explain: fn(LandError) -> WorkerError,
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
        State::Failed(Failure::Conflict(paths)) => Landing::Conflict(paths.iter().map(ToString::to_string).collect()),
        _ => Landing::Finished(Box::new(submission)),
    })
}

/// Lands a submission in this process, or withdraws it if `stop` resolves first.
pub(crate) async fn work_on(
    context: LandContext<'_>,
    id: &Id,
    explain: fn(LandError) -> WorkerError,
    stop: impl Future<Output = ()>,
) -> Result<Submission> {
    let withdraw_on_stop = async {
        stop.await;
        context.withdraw(id, Withdrawal::Cancelled).await?;
        std::future::pending().await
    };

    let worker = Worker::start(context, id.clone())?;
    tokio::select! {
        biased;
        result = withdraw_on_stop => result,
        result = worker.run(explain) => result,
    }?;
    drop(worker);
    Ok(context.queue.get(id)?)
}

/// Each machine's runner holds a shared lock.
async fn ensure_not_running_elsewhere(context: LandContext<'_>, name: &str) -> Result<()> {
    let connection = context.invocation.long_lived_connection().await?.clone();
    let client = CoordinationClient::session("team")
        .role("command")
        .on(connection)
        .await?;
    let presence = client.lock_file(format!("@team/{name}")).wait(Duration::ZERO).await;
    client.close().await?;

    match presence {
        Err(agentcoord::Error::Held { .. }) => Err(TeamError::AlreadyRunning),
        presence => Ok(presence.map(drop)?),
    }
}
