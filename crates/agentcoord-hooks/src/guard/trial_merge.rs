//! Agents that change one file in several checkouts of this host. They hear of it only when their lines conflict.
//!
//! A trial merge shows that. It runs in a process of its own, so that no agent waits for it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use agentcoord::core::agent::Agent;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath, PathState};
use agentcoord::core::op::sha256;
use agentcoord::core::store::Backend;
use agentcoord::environment::Environment;
use agentcoord::escape::excerpt;
use agentcoord::settings::{Overrides, Settings};
use agentcoord::{cache_file, notes};
use agentcoord_caller::is_in_owner_chain;
use agentcoord_git::{RepoPath, trial_merge};
use agentcoord_system::signals::{apart, in_background};
use serde::{Deserialize, Serialize};

use super::memory::{self, now};
use super::scene::{Scene, place};
use crate::context::Context;
use crate::error::CliError;
use crate::flags::Options;
use crate::process::build_runtime;

/// The word with which a hook starts the trial of a pair, in the place of a program's name.
pub(super) const TRIAL: &str = "--merge";

/// The least time between two trials of a pair, in milliseconds.
const PAUSE: u64 = 60_000;

/// Two checkouts in which agents change the same files: a note in the state directory. Whether they still hold a file is asked
/// at each trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Pair {
    roots: [PathBuf; 2],
    files: BTreeSet<String>,
    /// The time of the last trial, in milliseconds. It is ahead while a trial waits.
    tried: u64,
}

impl Scene<'_> {
    /// Notes that this agent changes a file that another one holds in another checkout, so that their merge is tried. Returns
    /// false when the other checkout is not on this host.
    ///
    /// # Errors
    /// When the checkouts cannot be read.
    pub(super) fn meets(&self, root: &Path, path: &LockPath, lock: &Lock) -> Result<bool, CliError> {
        let checkouts = self.checkouts()?;
        let Some(other) = lock.checkout.as_ref().and_then(|checkout| checkouts.get(checkout)) else {
            return Ok(false);
        };
        let mut roots = [root.to_owned(), other.clone()];
        // Both agents must find the same note.
        roots.sort();
        let name = sha256(
            roots
                .each_ref()
                .map(|root| root.as_os_str().as_encoded_bytes())
                .join(&0)
                .as_slice(),
        );
        cache_file::update(&self.pairs().join(&name[..32]), |pair: &mut Pair| {
            pair.roots = roots;
            pair.files.insert(path.to_string());
        });
        Ok(true)
    }

    /// Starts a trial merge for each other checkout in which an agent changes one of these files too. A change within the pause
    /// after a trial is not lost: the next trial waits for the end of the pause.
    pub(super) fn try_merges(&self, root: &Path, paths: &BTreeSet<LockPath>) {
        for note in notes::all(&self.pairs()) {
            let is_due = cache_file::update(&note, |pair: &mut Pair| {
                let is_changed = paths.iter().any(|path| pair.files.contains(path.as_str()));
                let is_due = is_changed && pair.roots.iter().any(|one| one == root) && pair.tried <= now();
                if is_due {
                    pair.tried = now().max(pair.tried + PAUSE);
                }
                is_due
            });
            if let Some(program) = std::env::current_exe().ok().filter(|_| is_due) {
                let mut trial = Command::new(program);
                // Codex kills the process group of a hook.
                in_background(apart(&mut trial))
                    .args(["hook", TRIAL])
                    .arg(note)
                    .current_dir("/");
                // The next change starts another one.
                drop(
                    trial
                        .stdin(Stdio::null())
                        .stdout(Stdio::null())
                        .stderr(Stdio::null())
                        .spawn(),
                );
            }
        }
    }

    fn pairs(&self) -> PathBuf {
        self.context.settings().state_dir.join("hook-merges")
    }
}

/// Tries the merge of a pair when its pause is over, and leaves a text for both agents of each conflict.
///
/// # Errors
/// When the store or git cannot be used.
pub(super) fn attempt(note: &Path) -> Result<(), CliError> {
    let read = || cache_file::update(note, |pair: &mut Pair| pair.clone());
    std::thread::sleep(Duration::from_millis(read().tried.saturating_sub(now()).min(PAUSE)));
    // The next read would create the note and its directories again.
    if !note.exists() {
        // The repository is gone.
        return Ok(());
    }
    let Pair { roots, files, .. } = read();
    let settings = Settings::resolve(&Overrides::in_dir(&roots[0]), &Environment::process())?;
    let ids = [
        agentcoord::checkout(&roots[0], &settings.state_dir)?,
        agentcoord::checkout(&roots[1], &settings.state_dir)?,
    ];
    let context = Context::collecting(settings, Options::default());
    let (held, agents) = build_runtime()?.block_on(async {
        let store = context.store().await?;
        Ok::<_, CliError>((store.locks().list().await?, store.agents().list(false).await?))
    })?;
    let met: Vec<_> = held
        .iter()
        .filter(|(path, _)| files.contains(path.as_str()))
        .flat_map(|held| met(held, &ids))
        .collect();
    // The locks can have ended since the pair was noted.
    let mut files: Vec<RepoPath> = met.iter().map(|(path, _)| RepoPath::new(path.as_str())).collect();
    files.dedup();
    if files.is_empty() {
        return Ok(());
    }
    for conflict in trial_merge::find_conflicts([&roots[0], &roots[1]], &files)? {
        for (path, locks) in met
            .iter()
            .filter(|(path, _)| path.as_str().as_bytes() == conflict.path.as_bytes())
        {
            for (side, other) in [(0, locks[1]), (1, locks[0])] {
                let text = sentence(path, &conflict.lines[side], other, &agents);
                let key = format!("conflict {path} {}", other.name);
                memory::leave(
                    &context.settings().state_dir,
                    &locks[side].name,
                    &place(&ids[side], path),
                    &key,
                    &text,
                );
            }
        }
    }
    Ok(())
}

/// Returns a file once for each two agents that hold it in two checkouts, with their locks in the order of the checkouts.
fn met<'a>((path, state): &'a (LockPath, PathState), checkouts: &[Id; 2]) -> Vec<(&'a LockPath, [&'a Lock; 2])> {
    let [ours, theirs] = checkouts.each_ref().map(|id| {
        let is_there = |lock: &&Lock| lock.checkout.as_ref() == Some(id);
        state.holders.iter().filter(is_there).collect::<Vec<_>>()
    });
    let pairs = ours
        .iter()
        .flat_map(|one| theirs.iter().map(move |other| [*one, *other]));
    pairs
        .filter(|[one, other]| !is_in_owner_chain(other, &one.owner))
        .map(|locks| (path, locks))
        .collect()
}

/// Returns what an agent reads about a conflict with the holder of another lock.
fn sentence(path: &LockPath, lines: &[String], other: &Lock, agents: &[Agent]) -> String {
    let work = agents
        .iter()
        .find(|agent| agent.name == other.name)
        .and_then(|agent| agent.working_on.clone());
    let why = other
        .intent
        .clone()
        .or(work)
        .map(|why| format!(" ({})", excerpt(&why)))
        .unwrap_or_default();
    let lines = if lines.is_empty() {
        String::new()
    } else {
        format!(":{}", lines.join(","))
    };
    let name = &other.name;
    format!(
        "{path}{lines} conflicts with the change of {name}{why} in another checkout. Agree with {name} before the merge."
    )
}
