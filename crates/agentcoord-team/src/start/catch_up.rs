//! Brings the base into the target, and makes sure that the agents start from something that passes the check.

use agentcoord_check::{Contents, PreparedWorktree, Purpose, ScratchSettings, find_shell};
use agentcoord_git::{Attributes, CommitId, TreeEntry};

use super::LockedTeam;
use super::survey::{Base, Merge, Survey};
use crate::error::{Result, TeamError};
use crate::plan::{Ticker, Versions};
use crate::record::{Entry, RunRecord};
use crate::refs::Position;
use crate::team::Team;

/// Where the target has to go.
#[derive(Debug)]
pub(super) struct CatchUp {
    commit: CommitId,
    /// Whether the base still has to be merged after that, which takes an agent.
    needs_agent: bool,
    /// Whether the base's wording of the plan replaces the target's in some place.
    overrides_plan: bool,
}

/// How far git gets with merging the base into the target.
struct TrialMerge {
    /// The target, with the base's version of the plan if both have changed that.
    tip: CommitId,
    /// The merge commit, unless there are conflicts.
    merged: Option<CommitId>,
    overrides_plan: bool,
}

/// What becomes of a plan that both the target and the base have changed.
struct PlanMerge {
    /// A version that merges cleanly with the base.
    bases: TreeEntry,
    /// The version to have afterwards. Our ticks are made again when the run stops.
    result: TreeEntry,
    had_conflict: bool,
}

impl LockedTeam {
    /// Creates any commits that it takes, and runs the check, but moves no branch.
    pub(super) async fn plan_catch_up(&mut self, survey: &Survey) -> Result<CatchUp> {
        let team = &self.team;
        let continues = survey.merge == Merge::Unmerged && !team.options.starts_over;
        if continues && let (Some(base), Some(tip)) = (&survey.base, &survey.target.tip) {
            team.refs
                .ensure_base_is_intact(&team.target, tip, &base.branch, &base.commit)?;
        }

        let (branch, commit) = match (&survey.base, &survey.target.tip) {
            // The base has new commits.
            (Some(base), Some(tip)) if continues && !team.refs.git().is_ancestor(&base.commit, tip)? => {
                return self.plan_merge(survey, base, tip).await;
            }
            // The target is ahead.
            (Some(base), Some(tip)) if continues && base.commit != *tip => (&survey.target.branch, tip),
            // The target is new, has no work yet, or starts over.
            (Some(base), _) => (&base.branch, &base.commit),
            (None, tip) => (&survey.target.branch, tip.as_ref().ok_or(TeamError::NoBase)?),
        };

        self.require_pass_on(branch, commit).await?;
        Ok(CatchUp {
            commit: commit.clone(),
            needs_agent: false,
            overrides_plan: false,
        })
    }

    async fn plan_merge(&mut self, survey: &Survey, base: &Base, tip: &CommitId) -> Result<CatchUp> {
        let TrialMerge {
            tip,
            merged,
            overrides_plan,
        } = self.team.try_merge(survey, base, tip)?;
        if let Some(commit) = merged {
            match self.require_pass_on(&base.branch, &commit).await {
                Err(TeamError::TargetFails { .. }) => {}
                result => {
                    return result.map(|()| CatchUp {
                        commit,
                        needs_agent: false,
                        overrides_plan,
                    });
                }
            }
        }

        self.require_pass_on(&base.branch, &base.commit).await?;
        Ok(CatchUp {
            commit: tip,
            needs_agent: true,
            overrides_plan,
        })
    }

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
        let verdict = runner.run(&mut worktree, &team.recipe, std::future::pending()).await?;
        let result = team.require_pass(verdict, &worktree, branch, log);
        worktree.release();

        result?;
        self.passed.insert(tree);
        Ok(())
    }
}

impl Team {
    fn try_merge(&self, survey: &Survey, base: &Base, tip: &CommitId) -> Result<TrialMerge> {
        let Some(fork) = self.refs.git().merge_base(tip, &base.commit)? else {
            return Err(TeamError::UnrelatedBase {
                branch: self.target.clone(),
                base: base.branch.clone(),
            });
        };
        let attributes = Attributes::load(&self.refs.checkout, &base.commit)?;
        let plan = self.merge_plan(survey, [&fork, tip, &base.commit])?;
        let side = match &plan {
            Some(plan) => {
                let message = format!("chore: take the plan from {}", base.branch);
                self.refs.commit_file(tip, plan.bases.clone(), &message)?
            }
            None => tip.clone(),
        };

        let mut merged = attributes.merge(&side, &base.commit)?;
        if !merged.conflicts.is_empty() || merged.has_structural_conflict {
            return Ok(TrialMerge {
                tip: side,
                merged: None,
                overrides_plan: plan.is_some_and(|plan| plan.had_conflict || plan.result != plan.bases),
            });
        }
        if let Some(plan) = &plan
            && plan.result != plan.bases
        {
            merged.tree = attributes.replace_in_tree(&merged.tree, std::slice::from_ref(&plan.result))?;
        }

        let message = format!("Merge branch '{}' into {}", base.branch, self.target);
        let commit = self.refs.commit(&merged.tree, &[tip, &base.commit], &message)?;
        Ok(TrialMerge {
            tip: side,
            merged: Some(commit),
            overrides_plan: plan.is_some_and(|plan| plan.had_conflict),
        })
    }

