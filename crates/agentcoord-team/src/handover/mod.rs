//! Lands a run's branch on its base, without touching the caller's checkout except as any landing does.

mod guards;
mod plan;
pub(crate) mod review;
mod side_landing;
mod title;

use std::path::PathBuf;

use agentcoord_git::{CommitId, branch_ref};
use agentcoord_land::{LandContext, LandError, Options, State, WorkerError};
use agentcoord_system::locks::{LockFile, try_lock};

pub use self::plan::PlanOutcome;
use self::plan::{LandedPlan, Tips};
pub use self::side_landing::Landing;
pub(crate) use self::side_landing::{
    SideLanding, explain_plainly, lock_branch, lock_feedback, name_revert_branch, remove_worktree,
    settle_interrupted_revert, work_on,
};
use self::title::to_subject;
use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::handover::review::close_review;
use crate::record::dir::name_task_branch;
use crate::record::{EntryKind, Records, RunRecord};
use crate::state::{self, Delivery, RunState, ensure_base_is_intact, read_state};
use crate::team::lock_runner;

/// A run that's about to be landed. No runner can start on it in the meantime.
#[derive(Debug)]
pub struct Handover<'a> {
    context: LandContext<'a>,
    refs: Refs,
    record: RunRecord,
    /// The branch that it lands on.
    pub base: String,
    /// The run as it is before the landing.
    pub state: RunState,
    base_tip: CommitId,
    plan: Option<LandedPlan>,
    dir: PathBuf,
    _locks: [LockFile; 3],
}

impl<'a> Handover<'a> {
    /// Finds the run that has this target, and makes sure that no runner is working on it.
    pub async fn open(context: LandContext<'a>, branch: &str, options: &Options) -> Result<Self> {
        let refs = Refs::new(context);
        Records(&refs).fetch()?;
        let (record, _) = find_run_and_base(&refs, branch)?;

        let dir = record.dir(context.checkout);
        let locks = [
            lock_runner(&dir)?,
            lock_branch(&dir, branch)?,
            lock_feedback(&dir, branch, try_lock)?,
        ];
        // Feedback may have arrived before we had the locks.
        let (mut record, base) = find_run_and_base(&refs, branch)?;
        if refs.remote.is_some() {
            guards::ensure_not_running_elsewhere(context, &record.name).await?;
        }
        settle_interrupted_revert(context.landing_on(branch), &record.name).await?;

        let tip = guards::find_reviewed_tip(&refs, branch)?;
        let on_base = context.landing_on(&base);
        let known_base = on_base.resolve_target()?;
        let base_tip = on_base.fetch_target_for(options.uses_pull_request)?;

        // A runner that was killed hasn't recorded its landings.
        let store = context.invocation.store().await?;
        record.copy_outcomes(&store, refs.git(), Some(&tip)).await?;
        let tips = state::Tips::read(context, &record)?.at(Some(&tip), Some(&base_tip));
        let state = read_state(context, &record, tips.clone())?;

        // The base's unpushed commits may have been replaced by the pull request's squash.
        let is_merged_by_request = state.delivery == Delivery::Merged && tips.pull_request.is_some();
        if !options.keeps_removed && !is_merged_by_request {
            ensure_base_is_intact(&refs, &record, (branch, &tip), (&base, &known_base))?;
        }

        // A pull request gets its own review, and its branch may have been deleted by merging it.
        if !options.uses_pull_request {
            guards::ensure_not_landed_elsewhere(&refs, &record, &state, &tip, (&base, &base_tip))?;
            if tips.pull_request.is_none() {
                guards::ensure_review_is_not_bypassed(&state, &base, tips.pushed)?;
            }
        }
        guards::ensure_no_open_follow_up(context, &record, &tip).await?;
        guards::ensure_no_interrupted_drop(&refs, &record, &dir, &tip)?;

        let tips = Tips {
            run: &tip,
            base: &base_tip,
        };
        Ok(Self {
            plan: LandedPlan::prepare(&refs, &dir, &record, state.list_items_to_tick(&record), tips)?,
            state,
            base_tip,
            context,
            refs,
            record,
            base,
            dir,
            _locks: locks,
        })
    }

    /// Names the whole run after its plan. If it has just one task, a squash can keep that task's own message.
    fn name_run(&self, is_squashed: bool) -> Result<Option<String>> {
        let subjects = self.list_subjects()?;
        if let Some(title) = self.plan.as_ref().and_then(LandedPlan::title) {
            return Ok(Some(to_subject(&title, &subjects)));
        }
        let title = match (&subjects[..], &self.record.plan) {
            ([], _) => return Ok(None),
            ([_], _) if is_squashed => return Ok(None),
            ([only], _) => return Ok(Some(only.clone())),
            (_, Some(path)) => {
                // The rest of the path may only make sense on this machine.
                let file = path.rsplit(std::path::is_separator).next().unwrap_or(path);
                format!("Carry out {file}")
            }
            (all, None) => format!("Finish {} tasks", all.len()),
        };
        Ok(Some(to_subject(&title, &subjects)))
    }

