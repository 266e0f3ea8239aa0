//! Brings the base into the target, and makes sure that the agents start from something that passes the check.

use agentcoord_check::{Contents, PreparedWorktree, Purpose, ScratchSettings, find_shell};
use agentcoord_git::{Attributes, CommitId, TreeEntry};
use agentcoord_land::OutputWatch;

use super::LockedTeam;
use super::survey::{Base, Survey};
use crate::error::{Result, TeamError};
use crate::git::refs::Position;
use crate::plan::{Ticker, Versions, parse};
use crate::record::{Entry, RunRecord};
use crate::state::ensure_base_is_intact;
use crate::team::Team;

/// Where the target has to go.
#[derive(Debug)]
pub(super) struct CatchUp {
    commit: CommitId,
    /// Why an agent still has to merge the base after that, if one does.
    obstacle: Option<Obstacle>,
    /// Whether the base's wording of the plan replaces the target's in some place.
    overrides_plan: bool,
}

/// How the target stands to the base, which determines where the agents start from.
enum Situation<'a> {
    /// The run continues, and the base has commits that the target lacks.
    BaseHasMoved { base: &'a Base, tip: &'a CommitId },
    /// The target stays at this commit, because it's ahead of the base or there's no base.
    KeepTarget(&'a CommitId),
    /// The target is new, has no work of its own, or starts over.
    StartFromBase(&'a Base),
}

/// Why git can't bring the base into the target by itself.
#[derive(Clone, Copy, Debug)]
enum Obstacle {
    Conflict,
    /// The branches merge cleanly, but the result fails the check.
    FailedCheck,
}

/// How far git gets with merging the base into the target.
struct TrialMerge {
    /// Where an agent would start from: the target, plus a commit that keeps the plan from conflicting if it would.
    prepared_tip: CommitId,
    /// The merge commit, unless there are conflicts.
    merged: Option<CommitId>,
    /// What becomes of the plan, if both sides have changed it.
    plan: Option<PlanMerge>,
}

/// What becomes of a plan that both the target and the base have changed.
struct PlanMerge {
    /// The version that the target is given before the merge, so that git finds no conflict in the plan.
    stand_in: TreeEntry,
    /// The version to have after the merge. The run's ticks are made again when it stops.
    result: TreeEntry,
    /// Whether some of the target's wording has lost to the base's in `result`.
    had_conflict: bool,
}

impl PlanMerge {
    /// Takes one version as it is, without combining it with another.
    fn take(file: TreeEntry) -> Self {
        Self {
            stand_in: file.clone(),
            result: file,
            had_conflict: false,
        }
    }

    /// Returns whether the result has edits from the target, which the stand-in lacks.
    fn keeps_target_edits(&self) -> bool {
        self.result != self.stand_in
    }
}

impl LockedTeam {
    /// Creates any commits that it takes, and runs the check, but moves no branch.
    pub(super) async fn plan_catch_up(&mut self, survey: &Survey) -> Result<CatchUp> {
        let situation = self.team.classify_target(survey)?;
        let (branch, commit) = match situation {
            Situation::BaseHasMoved { base, tip } => return self.plan_merge(survey, base, tip).await,
            Situation::KeepTarget(tip) => (&survey.target.branch, tip),
            Situation::StartFromBase(base) => (&base.branch, &base.commit),
        };

        self.require_pass_on(branch, commit).await?;
        Ok(CatchUp {
            commit: commit.clone(),
            obstacle: None,
            overrides_plan: false,
        })
    }

    /// Uses git's merge if that passes the check, and otherwise leaves the merge to an agent.
    async fn plan_merge(&mut self, survey: &Survey, base: &Base, tip: &CommitId) -> Result<CatchUp> {
        let TrialMerge {
            prepared_tip,
            merged,
            plan,
        } = self.team.try_merge(survey, base, tip)?;

        let obstacle = match merged {
            None => Obstacle::Conflict,
            Some(commit) => {
                let checked = self.require_pass_on(&base.branch, &commit).await;
                match checked {
                    Ok(()) => {
                        return Ok(CatchUp {
                            commit,
                            obstacle: None,
                            overrides_plan: plan.is_some_and(|plan| plan.had_conflict),
                        });
                    }
                    Err(TeamError::TargetFails { .. }) => Obstacle::FailedCheck,
                    Err(error) => return Err(error),
                }
            }
        };

        // If the base is broken by itself, that's for the person to fix.
        self.require_pass_on(&base.branch, &base.commit).await?;
        Ok(CatchUp {
            commit: prepared_tip,
            obstacle: Some(obstacle),
            // The agent starts from the stand-in, so the target loses even the edits that didn't conflict.
            overrides_plan: plan.is_some_and(|plan| plan.had_conflict || plan.keeps_target_edits()),
        })
    }

    /// Runs the check on a commit, unless its tree has passed already. An error blames `branch`.
    async fn require_pass_on(&mut self, branch: &str, commit: &CommitId) -> Result<()> {
        let team = &self.team;
        let tree = team.refs.git().tree_of(commit)?;
        if self.passed.contains(&tree) {
            return Ok(());
        }

        let mut worktree = team.open_scratch_worktree(commit)?;
        let shell = find_shell(team.settings.environment());
        let log = team.log_dir().join("check.log");
        let runner = team.check_runner(&shell, &log);
        let watch = OutputWatch::start(&worktree);
        let verdict = runner.run(&mut worktree, &team.recipe, std::future::pending()).await?;
        let result = team.require_pass(verdict, &worktree, branch, log);
        if result.is_ok() {
            watch.finish(&worktree, &team.queue);
        }
        worktree.release();

        result?;
        self.passed.insert(tree);
        Ok(())
    }
}

impl Team {
    /// Fails if there's nothing to start from, or if the run continues and its base has been rewritten.
    fn classify_target<'a>(&self, survey: &'a Survey) -> Result<Situation<'a>> {
        let (base, tip) = match (&survey.base, &survey.target.tip) {
            (None, None) => return Err(TeamError::NoBase),
            (None, Some(tip)) => return Ok(Situation::KeepTarget(tip)),
            (Some(base), None) => return Ok(Situation::StartFromBase(base)),
            (Some(base), Some(tip)) => (base, tip),
        };
        if !survey.keeps_target || self.options.starts_over {
            return Ok(Situation::StartFromBase(base));
        }

        let has_base = self.refs.git().is_ancestor(&base.commit, tip)?;
        let intact = ensure_base_is_intact(
            &self.refs,
            &survey.record,
            (&self.target, tip),
            (&base.branch, &base.commit),
        );
        match intact {
            // The person has undone a merge of this run. It can continue, but landing it takes `--keep-removed`.
            Err(TeamError::BaseRewritten {
                has_runs_work: true, ..
            }) if has_base => {}
            result => result?,
        }

        if !has_base {
            Ok(Situation::BaseHasMoved { base, tip })
        } else if base.commit == *tip {
            Ok(Situation::StartFromBase(base))
        } else {
            Ok(Situation::KeepTarget(tip))
        }
    }

    fn try_merge(&self, survey: &Survey, base: &Base, tip: &CommitId) -> Result<TrialMerge> {
        let Some(fork) = self.refs.git().merge_base(tip, &base.commit)? else {
            return Err(TeamError::UnrelatedBase {
                branch: self.target.clone(),
                base: base.branch.clone(),
            });
        };
        let attributes = Attributes::load(&self.refs.checkout, &base.commit)?;
        let plan = self.merge_plan(survey, &fork, tip, &base.commit)?;
        let prepared_tip = match &plan {
            Some(plan) => {
                let message = format!("chore: take the plan from {}", base.branch);
                self.refs.commit_file(tip, plan.stand_in.clone(), &message)?
            }
            None => tip.clone(),
        };

        let mut merged = attributes.merge(&prepared_tip, &base.commit)?;
        if !merged.conflicts.is_empty() || merged.has_structural_conflict {
            return Ok(TrialMerge {
                prepared_tip,
                merged: None,
                plan,
            });
        }
        if let Some(plan) = &plan
            && plan.keeps_target_edits()
        {
            merged.tree = attributes.replace_in_tree(&merged.tree, std::slice::from_ref(&plan.result))?;
        }

        // The stand-in was only needed to work out the tree. With `tip` as the parent, it stays out of the history.
        let message = format!("Merge branch '{}' into {}", base.branch, self.target);
        let commit = self.refs.commit(&merged.tree, &[tip, &base.commit], &message)?;
        Ok(TrialMerge {
            prepared_tip,
            merged: Some(commit),
            plan,
        })
    }

    /// Merges the plan, with the base having the last word. Returns `None` if git can do that without a conflict.
    fn merge_plan(
        &self,
        survey: &Survey,
        fork: &CommitId,
        tip: &CommitId,
        base: &CommitId,
    ) -> Result<Option<PlanMerge>> {
        let Some(plan) = self.tracked_plan() else {
            return Ok(None);
        };
        let ancestor = self.refs.find_file(fork, &plan.path)?;
        let on_target = self.refs.find_file(tip, &plan.path)?;
        let on_base = self.refs.find_file(base, &plan.path)?;
        let have_both_changed = on_target != ancestor && on_base != ancestor;
        if !have_both_changed || on_target == on_base {
            return Ok(None);
        }

        let (ancestor, on_target, on_base) = match (ancestor, on_target, on_base) {
            (Some(ancestor), Some(on_target), Some(on_base)) => (ancestor, on_target, on_base),
            // Both have added the plan, so there's no ancestor to merge their texts by.
            (None, Some(on_target), Some(on_base)) => {
                let had_conflict = !self.has_same_wording(plan.name, &on_target, &on_base)?;
                return Ok(Some(PlanMerge {
                    had_conflict,
                    ..PlanMerge::take(on_base)
                }));
            }
            // The target has deleted a plan that the base has edited, so it comes back.
            (_, None, Some(on_base)) => return Ok(Some(PlanMerge::take(on_base))),
            // The base has deleted the plan. Once the target's changes to it are undone, git deletes it too.
            (ancestor, _, None) => return Ok(ancestor.map(PlanMerge::take)),
        };

        let git = self.refs.git();
        let done = survey.state.list_items_to_tick(&survey.record).into_iter();
        let ticker = Ticker {
            name: plan.name,
            record: &survey.record,
            done: done.map(|entry| &entry.part).collect(),
            saved: survey.saved_plan(),
        };
        let versions = Versions {
            ancestor: &git.read_blob(&ancestor.id)?,
            from_person: &git.read_blob(&on_base.id)?,
            from_run: &git.read_blob(&on_target.id)?,
        };

        let merged = ticker.merge(&self.refs.checkout, versions)?;
        Ok(Some(PlanMerge {
            result: TreeEntry {
                id: git.write_blob(&merged.content)?,
                ..on_base.clone()
            },
            stand_in: on_base,
            had_conflict: merged.had_conflict,
        }))
    }

    /// Returns whether two versions of the plan differ in nothing but their ticks and spacing.
    fn has_same_wording(&self, name: &str, one: &TreeEntry, other: &TreeEntry) -> Result<bool> {
        let git = self.refs.git();
        let one = parse(git.read_blob(&one.id)?, name);
        let other = parse(git.read_blob(&other.id)?, name);
        Ok(one.zip(other).is_some_and(|(one, other)| one.digest == other.digest))
    }

    /// Moves the target, and adds the task that merges the base if that's needed. Returns what the person should know.
    pub(super) fn apply_catch_up(
        &self,
        survey: &Survey,
        catch_up: CatchUp,
        record: &mut RunRecord,
    ) -> Result<Vec<String>> {
        let target = &self.target;
        let mut notes = self.move_target(survey, &catch_up.commit)?;
        record.tip = Some(catch_up.commit);

        if catch_up.overrides_plan
            && let (Some(old), Some(plan)) = (&survey.target.tip, &record.plan)
        {
            notes.push(format!(
                "your version of {plan} replaces edits that were made on {target}; commit {} still has those",
                old.short()
            ));
        }

        if let Some(obstacle) = catch_up.obstacle
            && let Some(base) = &survey.base
        {
            self.add_merge_task(survey, base, record);
            let problem = match obstacle {
                Obstacle::Conflict => "don't merge cleanly",
                Obstacle::FailedCheck => "fail the check together",
            };
            notes.push(format!(
                "{} and {target} {problem}, so an agent merges them first",
                base.branch
            ));
        }
        Ok(notes)
    }

    /// Moves the target to `commit`. Returns a note for each branch that was created to keep the target's old work.
    fn move_target(&self, survey: &Survey, commit: &CommitId) -> Result<Vec<String>> {
        let position = &survey.target;
        let target = &self.target;

        let is_chosen_remote_branch = self.options.onto.is_some() && position.remote.is_some();
        let is_in_place = position.tip.as_ref() == Some(commit);
        if is_chosen_remote_branch && is_in_place {
            // The person's own branch is never forced. If it can't follow the remote, the merge queue says why.
            if let Err(error) = self.refs.pull(position) {
                tracing::debug!(%error, "could not bring {target} up to the remote");
            }
            return Ok(Vec::new());
        }

        let mut notes = Vec::new();
        for old in self.list_old_tips(survey, commit)? {
            if let Some(name) = self.refs.leave_behind(target, old, commit)? {
                notes.push(format!(
                    "{target} is starting over, and its earlier commits are now on {name}"
                ));
            }
        }
        self.refs.move_branch(position, commit)?;
        Ok(notes)
    }

    /// Puts the task that merges the base into the target at the front of the record.
    fn add_merge_task(&self, survey: &Survey, base: &Base, record: &mut RunRecord) {
        let mut entry = Entry::catch_up(&base.branch, &self.target, survey.record.find_catch_up());
        if self.options.retries {
            entry.outcome = None;
        }

        record.retired.retain(|retired| retired.mark != entry.mark);
        record.entries.insert(0, entry);
    }

    /// Lists where the target has been, here and on the remote, or before it was merged and deleted.
    fn list_old_tips<'a>(&self, survey: &'a Survey, new: &CommitId) -> Result<Vec<&'a CommitId>> {
        let Position { tip, local, .. } = &survey.target;
        let mut tips: Vec<&CommitId> = tip.iter().collect();

        if let Some(local) = local {
            let is_part_of_tip = match tip {
                Some(tip) => self.refs.contains(tip, local)?,
                None => false,
            };
            if !is_part_of_tip {
                tips.push(local);
            }
        }
        if tips.is_empty()
            && let Some(last) = &survey.record.tip
            && self.refs.is_merged(last, new)?
        {
            tips.push(last);
        }
        Ok(tips)
    }

    pub(crate) fn open_scratch_worktree(&self, commit: &CommitId) -> Result<PreparedWorktree> {
        let contents = Contents {
            head: commit.as_str(),
            tree: &self.refs.git().tree_of(commit)?,
            setup: self.recipe.setup.as_ref(),
        };
        let purpose = Purpose::Landing(commit.clone());
        let scratch = ScratchSettings::from_settings(&self.settings);
        Ok(PreparedWorktree::new(
            &self.refs.checkout,
            &purpose,
            contents,
            &scratch,
            &self.refs.limit,
        )?)
    }
}
