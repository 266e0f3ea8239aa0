//! Keeps files protected when a change of settings moves a checkout to another workspace, and leaves its locks behind.
//!
//! Each agent locks its files again at its next tool call. Until then, its state file says what it holds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::LockPath;
use agentcoord::monitoring::outcome::Refusal;
use agentcoord_git::{find_root, git_dir_of, raw_path};
use agentcoord_shell::Extent;
use agentcoord_util::escape::mention;
use serde::{Deserialize, Serialize};

use super::locking::Locker;
use super::objection::Objection;
use super::renewal::{LOCK_TTL, LOCK_TTL_MS};
use crate::context::error::Result;
use crate::event::targets::CheckoutChanges;
use crate::state::conversation::{ConversationState, StateFile};
use crate::state::file_times::file_clock_now;

/// The workspace in which a checkout's files were last locked.
#[derive(Default, Serialize, Deserialize)]
struct LastWorkspace {
    #[serde(with = "raw_path")]
    state_dir: PathBuf,
    namespace: Option<String>,
    /// The conversations whose locks are still in an earlier one.
    left_behind: BTreeSet<Holder>,
}

/// A conversation, as the path of its state file.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Holder(#[serde(with = "raw_path")] PathBuf);

impl Holder {
    /// Maps each file that it holds in a checkout to its agent's name.
    fn list_files(&self, checkout: &Id) -> BTreeMap<LockPath, String> {
        let state: ConversationState = CacheFile::new(&self.0).read_existing().unwrap_or_default();
        let expired_before = file_clock_now().saturating_sub(LOCK_TTL_MS);

        let held = state
            .files
            .into_iter()
            .filter(|(_, record)| record.held_at > expired_before);
        held.filter_map(|(file, record)| {
            let (_, path) = file.split().filter(|(id, _)| *id == checkout.as_str())?;
            let path = LockPath::parse(path).ok().filter(|path| !path.is_subtree())?;
            Some((path, record.agent_name))
        })
        .collect()
    }

    fn is_same_conversation(&self, state: &StateFile) -> bool {
        self.0.file_name() == state.path().file_name()
    }
}

/// Takes the agent's locks along if the workspace has changed. Returns an objection if the tool would change a file whose
/// holder hasn't done that yet.
pub(crate) async fn follow_workspace(locker: &Locker<'_>) -> Result<Option<Objection>> {
    let checkouts = locker.checkouts;
    let roots = checkouts.changed.keys().map(PathBuf::as_path);
    let mut objection = None;

    for root in roots.chain([checkouts.own_root]).collect::<BTreeSet<_>>() {
        let file = locate_record(root, checkouts.state_dir);
        let holders = file.update(|last| last.move_to(checkouts.state_dir, locker.agent.connection.namespace()));

        for holder in holders {
            let files = holder.list_files(&checkouts.id(root)?);
            let is_own = holder.is_same_conversation(locker.state);

            // A subagent would take the files of the other subagents too.
            if files.is_empty() || (is_own && !locker.agent.is_subagent) {
                locker
                    .lock_after_change(root, &Vec::from_iter(files.into_keys()))
                    .await?;
                file.update(|last| last.left_behind.remove(&holder));
            } else if !is_own && let Some(changes) = checkouts.changed.get(root) {
                objection = objection.or_else(|| object_to_changes(changes, &files));
            }
        }
    }
    Ok(objection)
}

impl LastWorkspace {
    /// Records the current workspace, and returns the conversations that have been left behind.
    fn move_to(&mut self, state_dir: &Path, namespace: &str) -> BTreeSet<Holder> {
        let old_namespace = self.namespace.replace(namespace.to_owned());
        let old_state_dir = std::mem::replace(&mut self.state_dir, state_dir.to_owned());

        if old_namespace.is_some_and(|old| old != namespace || old_state_dir != state_dir) {
            let active = StateFile::list_active(&old_state_dir, LOCK_TTL);
            self.left_behind
                .extend(active.map(|state| Holder(state.path().to_owned())));
        }
        self.left_behind.clone()
    }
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

fn object_to_changes(changes: &CheckoutChanges, files: &BTreeMap<LockPath, String>) -> Option<Objection> {
    let mut commands = changes.tree_wide_commands.iter();
    let affects_all = commands.any(|command| command.extent != Extent::NewBranch);
    let is_affected = |file: &LockPath| affects_all || changes.paths.iter().any(|path| path.overlaps(file));
    let (path, holder) = files.iter().find(|(file, _)| is_affected(file))?;

    Some(Objection {
        problem: format!(
            "This would affect {}, which {} locked before the settings selected another workspace.",
            mention(path),
            mention(holder)
        ),
        advice: "Work on something else for now. The lock expires once that agent has been idle for 10 minutes."
            .to_owned(),
        cause: Refusal {
            paths: vec![path.to_string()],
            holder: holder.clone(),
            lock: None,
            command: None,
        },
    })
}
