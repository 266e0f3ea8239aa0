//! Gets a job's worktree ready: its branch, the latest landings, its dependencies, and the setup.

use std::path::Path;
use std::time::Instant;

use agentcoord_check::{Contents, PreparedWorktree, ScratchSettings, Verdict, find_shell, last_lines};
use agentcoord_git::{CommitId, branch_ref};
use agentcoord_land::LandError;

use super::branch::Parked;
use super::{Files, Job, State, WORKTREE_NUMBER};
use crate::error::{Result, TeamError};
use crate::record::EntryKind;
use crate::tasks::quote;

/// How a job has come by its branch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    /// The branch has just been created at the target, so it has no work yet.
    New,
    /// The branch was there already.
    Resumed,
    /// The job merges the run's base into the target, so its branch has work from the start.
    CatchUp,
}

impl Job<'_> {
    /// Checks out the job's branch, runs the setup, and records which files aren't the agent's work.
    pub(super) async fn fill(&mut self, target: &CommitId, kind: EntryKind) -> Result<()> {
        let start = self.ensure_branch(target, kind)?;

        let started = Instant::now();
        let mut prepared = self.prepare_worktree()?;
        self.run.pool.record_fill_time(started.elapsed());

        // What has landed in the meantime may have other dependencies.
        if start == Start::Resumed && self.state() != State::Ready {
            self.record_foreign_files(&prepared)?;
            if self.bring_up_to_date(target)? {
                drop(prepared);
                prepared = self.prepare_worktree()?;
            }
        }

        if prepared.needs_setup() {
            let log = self.log_path().with_extension("setup.log");
            let verdict = self.set_up(&mut prepared, &log).await?;
            if start == Start::New {
                // The branch has no work yet, so a failure is the target's, and there's nothing worth keeping.
                let result = self.run.require_setup(verdict, target, &log);
                if result.is_err() {
                    self.run
                        .team
                        .refs
                        .git()
                        .update_refs([(branch_ref(&self.branch), None)])?;
                }
                result?;
            } else if verdict != Verdict::Passed {
                self.retry_setup(&mut prepared, target, &log).await?;
            }
        }

        self.record.variables = prepared.variables();
        self.record_foreign_files(&prepared)?;
        self.restore_ignored_work();
        if start == Start::New {
            self.files = Files::Untouched;
        }
        self.record.worktree = Some(self.number);
        self.save()
    }

    /// Creates the job's branch, unless it exists.
    fn ensure_branch(&mut self, target: &CommitId, kind: EntryKind) -> Result<Start> {
        let git = self.run.team.refs.git();
        let name = branch_ref(&self.branch);
        let has_branch = git.find_commit(&name)?.is_some();

        match kind {
            EntryKind::Item | EntryKind::FollowUp if has_branch => Ok(Start::Resumed),
            EntryKind::Item | EntryKind::FollowUp => {
                git.update_refs([(name, Some(target))])?;
                Ok(Start::New)
            }
            EntryKind::CatchUp if has_branch => Ok(Start::CatchUp),
            EntryKind::CatchUp => {
                git.update_refs([(name, Some(&self.begin_catch_up(target)?))])?;
                self.record.progress.state = State::Ready;
                self.save()?;
                Ok(Start::CatchUp)
            }
        }
    }

    async fn set_up(&self, prepared: &mut PreparedWorktree, log: &Path) -> Result<Verdict> {
        let team = &self.run.team;
        let shell = find_shell(team.settings.environment());
        let mut runner = team.check_runner(&shell, log);
        runner
            .variables
            .push((WORKTREE_NUMBER.to_owned(), self.number.to_string()));
        runner.variables.extend(team.list_store_variables());
        Ok(runner.set_up(prepared, &team.recipe, self.run.stopped()).await?)
    }

    /// If the setup passes without the task's changes, and then fails with them again, its agent has to repair that.
    async fn retry_setup(&mut self, prepared: &mut PreparedWorktree, target: &CommitId, log: &Path) -> Result<()> {
        self.run.try_setup_on(target, log).await?;

        if let Verdict::Failed(_, failure) = self.set_up(prepared, log).await? {
            self.record.reminder = Some(format!(
                "The project's setup command fails with your changes ({failure}), but not without them. Fix that.\n\n{}",
                quote(&last_lines(log).join("\n"))
            ));
        }
        Ok(())
    }

    /// Brings the target into the branch, and returns whether that has changed anything. The work may be left parked.
    ///
    /// A conflict can wait until the work is submitted, unless the agent needs what has landed in order to finish.
    pub(super) fn bring_up_to_date(&mut self, target: &CommitId) -> Result<bool> {
        let branch = self.branch(target);
        if branch.fork()? == *target {
            return Ok(false);
        }
        let parked = branch.park()?;
        if parked == Parked::Midway {
            return Ok(false);
        }

        if branch.catch_up()? {
            return Ok(true);
        }
        if self.state() != State::Waiting {
            return Ok(false);
        }

        let conflicted = branch.force_catch_up()?;
        self.record.marked.extend(conflicted);
        self.save().map(|()| true)
    }

    fn prepare_worktree(&self) -> Result<PreparedWorktree> {
        let team = &self.run.team;
        let head = &branch_ref(&self.branch);
        let contents = Contents {
            head,
            tree: &team.refs.git().tree_of(&team.refs.git().resolve(head)?)?,
            setup: team.recipe.setup.as_ref(),
        };
        let scratch = ScratchSettings::from_settings(&team.settings);
        Ok(PreparedWorktree::within(
            &team.refs.checkout,
            &self.worktree,
            contents,
            &scratch,
            &team.refs.limit,
        )?)
    }

    /// Returns a commit with the base's files, to be submitted as it is. It's a merge, so the merge queue merges the
    /// target into it instead of rebasing the base's commits, and any conflict comes back as usual.
    fn begin_catch_up(&self, target: &CommitId) -> Result<CommitId> {
        let refs = &self.run.team.refs;
        let branch = self.run.baseline.record.base.as_deref();
        let base = refs
            .fetch_branch(branch.ok_or(TeamError::NoBase)?)?
            .ok_or(TeamError::NoBase)?;
        let fork = refs
            .git()
            .merge_base(&base, target)?
            .ok_or(LandError::UnrelatedHistory)?;

        let message = format!("{}\n\n{}", self.task.title, self.mark.to_trailer());
        refs.commit(&refs.git().tree_of(&base)?, &[&fork, &base], &message)
    }
}
