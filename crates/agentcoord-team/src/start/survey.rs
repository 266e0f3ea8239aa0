//! Finds out how far the last run got, and whether it has been merged. This changes nothing.

use std::collections::{BTreeSet, HashMap};

use agentcoord::core::task::Task;
use agentcoord_git::CommitId;
use agentcoord_land::LandContext;
use agentcoord_plan::PlanFile;

use crate::error::{Result, TeamError};
use crate::git::refs::Position;
use crate::marks::Mark;
use crate::plan::SavedPlan;
use crate::record::{Entry, Records, RunRecord};
use crate::state::{Delivery, Fate, NextStep, PushedCopy, RunState, Tips, read_state};
use crate::team::Team;

/// What the record, the queue and git say about the last run.
#[derive(Debug)]
pub(super) struct Survey {
    /// The last run's record, with the latest outcomes.
    pub(super) record: RunRecord,
    /// The version of the plan that the record describes.
    pub(super) saved: Option<SavedPlan>,
    /// The run's tasks in the queue, by mark.
    pub(super) tasks: HashMap<Mark, Task>,
    pub(super) base: Option<Base>,
    pub(super) target: Position,
    pub(super) state: RunState,
    /// Whether the coming run builds on the target, rather than on the base.
    pub(super) keeps_target: bool,
    /// The remote whose copy of the target has someone else's commits, which the team won't take.
    pub(super) ahead_remote: Option<String>,
}

impl Survey {
    /// Lists the work that has landed, but is neither on the target nor merged.
    pub(super) fn list_missing(&self) -> BTreeSet<Mark> {
        let missing = self
            .state
            .tasks
            .iter()
            .filter(|task| matches!(task.fate, Fate::Missing { .. }));
        missing.map(|task| task.mark.clone()).collect()
    }

    pub(super) fn saved_plan(&self) -> Option<&PlanFile> {
        self.saved.as_ref().map(|saved| &saved.file)
    }
}

/// The branch that the run's work is meant for, and its latest commit.
#[derive(Clone, Debug)]
pub(super) struct Base {
    pub(super) branch: String,
    pub(super) commit: CommitId,
}

/// Whether another machine is running the plan already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// None is known to, so this one may move the target and retire tasks.
    First,
    /// One is, so the run can't have ended.
    Joining,
}

impl Team {
    pub(super) async fn survey(&self, context: LandContext<'_>, role: Role) -> Result<Survey> {
        let store = context.invocation.store().await?;
        let stored = Records(&self.refs).read(&self.name)?;
        let mut target = self.refs.locate(&self.target)?;

        // Once the target has been pushed, it's deleted by deleting it there. Until then, the local branch counts.
        let was_pushed = stored
            .as_ref()
            .is_some_and(|record| record.is_pushed && record.target == self.target);
        if !was_pushed && target.tip.is_none() {
            target.tip = target.local.clone();
        }
        let mut record = match stored {
            Some(record) => record,
            None => self.begin_record(context, &target).await?,
        };
        let base = self.find_base(context, &record, &target)?;
        let tasks = record
            .copy_outcomes(&store, self.refs.git(), target.tip.as_ref())
            .await?;

        // The start may give the run another target or base.
        let mut planned = record.clone();
        planned.target.clone_from(&self.target);
        planned.base = base.as_ref().map(|base| base.branch.clone());
        let base_tip = base.as_ref().map(|base| &base.commit);
        let tips = Tips::read(context, &planned)?.at(target.tip.as_ref(), base_tip);
        let mut state = read_state(context, &planned, tips.clone())?;

        let keeps_target = target.tip.is_some() && (role == Role::Joining || self.can_build_on(&record, &state)?);
        let is_newly_merged = state.delivery == Delivery::Merged && !state.awaits_review && record.merged_at.is_none();
        match (&target.tip, base_tip) {
            (Some(tip), _) if keeps_target => state.record_presence(&mut record, tip),
            (_, Some(base)) if is_newly_merged => state.record_end(&mut record, base),
            // The target is left behind, so only what the base has still counts.
            (Some(_), _) if state.delivery == Delivery::Unclear => {
                state = read_state(context, &planned, tips.clone().at(None, base_tip))?;
            }
            _ => {}
        }
        // Undoing a landing also unticks the plan, which doesn't mean that the work should be redone.
        if state.delivery == Delivery::Unmerged && record.merged_at.is_some() {
            for entry in record.entries.iter_mut().filter(|entry| !entry.is_earlier) {
                entry.ticked_in = None;
            }
        }
        // Without a base, the target is the person's own branch, which is never forced.
        if keeps_target && base.is_some() && !self.options.starts_over {
            self.refs.ensure_review_is_kept(&target)?;
        }

        Ok(Survey {
            saved: SavedPlan::find(&self.refs, &self.dir(), &record)?,
            ahead_remote: match tips.pushed {
                Some(PushedCopy::Ahead(remote)) if self.refs.remote.is_none() => Some(remote),
                _ => None,
            },
            state,
            keeps_target,
            record,
            tasks,
            base,
            target,
        })
    }

