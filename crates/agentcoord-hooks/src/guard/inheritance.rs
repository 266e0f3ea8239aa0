//! Passes a finished subagent's locks on changed files to its main agent, whose work they now are.

use std::path::{Path, PathBuf};

use agentcoord::core::lock::{Lock, LockPath};

use super::committed::CommittedLocks;
use super::locking::Locker;
use crate::context::error::Result;
use crate::state::editors::EditorsFile;

/// Files, with the root of their checkout.
type Files = Vec<(PathBuf, Vec<LockPath>)>;

/// Lists the uncommitted files among a subagent's `locks`.
pub(crate) fn list_changed_files(subagent: &Locker<'_>, locks: &[Lock]) -> Result<Files> {
    let committed = CommittedLocks::new(&subagent.agent.connection, subagent.checkouts.state_dir);
    let mut files = Vec::new();

    for (checkout, root) in subagent.checkouts.roots_by_id()? {
        let here = locks.iter().filter(|lock| lock.checkout.as_ref() == Some(&checkout));
        // Each edit takes a lock of its own. Treating them as one lets git look at all the files together.
        if let Some(mut all) = here.clone().min_by_key(|lock| lock.number).cloned() {
            all.record.paths = here.flat_map(|lock| lock.paths.clone()).collect();
            files.push((root, committed.list_uncommitted(&all)));
        }
    }
    Ok(files)
}

/// Has `parent` lock those that it doesn't hold yet.
pub(crate) async fn inherit_locks(parent: &Locker<'_>, files: Files) -> Result<()> {
    let Locker { agent, checkouts, .. } = parent;
    let held = agent.held_locks(&agent.store().await?).await?;

    for (root, mut changed) in files {
        let checkout = checkouts.id(&root)?;
        let is_here = |lock: &&Lock| lock.checkout.as_ref() == Some(&checkout);
        changed.retain(|path| !held.iter().filter(is_here).any(|lock| lock.paths.contains(path)));

        parent.lock_after_change(&root, &changed).await?;
        for path in &changed {
            EditorsFile::new(checkouts.state_dir, path).update(|editors| {
                for editor in editors {
                    editor.is_inherited |= editor.name == agent.name && editor.checkout == checkout;
                }
            });
        }
    }
    Ok(())
}

/// Returns whether a lock's holder has only taken this file over from a subagent.
pub(super) fn is_inherited(state_dir: &Path, lock: &Lock, path: &LockPath) -> bool {
    let editors = EditorsFile::new(state_dir, path).read();
    editors.iter().any(|editor| editor.is_inherited && editor.holds(lock))
}
