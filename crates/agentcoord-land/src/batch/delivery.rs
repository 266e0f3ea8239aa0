//! Lands a stack that has passed the check.

use agentcoord::core::ids::Id;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_git::{CommitId, Interrupt};
use agentcoord_util::text::summarize_paths;

use super::checking::Pass;
use super::environment::{Environment, PEOPLE};
use super::stack::Stacked;
use crate::context::LandContext;
use crate::custody::Custody;
use crate::deliver::{Detached, FastForward, INQUIRY_LIMIT, PullRequest, ensure_movable, push};
use crate::error::{LandError, Result};
use crate::history::{LandedCommits, Lineage, record_merge, sign};
use crate::queue::Notice;
use crate::reinstall::record_dependency_changes;
use crate::shared_checkout::SharedCheckout;
use crate::submission::{Event, Submission, Withdrawal};
use crate::target::{Delivery, TargetState};

/// Finishes a delivery whose worker was killed or lost contact with the remote.
pub(crate) async fn recover_delivery(environment: Environment<'_>, own: &Submission, by: &Id) -> Result<()> {
    let checkout = environment.context.checkout;
    own.fetch_target(checkout, &Interrupt::after(INQUIRY_LIMIT))?;

    if own.find_landing(&checkout.git)?.is_some() {
        let state = &own.target.state(&checkout.git)?;
        let deliverer = Deliverer {
            environment,
            own,
            state,
        };
        let has_landed = true;
        deliverer.tidy_up(has_landed).await?;
    }
    conclude_delivery(environment.context, own, by)
}

/// Marks a submission as landed if git shows it on the target, and otherwise puts it back in the queue. `by` is the
/// submission whose worker was delivering it.
fn conclude_delivery(context: LandContext<'_>, submission: &Submission, by: &Id) -> Result<()> {
    let landing = submission.find_landing(&context.checkout.git)?;

    context.queue.update(|contents| {
        // It goes back to the queue, so forget what `begin` has stored about this attempt.
        if landing.is_none()
            && let Some(stored) = contents.find_mut(&submission.id)
        {
            stored.check = None;
            stored.auto_merged.clone_from(&submission.auto_merged);
        }
        contents.apply(&submission.id, landing.unwrap_or(Event::Requeue { by: by.clone() }));
    })
}

pub(super) struct Deliverer<'a> {
    pub(super) environment: Environment<'a>,
    pub(super) own: &'a Submission,
    pub(super) state: &'a TargetState,
}