    /// Returns whether the target's work is still to be merged. If a reviewer may have rejected some of it, the person
    /// has to be asking for it, or the coming run would bring it back unnoticed.
    fn can_build_on(&self, record: &RunRecord, state: &RunState) -> Result<bool> {
        let is_wanted = |entry: &Entry| {
            let is_unmerged = state.find_task(&entry.mark).is_some_and(|task| !task.is_merged);
            let is_open = |file: &PlanFile| file.find(&entry.part).is_some_and(|part| !part.is_ticked);
            is_unmerged && self.work.file().is_none_or(is_open)
        };
        let is_continued = || {
            record.list_open_follow_ups().next().is_some() || record.list_landed().any(|(entry, _)| is_wanted(entry))
        };

        match (state.delivery, &state.next) {
            (_, Some(NextStep::Pull(command)))
                if state.is_superseded && !self.options.starts_over && !is_continued() =>
            {
                Err(TeamError::Unpulled {
                    branch: self.target.clone(),
                    command: command.clone(),
                })
            }
            (Delivery::Unmerged | Delivery::Unpulled | Delivery::Direct, _) => Ok(true),
            (Delivery::Unclear, _) => Ok(is_continued()),
            (Delivery::Empty | Delivery::Merged | Delivery::Deleted, _) => Ok(false),
        }
    }

    /// Creates the record for a run that has none, with any work that was done by a release that kept no records.
    async fn begin_record(&self, context: LandContext<'_>, target: &Position) -> Result<RunRecord> {
        let mut record = RunRecord {
            name: self.name.clone(),
            plan: self.options.plan.clone(),
            target: self.target.clone(),
            ..RunRecord::default()
        };
        let Some(file) = self.work.file() else {
            return Ok(record);
        };

        // Such a run started from the branch that `land` uses by default. If there's none, its base stays unknown.
        let usual = match self.options.onto {
            Some(_) => None,
            None => context.target(false).ok().map(|usual| usual.branch),
        };
        let base = match &usual {
            Some(branch) => self.refs.fetch_branch(branch)?,
            None => None,
        };
        let store = context.invocation.store().await?;
        let tips = [base.as_ref(), target.tip.as_ref()];
        let continues_old_run = record
            .upgrade(&store, self.refs.git(), &self.job_dir(), file, tips)
            .await?;
        if continues_old_run {
            record.base = usual;
        }
        Ok(record)
    }

    /// Finds the branch that the work is meant for. A run that continues keeps its base, and a new one takes the
    /// current branch. Returns `None` if the person has chosen to land on an existing branch, which needs no base.
    fn find_base(&self, context: LandContext<'_>, record: &RunRecord, target: &Position) -> Result<Option<Base>> {
        let continues = record.target == self.target && !self.options.starts_over;
        if continues
            && let Some(branch) = record.base.clone()
            && let Some(commit) = self.refs.fetch_branch(&branch)?
        {
            return Ok(Some(Base { branch, commit }));
        }
        if self.options.onto.is_some() && target.tip.is_some() {
            return Ok(None);
        }

        let branch = match self.refs.git().current_branch()? {
            Some(branch) => branch,
            None => context.target(false).map_err(|_| TeamError::NoBase)?.branch,
        };
        match (self.refs.fetch_branch(&branch)?, self.refs.remote.clone()) {
            (Some(commit), _) => Ok(Some(Base { branch, commit })),
            (None, Some(remote)) => Err(TeamError::BaseNotPushed { branch, remote }),
            (None, None) => Err(TeamError::NoBase),
        }
    }
}
