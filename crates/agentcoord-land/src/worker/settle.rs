//! Does what follows from an outcome: deals with the task, the agent's locks, the inbox and the event log.
//!
//! The outcome stands whatever happens here, so problems only become notes. Every step can be repeated after a kill.

use std::time::Duration;

use agentcoord::Error;
use agentcoord::core::board::{ThreadStatus, UpdateThread};
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord::monitoring::attention::report_failed_landing;
use agentcoord_caller::{CallerError, IfUnknown};
use agentcoord_commit::{AgentLocks, CommitCredits};
use agentcoord_git::{Checkout, CommitId, Git, Mode, RepoPath};
use agentcoord_util::text::summarize_paths;

use super::recording::record_finish;
use crate::auto_merge::warn_of_moved_entries;
use crate::context::LandContext;
use crate::custody::Custody;
use crate::error::Result;
use crate::history::LandedCommits;
use crate::queue::Contents;
use crate::report::describe_outcome;
use crate::submission::{Claim, State, Submission};

/// Settles a submission that has an outcome. `elapsed` is how long its worker took to get there.
pub(crate) async fn settle(context: LandContext<'_>, id: &Id, elapsed: Duration) -> Result<()> {
    let submission = &context.queue.get(id)?;
    if submission.is_settled || submission.state.is_open() {
        return Ok(());
    }

    // The agent may have removed its worktree.
    let main_checkout = context.checkout.main_checkout();
    let worktree = context.checkout;
    let context = LandContext {
        checkout: main_checkout.as_ref().unwrap_or(worktree),
        ..context
    };
    let custody = Custody { context, submission };

    let mut notes = Vec::new();
    let mut completed_task = None;

    if let State::Landed { commit, .. } = &submission.state {
        if let Err(error) = release_locks(context, worktree, submission, commit).await {
            notes.push(format!("your locks weren't released: {error}"));
        }
        if let Err(error) = update_records(context, submission, commit).await {
            notes.push(format!("could not tidy up: {error}"));
        }
        match describe_differences(context.checkout, submission, commit) {
            Ok(remarks) => notes.extend(remarks),
            Err(error) => notes.push(format!("could not compare what has landed with your branch: {error}")),
        }
        if let Some(key) = &submission.options.task {
            match custody.complete(key, commit).await {
                Ok(key) => completed_task = Some(key),
                Err(error) => notes.push(format!("couldn't mark the task as done: {error}")),
            }
        }
    }

    // Set the flag first, so that a kill in between loses the entry in the event log instead of duplicating it.
    if !submission.is_logged {
        context.queue.update_one(id, |stored| stored.is_logged = true)?;
        record_finish(context, submission, elapsed).await;
    }

    let concluded = match submission.state {
        State::Failed(_) => report_failure(context, submission).await,
        _ => retire(context, submission).await,
    };
    if let Err(error) = concluded {
        notes.push(format!("could not update the inbox: {error}"));
    }

    if let Some(claim) = &submission.claim {
        match release_task(custody, claim).await {
            Ok(whereabouts) => notes.extend(whereabouts),
            Err(error) => notes.push(format!("the merge queue may still hold the task: {error}")),
        }
    }

    context.queue.update_one(id, |stored| {
        stored.is_settled = true;
        stored.completed_task = completed_task;
        stored.notes.extend(notes);
    })
}

/// Ends the queue's hold on a task. If it hasn't landed, this returns a sentence that says where the task is now.
async fn release_task(custody: Custody<'_>, claim: &Claim) -> Result<Option<String>> {
    let whereabouts = match custody.submission.state {
        State::Landed { .. } => None,
        _ => custody.give_back(claim).await?,
    };
    custody.close_holder(claim).await?;
    Ok(whereabouts)
}

/// Cleans up after a submission that needs no more attention: unpins its commits, and takes it out of the inbox.
pub(crate) async fn retire(context: LandContext<'_>, submission: &Submission) -> Result<()> {
    context.checkout.git.update_refs([(submission.pin(), None)])?;

    if let Some(thread) = submission.thread.clone() {
        resolve_thread(context, thread).await?;
    }
    Ok(())
}