    fn merge_plan(&self, survey: &Survey, commits: [&CommitId; 3]) -> Result<Option<PlanMerge>> {
        let Some(plan) = self.tracked_plan() else {
            return Ok(None);
        };
        let [ancestor, runs, persons] = commits.map(|commit| self.refs.find_file(commit, &plan.path));
        let (ancestor, runs, persons) = (ancestor?, runs?, persons?);
        if runs == ancestor || persons == ancestor || runs == persons {
            return Ok(None);
        }

        let (ancestor, runs, persons) = match (ancestor, runs, persons) {
            (Some(ancestor), Some(runs), Some(persons)) => (ancestor, runs, persons),
            (ancestor, _, persons) => {
                return Ok(persons.or(ancestor).map(|file| PlanMerge {
                    bases: file.clone(),
                    result: file,
                    had_conflict: false,
                }));
            }
        };
        let git = self.refs.git();
        let done = survey.record.list_items().filter(|entry| entry.is_done());
        let ticker = Ticker {
            name: plan.name,
            record: &survey.record,
            done: done.map(|entry| &entry.part).collect(),
            saved: survey.saved_plan(),
        };
        let versions = Versions {
            ancestor: &git.read_blob(&ancestor.id)?,
            persons: &git.read_blob(&persons.id)?,
            runs: &git.read_blob(&runs.id)?,
        };

        let merged = ticker.merge(&self.refs.checkout, versions)?;
        Ok(Some(PlanMerge {
            result: TreeEntry {
                id: git.write_blob(&merged.content)?,
                ..persons.clone()
            },
            bases: persons,
            had_conflict: merged.had_conflict,
        }))
    }

    /// Moves the target, and adds the task that merges the base if that's needed. Returns what the person should know.
    pub(super) fn apply_catch_up(
        &self,
        survey: &Survey,
        catch_up: CatchUp,
        record: &mut RunRecord,
    ) -> Result<Vec<String>> {
        let position = &survey.target;
        let target = &self.target;
        let mut notes = Vec::new();

        if self.options.onto.is_some() && position.remote.is_some() && position.tip.as_ref() == Some(&catch_up.commit) {
            // The person's own branch is never forced. If it can't follow the remote, the merge queue says why.
            drop(self.refs.pull(position));
        } else {
            for old in self.list_old_tips(survey, &catch_up.commit)? {
                let kept = self.refs.leave_behind(target, old, &catch_up.commit)?;
                notes.extend(kept.map(|name| format!("{target} starts over, and what it had is now on {name}")));
            }
            self.refs.move_branch(position, &catch_up.commit)?;
        }
        record.tip = Some(catch_up.commit);
        if catch_up.overrides_plan
            && let (Some(old), Some(plan)) = (&position.tip, &record.plan)
        {
            notes.push(format!(
                "your version of {plan} replaces edits that were made on {target}; commit {} still has those",
                old.short()
            ));
        }

        if catch_up.needs_agent
            && let Some(base) = &survey.base
        {
            let mut entry = Entry::catch_up(&base.branch, target, survey.record.find_catch_up());
            if self.options.retries {
                entry.outcome = None;
            }

            record.retired.retain(|retired| retired.mark != entry.mark);
            record.entries.insert(0, entry);
            notes.push(format!(
                "{} and {target} don't merge cleanly, so an agent merges them first",
                base.branch
            ));
        }
        Ok(notes)
    }

    /// Lists where the target has been, here and on the remote, or before it was merged and deleted.
    fn list_old_tips<'a>(&self, survey: &'a Survey, new: &CommitId) -> Result<Vec<&'a CommitId>> {
        let Position { tip, local, .. } = &survey.target;
        let mut tips: Vec<&CommitId> = tip.iter().collect();

        if let Some(local) = local {
            match tip {
                Some(tip) if self.refs.contains(tip, local)? => {}
                _ => tips.push(local),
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
