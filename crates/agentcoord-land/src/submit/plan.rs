//! Decides what a worktree has to offer: a new submission, one that exists already, a conflict, or nothing.

use std::time::Duration;

use agentcoord::core::op::sha256;
use agentcoord::settings::keys::{
    CHECK, LAND_REVIEW, LAND_TIMEOUT, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP,
    SETUP_INPUTS,
};
use agentcoord_build_queue::BuildQueue;
use agentcoord_caller::Caller;
use agentcoord_check::Recipe;
use agentcoord_git::{CommitId, RepoPath, TreeId, branch_ref};

use super::committed::ensure_committed;
use super::draft::Draft;
use super::intent::{Candidate, Intent, TaskChoice, list_own_landings};
use super::pull_requests::Inquiry;
use crate::auto_merge::AutoMerge;
use crate::branch::{has_work_set_aside, list_bindings};
use crate::conflict::{self, Conflicts, Record};
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Lineage, RemovedCommits, Replay, Series, Suspect, replay};
use crate::shared_checkout::ensure_not_shared;
use crate::submission::{Event, LandingFailure, Options, Seen, State, Submission, Withdrawal};
use crate::target::{Target, target_of};
use crate::worker::settle;

/// A rebase that goes through without the agent's help is followed by another attempt. The target could move each time.
const MAX_ATTEMPTS: usize = 5;

/// What the caller wants to land, and how.
#[derive(Clone, Debug)]
pub struct Request {
    /// The agent that's asking, if it's known.
    pub caller: Option<Caller>,
    /// Which task to complete.
    pub task: TaskChoice,
    /// How to land. The task is filled in later.
    pub options: Options,
    /// Whether the branch may undo landings that were made since it started.
    pub may_revert: bool,
    /// Whether the caller may only want to wait for earlier submissions, with its current work unfinished.
    pub may_only_wait: bool,
    /// How long to wait for the remote before continuing with what we last fetched.
    pub max_fetch_time: Duration,
}

impl Request {
    /// Returns whether an existing submission has the options and the task that this asks for. Others would make it a
    /// new version.
    fn asks_for(&self, existing: &Submission) -> bool {
        let mut options = existing.options.clone();
        options.inherit(&self.options);
        if options != existing.options {
            return false;
        }

        match &self.task {
            TaskChoice::Named(key) => existing.is_for(key),
            TaskChoice::NoTask => existing.options.task.is_none(),
            TaskChoice::Default | TaskChoice::Assigned(_) => true,
        }
    }
}

/// What a worktree has to offer.
#[derive(Debug)]
pub enum Plan {
    /// The branch can be submitted.
    Submit(Box<Draft>),
    /// These commits have been submitted already.
    Existing(Box<Submission>),
    /// The target already has everything on this branch.
    NothingToLand(String),
    /// The current work can't be submitted, for this reason, but there are earlier submissions to wait for.
    OnlyWait(LandError),
    /// This branch is in the middle of a rebase or merge, and the agent has to resolve it.
    Conflict(String, Conflicts),
}