async fn resolve_thread(context: LandContext<'_>, thread: String) -> Result<()> {
    let request = UpdateThread::to(thread, ThreadStatus::Resolved);
    match context.connection().await?.run(&Actor::System, request).await {
        // A thread that has been pruned is out of the inbox too.
        Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Leaves a message about a failure, which people see in their inbox if the agent stops before fixing it.
async fn report_failure(context: LandContext<'_>, submission: &Submission) -> Result<()> {
    // People hear of a broken target once, not from every branch that runs into it.
    if submission.thread.is_some() || submission.has_broken_target() {
        return Ok(());
    }
    let Some(agent) = &submission.agent else {
        return Ok(());
    };

    let task = match &submission.claim {
        Some(claim) => format!(" It's for task {}.", claim.label()),
        None => String::new(),
    };
    let text = format!(
        "{}. {agent} has stopped without fixing it.{task} To land it, fix {} in {} and run `{}`.",
        describe_outcome(submission),
        submission.branch,
        submission.root.display(),
        submission.options.command()
    );
    let thread = report_failed_landing(agent, "Failed landing".to_owned(), text);
    let posted = context.connection().await?.run(&Actor::System, thread).await?;

    let thread = Some(posted.thread);
    context
        .queue
        .update_one(&submission.id, |stored| stored.thread = thread)
}

/// Releases the agent's locks on the files that landed, except those that it has changed again.
async fn release_locks(
    context: LandContext<'_>,
    worktree: &Checkout,
    submission: &Submission,
    landed: &CommitId,
) -> Result<()> {
    let owner = match context.invocation.find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(owner)) => owner,
        // An agent that has left has no locks.
        Ok(None)
        | Err(
            CallerError::SessionEnded(_)
            | CallerError::OwnerSessionEnded(_)
            | CallerError::UnknownAgent { .. }
            | CallerError::Backend(Error::Stale { .. }),
        ) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    let locks = AgentLocks::new(context.invocation, &owner).for_command_at(submission.queued_at);
    if locks.paths().await?.is_empty() {
        return Ok(());
    }

    let unfinished = list_unfinished_paths(worktree, &submission.tip, landed)?;
    let mut paths = submission.changed_paths(&context.checkout.git)?;
    paths.retain(|path| !unfinished.contains(path));
    locks.release_files(worktree, &paths).await?;
    Ok(())
}

/// Lists the files with changes that are uncommitted, or in commits other than the ones that landed.
fn list_unfinished_paths(worktree: &Checkout, tip: &CommitId, landed: &CommitId) -> Result<Vec<RepoPath>> {
    if !worktree.is_reachable() {
        return Ok(Vec::new());
    }

    let git = &worktree.git;
    let head = git.resolve_head()?;
    let mut paths = git.uncommitted_files(&[])?;

    let start = choose_start_of_new_work(git, &head, tip, landed)?;
    if let Some(fork) = git.merge_base(start, &head)?.filter(|fork| *fork != head) {
        paths.extend(git.changed_paths(fork, &head)?);
    }
    Ok(paths)
}

/// Chooses the commit that the agent's later work is measured from, now that the submitted `tip` has become `landed`.
///
/// - If `head` contains `landed`, the agent has moved on to the result of the landing, so that's `landed`.
/// - If `head` only contains `tip`, the agent has continued on the submitted branch, so that's `tip`.
/// - If `head` contains neither, the agent started another branch before the landing. That forks from the target, so
///   it's `landed` again.
fn choose_start_of_new_work<'a>(
    git: &Git,
    head: &CommitId,
    tip: &'a CommitId,
    landed: &'a CommitId,
) -> Result<&'a CommitId> {
    let has_continued_branch = git.is_ancestor(tip, head)? && !git.is_ancestor(landed, head)?;
    Ok(if has_continued_branch { tip } else { landed })
}

