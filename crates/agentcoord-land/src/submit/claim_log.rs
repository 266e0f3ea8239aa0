//! Records the commit that a worktree was at each time a task was claimed from it, and which claims came from `--next`.
//!
//! An agent may commit, finish or give up its task, claim the next one and only then land. The log shows that those
//! commits weren't made for the task that it holds by then.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::ids::Token;
use agentcoord::core::task::Task;
use agentcoord::settings::Settings;
use agentcoord_git::{Checkout, CommitId, Git, git_dir_of, read_head};
use serde::{Deserialize, Serialize};

use crate::error::Result;

/// How many claims are remembered for one worktree.
const MAX_CLAIMS: usize = 20;
/// How many claims from `--next` are remembered for all of a clone's agents.
const MAX_NEXT_CLAIMS: usize = 1_000;

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    task: String,
    head: CommitId,
}

/// A claim that an agent was given as it finished another task. What it does next may still be for that other task.
#[derive(Debug, Serialize, Deserialize)]
pub struct NextClaim {
    task: String,
    token: Option<Token>,
    /// The branch that the agent was on.
    pub(super) branch: Option<String>,
}

impl NextClaim {
    /// Records that `--next` has just given the caller this claimed task.
    pub fn record(settings: &Settings, task: &Task) {
        let claim = Self {
            task: task.key.clone(),
            token: task.token,
            // Outside a checkout, there's no branch.
            branch: Git::at(&settings.root).current_branch().unwrap_or_default(),
        };
        Self::file(settings).update(|claims| {
            claims.push(claim);
            claims.drain(..claims.len().saturating_sub(MAX_NEXT_CLAIMS));
        });
    }

    /// Returns `None` unless the claim with this task and token came from `--next`.
    #[must_use]
    pub fn find(settings: &Settings, task: &str, token: Option<Token>) -> Option<Self> {
        let mut claims = Self::file(settings).read_existing()?.into_iter();
        claims.find(|claim| claim.task == task && claim.token == token)
    }

    fn file(settings: &Settings) -> CacheFile<Vec<Self>> {
        CacheFile::new(settings.state_dir.join("next-claims"))
    }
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
/// The branch's tip has to come first.
pub(super) fn find_earlier_task(checkout: &Checkout, task: &str, commits: &[&CommitId]) -> Result<Option<String>> {
    let log = log_file(&checkout.root).read_existing().unwrap_or_default();
    let mut entries = log.into_iter().rev().skip_while(|entry| entry.task != task);
    let Some(claim) = entries.next() else { return Ok(None) };

    if !has_same_work(&checkout.git, commits, &claim.head)? {
        return Ok(None);
    }
    Ok(entries.find(|entry| entry.head != claim.head).map(|entry| entry.task))
}

/// Returns whether one of the `commits` is `old`, possibly rebased, amended or squashed.
fn has_same_work(git: &Git, commits: &[&CommitId], old: &CommitId) -> Result<bool> {
    if commits.contains(&old) {
        return Ok(true);
    }
    // The old commit may have been garbage-collected, or have landed.
    if git.find_commit(old.as_str())?.is_none() || git.is_ancestor(old, commits[0])? {
        return Ok(false);
    }

    let old = git.read_commit(old)?;
    for commit in commits {
        let new = git.read_commit(commit)?;
        if old.has_same_origin(&new) || old.tree == new.tree {
            return Ok(true);
        }
    }
    Ok(false)
}

fn log_file(root: &Path) -> CacheFile<Vec<Entry>> {
    CacheFile::new(git_dir_of(root).join("agentcoord/claims"))
}
