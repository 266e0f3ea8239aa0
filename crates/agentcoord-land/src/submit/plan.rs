//! Decides what a worktree has to offer: a new submission, one that exists already, a conflict, or nothing.

use agentcoord_git::branch_ref;

use super::committed::ensure_committed;
use super::draft::Draft;
use super::intent::{Candidate, Intent, TaskChoice, list_own_landings};
use super::pre_commit::run_pre_commit;
use super::pull_requests::Inquiry;
use super::repeat::find_repeated;
use super::request::{Plan, Request};
use crate::auto_merge::AutoMerge;
use crate::branch::{has_work_set_aside, list_bindings};
use crate::conflict::{self, Record};
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{RemovedCommits, Suspect};
use crate::queue::Contents;
use crate::submission::{LandingFailure, Options, State, Submission};
use crate::target::Target;

/// What an earlier `land` had worked out before it stopped at a conflict, which the agent has now resolved.
#[derive(Default)]
struct Carryover {
    /// The task that the branch was going to complete.
    task: Option<String>,
    /// The files that the rebase has auto-merged.
    auto_merged: Vec<AutoMerge>,
}

impl LandContext<'_> {
    /// Looks at the branch that's checked out. This continues a conflict that the agent has resolved, and starts a
    /// rebase if there's a new one. Repeating a request submits nothing new.
    ///
    /// The caller holds [`Queue::lock_worktree`](crate::Queue::lock_worktree) until any new submission has its worker.
    pub async fn plan(self, mut request: Request) -> Result<Plan> {
        let checkout = self.checkout;
        let mut carryover = Carryover::default();

        // An earlier `land` may have stopped at a conflict. Its options still apply once that's resolved.
        if let Some(mut record) = Record::load(checkout)? {
            let conflicts = conflict::resume(checkout, &mut record, Some(&|| run_pre_commit(self)))?;
            if let Some(conflicts) = conflicts {
                return Ok(Plan::Conflict(record.branch, conflicts));
            }
            request.options.inherit(&record.options);
            carryover = Carryover {
                task: record.options.task,
                auto_merged: record.auto_merged,
            };
        }
        if let Some(operation) = checkout.operation_in_progress() {
            return Err(LandError::OperationInProgress(operation));
        }

        let branch = checkout.git.current_branch()?;
        let inquiry = Inquiry {
            context: self,
            caller: request.caller.as_ref(),
            branch: branch.as_deref(),
            wants_one: request.options.uses_pull_request,
        };
        request.options.uses_pull_request |= inquiry.follow_pull_requests().await?;
        if let Some(existing) = find_repeated(self, &request, branch.as_deref())? {
            return Ok(Plan::Existing(Box::new(existing)));
        }

        let target = self.target(request.options.uses_pull_request)?;
        match self.ensure_submittable(branch, &target, &request.options) {
            Ok(branch) => self.plan_branch(request, &branch, carryover).await,
            Err(error) if request.may_only_wait && self.has_only_earlier_work(&target)? => Ok(Plan::OnlyWait(error)),
            Err(error) => Err(error),
        }
    }

    /// Returns the branch's name, unless there's no branch to land or some of its work would be left out.
    fn ensure_submittable(self, branch: Option<String>, target: &Target, options: &Options) -> Result<String> {
        let branch = branch.ok_or(LandError::DetachedHead)?;
        if branch == target.branch {
            return Err(LandError::OnTarget(branch));
        }
        if has_work_set_aside(&self.checkout.git, &branch)? {
            return Err(LandError::WorkSetAside(branch));
        }

        ensure_committed(self.checkout, options)?;
        Ok(branch)
    }

    /// Returns whether HEAD has no commits to land, while an earlier submission has an outcome to wait for or to show.
    fn has_only_earlier_work(self, target: &Target) -> Result<bool> {
        let git = &self.checkout.git;
        let is_pending =
            |one: &Submission| one.root == self.checkout.root && (!one.is_reported() || one.state.is_failed());

        Ok(self.queue.submissions()?.iter().any(is_pending) && target.contains(git, &git.resolve_head()?)?)
    }

    /// Plans the landing of a branch that has no uncommitted changes, and hasn't been submitted in this form.
    async fn plan_branch(self, mut request: Request, branch: &str, carryover: Carryover) -> Result<Plan> {
        let target = self.target(request.options.uses_pull_request)?;

        // Don't make the agent resolve conflicts only to learn that there's no check.
        self.recipe_for(&branch_ref(&target.branch))?;

        let mut comparison = self.compare_with_target(&target, request.max_fetch_time)?;
        if comparison.series.is_empty() {
            return self.conclude_empty(branch).await;
        }
        if !request.options.keeps_removed {
            let removed = RemovedCommits::load(&self.checkout.git, &target, &comparison.base)?;
            removed.ensure_absent_from_head(&comparison.series)?;
        }

        // This comes before any rebase, which would hide where the branch's commits came from.
        let contents = &self.queue.read()?;
        let candidate = Candidate {
            context: self,
            contents,
            bindings: &list_bindings(&self.checkout.git)?,
            caller: request.caller.as_ref(),
            branch,
            series: &comparison.series,
        };
        if !request.may_revert {
            ensure_nothing_is_undone(&candidate, &target)?;
        }
        let choice = choose_task(&request, &carryover, contents, branch);
        let intent = candidate.find_intent(&choice).await?;

        // If the task has a target of its own, start again with that one. Naming the task keeps the second round from
        // inferring a different one.
        if let Some(task) = &intent.task
            && let Some(onto) = task.facts().target()
            && onto != target.branch
        {
            if request.task == TaskChoice::Default {
                request.task = TaskChoice::Named(task.key.clone());
            }
            return Box::pin(self.landing_on(onto).plan_branch(request, branch, carryover)).await;
        }

        // An inherited `--pr` can give the target a remote, and with it another commit to start from.
        let options = choose_options(&request, &intent);
        let final_target = self.target(options.uses_pull_request)?;
        if final_target != target {
            comparison = self.compare_with_target(&final_target, request.max_fetch_time)?;
        }

        let tip = comparison.series.tip.clone();
        let root = self.checkout.root.clone();
        let submission = Submission {
            agent: intent.agent.clone(),
            bound_task: intent.bound_task.clone(),
            bases: intent.bases.clone(),
            auto_merged: carryover.auto_merged,
            ..Submission::new(branch.to_owned(), tip, final_target, options, root)
        };
        let draft = Draft {
            submission,
            intent,
            is_from_worker: matches!(request.task, TaskChoice::Assigned(_)),
        };
        self.try_on_target(draft, comparison, request.max_fetch_time).await
    }
}

