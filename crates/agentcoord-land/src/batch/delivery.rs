//! Lands a stack that has passed the check.

use agentcoord_git::{CommitId, Interrupt, summarize_paths};

use super::checking::Pass;
use super::environment::Environment;
use super::stack::Stacked;
use crate::deliver::{Detached, FastForward, PullRequest, ensure_movable, push};
use crate::error::Result;
use crate::history::{LandedCommits, sign, was_rewritten};
use crate::queue::{Entry, Notice};
use crate::reinstall::record_dependency_changes;
use crate::target::{Delivery, Target, TargetState};

const PEOPLE: &str = "human:anyone";

pub(super) struct Deliverer<'a> {
    pub(super) environment: Environment<'a>,
    pub(super) target: &'a Target,
    pub(super) state: &'a TargetState,
    pub(super) interrupt: &'a Interrupt,
}

impl Deliverer<'_> {
    /// Moves the target to the top of the stack. Nothing happens if someone else has moved it, or if one of the branches
    /// has been cancelled or rewritten; the caller finds out by asking git what has landed.
    pub(super) async fn deliver(&self, stack: &[Stacked], pass: Pass) -> Result<()> {
        let Environment { checkout, queue, .. } = self.environment;

        for Stacked { entry, .. } in stack {
            if was_rewritten(checkout, &entry.branch, &entry.tip, &self.state.base)? {
                return Ok(());
            }
        }

        let commits = self.sign(stack)?;
        if !self.claim(stack, &pass)? {
            return Ok(());
        }

        let mut notes = pass.notes;
        let moved = self.move_target(stack, &commits, &mut notes).await;
        queue.update(|state| {
            state.deliveries += 1;
            for one in stack {
                let Some(entry) = state.entry_mut(&one.entry.id) else {
                    continue;
                };
                entry.delivered_by = None;
                if matches!(moved, Ok(true)) {
                    entry.notes.extend(notes.iter().cloned());
                } else {
                    entry.auto_merged.clone_from(&one.entry.auto_merged);
                }
            }
        })?;
        moved.map(drop)
    }

    /// Brings the local target up to the remote one. The change has already landed, so a failure only becomes a note.
    pub(super) async fn catch_up(&self, to: &CommitId, reason: &str, notes: &mut Vec<String>) {
        let Target { branch, .. } = self.target;
        let git = &self.environment.checkout.git;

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
        let git = &stack[0].entry.open_worktree(self.environment.checkout).git;
        let unsigned: Vec<&CommitId> = stack.iter().map(|one| &one.replayed.commit).collect();
        let tips: Vec<&CommitId> = stack.iter().map(|one| &one.entry.tip).collect();

        let range = [&self.state.base, unsigned[unsigned.len() - 1]];
        let signed = sign(git, range, self.target.upstream(git)?.as_ref(), &tips, self.interrupt)?;
        Ok(unsigned
            .into_iter()
            .map(|commit| signed.get(commit).unwrap_or(commit).clone())
            .collect())
    }

    /// Passes the point after which these entries can't be cancelled. Returns false if one already has been.
    fn claim(&self, stack: &[Stacked], pass: &Pass) -> Result<bool> {
        let queue = self.environment.queue;
        let is_waiting = |entry: &mut Entry| entry.outcome.is_none() && !queue.cancel_marker(&entry.branch).exists();

        queue.update(|state| {
            if !stack
                .iter()
                .all(|one| state.entry_mut(&one.entry.id).is_some_and(is_waiting))
            {
                return false;
            }
            for one in stack {
                let Some(entry) = state.entry_mut(&one.entry.id) else {
                    continue;
                };
                entry.delivered_by = Some(stack[0].entry.branch.clone());
                // These are stored now, so that they survive a kill right after the target has moved.
                entry.check = Some(pass.run.clone());
                one.replayed
                    .auto_merged
                    .iter()
                    .for_each(|file| file.clone().add_to(&mut entry.auto_merged));
            }
            true
        })
    }

    /// Returns false if someone else moved the target first.
    async fn move_target(&self, stack: &[Stacked], commits: &[CommitId], notes: &mut Vec<String>) -> Result<bool> {
        let checkout = self.environment.checkout;
        let git = &checkout.git;
        let top = &commits[commits.len() - 1];
        let branches: Vec<&str> = stack.iter().map(|one| one.entry.branch.as_str()).collect();
        let reason = format!("land: {}", branches.join(", "));

        // Record the commits before moving the target, so that a crash can't lose them.
        let mut base = &self.state.base;
        for (one, commit) in stack.iter().zip(commits) {
            if !git.is_ancestor(&one.entry.tip, commit)? {
                LandedCommits::record(git, one.series.ids(), commit)?;
            }
            record_dependency_changes(checkout, &one.entry, [base, commit]);
            base = commit;
        }

        if self.target.delivery != Delivery::Local {
            // A push can't be taken back, so make sure that the local branch will be able to follow.
            ensure_movable(checkout, &self.target.branch)?;
            if self.target.state(git)? != *self.state {
                return Ok(false);
            }
        }

        let landed = match &self.target.delivery {
            Delivery::Local => return self.advance_local(top, &reason, notes).await,
            Delivery::Push(remote) => {
                let from = self.state.remote.as_ref().unwrap_or(&self.state.base);
                let worktree = stack[0].entry.open_worktree(checkout);
                push(&worktree.git, self.target, remote, [from, top], self.interrupt)?.then(|| top.clone())
            }
            Delivery::PullRequest(remote) => self.merge_pull_request(&stack[0], top, remote, notes)?,
        };

        let Some(landed) = landed else { return Ok(false) };
        self.catch_up(&landed, &reason, notes).await;
        Ok(true)
    }

    fn merge_pull_request(
        &self,
        one: &Stacked,
        commit: &CommitId,
        remote: &str,
        notes: &mut Vec<String>,
    ) -> Result<Option<CommitId>> {
        let worktree = one.entry.open_worktree(self.environment.checkout);
        let git = &worktree.git;
        let Self { target, interrupt, .. } = *self;
        let Entry { branch, tip, .. } = &one.entry;

        let request = PullRequest {
            git,
            target,
            remote,
            branch,
            tip,
            commit,
            interrupt,
        };
        let Some(merged) = request.land(self.state)? else {
            return Ok(None);
        };

        // GitHub has squashed or rebased it.
        if !git.is_ancestor(commit, &merged)? {
            LandedCommits::record(git, one.series.ids().chain([tip, commit]), &merged)?;
            record_dependency_changes(&worktree, &one.entry, [&self.state.base, &merged]);
        }
        if git.tree_of(&merged)? != one.replayed.tree {
            let target = &target.branch;
            notes.push(format!(
                "someone else merged into {target} at the same time, and that combination is unchecked"
            ));
        }
        Ok(Some(merged))
    }

    async fn advance_local(&self, to: &CommitId, reason: &str, notes: &mut Vec<String>) -> Result<bool> {
        let Environment { checkout, queue, .. } = self.environment;
        let branch = &self.target.branch;
        tracing::info!("moving {branch} to {}", to.short());

        let fast_forward = FastForward {
            checkout,
            branch,
            from: &self.state.local,
            to,
            reason,
            interrupt: self.interrupt,
        };
        let moved = fast_forward.run(|detached| {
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
    pub(super) async fn send_notices(&self) -> Result<Vec<String>> {
        let Environment {
            checkout,
            queue,
            client,
            ..
        } = self.environment;
        let branch = &self.target.branch;

        let mut messages = Vec::new();
        for notice in queue
            .read()?
            .notices
            .into_iter()
            .filter(|notice| notice.target == *branch)
        {
            if !checkout
                .checkouts_of(branch)?
                .iter()
                .any(|holder| holder.root == notice.root)
            {
                let title = format!("A checkout was left behind when {branch} moved");
                if let Err(error) = client.post_thread(title, &notice.message).to(PEOPLE).await {
                    messages.push(format!(
                        "please pass this on, because the inbox couldn't be reached: {error}"
                    ));
                }
                messages.push(notice.message.clone());
            }
            queue.update(|state| state.notices.retain(|other| *other != notice))?;
        }
        Ok(messages)
    }

    fn describe_detached(&self, checkout: &Detached) -> String {
        let branch = &self.target.branch;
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
