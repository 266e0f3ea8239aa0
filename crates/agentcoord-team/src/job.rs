//! A task that this runner is working on, with its worktree and the little that has to survive the runner.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord::core::time::WallMs;
use agentcoord_check::{Contents, PreparedWorktree, ScratchSettings, Verdict, find_shell};
use agentcoord_git::{Checkout, CommitId, RepoPath, TreeId, branch_ref};
use agentcoord_land::{LandContext, Withdrawal, find_free_name};
use agentcoord_util::state_file::{self, DurableFile};
use serde::{Deserialize, Serialize};
use tokio::sync::SemaphorePermit;

use crate::branch::Branch;
use crate::error::Result;
use crate::event::{Event, TaskName};
use crate::run::{Release, Run};
use crate::target::mark_of;

/// The variable that has the number of the worktree, for choosing ports and test databases.
pub(crate) const WORKTREE_NUMBER: &str = "AGENTCOORD_WORKTREE";

/// What's stored about a task until it's done.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    /// The task's mark and when it was created. If both differ, another task has been given the same ID.
    origin: Option<(String, WallMs)>,
    /// The files as the setup left them, before any agent had started.
    pub(crate) untouched: Option<TreeId>,
    /// The worktree that has its work. Without one, the work is on its branch.
    pub(crate) worktree: Option<usize>,
    /// The ignored files that were copied there.
    provided: Vec<RepoPath>,
    /// The agent that's running there.
    pub(crate) process: Option<ProcessIdentity>,
    pub(crate) session: Option<Session>,
    /// How often the work has been sent back because of a fault, and because of a conflict.
    pub(crate) faults: u32,
    pub(crate) conflicts: u32,
    /// Why the work hasn't landed, for the next agent.
    pub(crate) feedback: Option<String>,
    /// The agent's closing words, from when it first had something to land.
    pub(crate) summary: Option<String>,
    /// Whether the worktree has a conflict that no agent has started on.
    pub(crate) is_conflict_untouched: bool,
}

impl Record {
    /// Reads a task's record. What a pruned task has left under the same ID is moved to another branch.
    fn read_for(run: &Run, detail: &TaskDetail) -> Result<Self> {
        let task = &detail.task;
        let mut record = record_file(run, &task.key).read()?.unwrap_or_default();
        let is_another = |(mark, at): &(String, WallMs)| *mark != mark_of(detail) && *at != task.created_at;

        if record.origin.as_ref().is_some_and(is_another) {
            let (git, branch) = (&run.team.checkout.git, run.branch_of(&task.key));
            if git.find_commit(&branch_ref(&branch))?.is_some() {
                let moved = find_free_name(git, &run.branch_of(&format!("pruned-{}", task.key)))?;
                git.command(["branch", "--move", &branch, &moved]).run()?;

                let text = format!("the unfinished work of a task that has been pruned is now on {moved}");
                run.report(Event::Note { text });
            }
            record = Self::default();
        }
        Ok(record)
    }

    /// Returns whether the work was done for what the task says now.
    pub(crate) fn is_for(&self, detail: &TaskDetail) -> bool {
        self.origin.as_ref().is_some_and(|(mark, _)| *mark == mark_of(detail))
    }

    /// If the task has been edited, an agent has to read it again, even if the work was ready to land.
    fn assign_to(&mut self, run: &Run, detail: &TaskDetail) {
        if self.origin.is_some() && !self.is_for(detail) {
            let text = format!(
                "{} has been edited, and continues from any earlier work",
                detail.task.key
            );
            run.report(Event::Note { text });
            self.summary = None;
            self.session = None;
        }
        self.origin = Some((mark_of(detail), detail.task.created_at));
    }

    /// Otherwise the work only has to be landed.
    pub(crate) fn needs_agent(&self) -> bool {
        self.summary.is_none() || self.feedback.is_some()
    }
}

/// A conversation that can be resumed. Agents store those by directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) agent: String,
    pub(crate) worktree: usize,
    pub(crate) cost: f64,
}

#[derive(Debug)]
pub(crate) struct Job<'a> {
    pub(crate) run: &'a Run,
    /// What its trailer says.
    pub(crate) mark: String,
    pub(crate) task: TaskName,
    pub(crate) record: Record,
    pub(crate) worktree: Checkout,
    pub(crate) number: usize,
    /// The changes to the environment that keep commands from using another checkout's files.
    pub(crate) variables: Vec<(OsString, Option<OsString>)>,
    pub(crate) started: Instant,
    branch: String,
    _room: Option<SemaphorePermit<'a>>,
}

impl<'a> Job<'a> {
    /// Gives a task a worktree with its dependencies, on its branch if it has one and otherwise at `target`.
    pub(crate) async fn start(
        run: &'a Run,
        detail: &TaskDetail,
        target: &CommitId,
        room: Option<SemaphorePermit<'a>>,
    ) -> Result<Self> {
        // Parking it has failed before, so the work is still there.
        if let Some(mut job) = Self::take_over(run, detail)? {
            job.record.assign_to(run, detail);
            return Ok(job);
        }
        let mut record = Record::read_for(run, detail)?;
        record.assign_to(run, detail);

        let (number, worktree) = run.pool.take(record.session.as_ref().map(|session| session.worktree))?;
        let mut job = Self::new(run, detail, record, (number, worktree), room);
        if let Err(error) = job.fill(target).await {
            run.pool.give_back(number, false);
            return Err(error);
        }
        job.branch(target).unpark()?;
        Ok(job)
    }

