//! Refuses a commit that includes files another agent is working on in this checkout.

use std::collections::BTreeSet;

use agentcoord_caller::{Invocation, LockOwner, is_agent};
use agentcoord_git::{Git, RepoPath};

use super::holders::Holders;
use super::ownership::Committer;
use super::path_map::PathMapper;
use super::selection::Selection;
use crate::changes::Journal;
use crate::credits::CommitCredits;
use crate::error::{CommitError, Conflict, Result};

/// This is set for the git hooks of a commit that we make ourselves, whose files have already been checked.
pub const OWN_COMMIT_VARIABLE: &str = "AGENTCOORD_COMMITTING";

/// Fails if another agent has locked one of the selected files.
pub async fn check_selection(invocation: &Invocation, owner: Option<&LockOwner>, selection: &Selection) -> Result<()> {
    check_locks(invocation, owner, &selection.to_workspace_paths(selection.files())).await
}

/// Returns whether a git hook has anything to check. A merge without conflicts takes nothing from the working copy.
pub fn needs_check(invocation: &Invocation) -> bool {
    let environment = invocation.environment();
    let action = environment.variable("GIT_REFLOG_ACTION").unwrap_or_default();

    environment.variable(OWN_COMMIT_VARIABLE).is_none() && !action.starts_with("merge") && !action.starts_with("pull")
}

/// Fails if another agent is working on one of the files that git is about to commit. Call this from a git hook.
pub async fn check_staged_files(invocation: &Invocation, owner: Option<&LockOwner>) -> Result<()> {
    let settings = invocation.settings();
    let git = Git::inside_hook(&settings.cwd);
    let root = git.toplevel()?;
    let mapper = PathMapper::new(&settings.root, &root);
    let staged = git.staged_paths()?;
    check_locks(invocation, owner, &mapper.to_workspace_paths(&staged)).await?;

    if let Some(owner) = owner {
        // People often commit what an idle agent has done, even from a shell that has a name for its own locks.
        if is_agent(settings) {
            check_paused_work(invocation, owner, &Journal::of(&root), &staged).await?;
        }
        CommitCredits::announce(&settings.state_dir, git.write_tree()?, &owner.name);
    }
    Ok(())
}

async fn check_locks(invocation: &Invocation, owner: Option<&LockOwner>, files: &[String]) -> Result<()> {
    let holders = Holders::list(invocation, owner).await?;
    let find_conflict = |file: &String| {
        let holder = holders.find_other(file)?;
        Some(Conflict {
            path: file.clone(),
            holder: holder.name.clone(),
            lock: holder.lock,
        })
    };

    let conflicts: Vec<Conflict> = files.iter().filter_map(find_conflict).collect();
    if conflicts.is_empty() {
        return Ok(());
    }

    let is_agent = owner.is_some() || invocation.environment().is_agent_shell();
    Err(CommitError::LockedByOthers { conflicts, is_agent })
}

/// Fails if a file was last changed by another agent that's still there, although its lock has expired.
async fn check_paused_work(
    invocation: &Invocation,
    owner: &LockOwner,
    journal: &Journal,
    files: &[RepoPath],
) -> Result<()> {
    let committer = Committer::new(invocation, Some(owner));
    let histories = journal.read_histories(&files.iter().collect(), |author| committer.is(author))?;

    let mut foreign = Vec::new();
    for (path, history) in &histories {
        let last_author = history.uncommitted().iter().rev().find_map(|step| step.author.as_ref());
        if let Some(author) = last_author
            && !committer.is_responsible_for(author)
        {
            foreign.push((path.clone(), author.name.clone()));
        }
    }
    if foreign.is_empty() {
        return Ok(());
    }

    let agents = invocation.store().await?.agents().list(false).await?;
    let live: BTreeSet<&String> = agents.iter().map(|agent| &agent.name).collect();
    foreign.retain(|(_, agent)| live.contains(agent));
    if foreign.is_empty() {
        Ok(())
    } else {
        Err(CommitError::ChangedByOthers(foreign))
    }
}
