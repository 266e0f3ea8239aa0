//! A task that this runner is working on, with its worktree.

mod branch;
mod landing;
mod nested;
mod record;
mod turn;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord_check::{Contents, PreparedWorktree, ScratchSettings, Verdict, find_shell};
use agentcoord_git::{Checkout, CommitId, branch_ref};
use agentcoord_land::{LandContext, LandError, Withdrawal};
use agentcoord_util::state_file;
use tokio::sync::SemaphorePermit;

use self::branch::Branch;
pub(crate) use self::landing::Next;
pub(crate) use self::record::JobRecord;
pub(crate) use self::turn::Turn;
use crate::error::{Result, TeamError};
use crate::event::{Event, TaskName};
use crate::marks::{mark_of, mark_trailer};
use crate::record::CATCH_UP;
use crate::run::{Release, Run};

/// The variable that has the number of the worktree, for choosing ports and test databases.
pub(crate) const WORKTREE_NUMBER: &str = "AGENTCOORD_WORKTREE";

#[derive(Debug)]
pub(crate) struct Job<'a> {
    pub(crate) run: &'a Run,
    /// Names its branch and its file, and goes into its trailer.
    pub(crate) mark: String,
    pub(crate) task: TaskName,
    pub(crate) record: JobRecord,
    pub(crate) worktree: Checkout,
    pub(crate) number: usize,
    /// The changes to the environment that keep commands from using another checkout's files.
    pub(crate) variables: Vec<(OsString, Option<OsString>)>,
    pub(crate) started: Instant,
    branch: String,
    /// Keeps too many tasks from being started at once.
    room: Option<SemaphorePermit<'a>>,
}

impl<'a> Job<'a> {
    /// Gives a task a worktree with its dependencies, on its branch if it has one and otherwise at `target`.
    pub(crate) async fn start(
        run: &'a Run,
        detail: &TaskDetail,
        target: &CommitId,
        room: Option<SemaphorePermit<'a>>,
    ) -> Result<Self> {
        let mark = mark_of(&detail.task);
        // Parking it has failed before, so the work is still there.
        if let Some(mut job) = Self::take_over(run, (&detail.task).into(), mark)? {
            job.record.assign_to(detail);
            return Ok(job);
        }
        let mut record = run.team.job_file(mark).read()?.unwrap_or_default();
        record.assign_to(detail);

        let (number, worktree) = run.pool.take(record.session.as_ref().map(|session| session.worktree))?;
        let mut job = Self::new(run, (&detail.task).into(), mark, record, (number, worktree));
        job.room = room;
        let has_branch = run.team.refs.git().find_commit(&branch_ref(&job.branch))?.is_some();
        let is_catch_up = detail.task.tags.iter().any(|tag| tag == CATCH_UP);
        if let Err(error) = job.fill(target, is_catch_up).await {
            run.pool.give_back(number, false);
            return Err(error);
        }

        // Parked work may be from before the base moved, or before what it now waits for. The setup's changes aren't work.
        let git = &job.worktree.git;
        let tree = git.tree_of(&git.resolve_head()?)?;
        if has_branch && !is_catch_up && job.record.needs_agent() && job.record.untouched != Some(tree) {
            job.branch(target).catch_up()?;
        }
        job.branch(target).unpark()?;
        Ok(job)
    }

    /// Takes a task that has been left in a worktree, and stops its agent if that has survived.
    pub(crate) fn take_over(run: &'a Run, task: TaskName, mark: &str) -> Result<Option<Self>> {
        let mut record = run.team.job_file(mark).read()?.unwrap_or_default();
        if let Some(process) = record.process.take() {
            kill(&process);
        }

        let Some(number) = record.worktree else {
            return Ok(None);
        };
        let Some(worktree) = run.pool.take_over(number) else {
            // Another task may get that number.
            record.worktree = None;
            return Ok(run.team.job_file(mark).write(&record).map(|()| None)?);
        };

        // Only a git that was killed can have left this.
        drop(std::fs::remove_file(worktree.git_dir.join("index.lock")));
        Ok(Some(Self::new(run, task, mark, record, (number, worktree))))
    }

    fn new(run: &'a Run, task: TaskName, mark: &str, record: JobRecord, (number, worktree): (usize, Checkout)) -> Self {
        run.add_job(mark);
        Self {
            run,
            task,
            mark: mark.to_owned(),
            branch: run.team.branch_of(mark),
            variables: Vec::new(),
            started: Instant::now(),
            room: None,
            record,
            worktree,
            number,
        }
    }

    async fn fill(&mut self, target: &CommitId, is_catch_up: bool) -> Result<()> {
        let (team, name) = (&self.run.team, branch_ref(&self.branch));
        let git = team.refs.git();
        let mut tip = git.find_commit(&name)?;
        if tip.is_none() {
            tip = is_catch_up.then(|| self.begin_catch_up(target)).transpose()?;
            git.update_refs([(name.clone(), Some(tip.as_ref().unwrap_or(target)))])?;
            self.record.summary = is_catch_up.then(String::new);
        }

        let contents = Contents {
            head: &name,
            tree: &git.tree_of(tip.as_ref().unwrap_or(target))?,
            setup: team.recipe.setup.as_ref(),
        };
        let scratch = ScratchSettings::from_settings(&team.settings);
        let mut prepared = PreparedWorktree::within(
            &team.refs.checkout,
            &self.worktree,
            contents,
            &scratch,
            &team.refs.limit,
        )?;

        let (shell, log) = (
            find_shell(team.settings.environment()),
            self.log_path().with_extension("setup.log"),
        );
        let mut runner = team.check_runner(&shell, &log);
        runner
            .variables
            .push((WORKTREE_NUMBER.to_owned(), self.number.to_string()));
        let verdict = if prepared.needs_setup() {
            runner.set_up(&mut prepared, &team.recipe, self.run.stopped()).await?
        } else {
            Verdict::Passed
        };
        // If the task's own changes have broken the setup, its agent has to repair that.
        if tip.is_none() {
            team.require_pass(verdict, &team.target, log)
                .inspect_err(|_| drop(git.update_refs([(name, None)])))?;
        }

        self.variables = prepared.variables();
        self.record.provided = prepared.provided_files();
        if tip.is_none() && team.recipe.setup.is_some() {
            self.record.untouched = Some(self.branch(target).snapshot()?);
        }
        self.record.worktree = Some(self.number);
        self.save()
    }

