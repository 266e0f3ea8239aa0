//! Passes a finished subagent's locks on changed files to its main agent, whose work they now are.

use std::path::Path;

use agentcoord::core::lock::{Lock, LockPath};

use super::committed::CommittedLocks;
use super::locking::Locker;
use crate::context::error::Result;
use crate::state::editors::EditorsFile;

/// Has `parent` lock the uncommitted files among a subagent's `locks`.
pub(crate) async fn inherit_locks(parent: &Locker<'_>, locks: &[Lock]) -> Result<()> {
    let Locker { agent, checkouts, .. } = parent;
    let committed = CommittedLocks::new(&agent.connection, checkouts.state_dir);
    let held = agent.held_locks(&agent.store().await?).await?;

    for (checkout, root) in checkouts.roots_by_id()? {
        let is_here = |lock: &&Lock| lock.checkout.as_ref() == Some(&checkout);
        // Each edit takes a lock of its own. Treating them as one lets git look at all the files together.
        let Some(oldest) = locks.iter().filter(is_here).min_by_key(|lock| lock.number) else {
            continue;
        };
        let mut all = oldest.clone();
        let paths = locks.iter().filter(is_here).flat_map(|lock| lock.paths.clone());
        let is_held = |path: &LockPath| held.iter().filter(is_here).any(|lock| lock.paths.contains(path));
        all.record.paths = paths.filter(|path| !is_held(path)).collect();

        let changed = committed.list_uncommitted(&all);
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
