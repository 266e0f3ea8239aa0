//! A task that this runner is working on, with its worktree.

mod answer;
mod branch;
mod briefing;
mod commit;
mod decisions;
mod filling;
mod follow_up;
mod foreign;
mod ignored;
mod landing;
mod leftovers;
mod nested;
mod record;
mod state;
mod submodule_state;
mod submodules;
mod turn;

use std::path::PathBuf;
use std::time::Instant;

use agentcoord::CoordinationClient;
use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord::core::ids::Id;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord_check::{ScratchSettings, remove_unwanted_links};
use agentcoord_git::{Checkout, CommitId, TreeId, branch_ref};
use agentcoord_land::{LandContext, Withdrawal};
use tokio::sync::SemaphorePermit;

use self::branch::{Branch, Parked};
pub(crate) use self::record::read_job;
use self::record::{JobRecord, digest_text};
pub(crate) use self::state::State;
use self::state::{Change, Verdict};
pub(crate) use self::turn::Turn;
use crate::error::{Result, TeamError};
use crate::event::{Event, TaskName};
use crate::marks::Mark;
use crate::run::{Release, Run};

/// How many tries a task gets, unless it has asked for more attempts.
const MAX_TRIES: u32 = 3;

/// What a job needs next.
#[derive(Debug)]
pub(crate) enum Next {
    /// A seat, to run its agent or to submit its work.
    Work,
    /// A worker for this submission.
    Land(Id),
    /// Nothing, because it's done.
    Finish,
    /// To be parked, and to have its claim ended in this way.
    Release(Release),
}

/// What's known about a worktree's files without scanning them, which is slow in a large repository.
#[derive(Debug, Default, PartialEq, Eq)]
enum Files {
    #[default]
    Unknown,
    /// The branch is new, and no agent has run yet.
    Untouched,
    /// They've just been staged as this tree.
    Staged(TreeId),
}

/// The variable that has the number of the worktree, for choosing ports and test databases.
const WORKTREE_NUMBER: &str = "AGENTCOORD_WORKTREE";

