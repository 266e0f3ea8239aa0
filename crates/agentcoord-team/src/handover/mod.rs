//! Lands a run's branch on its base, without touching the caller's checkout except as any landing does.

mod plan;
mod title;

use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord_git::{Checkout, CommitId, Git, branch_ref};
use agentcoord_land::{
    Home, LandContext, LandError, LandingFailure, LandingWorker, Options, Plan, Request, State, Submission, TaskChoice,
    TeamRunner, Withdrawal, WorkerError,
};
use agentcoord_system::locks::LockFile;

use self::plan::LandedPlan;
pub use self::plan::PlanOutcome;
use self::title::to_subject;
use crate::error::{Result, TeamError};
use crate::record::{Entry, EntryKind, Records, RunRecord};
use crate::refs::Refs;
use crate::review::close_review;
use crate::team::{LANDING_DIR, RUNS_DIR, lock_runner};

/// A run that's about to be landed. No runner can start on it in the meantime.
#[derive(Debug)]
pub struct Handover<'a> {
    context: LandContext<'a>,
    refs: Refs,
    record: RunRecord,
    /// The branch that it lands on.
    pub base: String,
    /// The titles of the finished tasks whose work a reviewer has taken off the branch.
    pub dropped: Vec<String>,
    plan: Option<LandedPlan>,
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
    /// Finds the run that has this target, and makes sure that no runner is working on it.
    pub async fn open(context: LandContext<'a>, branch: &str, uses_pull_request: bool) -> Result<Self> {
        let refs = Refs::new(context);
        Records(&refs).fetch()?;
        let record = Records(&refs).find(branch)?;
        let Some((base, mut record)) = record.and_then(|record| Some((record.base.clone()?, record))) else {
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
        let tip = find_reviewed_tip(&refs, branch)?;
        let on_base = context.landing_on(&base);
        refs.ensure_base_is_intact(branch, &tip, &base, &on_base.resolve_target()?)?;
        let base_tip = on_base.fetch_target_for(uses_pull_request)?;

        // A runner that was killed hasn't recorded its landings.
        let store = context.invocation.store().await?;
        record.copy_outcomes(&store, refs.git(), Some(&tip)).await?;
        let absent = refs.list_absent(record.list_landed().collect(), &tip)?;
        let is_there = |entry: &&Entry| entry.is_done() && absent.iter().all(|(other, _)| other.mark != entry.mark);
        let done = record.list_items().filter(is_there).collect();
        Ok(Self {
            plan: LandedPlan::prepare(&refs, &dir, &record, done, [&tip, &base_tip])?,
            dropped: absent.iter().map(|(entry, _)| entry.part.title.clone()).collect(),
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

    /// Lists the titles of the tasks that are neither done nor cancelled.
    pub fn list_unfinished(&self) -> Vec<&str> {
        let unfinished = self.record.entries.iter().filter(|entry| !entry.is_finished());
        unfinished.map(|entry| entry.part.title.as_str()).collect()
    }

    /// Names the whole run after its plan. If it has just one task, a squash can keep that task's own message.
    fn name_run(&self, is_squashed: bool) -> Result<Option<String>> {
        let git = self.refs.git();
        let mut subjects = Vec::new();
        for (entry, commit) in self.record.list_landed() {
            if entry.kind() == EntryKind::Item && git.find_commit(commit.as_str())?.is_some() {
                subjects.extend(git.messages([commit])?.lines().next().map(str::to_owned));
            }
        }

        let title = match (
            self.plan.as_ref().and_then(LandedPlan::title),
            &subjects[..],
            self.plan(),
        ) {
            (Some(title), ..) => title,
            (None, [], _) => return Ok(None),
            (None, [only], _) => return Ok((!is_squashed).then(|| only.clone())),
            (None, _, Some(path)) => {
                // The rest of the path may only make sense on this machine.
                let file = path.rsplit(std::path::is_separator).next().unwrap_or(path);
                format!("Carry out {file}")
            }
            (None, all, None) => format!("Finish {} tasks", all.len()),
        };
        Ok(Some(to_subject(&title, &subjects)))
    }

    /// Takes the branch through the merge queue, unless `stop` resolves first.
    pub async fn land(
        &self,
        options: Options,
        may_revert: bool,
        explain: fn(LandError) -> WorkerError,
        stop: impl Future<Output = ()>,
    ) -> Result<Landing> {
        let options = Options {
            title: self.name_run(options.is_squashed)?,
            plan: self.plan.as_ref().and_then(|plan| plan.update.clone()),
            home: Some(Home {
                root: self.context.checkout.root.clone(),
            }),
            ..options
        };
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
        remove_worktree(self.refs.git(), &self.dir);
        landing
    }

    /// Ticks the person's copy of the plan, once the run has landed.
    pub async fn tick_plan(&self, landing: &Landing) -> Result<PlanOutcome> {
        match &self.plan {
            Some(plan) => plan.finish(&self.record, &self.find_base_tip(landing)?).await,
            None => Ok(PlanOutcome::default()),
        }
    }

    fn find_base_tip(&self, landing: &Landing) -> Result<CommitId> {
        // A pull request is merged on the remote, which the settings needn't name.
        if let Landing::Finished(submission) = landing
            && let State::Landed { commit, .. } = &submission.state
        {
            return Ok(commit.clone());
        }
        Ok(self.context.landing_on(&self.base).resolve_target()?)
    }

    /// Deletes the run's branches that have nothing but landed work, and returns the others.
    pub async fn clean_up(&self, landing: &Landing) -> Result<Vec<String>> {
        let git = self.refs.git();
        let target = &self.record.target;
        let base = self.find_base_tip(landing)?;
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
        remove_worktree(self.refs.git(), &self.dir);
        let branch = self.record.target.clone();
        if let Some(holder) = self.context.checkout.checkouts_of(&branch)?.pop() {
            return Err(TeamError::BranchInUse {
                branch,
                root: holder.root,
            });
        }

        let root = self.dir.join(LANDING_DIR);
        let git = self.refs.git().without_hooks().with_env("GIT_LFS_SKIP_SMUDGE", "1");
        git.command(["worktree", "add", "--quiet"])
            .arg(&root)
            .arg(&branch)
            .run()?;
        Ok(Checkout::discover(&root)?)
    }
}

/// Removes the worktree from which the run in `dir` is landed. One may be left from a command that was killed.
pub(crate) fn remove_worktree(git: &Git, dir: &Path) {
    let root = dir.join(LANDING_DIR);
    if root.exists() {
        let removed = git
            .command(["worktree", "remove", "--force", "--force"])
            .arg(root)
            .run();
        tracing::debug!(?removed, "removed the worktree for landing a run");
    }
}

/// The local branch is the one that has been reviewed, so it's never moved. Commits that only the remote has may have
/// been added by someone else, or dropped by the reviewer.
fn find_reviewed_tip(refs: &Refs, branch: &str) -> Result<CommitId> {
    let position = refs.locate(branch)?;
    match (&position.local, &position.remote) {
        (None, None) => Err(TeamError::BranchGone(branch.to_owned())),
        (None, Some(pushed)) => refs.pull(&position).map(|()| pushed.clone()),
        _ if position.is_rewritten => Err(TeamError::RemoteRewritten {
            branch: branch.to_owned(),
            remote: refs.remote.clone().unwrap_or_default(),
        }),
        (Some(local), Some(pushed)) if !refs.contains(local, pushed)? => Err(TeamError::RemoteDiffers {
            branch: branch.to_owned(),
            remote: refs.remote.clone().unwrap_or_default(),
        }),
        (Some(local), _) => Ok(local.clone()),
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
    explain: fn(LandError) -> WorkerError,
    stop: impl Future<Output = ()>,
) -> Result<Submission> {
    let withdraw_on_stop = async {
        stop.await;
        context.withdraw(id, Withdrawal::Cancelled).await?;
        std::future::pending().await
    };

    let worker = LandingWorker::start(context, id.clone())?;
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
