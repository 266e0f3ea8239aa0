//! Works out which task a branch is for, and how it relates to earlier submissions.
//!
//! The first of these that applies decides the task:
//!
//! 1. The task that the caller has named.
//! 2. The task that the branch was started for, which is called its binding.
//! 3. The task that the branch was submitted for before.
//! 4. The task that the agent has claimed. If there are several candidates, or some commits may be for an earlier
//!    claim, the landing completes no task.

use std::time::UNIX_EPOCH;

use agentcoord::core::ids::Id;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_caller::Caller;
use agentcoord_git::{CommitId, branch_ref};
use agentcoord_util::duration::millis;

use super::claim_log::{NextClaim, find_earlier_task};
use crate::branch::Binding;
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{Lineage, Series};
use crate::queue::Contents;
use crate::submission::{LandingFailure, Seen, State, Submission, Withdrawal};

/// Which task a submission completes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskChoice {
    /// The one that the branch is for, if that's clear.
    Default,
    /// The one with this short ID. It's an error if the caller hasn't claimed it.
    Named(String),
    /// The one that a task worker is running the caller for.
    Assigned(String),
    /// None.
    NoTask,
}

/// What a new submission is for.
#[derive(Debug, Default)]
pub(super) struct Intent {
    pub(super) task: Option<Task>,
    /// The agent that it belongs to.
    pub(super) agent: Option<String>,
    /// The task that the branch was started for.
    pub(super) bound_task: Option<String>,
    /// The submissions whose place it takes.
    pub(super) replaced: Vec<Submission>,
    /// The open submissions that it's stacked on.
    pub(super) bases: Vec<Id>,
    pub(super) notes: Vec<String>,
}

/// The latest submission from the same branch whose work the branch may still have.
struct Predecessor<'a> {
    submission: &'a Submission,
    /// Whether the branch was reset, so that it could have a new version of that work, or other work in the same files.
    is_in_doubt: bool,
}

impl Predecessor<'_> {
    /// Returns whether it would do harm to wrongly take the branch for a new version of this submission.
    /// `has_other_claim` says whether the agent has claimed another task that the branch could be for.
    fn is_risky_to_assume(&self, has_other_claim: bool) -> bool {
        let Submission { state, options, .. } = self.submission;
        let could_drop_submission = state.is_open();
        let has_unlanded_task = !state.is_landed() && options.task.is_some();
        let could_complete_wrong_task = has_unlanded_task && has_other_claim;

        self.is_in_doubt && (could_drop_submission || could_complete_wrong_task)
    }
}

/// A branch that's about to be submitted.
pub(super) struct Candidate<'a> {
    pub(super) context: LandContext<'a>,
    pub(super) contents: &'a Contents,
    pub(super) bindings: &'a [Binding],
    pub(super) caller: Option<&'a Caller>,
    pub(super) branch: &'a str,
    pub(super) series: &'a Series,
}

