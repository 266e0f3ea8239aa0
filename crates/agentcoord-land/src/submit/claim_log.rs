//! Records the commit that a worktree was at each time a task was claimed from it.
//!
//! An agent may commit, finish or give up its task, claim the next one and only then land. The log shows that those
//! commits weren't made for the task that it holds by then.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord_git::{Checkout, CommitId, Git, git_dir_of, read_head};
use serde::{Deserialize, Serialize};

use crate::error::Result;

/// How many claims are remembered for one worktree.
const MAX_CLAIMS: usize = 20;

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    task: String,
    head: CommitId,
}

/// Records that a task has just been claimed from the checkout at `root`. Outside a checkout, this does nothing.
pub fn record_claim(root: &Path, task: &str) {
    let Some(head) = read_head(root) else { return };
    let task = task.to_owned();

    log_file(root).update(|log| {
        log.push(Entry { task, head });
        log.drain(..log.len().saturating_sub(MAX_CLAIMS));
    });
}

/// If one of the `commits` was the latest when `task` was claimed, returns the task that was claimed before that commit.
pub(super) fn find_earlier_task(checkout: &Checkout, task: &str, commits: &[&CommitId]) -> Result<Option<String>> {
    let log = log_file(&checkout.root).read_existing().unwrap_or_default();
    let mut entries = log.into_iter().rev().skip_while(|entry| entry.task != task);
    let Some(claim) = entries.next() else { return Ok(None) };

    for commit in commits {
        if is_same_work(&checkout.git, &claim.head, commit)? {
            return Ok(entries.find(|entry| entry.head != claim.head).map(|entry| entry.task));
        }
    }
    Ok(None)
}

/// Returns whether `new` is the commit `old`, possibly rebased, amended or squashed.
fn is_same_work(git: &Git, old: &CommitId, new: &CommitId) -> Result<bool> {
    if old == new {
        return Ok(true);
    }
    // The old commit may have been garbage-collected.
    if git.find_commit(old.as_str())?.is_none() || git.is_ancestor(old, new)? {
        return Ok(false);
    }

    let (old, new) = (git.read_commit(old)?, git.read_commit(new)?);
    Ok(old.has_same_origin(&new) || old.tree == new.tree)
}

fn log_file(root: &Path) -> CacheFile<Vec<Entry>> {
    CacheFile::new(git_dir_of(root).join("agentcoord/claims"))
}
