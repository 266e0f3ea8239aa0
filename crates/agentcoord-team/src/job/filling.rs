//! Gets a job's worktree ready: its branch, the latest landings, its dependencies, and the setup.

use agentcoord_check::{Contents, PreparedWorktree, ScratchSettings, Verdict, find_shell};
use agentcoord_git::{CommitId, branch_ref};
use agentcoord_land::LandError;

use super::{Job, State, WORKTREE_NUMBER};
use crate::error::{Result, TeamError};
use crate::record::EntryKind;

impl Job<'_> {
    pub(super) async fn fill(&mut self, target: &CommitId, kind: EntryKind) -> Result<()> {
        let team = &self.run.team;
        let name = branch_ref(&self.branch);
        let git = team.refs.git();

        let has_branch = git.find_commit(&name)?.is_some();
        if !has_branch {
            match kind {
                EntryKind::Item | EntryKind::FollowUp => git.update_refs([(name.clone(), Some(target))])?,
                EntryKind::CatchUp => {
                    git.update_refs([(name.clone(), Some(&self.begin_catch_up(target)?))])?;
                    self.record.progress.state = State::Ready;
                }
            }
        }
        let is_new = !has_branch && kind != EntryKind::CatchUp;

        // What has landed in the meantime may have other dependencies.
        let mut prepared = self.prepare_worktree()?;
        if has_branch && kind != EntryKind::CatchUp && self.state() != State::Ready {
            self.record_foreign_files(&prepared)?;
            if self.bring_up_to_date(target)? {
                drop(prepared);
                prepared = self.prepare_worktree()?;
            }
        }

        let shell = find_shell(team.settings.environment());
        let log = self.log_path().with_extension("setup.log");
        let mut runner = team.check_runner(&shell, &log);
        runner
            .variables
            .push((WORKTREE_NUMBER.to_owned(), self.number.to_string()));
        runner.variables.extend(team.list_store_variables());
        let verdict = if prepared.needs_setup() {
            runner.set_up(&mut prepared, &team.recipe, self.run.stopped()).await?
        } else {
            Verdict::Passed
        };
        // If the task's own changes have broken the setup, its agent has to repair that.
        if is_new {
            team.require_pass(verdict, &prepared, &team.target, log)
                .inspect_err(|_| drop(git.update_refs([(name, None)])))?;
        }

        self.variables = prepared.variables();
        self.record_foreign_files(&prepared)?;
        self.restore_ignored_work();
        self.record.worktree = Some(self.number);
        self.save()
    }

    /// Brings the target into the branch, and returns whether that has changed anything. The work may be left parked.
    ///
    /// A conflict can wait until the work is submitted, unless the agent needs what has landed in order to finish.
    pub(super) fn bring_up_to_date(&mut self, target: &CommitId) -> Result<bool> {
        let branch = self.branch(target);
        if branch.fork()? == *target || !branch.park()? {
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