    /// Returns a commit with the base's files, to be submitted as it is. It's a merge, so the merge queue merges the
    /// target into it instead of rebasing the base's commits, and any conflict comes back as usual.
    fn begin_catch_up(&self, target: &CommitId) -> Result<CommitId> {
        let (refs, branch) = (&self.run.team.refs, self.run.team.record.base.as_deref());
        let base = refs
            .fetch_branch(branch.ok_or(TeamError::NoBase)?)?
            .ok_or(TeamError::NoBase)?;
        let fork = refs
            .git()
            .merge_base(&base, target)?
            .ok_or(LandError::UnrelatedHistory)?;

        let message = format!("{}\n\n{}", self.task.title, mark_trailer(&self.mark));
        refs.commit(&refs.git().tree_of(&base)?, &[&fork, &base], &message)
    }

    pub(crate) fn save(&self) -> Result<()> {
        Ok(self.run.team.job_file(&self.mark).write(&self.record)?)
    }

    pub(crate) fn branch<'b>(&'b self, target: &'b CommitId) -> Branch<'b> {
        Branch {
            name: &self.branch,
            worktree: &self.worktree,
            provided: &self.record.provided,
            originals: &self.run.team.refs.checkout.root,
            target,
        }
    }

    pub(crate) fn land_context(&self) -> LandContext<'_> {
        LandContext {
            checkout: &self.worktree,
            ..self.run.land_context()
        }
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.run.team.log_dir().join(format!("{}.log", self.task.id))
    }

    /// Parks the work, and then gives up the claim. The order keeps another seat from starting without that work.
    pub(crate) async fn put_back(mut self, release: Release) {
        if let Err(error) = self.park().await {
            let root = self.worktree.root.display();
            let reason = format!("its work stays in {root}, because it couldn't be committed: {error}");
            let task = self.task.clone();
            self.run.report(Event::PutBack { task, reason });
        }
        self.run.release(&self.task, release).await;
    }

    async fn park(&mut self) -> Result<()> {
        // A failed submission would be in the inbox, with advice to fix it in this worktree.
        for failed in self.run.team.queue.submissions()? {
            if failed.branch == self.branch && failed.state.is_failed() {
                self.land_context().withdraw(&failed.id, Withdrawal::Cancelled).await?;
            }
        }

        let target = self.run.find_target()?;
        let is_reusable = !std::mem::take(&mut self.record.is_conflict_untouched) && self.branch(&target).park()?;
        // The branch is as it was before the conflict, so submitting it leads there again.
        if !is_reusable {
            self.record.feedback = None;
        }
        let git = self.run.team.refs.git();
        let is_empty = git.is_ancestor(&git.resolve(&branch_ref(&self.branch))?, &target)?;

        self.record.worktree = None;
        self.save()?;
        self.free_worktree(is_reusable, is_empty)
    }

    /// Forgets a task that's done.
    pub(crate) fn finish(self) -> Result<()> {
        state_file::remove(self.run.team.job_file(&self.mark).path())?;
        self.free_worktree(self.worktree.operation_in_progress().is_none(), true)
    }

    fn free_worktree(&self, is_reusable: bool, deletes_branch: bool) -> Result<()> {
        let git = self.worktree.git.without_hooks();
        let is_detached = git.command(["update-ref", "--no-deref", "HEAD", "HEAD"]).run().is_ok();
        self.run.pool.give_back(self.number, is_reusable && is_detached);

        if deletes_branch {
            let git = self.run.team.refs.git();
            git.update_refs([(branch_ref(&self.branch), None)])?;
        }
        Ok(())
    }
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        self.run.remove_job(&self.mark);
    }
}

impl From<&Task> for TaskName {
    fn from(task: &Task) -> Self {
        Self {
            id: task.key.clone(),
            title: task.title.clone(),
        }
    }
}

impl Run {
    /// Lists the marks of the tasks that have unfinished work on this machine.
    pub(crate) fn list_jobs(&self) -> Vec<String> {
        let files = state_file::list(&self.team.job_dir());
        files
            .iter()
            .filter_map(|file| Some(file.file_stem()?.to_str()?.to_owned()))
            .collect()
    }

    /// Keeps new tasks out of every worktree that has work in it, even if its task has been deleted.
    pub(crate) fn reserve_used_worktrees(&self) {
        let marks = self.list_jobs().into_iter();
        let records = marks.filter_map(|mark| self.team.job_file(&mark).read().ok().flatten());

        for number in records.filter_map(|record| record.worktree) {
            self.pool.take_over(number);
        }
    }
}

/// An agent's process group dies with its runner, unless the process that sees to that was killed too.
fn kill(agent: &ProcessIdentity) {
    use agentcoord::process::{Liveness, ends_within, is_alive};
    use agentcoord_system::signals::{Signal, send_to_group};

    if is_alive(agent) == Liveness::Alive {
        send_to_group(agent.pid, Signal::KILL);
        let has_ended = ends_within(agent, Duration::from_secs(10));
        tracing::info!(has_ended, "killed agent {}, which had outlived its runner", agent.pid);
    }
}
