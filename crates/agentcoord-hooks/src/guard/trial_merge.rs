//! Finds out whether the changes to a file in two checkouts on this host would conflict.
//!
//! A hook queues the file when it's locked, and starts a trial merge after each change. The merge runs in a background
//! process so that no agent waits for it, and leaves its warnings in the agents' state files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::backend::state_file::{self, CacheFile};
use agentcoord::core::agent::Agent;
use agentcoord::core::lock::LockPath;
use agentcoord::core::op::sha256;
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord::settings::{Overrides, Settings};
use agentcoord_caller::{Invocation, NoticeLog, is_team_worktree};
use agentcoord_git::RepoPath;
use agentcoord_git::trial_merge::{Conflict, find_conflicts};
use agentcoord_land::{AutoMergeScope, would_auto_merge};
use agentcoord_system::signals;
use agentcoord_util::environment::Environment;
use agentcoord_util::escape::mention;
use serde::{Deserialize, Serialize};

use super::open_changes::{Editors, OpenChange};
use super::purpose::describe_purpose;
use crate::context::error::{HookError, Result};
use crate::context::new_runtime;
use crate::state::cleanup::MERGES_DIRECTORY_NAME;
use crate::state::conversation::Topic;
use crate::state::editors::are_related;
use crate::state::file_times::file_clock_now;

/// A hook starts `agentcoord hook --merge FILE`, which is expected to call [`run_trial_merge`].
pub const TRIAL_MERGE_FLAG: &str = "--merge";

/// The shortest time between two trial merges of the same checkouts.
const MERGE_INTERVAL_MS: u64 = 60_000;

type PairFile = CacheFile<CheckoutPair>;

/// Two checkouts in which agents have locked the same files, as stored in the state directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct CheckoutPair {
    roots: [PathBuf; 2],
    /// Each trial merge checks which of these are still being changed on both sides.
    files: BTreeSet<String>,
    /// The time of the latest trial merge. It's in the future while one is waiting to start.
    #[serde(rename = "tried")]
    merge_at: u64,
}

impl CheckoutPair {
    /// Schedules a trial merge for when the interval is over. Returns false if one is already waiting, in which case
    /// that one will see the latest change too.
    fn schedule_merge(&mut self, now: u64) -> bool {
        if self.merge_at > now {
            return false;
        }

        self.merge_at = now.max(self.merge_at + MERGE_INTERVAL_MS);
        true
    }

    fn is_affected_by(&self, root: &Path, paths: &BTreeSet<LockPath>) -> bool {
        self.roots.iter().any(|own| own == root) && paths.iter().any(|path| self.files.contains(path.as_str()))
    }
}

/// Includes a file in future trial merges of two checkouts.
pub(super) fn queue_trial_merge(state_dir: &Path, root: &Path, other_root: &Path, path: &LockPath) {
    // Neither agent would be told the result.
    if is_team_worktree(root) && is_team_worktree(other_root) {
        return;
    }

    // Both agents have to arrive at the same file name, so it's a hash of the sorted roots, joined by a NUL byte.
    let mut roots = [root, other_root];
    roots.sort();
    let digest = sha256(&roots.map(|root| root.as_os_str().as_encoded_bytes()).join(&0));

    let pair_file = PairFile::new(state_dir.join(MERGES_DIRECTORY_NAME).join(&digest[..32]));
    pair_file.update(|pair| {
        pair.roots = roots.map(Path::to_owned);
        pair.files.insert(path.to_string());
    });
}

/// Starts a trial merge with each other checkout in which one of these files is also being changed.
pub(crate) fn start_trial_merges(state_dir: &Path, root: &Path, paths: &BTreeSet<LockPath>, executable: Option<&Path>) {
    for pair_file in state_file::list(&state_dir.join(MERGES_DIRECTORY_NAME)) {
        let is_scheduled = PairFile::new(&pair_file).update(|pair| {
            if !pair.is_affected_by(root, paths) {
                return false;
            }
            pair.schedule_merge(file_clock_now())
        });

        if is_scheduled && let Some(executable) = executable {
            spawn_trial_merge(executable, &pair_file);
        }
    }
}

fn spawn_trial_merge(executable: &Path, pair_file: &Path) {
    let mut command = Command::new(executable);
    command
        .args(["hook", TRIAL_MERGE_FLAG])
        .arg(pair_file)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());

    // Codex kills a hook's whole process group.
    signals::in_new_group(&mut command);

    if let Err(error) = signals::in_background(&mut command).spawn() {
        // The next change will start another one.
        tracing::debug!(%error, "could not start a trial merge");
    }
}