#[derive(Debug)]
pub(crate) struct Job<'a> {
    pub(crate) run: &'a Run,
    pub(crate) mark: Mark,
    pub(crate) task: TaskName,
    pub(crate) record: JobRecord,
    pub(crate) worktree: Checkout,
    /// The number of that worktree in the run's pool.
    pub(crate) number: usize,
    pub(crate) started: Instant,
    branch: String,
    files: Files,
    max_tries: u32,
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
        let mark = &Mark::of_task(&detail.task);
        // Parking it has failed before, so the work is still there.
        if let Some(mut job) = Self::take_over(run, (&detail.task).into(), mark)? {
            job.assign(detail);
            return Ok(job);
        }
        let record = run.team.read_job(mark)?;

        let (number, worktree) = run.pool.take(record.session.as_ref().map(|session| session.worktree))?;
        let mut job = Self::new(run, (&detail.task).into(), mark, record, (number, worktree));
        job.room = room;
        job.assign(detail);
        if let Err(error) = job.fill(target, run.baseline.record.kind_of(mark)).await {
            run.pool.discard(number);
            return Err(error);
        }
        job.branch(target).unpark()?;
        Ok(job)
    }

    /// Returns whether this is the catch-up that the run is waiting for.
    fn is_merging_base(&self) -> bool {
        let catch_up = self.run.baseline.record.find_catch_up();
        catch_up.is_some_and(|entry| entry.mark == self.mark)
    }

    /// If the task has been edited, an agent has to read it again, even if the work was ready to land.
    fn assign(&mut self, detail: &TaskDetail) {
        self.max_tries = MAX_TRIES.max(detail.task.max_attempts);
        if !self.record.is_for(detail) {
            self.record.progress.apply(Change::Edit, self.max_tries);
            self.record.session = None;
        }
        self.record.text = Some(digest_text(detail));
    }

    /// Keeps the work from being submitted while a message is waiting for its agent.
    pub(crate) async fn check_for_messages(&mut self, seat: &CoordinationClient) -> Result<()> {
        self.run.fetch_feedback().await;
        self.run.collect_mail(seat, &self.mark).await?;

        // A push may have gone through unnoticed, and then the message is too late for this task.
        if self.state() == State::Ready
            && !self.run.list_pending(&self.mark)?.is_empty()
            && self.run.find_landing(&self.mark, &self.run.find_target()?)?.is_none()
        {
            self.apply(Change::Message)?;
        }
        Ok(())
    }

    /// Takes a task that has been left in a worktree, and stops its agent if that has survived.
    pub(crate) fn take_over(run: &'a Run, task: TaskName, mark: &Mark) -> Result<Option<Self>> {
        let mut record = run.team.read_job(mark)?;
        if let Some(process) = record.process.take() {
            Self::kill_agent(&process);
        }

        let Some(number) = record.worktree else {
            return Ok(None);
        };
        let Some(worktree) = run.pool.take_over(number) else {
            // The worktree is gone, and another task may get its number.
            record.worktree = None;
            DurableFile::new(run.team.job_path(mark)).write(&record)?;
            return Ok(None);
        };

        // Only a git that was killed can have left this, so it's usually not there. If it can't be removed, the next
        // git command reports that.
        drop(std::fs::remove_file(worktree.git_dir.join("index.lock")));
        remove_unwanted_links(&worktree, &ScratchSettings::from_settings(&run.team.settings))?;
        Ok(Some(Self::new(run, task, mark, record, (number, worktree))))
    }

    fn new(
        run: &'a Run,
        task: TaskName,
        mark: &Mark,
        record: JobRecord,
        (number, worktree): (usize, Checkout),
    ) -> Self {
        run.add_job(mark);
        let mut job = Self {
            run,
            task,
            mark: mark.clone(),
            branch: run.team.branch_of(mark),
            files: Files::Unknown,
            started: Instant::now(),
            max_tries: MAX_TRIES,
            room: None,
            record,
            worktree,
            number,
        };
        job.recover_edits();
        job
    }

    pub(crate) fn state(&self) -> State {
        self.record.progress.state
    }

    /// Changes the state, and stores the record.
    fn apply(&mut self, change: Change) -> Result<Verdict> {
        let verdict = self.record.progress.apply(change, self.max_tries);
        self.save().map(|()| verdict)
    }

    /// Applies a change that calls for another turn, and tells the person why.
    fn set_back(&mut self, change: Change, why: &str) -> Result<Next> {
        let verdict = self.apply(change)?;
        let reason = match (verdict, change) {
            (Verdict::Retry, _) => return Ok(Next::Release(Release::Retry(why.to_owned()))),
            (Verdict::Fail, _) => return Ok(Next::Release(Release::Fail(why.to_owned()))),
            (Verdict::Continue, Change::Conflict) => format!("{why}; resolving them"),
            (Verdict::Continue, Change::Remind) => format!("{why}; asking it again"),
            (Verdict::Continue, _) => {
                let number = self.record.progress.failed_tries + 1;
                format!("{why}; fixing it (try {number} of {})", self.max_tries)
            }
        };
        let task = self.task.clone();
        self.run.report(Event::SentBack { task, reason });
        Ok(Next::Work)
    }

    fn set_feedback(&mut self, feedback: Option<String>, log: Option<PathBuf>) {
        self.record.feedback = feedback;
        self.record.log = log;
    }

    fn save(&self) -> Result<()> {
        Ok(DurableFile::new(self.run.team.job_path(&self.mark)).write(&self.record)?)
    }

    /// Returns whether the worktree is in the middle of a rebase or a merge.
    fn is_midway(&self) -> bool {
        self.worktree.operation_in_progress().is_some()
    }

    fn branch<'b>(&'b self, target: &'b CommitId) -> Branch<'b> {
        Branch {
            name: &self.branch,
            worktree: &self.worktree,
            provided: &self.record.provided,
            installed: &self.record.installed,
            was_ignored: &self.record.was_ignored,
            submodules: &self.record.submodules,
            team: &self.run.team,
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
    pub(crate) async fn release(mut self, release: Release) {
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
        self.clear_leftovers(&target)?;
        let parked = match self.state() {
            // No agent has started on the conflict, so there's nothing in the worktree to save.
            State::Conflicted => Parked::Midway,
            _ => self.branch(&target).park()?,
        };
        if let Some(path) = self.branch(&target).find_changed_submodule()? {
            return Err(TeamError::SubmoduleChanged(path));
        }
        if parked == Parked::Midway {
            self.record.progress.apply(Change::AbortConflict, self.max_tries);
            self.set_feedback(None, None);
        }

        let git = self.run.team.refs.git();
        let is_empty = git.is_ancestor(&git.resolve(&branch_ref(&self.branch))?, &target)?;
        self.set_ignored_work_aside()?;

        self.record.worktree = None;
        self.save()?;
        match parked {
            Parked::Committed => self.give_back_worktree(),
            Parked::Midway => self.discard_worktree(),
        }
        if is_empty {
            self.delete_branch()?;
        }
        Ok(())
    }

    /// Forgets a task that's done.
    pub(crate) fn finish(self) -> Result<()> {
        state_file::remove(&self.run.team.job_path(&self.mark))?;
        if self.is_midway() {
            self.discard_worktree();
        } else {
            self.give_back_worktree();
        }
        self.delete_branch()
    }

    /// Frees the worktree for another task. One that can't let go of the branch is replaced instead.
    fn give_back_worktree(&self) {
        if self.detach_head() {
            self.run.pool.give_back(self.number);
        } else {
            self.run.pool.discard(self.number);
        }
    }

    fn discard_worktree(&self) {
        // This frees the branch even if the worktree then can't be removed.
        self.detach_head();
        self.run.pool.discard(self.number);
    }

    /// Takes the worktree off the branch without touching its files, and returns whether that has worked.
    fn detach_head(&self) -> bool {
        let git = self.worktree.git.without_hooks();
        git.command(["update-ref", "--no-deref", "HEAD", "HEAD"]).run().is_ok()
    }

    fn delete_branch(&self) -> Result<()> {
        let git = self.run.team.refs.git();
        Ok(git.update_refs([(branch_ref(&self.branch), None)])?)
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
    pub(crate) fn list_jobs(&self) -> Vec<Mark> {
        let files = state_file::list(&self.team.job_dir());
        files
            .iter()
            .filter_map(|file| file.file_stem()?.to_str().map(Mark::new))
            .collect()
    }

    /// Keeps new tasks out of every worktree that has work in it, even if its task has been deleted.
    pub(crate) fn reserve_used_worktrees(&self) {
        let marks = self.list_jobs().into_iter();
        // If a file is damaged, recovering its job reports that.
        let records = marks.filter_map(|mark| self.team.read_job(&mark).ok());

        for number in records.filter_map(|record| record.worktree) {
            self.pool.take_over(number);
        }
    }
}
