//! Keeps files protected when a change of settings moves a checkout to another workspace, and leaves its locks behind.
//!
//! The first hook to notice marks every conversation's files. Each agent locks its own again at its next tool call, or at
//! the end of its turn. Until then, they're refused to the others.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::monitoring::outcome::Refusal;
use agentcoord::settings::{Origin, keys};
use agentcoord_git::{find_root, git_dir_of, raw_path};
use agentcoord_shell::RepoCommand;
use agentcoord_util::escape::mention;
use serde::{Deserialize, Serialize};

use super::held_files::{HeldFile, list_held_files};
use super::locking::Locker;
use super::objection::Objection;
use super::renewal::{LOCK_TTL, LOCK_TTL_MS};
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::conversation::StateFile;
use crate::state::file_times::file_clock_now;

/// What tells one workspace from another.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Location {
    #[serde(with = "raw_path")]
    state_dir: PathBuf,
    namespace: String,
    /// A digest of the Redis URL, which can contain a password. One from the environment is left out, because agents may
    /// reach the same server by different routes.
    server: Option<String>,
}

/// The workspace in which a checkout's files were last locked.
#[derive(Default, Serialize, Deserialize)]
struct LastWorkspace {
    location: Option<Location>,
    /// When that last changed, or 0.
    moved_at: u64,
}

/// Takes the agent's locks along if the workspace has changed. Returns an objection if the tool would change or commit a
/// file whose holder hasn't done that yet.
pub(crate) async fn follow_workspace(locker: &Locker<'_>, commits: &[RepoCommand]) -> Result<Option<Objection>> {
    let Locker { agent, checkouts, .. } = locker;
    let roots = checkouts.changed.keys().map(PathBuf::as_path);
    let mut objection = None;

    for root in roots.chain([checkouts.own_root]).collect::<BTreeSet<_>>() {
        if !has_moved_recently(locker, root)? {
            continue;
        }
        let (own, others): (Vec<_>, Vec<_>) = list_held_files(checkouts.state_dir, locker.state, &checkouts.id(root)?)
            .into_iter()
            .filter(|file| file.record.is_left_behind)
            .partition(|file| is_held_by(agent, file));

        let own_paths = Vec::from_iter(own.into_iter().map(|file| file.path));
        locker.lock_after_change(root, &own_paths).await?;

        // Git's pre-commit hook only knows about the current workspace's locks.
        let is_committed = root == checkouts.own_root && commits.iter().any(RepoCommand::is_git_commit);
        let changes = checkouts.changed.get(root);
        let is_endangered = |file: &HeldFile| {
            // A subagent may change the files of its main agent.
            let is_parents = file.is_in_own_conversation && !file.record.is_by_subagent;
            !is_parents && (is_committed || changes.is_some_and(|changes| changes.may_affect(root, &file.path)))
        };
        let endangered = others.into_iter().find(is_endangered);
        objection = objection.or_else(|| endangered.map(|file| object_to_change(file, is_committed)));
    }
    Ok(objection)
}

/// A main agent may have been given another name in the new workspace.
fn is_held_by(agent: &Agent, file: &HeldFile) -> bool {
    let is_main_agents = !agent.is_subagent && !file.record.is_by_subagent;
    file.is_in_own_conversation && (is_main_agents || file.record.agent_name == agent.name)
}

/// Records the checkout's current workspace, and returns whether locks in an earlier one could still be valid.
fn has_moved_recently(locker: &Locker<'_>, root: &Path) -> Result<bool> {
    let checkouts = locker.checkouts;
    let url = checkouts.settings.setting(keys::REDIS_URL);
    let url = url.filter(|url| matches!(url.origin, Origin::Repository(_) | Origin::User(_)));
    let current = Location {
        state_dir: checkouts.state_dir.to_owned(),
        namespace: locker.agent.connection.namespace().to_owned(),
        server: url.and_then(|url| url.value.as_ref()).map(|url| sha256(url.as_bytes())),
    };

    locate_record(root, checkouts.state_dir).update(|last| {
        if let Some(old) = last.location.as_ref().filter(|old| **old != current) {
            mark_left_behind(&old.state_dir, &current.state_dir, &checkouts.id(root)?);
            last.moved_at = file_clock_now();
        }
        last.location = Some(current);
        Ok(file_clock_now() < last.moved_at + LOCK_TTL_MS)
    })
}

/// The record is kept in the checkout's git directory if it has one, because the state directory can change too.
fn locate_record(root: &Path, state_dir: &Path) -> CacheFile<LastWorkspace> {
    let directory = if find_root(root) == Some(root) {
        git_dir_of(root).join("agentcoord")
    } else {
        state_dir.to_owned()
    };
    CacheFile::new(directory.join("hook-workspace"))
}

/// Marks the records of a checkout's files, and moves them to the new state directory, which may be the same one.
fn mark_left_behind(old_state_dir: &Path, new_state_dir: &Path, checkout: &Id) {
    for old in StateFile::list_active(old_state_dir, LOCK_TTL) {
        let mut records: Vec<_> = old.update(|state| {
            state
                .files
                .extract_if(.., |file, _| file.path_in(checkout).is_some())
                .collect()
        });
        for (_, record) in &mut records {
            record.is_left_behind = true;
        }
        StateFile::named(new_state_dir, &old.name()).update(|state| state.files.extend(records));
    }
}

fn object_to_change(HeldFile { path, record, .. }: HeldFile, is_committed: bool) -> Objection {
    let advice = if is_committed {
        "Commit only your own changes instead: agentcoord commit -m MESSAGE"
    } else {
        "Work on something else for now."
    };
    Objection {
        problem: format!(
            "This could affect {}, which {} locked before the settings selected another workspace.",
            mention(&path),
            mention(&record.agent_name)
        ),
        advice: advice.to_owned(),
        cause: Refusal {
            paths: vec![path.to_string()],
            holder: record.agent_name,
            lock: None,
            command: None,
        },
    }
}