impl Deliverer<'_> {
    /// Moves the target to the top of the stack. Nothing happens if someone else has moved it, or if one of the
    /// submissions isn't allowed to land.
    pub(super) async fn deliver(&self, stack: &[Stacked], pass: Pass) -> Result<()> {
        let context = self.environment.context;
        for Stacked { submission, .. } in stack {
            if !confirm_landing(context, submission).await? {
                return Ok(());
            }
        }

        let commits = self.sign(stack)?;
        if !self.begin(stack, &pass)? {
            return Ok(());
        }

        let mut notes = pass.notes;
        let moved = self.move_target(stack, &commits, &mut notes).await;

        // Each submission is concluded even if the move failed, because a push can report an error and still succeed.
        let bases = std::iter::once(&self.state.base).chain(&commits);
        for (Stacked { submission, .. }, base) in stack.iter().zip(bases) {
            if matches!(moved, Ok(true)) {
                context.queue.update_one(&submission.id, |stored| {
                    stored.notes.extend(notes.clone());
                    stored.landed_on = Some(base.clone());
                })?;
            }
            conclude_delivery(context, submission, &self.own.id)?;
        }
        moved.map(drop)
    }

    /// Does what a killed worker may have left undone: sends its messages, and updates the local target after a push.
    pub(super) async fn tidy_up(&self, has_landed: bool) -> Result<()> {
        let mut notes = self.send_notices().await?;
        if has_landed && self.state.local != self.state.base {
            self.catch_up(&self.state.base, "land: catch up", &mut notes).await;
        }

        let queue = self.environment.context.queue;
        queue.update_one(&self.own.id, |own| own.notes.extend(notes))
    }

    /// Brings the local target up to the remote one. The change has already landed, so a failure only becomes a note.
    async fn catch_up(&self, to: &CommitId, reason: &str, notes: &mut Vec<String>) {
        let branch = &self.own.target.branch;
        let git = &self.environment.context.checkout.git;

        let why = match git.is_ancestor(&self.state.local, to) {
            Ok(true) => match self.advance_local(to, reason, notes).await {
                Ok(true) => return,
                Ok(false) => "someone has just committed to it".to_owned(),
                Err(error) => error.to_string(),
            },
            Ok(false) => "it has commits that the remote doesn't".to_owned(),
            Err(error) => error.to_string(),
        };
        notes.push(format!(
            "the change is on the remote, but the local {branch} wasn't updated: {why}"
        ));
    }

    /// Returns the commit that each branch lands as.
    fn sign(&self, stack: &[Stacked]) -> Result<Vec<CommitId>> {
        let git = &stack[0].submission.open_worktree(self.environment.context.checkout).git;
        let unsigned: Vec<&CommitId> = stack.iter().map(|one| &one.replayed.commit).collect();
        let tips: Vec<&CommitId> = stack.iter().map(|one| &one.submission.tip).collect();

        let range = [&self.state.base, unsigned[unsigned.len() - 1]];
        let signed = sign(
            git,
            range,
            self.own.target.upstream(git)?.as_ref(),
            &tips,
            self.environment.interrupt,
        )?;
        Ok(unsigned
            .into_iter()
            .map(|commit| signed.get(commit).unwrap_or(commit).clone())
            .collect())
    }

    /// Passes the point after which these submissions can't be replaced. Returns false if one has stopped waiting.
    fn begin(&self, stack: &[Stacked], pass: &Pass) -> Result<bool> {
        self.environment.context.queue.update(|contents| {
            let is_waiting = |one: &Stacked| {
                contents
                    .find(&one.submission.id)
                    .is_some_and(|stored| stored.state.is_waiting())
            };
            if !stack.iter().all(is_waiting) {
                return false;
            }

            for one in stack {
                let Some(stored) = contents.find_mut(&one.submission.id) else {
                    continue;
                };
                stored.apply(Event::Deliver {
                    by: self.own.id.clone(),
                });
                // These are stored now, so that they survive a kill right after the target has moved.
                stored.check = Some(pass.run.clone());
                for file in &one.replayed.auto_merged {
                    file.clone().add_to(&mut stored.auto_merged);
                }
            }
            true
        })
    }

    /// Returns false if someone else moved the target first.
    async fn move_target(&self, stack: &[Stacked], commits: &[CommitId], notes: &mut Vec<String>) -> Result<bool> {
        let checkout = self.environment.context.checkout;
        let git = &checkout.git;
        let top = &commits[commits.len() - 1];
        let branches: Vec<&str> = stack.iter().map(|one| one.submission.branch.as_str()).collect();
        let reason = format!("land: {}", branches.join(", "));

        // Record the commits before moving the target, so that a crash can't lose them.
        self.record_commits(stack, commits)?;

        if self.own.target.delivery != Delivery::Local {
            // A push can't be taken back, so make sure that the local branch will be able to follow.
            self.ensure_local_can_follow(top).await?;
            if self.own.target.state(git)? != *self.state {
                return Ok(false);
            }
        }

        // This is the target's new commit on the remote, or `None` if someone else moved it first.
        let landed = match &self.own.target.delivery {
            Delivery::Local => return self.advance_local(top, &reason, notes).await,
            Delivery::Push(remote) => {
                let from = self.state.remote.as_ref().unwrap_or(&self.state.base);
                let worktree = stack[0].submission.open_worktree(checkout);
                let interrupt = self.environment.interrupt;
                let is_pushed = push(&worktree.git, &self.own.target, remote, [from, top], interrupt)?;
                is_pushed.then(|| top.clone())
            }
            Delivery::PullRequest(remote) => self.merge_pull_request(&stack[0], top, remote, notes).await?,
        };

        let Some(landed) = landed else { return Ok(false) };
        self.catch_up(&landed, &reason, notes).await;
        Ok(true)
    }

    /// Records which of the `commits` each branch lands as, and which dependencies it changes.
    fn record_commits(&self, stack: &[Stacked], commits: &[CommitId]) -> Result<()> {
        let checkout = self.environment.context.checkout;
        let git = &checkout.git;

        let mut base = &self.state.base;
        for (one, commit) in stack.iter().zip(commits) {
            let keeps_its_ids = git.is_ancestor(&one.submission.tip, commit)?;
            if !keeps_its_ids {
                LandedCommits::record(git, one.series.ids(), commit)?;
            }
            record_dependency_changes(checkout, &one.submission, [base, commit]);
            base = commit;
        }
        Ok(())
    }

    /// Fails if the local target couldn't move to `to`, or would leave behind a checkout that has to stay on it.
    async fn ensure_local_can_follow(&self, to: &CommitId) -> Result<()> {
        let checkout = self.environment.context.checkout;
        let from = &self.state.local;

        ensure_movable(checkout, &self.own.target.branch)?;
        self.own.ensure_home_can_follow(checkout, [from, to])?;
        if let Some(shared) = SharedCheckout::find(self.environment.context, self.own).await? {
            shared.ensure_can_follow(&self.own.list_written(checkout, [from, to])?)?;
        }
        Ok(())
    }

    /// Lands one submission through a pull request. Returns the commit that it was merged as, if it was merged.
    async fn merge_pull_request(
        &self,
        one: &Stacked,
        commit: &CommitId,
        remote: &str,
        notes: &mut Vec<String>,
    ) -> Result<Option<CommitId>> {
        let worktree = one.submission.open_worktree(self.environment.context.checkout);
        let git = &worktree.git;
        let target = &self.own.target;
        let interrupt = self.environment.interrupt;
        let Submission { branch, tip, .. } = &one.submission;
        let queue = self.environment.context.queue;
        let versions = queue.submissions()?.into_iter().filter(|other| other.branch == *branch);

        let request = PullRequest {
            git,
            target,
            remote,
            branch,
            tip,
            commit,
            title: one.submission.options.title.as_deref(),
            description: one.submission.options.description.as_deref(),
            own_descriptions: versions.filter_map(|version| version.options.description).collect(),
            interrupt,
            max_wait: self.environment.context.settings().duration(LAND_TIMEOUT),
        };
        let record = |pushed, warning: Option<String>| {
            queue.update_one(&one.submission.id, |stored| {
                stored.pull_request = Some(pushed);
                stored.notes.extend(warning);
            })
        };
        let set_obstacle = |obstacle| queue.update_one(&one.submission.id, |stored| stored.obstacle = obstacle);
        let announce_wait = |number| set_obstacle(Some(format!("the checks of pull request #{number} are running")));

        let merged = request.land(self.state, record, announce_wait).await;
        set_obstacle(None)?;
        if matches!(merged, Ok(Some(_)) | Err(LandError::PullRequestClosed(_))) {
            self.environment.context.forget_pull_request(branch)?;
        }
        let Some(merged) = merged? else {
            return Ok(None);
        };

        // GitHub has squashed or rebased it.
        if !git.is_ancestor(commit, &merged)? {
            LandedCommits::record(git, one.series.ids().chain([tip]), &merged)?;
            // This includes any commits that only the local target had.
            record_merge(git, commit, &merged)?;
            record_dependency_changes(&worktree, &one.submission, [&self.state.base, &merged]);
        }
        if git.tree_of(&merged)? != one.replayed.tree {
            let target = &target.branch;
            notes.push(format!(
                "someone else merged into {target} at the same time, and that combination is unchecked"
            ));
        }
        Ok(Some(merged))
    }

    /// Fast-forwards the local target. Returns false if someone else moved it first.
    async fn advance_local(&self, to: &CommitId, reason: &str, notes: &mut Vec<String>) -> Result<bool> {
        let LandContext { checkout, queue, .. } = self.environment.context;
        let branch = &self.own.target.branch;
        tracing::info!("moving {branch} to {}", to.short());

        let fast_forward = FastForward {
            checkout,
            branch,
            from: &self.state.local,
            to,
            kept: self.own.options.plan_path(),
            reason,
            interrupt: self.environment.interrupt,
        };
        let shared = SharedCheckout::find(self.environment.context, self.own).await?;

        // This is called for a checkout of the target that can't follow, and would be left with a detached HEAD. That's
        // an error for the submission's home and for a shared checkout. Anywhere else, people are told about it.
        let moved = fast_forward.run(|detached| {
            if let Some(home) = &self.own.options.home {
                self.own.ensure_home_can_follow(checkout, [&self.state.local, to])?;
                // Git has the last word on what's in the way.
                if home.root == detached.root {
                    return Err(LandError::HomeInTheWay(detached.in_the_way));
                }
            }
            if let Some(shared) = shared.as_ref().filter(|shared| shared.checkout.root == detached.root) {
                shared.ensure_none_of(detached.in_the_way.clone())?;
            }
            let notice = Notice {
                target: branch.clone(),
                message: self.describe_detached(&detached),
                root: detached.root,
            };
            queue.update(|state| state.notices.push(notice))
        });
        notes.extend(self.send_notices().await?);
        moved
    }

    /// Tells people about the checkouts that have been detached, and returns the messages.
    async fn send_notices(&self) -> Result<Vec<String>> {
        let LandContext { checkout, queue, .. } = self.environment.context;
        let client = self.environment.client;
        let branch = &self.own.target.branch;

        let mut messages = Vec::new();
        for notice in queue.read()?.notices.iter().filter(|notice| notice.target == *branch) {
            // A notice is stored ahead of time, so its checkout may be on the target after all.
            let holders = checkout.checkouts_of(branch)?;
            let is_detached = !holders.iter().any(|holder| holder.root == notice.root);
            if is_detached {
                let title = format!("A checkout was left behind when {branch} moved");
                if let Err(error) = client.post_thread(title, &notice.message).to(PEOPLE).await {
                    messages.push(format!(
                        "please pass this on, because the inbox couldn't be reached: {error}"
                    ));
                }
                messages.push(notice.message.clone());
            }
            queue.update(|state| state.notices.retain(|other| other != notice))?;
        }
        Ok(messages)
    }

    fn describe_detached(&self, checkout: &Detached) -> String {
        let branch = &self.own.target.branch;
        let why = match checkout.in_the_way.as_slice() {
            [] => format!("it has been moved, or {branch} is checked out elsewhere too"),
            paths => format!(
                "updating it would overwrite uncommitted or ignored files: {}",
                summarize_paths(paths)
            ),
        };
        format!(
            "{} was left at {} with a detached HEAD, because {why}. Its files are unchanged. To catch up, stash or \
             move those files and run `git switch {branch}` there",
            checkout.root.display(),
            self.state.local.short()
        )
    }
}

/// Returns whether a submission is still allowed to land, which may have changed during the check. If its task has
/// been cancelled, this also withdraws it.
async fn confirm_landing(context: LandContext<'_>, submission: &Submission) -> Result<bool> {
    let LandContext { checkout, queue, .. } = context;
    if (Custody { context, submission }).is_cancelled().await? {
        queue.apply(&submission.id, Event::Withdraw(Withdrawal::TaskCancelled))?;
        return Ok(false);
    }

    let is_reserved = queue.read()?.find_reservation(&checkout.git, submission)?.is_some();
    Ok(!is_reserved && submission.lineage(checkout)? != Lineage::Rewritten)
}