/// Updates the records that a landing affects.
async fn update_records(context: LandContext<'_>, submission: &Submission, landed: &CommitId) -> Result<()> {
    if submission.options.is_squashed {
        credit_squashed_commit(context, &submission.tip, landed)?;
    }
    retire_fixed_failures(context, &submission.tip).await?;
    mark_target_repaired(context, &submission.target.branch).await?;

    let git = &context.checkout.git;
    LandedCommits::load(git)?.prune(git)?;
    Ok(())
}

/// Takes failures out of the inbox if their commits have landed as part of `tip`, as when another branch has the fix.
async fn retire_fixed_failures(context: LandContext<'_>, tip: &CommitId) -> Result<()> {
    for other in context.queue.submissions()? {
        let is_failure_in_inbox = other.state.is_failed() && other.thread.is_some();
        if is_failure_in_inbox && context.checkout.git.is_ancestor(&other.tip, tip)? {
            retire(context, &other).await?;
        }
    }
    Ok(())
}

/// Withdraws any report that a target fails its check, since a landing shows that it passes again.
async fn mark_target_repaired(context: LandContext<'_>, branch: &str) -> Result<()> {
    for broken in &context.queue.read()?.broken_targets {
        let (target, thread) = broken;
        if target == branch {
            resolve_thread(context, thread.clone()).await?;
            let forget = |contents: &mut Contents| contents.broken_targets.retain(|other| other != broken);
            context.queue.update(forget)?;
        }
    }
    Ok(())
}

/// Credits a squashed commit to the agent that made `tip`, the last of the commits that it replaces.
fn credit_squashed_commit(context: LandContext<'_>, tip: &CommitId, squashed: &CommitId) -> Result<()> {
    let git = &context.checkout.git;
    let state_dir = &context.settings().state_dir;
    let tip = git.log_revisions(tip.as_str(), 1)?.pop();
    let squashed = git.log_revisions(squashed.as_str(), 1)?.pop();

    if let (Some(tip), Some(squashed)) = (tip, squashed)
        && let Some(agent) = CommitCredits::read(state_dir).find_agent(&tip)
    {
        CommitCredits::record(state_dir, &squashed, agent);
    }
    Ok(())
}

/// Points out how what landed differs from the branch in ways that no check would notice.
fn describe_differences(checkout: &Checkout, submission: &Submission, landed: &CommitId) -> Result<Vec<String>> {
    let Submission { tip, start, .. } = submission;
    let git = &checkout.git;
    if tip == landed {
        return Ok(Vec::new());
    }
    let Some(start) = start else {
        return Ok(Vec::new());
    };
    let differing = git.changed_paths(tip, landed)?;

    let mut notes = Vec::new();
    let submodules = list_submodules_among(git, landed, &differing)?;
    if !submodules.is_empty() {
        let moved = summarize_paths(&submodules);
        notes.push(format!(
            "these submodules have moved, so run `git submodule update`: {moved}"
        ));
    }

    // If the branch changed a file that has landed with other content, its changes were merged with someone else's.
    let own = submission.changed_paths(git)?;
    let was_merged = |path: &RepoPath| own.contains(path) && Some(path) != submission.options.plan_path();
    let merged: Vec<RepoPath> = differing.into_iter().filter(was_merged).collect();
    notes.extend(warn_of_moved_entries(git, &merged, [start, tip, landed]));
    Ok(notes)
}

/// Lists the `paths` that are submodules in `commit`.
fn list_submodules_among(git: &Git, commit: &CommitId, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
    // Most repositories have no submodules, so don't list their whole tree.
    if git.find_object(commit, &RepoPath::new(".gitmodules"))?.is_none() {
        return Ok(Vec::new());
    }

    let mut entries = git.list_tree(commit)?;
    entries.retain(|entry| entry.mode == Mode::Submodule && paths.contains(&entry.path));
    Ok(entries.into_iter().map(|entry| entry.path).collect())
}
