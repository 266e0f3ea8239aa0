//! Finds out whether the changes to a file in two checkouts on this host would conflict.
//!
//! A hook queues the file when it's locked, and starts a trial merge after each change. The merge runs in a background
//! process so that no agent waits for it, and leaves its warnings in the agents' state files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::core::agent::Agent;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath, PathState};
use agentcoord::core::op::sha256;
use agentcoord::core::store::Backend;
use agentcoord::environment::Environment;
use agentcoord::escape::mention;
use agentcoord::settings::{Overrides, Settings};
use agentcoord::{cache_file, notes};
use agentcoord_caller::{Invocation, NoticeLog, is_in_owner_chain};
use agentcoord_git::RepoPath;
use agentcoord_git::trial_merge::find_conflicts;
use agentcoord_system::signals;
use serde::{Deserialize, Serialize};

use super::locking::describe_purpose;
use crate::handler::error::{HookError, Result};
use crate::handler::{EventHandler, new_runtime};
use crate::state::conversation::{FileKey, StateFile, Topic};
use crate::state::file_times::file_clock_now;

/// A hook starts `agentcoord hook --merge FILE`, which is expected to call [`run_trial_merge`].
pub const TRIAL_MERGE_FLAG: &str = "--merge";

/// The shortest time between two trial merges of the same checkouts.
const MERGE_INTERVAL_MS: u64 = 60_000;

/// Two checkouts in which agents have locked the same files, as stored in the state directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct CheckoutPair {
    roots: [PathBuf; 2],
    /// Each trial merge checks which of these are still locked.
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

/// A file that two unrelated agents hold, with their locks in the order of the pair's checkouts.
struct Overlap<'a> {
    path: &'a LockPath,
    locks: [&'a Lock; 2],
}

impl Overlap<'_> {
    fn repo_path(&self) -> RepoPath {
        RepoPath::new(self.path.as_str())
    }
}

impl EventHandler {
    /// Includes a file in future trial merges of two checkouts.
    pub(super) fn queue_trial_merge(&self, root: &Path, other_root: &Path, path: &LockPath) {
        // Both agents have to arrive at the same file name.
        let mut roots = [root, other_root];
        roots.sort();
        let digest = sha256(&roots.map(|root| root.as_os_str().as_encoded_bytes()).join(&0));

        cache_file::update(&self.pairs_dir().join(&digest[..32]), |pair: &mut CheckoutPair| {
            pair.roots = roots.map(Path::to_owned);
            pair.files.insert(path.to_string());
        });
    }

    /// Starts a trial merge with each other checkout in which one of these files is also being changed.
    pub(crate) fn start_trial_merges(&self, root: &Path, paths: &BTreeSet<LockPath>) {
        for pair_file in notes::all(&self.pairs_dir()) {
            let is_scheduled = cache_file::update(&pair_file, |pair: &mut CheckoutPair| {
                pair.is_affected_by(root, paths) && pair.schedule_merge(file_clock_now())
            });

            if is_scheduled && let Some(executable) = &self.options.executable {
                spawn_trial_merge(executable, &pair_file);
            }
        }
    }