    /// Takes a task that has been left in a worktree, and stops its agent if that has survived.
    pub(crate) fn take_over(run: &'a Run, detail: &TaskDetail) -> Result<Option<Self>> {
        let task = &detail.task;
        let mut record = record_file(run, &task.key).read()?.unwrap_or_default();
        if let Some(process) = record.process.take() {
            kill(&process);
        }

        let Some(number) = record.worktree else {
            return Ok(None);
        };
        let Some(worktree) = run.pool.take_over(number) else {
            // Another task may get that number.
            record.worktree = None;
            return Ok(record_file(run, &task.key).write(&record).map(|()| None)?);
        };

        // Only a git that was killed can have left this.
        drop(std::fs::remove_file(worktree.git_dir.join("index.lock")));
        Ok(Some(Self::new(run, detail, record, (number, worktree), None)))
    }

    fn new(
        run: &'a Run,
        detail: &TaskDetail,
        record: Record,
        (number, worktree): (usize, Checkout),
        room: Option<SemaphorePermit<'a>>,
    ) -> Self {
        let task = &detail.task;
        run.add_job(&task.key);
        Self {
            run,
            mark: mark_of(detail),
            task: task.into(),
            branch: run.branch_of(&task.key),
            variables: Vec::new(),
            started: Instant::now(),
            _room: room,
            record,
            worktree,
            number,
        }
    }

    async fn fill(&mut self, target: &CommitId) -> Result<()> {
        let (team, name) = (&self.run.team, branch_ref(&self.branch));
        let git = &team.checkout.git;
        let tip = git.find_commit(&name)?;
        if tip.is_none() {
            git.update_refs([(name.clone(), Some(target))])?;
            self.record.summary = None;
        }

        let contents = Contents {
            head: &name,
            tree: &git.tree_of(tip.as_ref().unwrap_or(target))?,
            setup: team.recipe.setup.as_ref(),
        };
        let scratch = ScratchSettings::from_settings(&team.settings);
        let mut prepared =
            PreparedWorktree::within(&team.checkout, &self.worktree, contents, &scratch, &team.time_limit())?;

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
            team.require_pass(verdict, log)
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

    pub(crate) fn save(&self) -> Result<()> {
        Ok(record_file(self.run, &self.task.id).write(&self.record)?)
    }

    pub(crate) fn branch<'b>(&'b self, target: &'b CommitId) -> Branch<'b> {
        Branch {
            name: &self.branch,
            worktree: &self.worktree,
            provided: &self.record.provided,
            originals: &self.run.team.checkout.root,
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
            if failed.is_for(&self.task.id) && failed.state.is_failed() {
                self.land_context().withdraw(&failed.id, Withdrawal::Cancelled).await?;
            }
        }

        let target = self.run.find_target()?;
        let is_reusable = !std::mem::take(&mut self.record.is_conflict_untouched) && self.branch(&target).park()?;
        // The branch is as it was before the conflict, so submitting it leads there again.
        if !is_reusable {
            self.record.feedback = None;
        }
        let git = &self.run.team.checkout.git;
        let is_empty = git.is_ancestor(&git.resolve(&branch_ref(&self.branch))?, &target)?;

        self.record.worktree = None;
        self.save()?;
        self.free_worktree(is_reusable, is_empty)
    }

    /// Forgets a task that's done.
    pub(crate) fn finish(self) -> Result<()> {
        state_file::remove(record_file(self.run, &self.task.id).path())?;
        self.free_worktree(self.worktree.operation_in_progress().is_none(), true)
    }

    fn free_worktree(&self, is_reusable: bool, deletes_branch: bool) -> Result<()> {
        let git = self.worktree.git.without_hooks();
        let is_detached = git.command(["update-ref", "--no-deref", "HEAD", "HEAD"]).run().is_ok();
        self.run.pool.give_back(self.number, is_reusable && is_detached);

        if deletes_branch {
            let git = &self.run.team.checkout.git;
            git.update_refs([(branch_ref(&self.branch), None)])?;
        }
        Ok(())
    }
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        self.run.remove_job(&self.task.id);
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

pub(crate) fn record_file(run: &Run, key: &str) -> DurableFile<Record> {
    DurableFile::new(run.team.job_dir().join(format!("{key}.json")))
}

impl Run {
    /// Keeps new tasks out of every worktree that has work in it, even if its task has been deleted.
    pub(crate) fn reserve_used_worktrees(&self) {
        let files = state_file::list(&self.team.job_dir()).into_iter();
        let records = files.filter_map(|file| DurableFile::<Record>::new(file).read().ok().flatten());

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