/// Runs the trial merge that a hook has scheduled in `pair_file`, and leaves a warning for both agents in each
/// conflict. It first sleeps until the merge is due, for up to a minute.
pub fn run_trial_merge(pair_file: &Path, environment: &Environment) -> Result<(), HookError> {
    let Some(CheckoutPair { roots, files, .. }) = wait_until_due(&PairFile::new(pair_file)) else {
        return Ok(());
    };

    let settings = Settings::resolve(&Overrides::in_dir(&roots[0]).for_hooks(), environment)?;
    let state_dir = settings.state_dir.clone();
    let checkouts = [
        agentcoord::internal::checkout(&roots[0], &state_dir)?,
        agentcoord::internal::checkout(&roots[1], &state_dir)?,
    ];

    let paths: Vec<LockPath> = files
        .iter()
        .map(|file| LockPath::parse(file))
        .collect::<Result<_, _>>()?;
    let onto = settings.value(LAND_ONTO).map(str::to_owned);
    let scope = AutoMergeScope::of(&settings);

    // Editors are read before locks, so that one without a lock can't be one that's only just starting.
    let editors = Editors::read(&state_dir, &paths);
    let invocation = Invocation::new(settings, Arc::new(NoticeLog::default()));
    let (locked_paths, agents) = new_runtime()?.block_on(async {
        let store = invocation.store().await?;
        Ok::<_, HookError>((store.locks().list().await?, store.agents().list(false).await?))
    })?;

    let find_side = |side: usize| editors.find_changes(&roots[side], &checkouts[side], &locked_paths, onto.as_deref());
    let sides = [find_side(0)?, find_side(1)?];
    let overlaps = find_overlaps(&sides);

    let mut overlapping_paths: Vec<RepoPath> = overlaps.iter().map(|[change, _]| change.repo_path()).collect();
    overlapping_paths.sort();
    overlapping_paths.dedup();
    if overlapping_paths.is_empty() {
        return Ok(());
    }

    // If we can't tell what `land` would do, a needless warning is the safer mistake.
    let conflicts = find_conflicts([&roots[0], &roots[1]], &overlapping_paths, |checkout, commits, file| {
        would_auto_merge(checkout, scope, commits, file).unwrap_or(false)
    })?;

    let reporter = ConflictReporter {
        state_dir: &state_dir,
        roots: &roots,
        agents: &agents,
    };
    for conflict in &conflicts {
        for &changes in overlaps
            .iter()
            .filter(|[change, _]| change.repo_path() == conflict.path)
        {
            reporter.warn_both_sides(conflict, changes);
        }
    }
    Ok(())
}

/// Leaves warnings for the agents in a pair of checkouts. Every array has one element for each side, in the same order.
struct ConflictReporter<'a> {
    state_dir: &'a Path,
    roots: &'a [PathBuf; 2],
    agents: &'a [Agent],
}

impl ConflictReporter<'_> {
    /// Tells the author of each change about the other one.
    fn warn_both_sides(&self, conflict: &Conflict, changes: [&OpenChange; 2]) {
        let [first, second] = changes;
        self.warn_side(0, conflict, first, second);
        self.warn_side(1, conflict, second, first);
    }

    /// Warns the agent that made the change `own`, unless it has already been told.
    fn warn_side(&self, side: usize, conflict: &Conflict, own: &OpenChange, other: &OpenChange) {
        // `team` hands a conflict to its agent when the work lands.
        if is_team_worktree(&self.roots[side]) {
            return;
        }

        let warning = describe_conflict(&conflict.lines[side], other, self.agents);
        let topic = Topic::MergeConflict {
            path: &other.path,
            other_agent: &other.agent_name,
        };

        if let Some(state_file) = own.find_conversation(self.state_dir) {
            state_file.update(|state| {
                let is_news = state.told.insert(topic);
                if is_news {
                    state.pending_context.push(warning.clone());
                }
            });
        }
    }
}

/// Returns the pair as it is after the wait, or `None` if its repository has been deleted in the meantime.
fn wait_until_due(pair_file: &PairFile) -> Option<CheckoutPair> {
    let pair = pair_file.read();
    let delay = pair.merge_at.saturating_sub(file_clock_now()).min(MERGE_INTERVAL_MS);
    std::thread::sleep(Duration::from_millis(delay));

    pair_file.read_existing()
}

/// Pairs the changes that unrelated agents have made to the same file on the two sides.
fn find_overlaps([firsts, seconds]: &[Vec<OpenChange>; 2]) -> Vec<[&OpenChange; 2]> {
    firsts
        .iter()
        .flat_map(|first| seconds.iter().map(move |second| [first, second]))
        .filter(|[first, second]| first.path == second.path && !are_related(&first.owner, &second.owner))
        .collect()
}

fn describe_conflict(lines: &[String], other: &OpenChange, agents: &[Agent]) -> String {
    let path = mention(&other.path);
    let name = mention(&other.agent_name);
    let holder = agents.iter().find(|agent| agent.name == other.agent_name);
    let purpose = describe_purpose(None, holder);

    let location = if lines.is_empty() {
        path
    } else {
        format!("{path}:{}", lines.join(","))
    };
    format!(
        "{location} conflicts with a change by {name}{purpose} in another checkout. Coordinate with {name} before \
         merging."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_soon_after_a_merge_waits_for_the_interval() {
        let start = 10 * MERGE_INTERVAL_MS;
        let mut pair = CheckoutPair::default();

        assert!(pair.schedule_merge(start));
        assert_eq!(pair.merge_at, start);

        assert!(pair.schedule_merge(start + 1));
        assert!(!pair.schedule_merge(start + 2));
        assert_eq!(pair.merge_at, start + MERGE_INTERVAL_MS);
    }
}