/// Fails if a branch would undo landings that were made since it started.
fn ensure_nothing_is_undone(candidate: &Candidate<'_>, target: &Target) -> Result<()> {
    let Candidate {
        context,
        contents,
        bindings,
        branch,
        series,
        ..
    } = *candidate;
    let suspect = Suspect {
        git: &context.checkout.git,
        own_landings: &list_own_landings(contents, branch),
        is_created_by_us: context.team.is_some() || bindings.iter().any(|binding| binding.branch == branch),
        branch,
        target,
        series,
    };
    suspect.ensure_nothing_is_undone()
}

/// Returns the request's choice of task, unless it leaves that open and only a resolved conflict remembers the task.
fn choose_task(request: &Request, carryover: &Carryover, contents: &Contents, branch: &str) -> TaskChoice {
    // A conflict is stored as a failed submission, from which the task is inferred as usual. Earlier releases didn't
    // store one, so after an upgrade the conflict's record may be the only place that has the task.
    let is_own_failure = |one: &Submission| one.branch == branch && one.state.is_failed();
    let is_only_in_record = !contents.submissions.iter().any(is_own_failure);

    match (&request.task, &carryover.task) {
        (TaskChoice::Default, Some(key)) if is_only_in_record => TaskChoice::Assigned(key.clone()),
        (choice, _) => choice.clone(),
    }
}

/// Combines the requested options with the task, and with the flags of the submissions that the new one replaces.
fn choose_options(request: &Request, intent: &Intent) -> Options {
    let mut options = request.options.clone();
    options.task = intent.task.as_ref().map(|task| task.key.clone());

    for earlier in &intent.replaced {
        match earlier.state {
            // That attempt was given up, and its flags with it.
            State::Withdrawn(_) => {}
            // Leaving out a flag may be the fix, but that mustn't get a branch past its review.
            State::Failed(LandingFailure::Error(_) | LandingFailure::CheckFailed(_)) => {
                options.uses_pull_request |= earlier.options.uses_pull_request;
            }
            _ => options.inherit(&earlier.options),
        }
    }
    options
}