impl LandContext<'_> {
    /// Looks at the branch that's checked out. This continues a conflict that the agent has resolved, and starts a
    /// rebase if there's a new one. Repeating a request submits nothing new.
    ///
    /// The caller holds [`Queue::lock_worktree`](crate::Queue::lock_worktree) until any new submission has its worker.
    pub async fn plan(self, mut request: Request) -> Result<Plan> {
        let checkout = self.checkout;
        let mut auto_merged = Vec::new();

        // An earlier `land` may have stopped at a conflict. Its options still apply once that's resolved.
        if let Some(mut record) = Record::load(checkout)? {
            if let Some(conflicts) = conflict::resume(checkout, &mut record)? {
                return Ok(Plan::Conflict(record.branch, conflicts));
            }
            request.options.inherit(&record.options);
            request.options.task = record.options.task;
            auto_merged = record.auto_merged;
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
        if let Some(existing) = self.find_existing(&request, branch.as_deref())? {
            return Ok(Plan::Existing(Box::new(existing)));
        }

        let target = self.target(request.options.uses_pull_request)?;
        match self.ensure_submittable(branch, &target, &request.options) {
            Ok(branch) => self.plan_branch(request, &branch, auto_merged).await,
            Err(error) if request.may_only_wait && self.has_only_earlier_work(&target)? => Ok(Plan::OnlyWait(error)),
            Err(error) => Err(error),
        }
    }

    /// Finds the submission that the request repeats, if it's still open or the agent has yet to see its outcome.
    fn find_existing(self, request: &Request, branch: Option<&str>) -> Result<Option<Submission>> {
        let git = &self.checkout.git;
        let head = git.find_head()?;
        let is_here = |one: &Submission| Some(one.branch.as_str()) == branch;

        // Take the latest submission of the commit at HEAD that came from this branch or this worktree.
        let is_of_head = |one: &Submission| {
            let is_ours = is_here(one) || one.root == self.checkout.root;
            let is_replaced = matches!(one.state, State::Replaced { .. });
            Some(&one.tip) == head.as_ref() && is_ours && !is_replaced
        };
        let Some(existing) = self.queue.submissions()?.into_iter().rfind(is_of_head) else {
            return Ok(None);
        };

        let is_same_request = request.asks_for(&existing);
        let is_repeated = match &existing.state {
            // Another branch at the same commit, such as the next task's, has no new version to offer.
            state if state.is_open() => is_same_request || !is_here(&existing),
            // An agent that has seen the outcome wants another attempt.
            _ if existing.is_reported() => false,
            State::Landed { commit, .. } => existing.target.contains(git, commit)?,
            State::Failed(LandingFailure::CheckFailed(_) | LandingFailure::Error(_)) => {
                is_same_request && existing.find_landing(git)?.is_none()
            }
            _ => false,
        };
        if !is_repeated {
            return Ok(None);
        }

        // An agent with uncommitted work would wrongly assume that the outcome covers that work too, unless it has only
        // come to wait.
        let is_only_waiting = request.may_only_wait && is_here(&existing);
        if !is_only_waiting {
            ensure_committed(self.checkout, &request.options)?;
        }
        Ok(Some(existing))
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
    async fn plan_branch(self, mut request: Request, branch: &str, auto_merged: Vec<AutoMerge>) -> Result<Plan> {
        let target = self.target(request.options.uses_pull_request)?;

        // Don't make the agent resolve conflicts only to learn that there's no check.
        self.recipe_for(&branch_ref(&target.branch))?;
        let (mut base, mut series) = self.find_series(&target, &request)?;
        if series.is_empty() {
            return self.conclude_empty(branch).await;
        }

        if !request.options.keeps_removed {
            RemovedCommits::load(&self.checkout.git, &target, &base)?.ensure_absent_from_head(&series)?;
        }

        let intent = self.find_intent(&mut request, branch, &target, &series).await?;
        // If the task has a target of its own, start again with that one.
        if let Some(task) = &intent.task
            && let Some(onto) = target_of(task)
            && onto != target.branch
        {
            if request.task == TaskChoice::Default {
                request.task = TaskChoice::Named(task.key.clone());
            }
            return Box::pin(self.landing_on(onto).plan_branch(request, branch, auto_merged)).await;
        }

        // An inherited `--pr` can give the target a remote, and with it another commit to start from.
        let options = choose_options(&request, &intent);
        let final_target = self.target(options.uses_pull_request)?;
        if final_target != target {
            (base, series) = self.find_series(&final_target, &request)?;
        }

        let root = self.checkout.root.clone();
        let submission = Submission {
            agent: intent.agent.clone(),
            bound_task: intent.bound_task.clone(),
            bases: intent.bases.clone(),
            auto_merged,
            ..Submission::new(branch.to_owned(), series.tip.clone(), final_target, options, root)
        };
        let draft = Draft {
            submission,
            intent,
            is_from_worker: matches!(request.task, TaskChoice::Assigned(_)),
        };
        self.try_on_target(draft, base, series, &request).await
    }

    /// Works out what a branch is for. This comes before any rebase, which would hide where its commits came from.
    async fn find_intent(
        self,
        request: &mut Request,
        branch: &str,
        target: &Target,
        series: &Series,
    ) -> Result<Intent> {
        let contents = &self.queue.read()?;
        let bindings = &list_bindings(&self.checkout.git)?;
        if !request.may_revert {
            let suspect = Suspect {
                git: &self.checkout.git,
                own_landings: &list_own_landings(contents, branch),
                is_created_by_us: self.team.is_some() || bindings.iter().any(|binding| binding.branch == branch),
                branch,
                target,
                series,
            };
            suspect.ensure_nothing_is_undone()?;
        }

        let mut earlier = contents.submissions.iter();
        let has_failed = earlier.any(|one| one.branch == branch && one.state.is_failed());
        let choice = match (request.task.clone(), request.options.task.take()) {
            // Earlier releases stored no failed submission for a conflict, so only the conflict's record has the task.
            (TaskChoice::Default, Some(key)) if !has_failed => TaskChoice::Assigned(key),
            (choice, _) => choice,
        };

        let candidate = Candidate {
            context: self,
            contents,
            bindings,
            caller: request.caller.as_ref(),
            branch,
            series,
        };
        candidate.find_intent(&choice).await
    }

    /// Replays a draft's commits on the target, and starts a rebase if they conflict.
    async fn try_on_target(
        self,
        mut draft: Draft,
        mut base: CommitId,
        mut series: Series,
        request: &Request,
    ) -> Result<Plan> {
        let checkout = self.checkout;
        let Submission {
            branch,
            options,
            target,
            ..
        } = draft.submission.clone();

        // A rebase would rewrite commits that are in the queue, so conflicts are left for the worker to find.
        let is_queued = |one: &Submission| one.state.is_open() && series.contains(&one.tip);
        let is_stacked = !draft.intent.bases.is_empty() || draft.intent.replaced.iter().any(is_queued);

        let mut bases = self.queue.submissions()?;
        bases.retain(|one| draft.intent.bases.contains(&one.id));

        for _ in 0..MAX_ATTEMPTS {
            draft.submission.commits = if options.is_squashed {
                1
            } else {
                count_own_commits(&series, &bases)
            };
            draft.submission.tip = series.tip.clone();
            draft.submission.start = series.start(&checkout.git)?;

            let paths = match replay(checkout, &series, &branch, options.for_replay())? {
                Replay::Done(replayed) if replayed.commit == base && !is_stacked => {
                    return self.conclude_empty(&branch).await;
                }
                Replay::Done(replayed) => return self.finish(draft, &replayed.tree),
                Replay::Conflict(_) if is_stacked => return self.finish(draft, &checkout.git.tree_of(&series.tip)?),
                Replay::Conflict(paths) => paths,
            };

            // A team's run ticks off items in its plan file. A rebase could stop at those edits instead of at the real
            // conflict, so queue the branch as it is, and let the worker report the conflict.
            if let Some(plan) = &options.plan
                && plan.is_edited(&checkout.git, &series)?
            {
                return self.finish(draft, &checkout.git.tree_of(&series.tip)?);
            }

            if self.team.is_none() {
                ensure_not_shared(self).await?;
            }
            let auto_merged = draft.submission.auto_merged.clone();
            let (record, conflicts) = conflict::begin(checkout, &series, &branch, options.clone(), auto_merged)?;
            if let Some(conflicts) = conflicts {
                self.record_conflict(draft, paths).await?;
                return Ok(Plan::Conflict(branch, conflicts));
            }

            // The rebase went through without the agent's help, so try again with the rebased commits.
            draft.submission.auto_merged = record.auto_merged;
            (base, series) = self.find_series(&target, request)?;
        }
        Err(LandError::TargetKeepsMoving(target.branch))
    }

    /// Returns where the target is, and the commits from HEAD that it lacks.
    fn find_series(self, target: &Target, request: &Request) -> Result<(CommitId, Series)> {
        let git = &self.checkout.git;
        // The worker fetches again, so a slow remote needn't hold up the command.
        target.fetch_briefly(git, request.max_fetch_time, &self.time_limit())?;

        let base = target.state(git)?.base;
        let tip = git.resolve("HEAD")?;
        let upstream = target.upstream(git)?;
        let series = Series::find(git, &LandedCommits::load(git)?, &tip, &base, upstream.as_ref())?;
        Ok((base, series))
    }

    /// Adds the settings that a draft is checked with. `tree` is what would land if it went first.
    fn finish(self, mut draft: Draft, tree: &TreeId) -> Result<Plan> {
        let settings = self.settings();
        let committed = self.read_committed_settings(tree.as_str())?;
        Recipe::from_settings(settings, committed.as_ref())?.ok_or(LandError::NoCheck)?;

        let unapproved = committed.iter().flat_map(|committed| committed.unapproved_commands());
        for key in unapproved.filter(|key| !settings.is_set_by_variable(*key)) {
            draft.intent.notes.push(format!(
                "the `{key}` setting in the tree being landed isn't approved, so the working copy's settings apply; a \
                 person can approve it with `agentcoord trust`"
            ));
        }

        // The target's settings decide, so that a branch can't turn its own review off.
        let of_target = self.read_committed_settings(&branch_ref(&draft.submission.target.branch))?;
        draft.submission.review = settings.approved_command(LAND_REVIEW, of_target.as_ref())?;
        let has_unapproved_review = of_target.is_some_and(|committed| committed.has_unapproved(LAND_REVIEW));
        if has_unapproved_review && draft.submission.review.is_none() && !settings.is_set_by_variable(LAND_REVIEW) {
            draft.intent.notes.push(format!(
                "this lands without a review, because the target's `{LAND_REVIEW}` setting isn't approved; a person can \
                 approve it with `agentcoord trust`"
            ));
        }
        draft.submission.batch_key = self.compute_batch_key()?;

        // A command that doesn't wait gives its build slots back when it exits.
        if !draft.submission.options.is_background {
            draft.submission.slot_tokens = BuildQueue::new(settings).enclosing_tokens();
        }
        Record::remove(self.checkout)?;
        Ok(Plan::Submit(Box::new(draft)))
    }

    /// Hashes the settings that affect how a branch is checked and signed. One worker may land another's submission
    /// only if both have the same key.
    fn compute_batch_key(self) -> Result<String> {
        let settings = self.settings();
        let values = [CHECK, SETUP, LAND_TIMEOUT, SCRATCH_LFS]
            .map(|key| (settings.value(key), settings.is_set_by_variable(key)));
        let lists =
            [SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LINK, SCRATCH_SKIP, SETUP_INPUTS].map(|key| settings.list(key));
        let signing = self.checkout.git.signing_settings()?;
        let mode = self.team.map(|team| format!(" team {}", team.name)).unwrap_or_default();

        Ok(sha256(format!("{values:?} {lists:?} {signing:?}{mode}").as_bytes()))
    }

    /// Stores a conflict that kept a branch out of the queue as a failed submission, unless a worker has found it
    /// first.
    async fn record_conflict(self, mut draft: Draft, paths: Vec<RepoPath>) -> Result<()> {
        let is_same = |one: &&Submission| {
            one.tip == draft.submission.tip
                && one.seen != Seen::Shown
                && matches!(one.state, State::Failed(LandingFailure::Conflict(_)))
        };
        if let Some(known) = draft.intent.replaced.iter().find(is_same) {
            return self.queue.mark_seen(&known.id);
        }

        draft.submission.seen = Seen::Shown;
        let failed = draft
            .submit_with(self, Some(Event::Fail(LandingFailure::Conflict(paths))))
            .await?;
        settle(self, &failed.id, Duration::ZERO).await
    }

    /// Withdraws the old versions of a branch that has turned out to add nothing.
    async fn conclude_empty(self, branch: &str) -> Result<Plan> {
        Record::remove(self.checkout)?;

        for earlier in self.queue.submissions()? {
            let is_unfinished = earlier.branch == branch && (earlier.state.is_open() || earlier.state.is_failed());
            if is_unfinished && earlier.lineage(self.checkout)? == Lineage::Rewritten {
                self.withdraw(&earlier.id, Withdrawal::NothingToLand).await?;
            }
        }
        Ok(Plan::NothingToLand(branch.to_owned()))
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

/// Counts the commits that a series has on top of the submissions that it's stacked on.
fn count_own_commits(series: &Series, bases: &[Submission]) -> usize {
    let newest_first = series.commits.iter().rev();
    newest_first
        .take_while(|commit| !bases.iter().any(|base| base.tip == commit.id))
        .count()
}