impl Candidate<'_> {
    /// Chooses the task, and then finds the submissions that the branch replaces or is stacked on.
    pub(super) async fn find_intent(&self, choice: &TaskChoice) -> Result<Intent> {
        let bound = self.bindings.iter().find(|binding| binding.branch == self.branch);
        let predecessor = self.find_predecessor()?;
        let mut intent = Intent {
            agent: self.caller.map(|caller| caller.name.clone()),
            bound_task: bound.map(|binding| binding.task.clone()),
            ..Intent::default()
        };

        let key = match (choice, bound) {
            (TaskChoice::NoTask, _) => None,
            (TaskChoice::Named(key) | TaskChoice::Assigned(key), _) => Some(key.clone()),
            (TaskChoice::Default, Some(binding)) if !self.has_moved_on_from(binding) => {
                self.ensure_not_reused(&binding.task).await?;
                Some(binding.task.clone())
            }
            (TaskChoice::Default, _) => self.infer_task(predecessor.as_ref(), &mut intent.notes).await?,
        };
        if let Some(key) = key {
            self.adopt_task(&key, choice, &mut intent).await?;
        }
        if *choice == TaskChoice::Default && intent.task.is_none() {
            let claims = self.list_unbound_claims().await?;
            intent.notes.extend(claims.iter().map(describe_open_claim));
        }

        intent.replaced = self.list_replaced(predecessor.as_ref(), choice, intent.task.as_ref());
        self.note_dropped_versions(&mut intent);

        intent.bases = self.list_bases(&intent.replaced).await?;
        // The branch may also have been started on unlanded commits that no submission accounts for.
        if let Some(own) = bound
            && intent.bases.is_empty()
            && self.series.contains(&own.start)
        {
            self.ensure_base_is_submitted(own).await?;
        }
        Ok(intent)
    }

    /// Tells the agent about each older version that it may expect to land, although the branch no longer contains it.
    fn note_dropped_versions(&self, intent: &mut Intent) {
        for old in &intent.replaced {
            let is_news = old.state.is_open() || old.state == State::Failed(LandingFailure::Rewritten);
            if is_news && !self.series.contains(&old.tip) {
                let note = format!(
                    "{} was rewritten, so its old version ({}) won't land",
                    old.branch,
                    old.tip.short()
                );
                intent.notes.push(note);
            }
        }
    }

    /// Lists the submissions that were made from this branch, in the order of the queue.
    fn list_earlier(&self) -> impl DoubleEndedIterator<Item = &Submission> {
        let earlier = self.contents.submissions.iter();
        earlier.filter(|one| one.branch == self.branch && !matches!(one.state, State::Replaced { .. }))
    }

    fn find_last_with_task(&self) -> Option<&Submission> {
        self.list_earlier().rfind(|one| one.options.task.is_some())
    }

    /// Returns whether the branch has been submitted for another task since it was started for this one.
    fn has_moved_on_from(&self, binding: &Binding) -> bool {
        let Some(last) = self.find_last_with_task() else {
            return false;
        };
        last.bound_task.as_ref() == Some(&binding.task) && !last.is_for(&binding.task)
    }

    /// Searches the branch's earlier submissions, newest first, for one whose work the branch may still have.
    fn find_predecessor(&self) -> Result<Option<Predecessor<'_>>> {
        let checkout = self.context.checkout;
        let git = &checkout.git;

        for submission in self.list_earlier().rev() {
            match submission.state {
                // Once an agent has waited for its branch to land, the branch starts afresh.
                State::Landed { .. } if submission.seen == Seen::Shown => break,
                State::Withdrawn(Withdrawal::NothingToLand) => continue,
                // Its commits have been garbage-collected.
                _ if git.find_commit(submission.tip.as_str())?.is_none() => continue,
                _ => {}
            }

            // If the branch was reset but has the same files as before, its commits were only squashed. Otherwise it
            // may have unrelated work, and it certainly does if it changes none of the same files.
            let is_in_doubt = submission.lineage(checkout)? == Lineage::Left
                && git.tree_of(&submission.tip)? != git.tree_of(&self.series.tip)?;
            if is_in_doubt && !self.shares_files_with(submission)? {
                continue;
            }
            return Ok(Some(Predecessor {
                submission,
                is_in_doubt,
            }));
        }
        Ok(None)
    }

    /// Returns whether the branch changes any of the files that a submission does.
    fn shares_files_with(&self, submission: &Submission) -> Result<bool> {
        let git = &self.context.checkout.git;
        let changed = git.paths_touched_by(self.series.ids())?;
        Ok(submission.changed_paths(git)?.iter().any(|path| changed.contains(path)))
    }

    /// Lists the caller's claims that have no branch of their own.
    async fn list_unbound_claims(&self) -> Result<Vec<Task>> {
        let Some(caller) = self.caller else {
            return Ok(Vec::new());
        };

        let store = self.context.invocation.store().await?;
        let mut claims = store.tasks().of_session(&caller.session).await?;
        claims.retain(|task| !self.bindings.iter().any(|binding| binding.is_for_claim_on(task)));
        Ok(claims)
    }

    /// Fails if a task's branch was reset after it was submitted, while the agent has another task.
    async fn ensure_not_reused(&self, key: &str) -> Result<()> {
        let is_unlanded = |one: &&Submission| one.state.is_open() || one.state.is_failed();
        let mut submissions = self.contents.submissions.iter().filter(is_unlanded);

        let Some(earlier) = submissions.find(|one| one.branch == self.branch && one.is_for(key)) else {
            return Ok(());
        };
        let was_reset = earlier.lineage(self.context.checkout)? == Lineage::Left;
        if !was_reset {
            return Ok(());
        }

        let claims = self.list_unbound_claims().await?;
        if claims.iter().any(|task| task.key != key) {
            return Err(LandError::AmbiguousReset {
                branch: self.branch.to_owned(),
                task: Some(key.to_owned()),
            });
        }
        Ok(())
    }

    /// Finds the task of a branch that wasn't started for one: its predecessor's, or else one of the agent's claims.
    async fn infer_task(
        &self,
        predecessor: Option<&Predecessor<'_>>,
        notes: &mut Vec<String>,
    ) -> Result<Option<String>> {
        let claims = self.list_unbound_claims().await?;

        if let Some(predecessor) = predecessor {
            let submission = predecessor.submission;
            let has_other_claim = claims.iter().any(|task| !submission.is_for(&task.key));

            if predecessor.is_risky_to_assume(has_other_claim) {
                return Err(LandError::AmbiguousReset {
                    branch: self.branch.to_owned(),
                    task: submission.options.task.clone(),
                });
            }

            if let Some(key) = &submission.options.task {
                if has_other_claim {
                    notes.push(format!(
                        "{} was submitted for task {key}, so these commits complete no other task",
                        self.branch
                    ));
                }
                // The predecessor has completed that task, so these commits are only a follow-up.
                if submission.state.is_landed() {
                    return Ok(None);
                }
                notes.extend(claims.iter().filter(|task| task.key != *key).map(describe_open_claim));
                return Ok(Some(key.clone()));
            }
        }

        match self.choose_claim(&claims) {
            Some(task) if !self.is_for_earlier_task(task, predecessor)? => Ok(Some(task.key.clone())),
            _ => Ok(None),
        }
    }

    /// Returns whether the branch may have work for a task that came before `claim`. A late fix for that task looks just
    /// like work on the new one.
    fn is_for_earlier_task(&self, claim: &Task, predecessor: Option<&Predecessor<'_>>) -> Result<bool> {
        let next = NextClaim::find(self.context.invocation.settings(), &claim.key, claim.token);
        if next.is_some_and(|next| next.branch.as_deref() == Some(self.branch)) {
            return Ok(true);
        }

        let mut commits = vec![&self.series.tip];
        commits.extend(self.series.commits.iter().map(|commit| &commit.id));
        // The commits that follow a failed landing are its fixes, so they're for the same task.
        let failed = predecessor.filter(|one| one.submission.state.is_failed());
        commits.extend(failed.map(|one| &one.submission.tip));

        let earlier = find_earlier_task(self.context.checkout, &claim.key, &commits)?;
        let was_submitted = |key: &str| self.contents.submissions.iter().any(|one| one.is_for(key));
        Ok(earlier.is_some_and(|key| key != claim.key && !was_submitted(&key)))
    }

    /// Returns the claim that the branch is clearly for: the only fresh one, or else the agent's only claim if the
    /// branch is another attempt at it.
    fn choose_claim<'t>(&self, claims: &'t [Task]) -> Option<&'t Task> {
        let fresh: Vec<&Task> = claims.iter().filter(|task| self.is_fresh(task)).collect();

        match (fresh.as_slice(), claims) {
            (&[task], _) => Some(task),
            ([], [task]) if self.is_retry_of(task) => Some(task),
            _ => None,
        }
    }

    /// Returns whether a task has never been submitted, and was claimed since the branch was last submitted for one.
    fn is_fresh(&self, task: &Task) -> bool {
        if self.contents.submissions.iter().any(|one| one.is_for(&task.key)) {
            return false;
        }
        let Some(last) = self.find_last_with_task() else {
            return true;
        };

        // A claim that the agent passed over back then is for some other work. A missing time counts as the earliest.
        let submitted_at = last.queued_at.duration_since(UNIX_EPOCH).ok().map(millis);
        task.claimed_at >= submitted_at
    }

    /// Returns whether the branch is another attempt at a task that has been submitted before.
    fn is_retry_of(&self, task: &Task) -> bool {
        let all = &self.contents.submissions;
        let Some(earlier) = all.iter().rfind(|one| one.is_for(&task.key)) else {
            return false;
        };
        if self.series.contains(&earlier.tip) {
            return true;
        }

        // Without its commits, it only counts if the agent has just watched it fail.
        let has_watched = earlier.seen == Seen::Shown && !earlier.options.is_background;
        let has_submitted_since = all
            .iter()
            .any(|other| other.agent == earlier.agent && other.queued_at > earlier.queued_at);
        has_watched && !has_submitted_since
    }

    /// Makes a task the submission's, provided that the caller has it. If the task is missing or someone else's, that's
    /// an error when the caller has named it, and only a note when we have inferred it.
    async fn adopt_task(&self, key: &str, choice: &TaskChoice, intent: &mut Intent) -> Result<()> {
        let is_named = matches!(choice, TaskChoice::Named(_));
        let task = match self.context.find_task(key).await? {
            Some(task) if task.status == TaskStatus::Cancelled => return Err(LandError::TaskCancelled(task.key)),
            Some(task) if task.status != TaskStatus::Completed => task,
            None if is_named => return Err(LandError::UnknownTask(key.to_owned())),
            // A task that has been pruned counts as done too.
            Some(_) | None => {
                intent
                    .notes
                    .push(format!("task {key} is already done, so this landing completes no task"));
                return Ok(());
            }
        };

        if is_named {
            self.ensure_not_bound_elsewhere(&task)?;
        }

        // While the queue holds a task, it still belongs to the agent that submitted it.
        let holding = self.contents.submissions.iter().find(|one| one.holds(&task));
        let owner = holding.map_or(&task.name, |one| &one.agent);
        let is_ours = match self.caller {
            Some(caller) if holding.is_some() => owner.as_ref() == Some(&caller.name),
            Some(caller) => task.session.as_ref() == Some(&caller.session),
            // A person may land a task's own branch for whichever agent has claimed it.
            None => self.was_started_for(&task) && task.session.is_some(),
        };

        if is_ours {
            intent.agent.clone_from(owner);
            intent.task = Some(task);
        } else if is_named {
            return Err(LandError::NotClaimed(Box::new(task)));
        } else {
            intent.notes.push(format!(
                "you have no claim on task {key}, so this landing doesn't complete it"
            ));
        }
        Ok(())
    }

    /// Returns whether the branch was started for a task, under its current claim or an earlier one.
    fn was_started_for(&self, task: &Task) -> bool {
        let mut bindings = self.bindings.iter();
        bindings.any(|binding| binding.branch == self.branch && binding.task == task.key)
    }

    /// Fails if another branch was started for the current claim on a task, and this one was never meant for it.
    fn ensure_not_bound_elsewhere(&self, task: &Task) -> Result<()> {
        if self.was_started_for(task) {
            return Ok(());
        }
        match self.bindings.iter().find(|binding| binding.is_for_claim_on(task)) {
            Some(binding) => Err(LandError::BoundElsewhere {
                task: task.key.clone(),
                branch: binding.branch.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Lists the submissions that the new one takes the place of: its older version, and any others for its task.
    fn list_replaced(
        &self,
        predecessor: Option<&Predecessor<'_>>,
        choice: &TaskChoice,
        task: Option<&Task>,
    ) -> Vec<Submission> {
        let key = task.map(|task| task.key.as_str());
        let older_version = match predecessor {
            Some(predecessor) if self.supersedes(predecessor, choice, key) => Some(&predecessor.submission.id),
            _ => None,
        };

        let mut replaced = Vec::new();
        for one in &self.contents.submissions {
            if matches!(one.state, State::Landed { .. } | State::Replaced { .. }) {
                continue;
            }
            let is_for_same_task = key.is_some_and(|key| one.is_for(key));
            if older_version == Some(&one.id) || is_for_same_task {
                replaced.push(one.clone());
            }
        }
        replaced
    }

    /// Returns whether the branch, submitted for the task `key`, is a newer version of its predecessor.
    fn supersedes(&self, predecessor: &Predecessor<'_>, choice: &TaskChoice, key: Option<&str>) -> bool {
        let old = predecessor.submission;

        // If both have a task, then the tasks decide, unless the agent names a new one for the very same commits.
        let is_relabelled = old.tip == self.series.tip && matches!(choice, TaskChoice::Named(_));
        let both_have_tasks = key.is_some() && old.options.task.is_some();
        if both_have_tasks && !is_relabelled {
            return false;
        }
        if !old.state.is_open() {
            return true;
        }

        // An open submission only gives way if this is clearly a newer version, and its task wouldn't be dropped.
        let would_drop_task = key.is_none() && old.claim.is_some();
        !predecessor.is_in_doubt && !would_drop_task
    }

    /// Lists the open submissions whose commits the branch contains, and which it therefore has to wait for. Fails if
    /// it would bring along an old version or another task's work.
    async fn list_bases(&self, replaced: &[Submission]) -> Result<Vec<Id>> {
        let mut bases = Vec::new();

        for base in &self.contents.submissions {
            if !self.series.contains(&base.tip) {
                continue;
            }

            // The branch needn't wait for a submission whose place it takes.
            let latest = self.contents.find_latest(&base.id);
            if latest.is_some_and(|latest| replaced.iter().any(|one| one.id == latest.id)) {
                continue;
            }
            if latest.is_some_and(|latest| latest.state.is_open()) {
                bases.push(base.id.clone());
                continue;
            }

            self.ensure_may_bring_along(base, latest).await?;
        }
        Ok(bases)
    }

    /// Fails if the commits of `base`, which is no longer on its way, mustn't land as part of this branch. `latest` is
    /// the newest version of `base`.
    async fn ensure_may_bring_along(&self, base: &Submission, latest: Option<&Submission>) -> Result<()> {
        let status = match &base.options.task {
            Some(key) => self.context.find_task(key).await?.map(|task| task.status),
            None => None,
        };

        let is_allowed = match &base.state {
            // It has been taken off the target again. Another check decides whether it may come back.
            State::Landed { .. } => true,
            // An old version is only harmless if the branch has the latest version too.
            State::Replaced { .. } => match latest {
                Some(latest) if self.series.contains(&latest.tip) => true,
                // The latest version may have landed since the branch was compared with the target, and brought it there.
                Some(Submission {
                    state: State::Landed { commit, .. },
                    ..
                }) => self.context.checkout.git.is_ancestor(&base.tip, commit)?,
                _ => false,
            },
            State::Failed(LandingFailure::Rewritten) => false,
            // Commits that failed or were withdrawn belong to their own task, until that's completed.
            _ => matches!(status, None | Some(TaskStatus::Completed)),
        };
        if is_allowed {
            return Ok(());
        }
        Err(base.stacking_error(status == Some(TaskStatus::Cancelled)))
    }

    /// Fails if the branch was started on commits that were made for another task, which is still being worked on.
    async fn ensure_base_is_submitted(&self, own: &Binding) -> Result<()> {
        let git = &self.context.checkout.git;

        for other in self.bindings.iter().filter(|other| other.task != own.task) {
            // The other branch made our starting commit if it contains that now, but didn't when it was created.
            let has_made_them = git.is_ancestor(&own.start, &git.resolve(&branch_ref(&other.branch))?)?
                && !git.is_ancestor(&own.start, &other.start)?;
            let is_current = |task: Task| other.is_for_claim_on(&task);

            if has_made_them && self.context.find_task(&other.task).await?.is_some_and(is_current) {
                return Err(LandError::StackedOnUnlanded {
                    branch: other.branch.clone(),
                    tip: own.start.clone(),
                    task: Some(other.task.clone()),
                    can_be_replaced: false,
                    onto: self.context.target(false)?.branch,
                });
            }
        }
        Ok(())
    }
}

/// Says how to complete a task that a landing leaves open. It's too late for `--task` by the time the agent reads this.
fn describe_open_claim(Task { key, .. }: &Task) -> String {
    format!(
        "this landing doesn't complete task {key}. If it has that task's work, run `agentcoord tasks done {key}` once it \
         has landed, and pass --task next time"
    )
}

/// Lists the commits that a branch has landed as.
pub(super) fn list_own_landings(contents: &Contents, branch: &str) -> Vec<CommitId> {
    let landed_as = |one: &Submission| match &one.state {
        State::Landed { commit, .. } if one.branch == branch => Some(commit.clone()),
        _ => None,
    };
    contents.submissions.iter().filter_map(landed_as).collect()
}
