//! Works out the commands that take an agent from whatever it's doing to a branch that failed to land, and back.

use std::path::Path;

use agentcoord_git::{Checkout, Git, branch_ref};
use agentcoord_system::quote::shell_quote;

use crate::error::Result;
use crate::queue::{Entry, Handoff, Outcome, Queue};

/// This is a commit rather than a stash, because all worktrees share one stack of stashes. Another agent could pop ours.
const SET_ASIDE: &str = "git add --all && git commit --quiet --no-verify --allow-empty --message WIP";
const PICK_UP: &str = "git reset --quiet HEAD~";

/// Lists the numbered steps that land a failed entry's work, for an agent in the checkout at `root`.
pub fn list_steps(root: &Path, queue: &Queue, entry: &Entry, handoff: &Handoff) -> Result<Vec<String>> {
    if entry.outcome == Some(Outcome::NothingToLand) {
        let done = |key| format!("  if that finishes the task: `agentcoord tasks done {key}`");
        return Ok(handoff.task_key().map(done).into_iter().collect());
    }

    let mut steps = Vec::new();
    if let Some(checkout) = Checkout::open(&entry.root) {
        if checkout.root != root {
            let directory = checkout.root.display().to_string();
            steps.push(format!("Go to its worktree: `cd {}`", shell_quote(&directory)));
        }

        let (there, back) = plan_detour(&checkout, queue, entry)?;
        steps.extend(there);
        steps.push(describe_retry(entry, handoff));
        steps.extend(back);
    } else {
        // The checkout that the agent has moved to may be someone else's, so leave it alone.
        steps.push(plan_new_worktree(&Checkout::discover(root)?, queue, entry)?);
        steps.push(describe_retry(entry, handoff));
    }

    let numbered = steps
        .iter()
        .zip(1..)
        .map(|(step, number)| format!("  {number}. {step}"));
    Ok(numbered.collect())
}

/// Finds the first name among `base`, `base-2`, `base-3` and so on that no branch or entry has.
pub fn find_free_branch(git: &Git, queue: &Queue, base: &str) -> Result<String> {
    let entries = queue.entries()?;
    let mut name = base.to_owned();
    let mut number = 1;

    while git.find_commit(&branch_ref(&name))?.is_some() || entries.iter().any(|entry| entry.branch == name) {
        number += 1;
        name = format!("{base}-{number}");
    }
    Ok(name)
}

/// Returns the step that brings back an entry's worktree after it was removed.
fn plan_new_worktree(checkout: &Checkout, queue: &Queue, entry: &Entry) -> Result<String> {
    let name = find_free_branch(&checkout.git, queue, &format!("{}-fix", entry.branch))?;
    let directory = entry.root.display().to_string();
    let start = if entry.is_rewritten(checkout)? {
        shell_quote(&entry.branch)
    } else {
        entry.tip.short().to_owned()
    };

    // Git needs `--force` if the directory was deleted without its knowledge.
    Ok(format!(
        "Recreate its worktree: `git worktree add --force -b {name} {directory} {start} && cd {directory}`",
        name = shell_quote(&name),
        directory = shell_quote(&directory)
    ))
}

/// Returns the steps that lead to the failed commits without any newer work, and the step that leads back.
fn plan_detour(checkout: &Checkout, queue: &Queue, entry: &Entry) -> Result<(Vec<String>, Option<String>)> {
    let git = &checkout.git;
    let mut steps = Vec::new();
    let mut current = git.current_branch()?;
    let is_current = current.as_ref() == Some(&entry.branch);

    let operation = checkout.operation_in_progress();
    let is_dirty = operation.is_none() && !git.uncommitted_files(&[])?.is_empty();
    // Work that's set aside on the target would be published, and picking it up would take a landed commit off instead.
    let needs_branch = current
        .as_ref()
        .is_none_or(|branch| is_dirty && *branch == entry.target.branch);
    if let Some(operation) = operation {
        steps.push(format!("Finish the {operation} that's in progress."));
    } else if needs_branch {
        let name = find_free_branch(git, queue, "wip")?;
        steps.push(format!(
            "Put your current work on a branch: `git switch --create {name}`"
        ));
        current = Some(name);
    }

    // After an amend or a rebase, the branch has the version that the agent wants.
    let is_rewritten = entry.is_rewritten(checkout)?;
    let has_moved = git.find_commit(&branch_ref(&entry.branch))?.as_ref() != Some(&entry.tip);
    let has_newer_work = !is_rewritten && (has_moved || (is_current && is_dirty));
    if is_current && !has_newer_work {
        return Ok((steps, None));
    }

    if is_dirty {
        steps.push(format!("Set your uncommitted work aside: `{SET_ASIDE}`"));
    }

    let holders = checkout.checkouts_of(&entry.branch)?;
    if has_newer_work || holders.iter().any(|holder| holder.root != checkout.root) {
        let name = find_free_branch(git, queue, &format!("{}-fix", entry.branch))?;
        steps.push(format!(
            "Go back to the commit that you queued: `git switch --create {} {}`",
            shell_quote(&name),
            entry.tip.short()
        ));
    } else {
        steps.push(format!(
            "Go back to the branch that you queued: `git switch {}`",
            shell_quote(&entry.branch)
        ));
    }

    let back = current.map(|branch| {
        let pick_up = if is_dirty {
            format!(" && {PICK_UP}")
        } else {
            String::new()
        };
        format!(
            "Return to your newer work: `git switch {}{pick_up}`",
            shell_quote(&branch)
        )
    });
    Ok((steps, back))
}

fn describe_retry(entry: &Entry, handoff: &Handoff) -> String {
    let mut command = "agentcoord land --no-wait".to_owned();
    if entry.options.is_squashed {
        command.push_str(" --squash");
    }
    if entry.options.uses_pull_request {
        command.push_str(" --pr");
    }
    if let Some(key) = handoff.task_key() {
        command = format!("{command} --task {key}");
    }

    match &entry.outcome {
        // An amended commit would leave the branches on top of it with the broken version.
        Some(Outcome::CheckFailed(_)) => format!("Fix it in a new commit, then queue it again: `{command}`"),
        Some(Outcome::Conflict(_)) => {
            format!("Run this to get the conflicts, and again once you've resolved them: `{command}`")
        }
        Some(Outcome::Error(_)) => format!("Once that's sorted out, queue it again: `{command}`"),
        _ => format!("Queue it again: `{command}`"),
    }
}
