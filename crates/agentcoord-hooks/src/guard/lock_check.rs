//! Makes sure that git runs our lock check before an agent commits in a checkout that others are editing.
//!
//! Hook managers such as Lefthook and simple-git-hooks overwrite git's hooks whenever they install their own.

use std::path::Path;

use agentcoord::internal::Workspace;
use agentcoord::monitoring::outcome::Refusal;
use agentcoord_git::Checkout;
use agentcoord_shell::RepoCommand;
use agentcoord_util::text::summarize;

use super::objection::Objection;
use super::tree_wide::{MAX_LISTED_FILES, list_endangered_files};
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::install::{lacks_lock_check, restore_git_hooks};

/// Lists the checkouts in which one of `commits` would run without the lock check.
pub(crate) fn find_unchecked_commits(commits: &[RepoCommand]) -> Vec<Workspace> {
    let commits = commits.iter().filter(|commit| commit.is_git_commit());
    let workspaces = commits.filter_map(|commit| find_workspace(&commit.dir));
    workspaces.filter(lacks_lock_check).collect()
}

/// Returns `None` outside a repository, and in a submodule, whose commits can't include the workspace's own files.
fn find_workspace(dir: &Path) -> Option<Workspace> {
    let root = Checkout::discover(dir).ok()?.root;
    Workspace::discover(dir, None)
        .ok()
        .filter(|workspace| workspace.root == root)
}

/// Puts the lock check back wherever other agents hold files. Returns an objection if that isn't possible.
pub(crate) async fn restore_lock_check(
    agent: &Agent,
    checkouts: Checkouts<'_>,
    unchecked: &[Workspace],
) -> Result<Option<Objection>> {
    for workspace in unchecked {
        let held = list_endangered_files(agent, checkouts, &workspace.root).await?;
        let Some(first) = held.first() else { continue };

        restore_git_hooks(workspace);
        if lacks_lock_check(workspace) {
            return Ok(Some(Objection {
                problem: format!(
                    "Git's pre-commit hook doesn't check locks here, so `git commit` could include files that other \
                     agents are editing: {}.",
                    summarize(&held, MAX_LISTED_FILES)
                ),
                advice: "To commit only your own changes: agentcoord commit -m MESSAGE".to_owned(),
                cause: Refusal {
                    paths: vec![first.path.to_string()],
                    holder: first.lock.name.clone(),
                    lock: Some(first.lock.number),
                    command: None,
                },
            }));
        }
    }
    Ok(None)
}