    /// Lists the subjects of the commits with which the plan's items have landed, as far as this clone has them.
    fn list_subjects(&self) -> Result<Vec<String>> {
        let git = self.refs.git();
        let mut subjects = Vec::new();
        for (entry, commit) in self.record.list_landed() {
            if entry.kind() == EntryKind::Item && git.find_commit(commit.as_str())?.is_some() {
                subjects.extend(git.messages([commit])?.lines().next().map(str::to_owned));
            }
        }
        Ok(subjects)
    }

    /// Takes the branch through the merge queue, unless `stop` resolves first.
    pub async fn land(
        &self,
        options: Options,
        may_revert: bool,
        explain: impl Fn(LandError) -> WorkerError,
        stop: impl Future<Output = ()>,
    ) -> Result<Landing> {
        let options = Options {
            title: self.name_run(options.is_squashed)?,
            plan: self.plan.as_ref().and_then(|plan| plan.update.clone()),
            ..options
        };
        let side = SideLanding {
            context: self.context,
            run: &self.record.name,
            dir: &self.dir,
            branch: &self.record.target,
            onto: &self.base,
        };
        side.land(options, may_revert, explain, stop).await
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
        let latest = self.context.landing_on(&self.base).resolve_target()?;
        let is_behind = self.refs.git().is_ancestor(&latest, &self.base_tip)?;
        Ok(if is_behind { self.base_tip.clone() } else { latest })
    }

    /// Deletes the run's branches that have nothing but landed work, and returns the others.
    pub async fn clean_up(&self, landing: &Landing) -> Result<Vec<String>> {
        let git = self.refs.git();
        let target = &self.record.target;
        let base = self.find_base_tip(landing)?;
        self.record_end(&base).await?;

        let entries = self.record.list_all();
        let prefixes: Vec<String> = entries
            .map(|entry| name_task_branch(&self.record.name, &entry.mark))
            .collect();

        let mut kept = Vec::new();
        for name in git.list_refs(&branch_ref(""))? {
            let branch = name.trim_start_matches("refs/heads/");
            let belongs_to_run = branch == target || prefixes.iter().any(|prefix| branch.starts_with(prefix));
            if !belongs_to_run {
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

    /// Records that the run has been merged, and which of its work a person had removed.
    async fn record_end(&self, merged: &CommitId) -> Result<()> {
        let end = |record: &mut RunRecord| {
            for task in self.state.tasks.iter().filter(|task| task.fate.is_removed()) {
                record.drop_work(&task.mark);
            }
            self.state.record_end(record, merged);
            Ok(())
        };
        Records(&self.refs)
            .amend(self.context, &self.record.name, self.state.tip.as_ref(), end)
            .await
            .map(drop)
    }

    /// Deletes the run's branch on the remote if `base` has its work. Returns the branch's name if it stays.
    fn delete_remote_branch(&self, base: &CommitId) -> Result<Option<String>> {
        let target = &self.record.target;
        let Some((remote, tip)) = self.refs.remote.as_ref().zip(self.refs.fetch_branch(target)?) else {
            return Ok(None);
        };
        let name = format!("{remote}/{target}");
        if !self.refs.is_merged(&tip, base)? {
            return Ok(Some(name));
        }

        let lease = format!("--force-with-lease={}:{tip}", branch_ref(target));
        let push = self
            .refs
            .git()
            .command(["push", "--quiet", &lease, "--delete", "--", remote, &branch_ref(target)]);

        // The remote may forbid deleting branches, which is no reason to fail a landing.
        match push.until(&self.refs.limit).run() {
            Ok(_) => Ok(None),
            Err(_) => Ok(Some(name)),
        }
    }
}

/// Finds the run whose target is `branch`, and the branch that it lands on. A run without a base can't be landed.
fn find_run_and_base(refs: &Refs, branch: &str) -> Result<(RunRecord, String)> {
    if let Some(record) = Records(refs).find(branch)?
        && let Some(base) = record.base.clone()
    {
        return Ok((record, base));
    }

    let mut landable = Records(refs).list()?;
    landable.retain(|record| record.base.is_some());
    Err(TeamError::NoSuchRun {
        branch: branch.to_owned(),
        known: landable.into_iter().map(|record| record.target).collect(),
    })
}