    fn pairs_dir(&self) -> PathBuf {
        self.settings().state_dir.join("hook-merges")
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
    signals::apart(&mut command);

    if let Err(error) = signals::in_background(&mut command).spawn() {
        // The next change will start another one.
        tracing::debug!(%error, "could not start a trial merge");
    }
}

/// Runs the trial merge that a hook has scheduled in `pair_file`, and leaves a warning for both agents in each
/// conflict. It first sleeps until the merge is due, for up to a minute.
pub fn run_trial_merge(pair_file: &Path, environment: &Environment) -> Result<(), HookError> {
    let Some(CheckoutPair { roots, files, .. }) = wait_until_due(pair_file) else {
        return Ok(());
    };

    let settings = Settings::resolve(&Overrides::in_dir(&roots[0]), environment)?;
    let state_dir = settings.state_dir.clone();
    let checkouts = [
        agentcoord::checkout(&roots[0], &state_dir)?,
        agentcoord::checkout(&roots[1], &state_dir)?,
    ];

    let invocation = Invocation::new(settings, Arc::new(NoticeLog::default()));
    let (locked_paths, agents) = new_runtime()?.block_on(async {
        let store = invocation.store().await?;
        Ok::<_, HookError>((store.locks().list().await?, store.agents().list(false).await?))
    })?;

    // Some of the locks may have expired since their files were queued.
    let overlaps: Vec<Overlap<'_>> = locked_paths
        .iter()
        .filter(|(path, _)| files.contains(path.as_str()))
        .flat_map(|(path, state)| find_overlaps(path, state, &checkouts))
        .collect();
    if overlaps.is_empty() {
        return Ok(());
    }

    let mut paths: Vec<RepoPath> = overlaps.iter().map(Overlap::repo_path).collect();
    paths.dedup();

    for conflict in find_conflicts([&roots[0], &roots[1]], &paths)? {
        for overlap in overlaps.iter().filter(|overlap| overlap.repo_path() == conflict.path) {
            for (side, other_side) in [(0, 1), (1, 0)] {
                let path = overlap.path;
                let other_lock = overlap.locks[other_side];
                let warning = describe_conflict(path, &conflict.lines[side], other_lock, &agents);
                let topic = Topic::MergeConflict {
                    path,
                    other_agent: &other_lock.name,
                };

                let file = FileKey::new(&checkouts[side], path);
                leave_warning(&state_dir, &overlap.locks[side].name, &file, topic, &warning);
            }
        }
    }
    Ok(())
}

/// Returns the pair as it is after the wait, or `None` if its repository has been deleted in the meantime.
fn wait_until_due(pair_file: &Path) -> Option<CheckoutPair> {
    let pair: CheckoutPair = cache_file::read(pair_file);
    let delay = pair.merge_at.saturating_sub(file_clock_now()).min(MERGE_INTERVAL_MS);
    std::thread::sleep(Duration::from_millis(delay));

    // Reading would create the file and its directories again.
    pair_file.exists().then(|| cache_file::read(pair_file))
}

fn find_overlaps<'a>(path: &'a LockPath, state: &'a PathState, checkouts: &[Id; 2]) -> Vec<Overlap<'a>> {
    let locks_in = |side: usize| {
        let is_in_checkout = move |lock: &&Lock| lock.checkout.as_ref() == Some(&checkouts[side]);
        state.holders.iter().filter(is_in_checkout)
    };

    let mut overlaps = Vec::new();
    for first in locks_in(0) {
        for second in locks_in(1).filter(|second| !is_in_owner_chain(second, &first.owner)) {
            let locks = [first, second];
            overlaps.push(Overlap { path, locks });
        }
    }
    overlaps
}

fn describe_conflict(path: &LockPath, lines: &[String], other_lock: &Lock, agents: &[Agent]) -> String {
    let path = mention(path);
    let name = mention(&other_lock.name);
    let holder = agents.iter().find(|agent| agent.name == other_lock.name);
    let purpose = describe_purpose(other_lock.intent.as_deref(), holder);

    let location = if lines.is_empty() {
        path
    } else {
        format!("{path}:{}", lines.join(","))
    };
    format!(
        "{location} conflicts with the change of {name}{purpose} in another checkout. Agree with {name} before the \
         merge."
    )
}

/// Leaves a warning for each conversation in which the named agent has changed `file`, unless it's already had it.
fn leave_warning(state_dir: &Path, agent_name: &str, file: &FileKey, topic: Topic<'_>, warning: &str) {
    for state_file in StateFile::list_all(state_dir) {
        state_file.update(|state| {
            let record = state.files.get(file);
            let is_recipient = record.is_some_and(|record| record.agent_name == agent_name);

            if is_recipient && state.told.insert(topic) {
                state.pending_context.push(warning.to_owned());
            }
        });
    }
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
