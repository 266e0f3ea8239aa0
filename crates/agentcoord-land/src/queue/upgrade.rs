//! Opens the queue, taking over whatever 45eb191e has left in it.

use std::path::Path;
use std::time::Duration;

use agentcoord::notes;
use agentcoord_git::{Checkout, RepoPath, checkout_roots, state_file};
use agentcoord_system::locks::LockFile;

use super::entry::{Entry, FailedCheck, Options, Outcome};
use super::legacy;
use super::store::{Queue, lock_file};
use crate::auto_merge::AutoMerge;
use crate::error::Result;
use crate::history::LandedCommits;
use crate::target::{Delivery, Target};

/// Preparing a branch includes a fetch.
const WORKTREE_LOCK_WAIT: Duration = Duration::from_secs(120);

impl Queue {
    /// Opens a repository's queue. `onto` is the configured target, which older versions didn't store.
    pub fn open(checkout: &Checkout, onto: Option<&str>) -> Result<Self> {
        let queue = Self::in_git_dir(&checkout.common_dir);

        let state_file = queue.dir.join("state");
        if state_file.exists() {
            let _lock = lock_file(&state_file, WORKTREE_LOCK_WAIT)?;
            queue.upgrade(
                checkout,
                &state_file,
                &Target::find(&checkout.git, onto, Delivery::Local)?,
            )?;
        }
        Ok(queue)
    }

    /// Returns the branch and the process of a landing that 45eb191e started in this worktree, while it's running.
    pub fn find_older_landing(checkout: &Checkout) -> Option<(String, u32)> {
        if !notes::is_open(&legacy::outcome_file(checkout)) {
            return None;
        }

        // That worker rewrites the file in place, and removes its entry just before it exits.
        let state = legacy::read::<legacy::State>(&Self::in_git_dir(&checkout.common_dir).dir.join("state"));
        let entry = state
            .ok()
            .flatten()
            .and_then(|state| state.entries.into_iter().find(|entry| entry.root == checkout.root));
        Some(entry.map(|entry| (entry.branch, entry.process)).unwrap_or_default())
    }

    /// Keeps other `land` commands out of a worktree while one prepares a branch and starts its worker.
    pub fn lock_worktree(checkout: &Checkout) -> Result<LockFile> {
        lock_file(&checkout.private_dir("")?.join("land.lock"), WORKTREE_LOCK_WAIT)
    }

    /// Imports each worktree's landing. It can be repeated, and is until no old worker is left.
    fn upgrade(&self, checkout: &Checkout, state_file: &Path, target: &Target) -> Result<()> {
        let state: legacy::State = legacy::read(state_file)?.unwrap_or_default();
        let git = &checkout.git;

        let target_tip = target.state(git)?.base;
        for old in &state.entries {
            if let Some(landed) = old
                .landed
                .as_ref()
                .filter(|id| matches!(git.find_commit(id.as_str()), Ok(Some(_))))
            {
                LandedCommits::record(git, [&old.tip], landed)?;
            }
            // All we know is that its replacement is somewhere in the target's history.
            LandedCommits::record(git, &old.before, &target_tip)?;
        }

        let mut has_old_worker = false;
        for worktree in checkout_roots(&checkout.common_dir)
            .iter()
            .filter_map(|root| Checkout::open(root))
        {
            let outcome_file = legacy::outcome_file(&worktree);
            if notes::is_open(&outcome_file) {
                has_old_worker = true;
            } else if outcome_file.exists() {
                let old = state.entries.iter().find(|entry| entry.root == worktree.root);
                if let Some(entry) = convert(&worktree, old, legacy::read(&outcome_file)?, target)?
                    && self.find(&entry.branch)?.is_none()
                {
                    self.submit(&entry)?;
                }
                state_file::remove(&outcome_file)?;
            }
        }

        if has_old_worker {
            Ok(())
        } else {
            Ok(state_file::remove(state_file)?)
        }
    }
}

/// Converts a worktree's landing, if it was still waiting or has a result that the agent hasn't seen.
fn convert(
    worktree: &Checkout,
    old: Option<&legacy::Entry>,
    unread: Option<legacy::Unread>,
    target: &Target,
) -> Result<Option<Entry>> {
    let git = &worktree.git;
    // The entry of a branch that had landed and followed was already gone.
    let branch = old.map(|old| old.branch.clone()).or(git.current_branch()?);
    let tip = old
        .map(|old| &old.tip)
        .or(unread.as_ref().map(|unread| &unread.head))
        .cloned();
    let (Some(branch), Some(tip)) = (branch, tip) else {
        return Ok(None);
    };

    let options = Options {
        is_squashed: old.is_some_and(|old| old.is_squashed),
        ..Options::default()
    };
    let mut entry = Entry::new(branch, tip, target.clone(), options, worktree.root.clone());
    entry.agent = old.and_then(|old| old.agent.clone());
    entry.commits = 1;

    entry.outcome = match unread.map(|unread| unread.outcome) {
        None if old.is_some_and(|old| old.phase == "waits") => None,
        None | Some(legacy::Outcome::Nothing | legacy::Outcome::Cancelled) => return Ok(None),
        Some(legacy::Outcome::Conflict) => Some(Outcome::Conflict(Vec::new())),
        Some(legacy::Outcome::Error(error)) => Some(Outcome::Error(error)),
        Some(legacy::Outcome::Failed { why, log, onto }) => {
            let (command, key) = Default::default();
            Some(Outcome::CheckFailed(FailedCheck {
                command,
                why,
                seconds: 0,
                log,
                onto,
                notes: Vec::new(),
                key,
            }))
        }
        Some(legacy::Outcome::Landed {
            commit,
            commits,
            seconds,
            task,
            kept,
            notes,
        }) => {
            let Some(commit) = git.find_commit(&commit)? else {
                return Ok(None);
            };
            entry.commits = commits;
            entry.completed_task = task;
            entry.auto_merged = kept
                .iter()
                .map(|path| AutoMerge::new(RepoPath::new(path), Vec::new()))
                .collect();
            entry.notes = notes;
            Some(Outcome::Landed { commit, seconds })
        }
    };
    Ok(Some(entry))
}
