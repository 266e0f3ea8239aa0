//! Deletes copies at a person's request, and keeps them from being made again.

use agentcoord_git::RepoPath;

use crate::change::Change;
use crate::error::Result;
use crate::inventory::{Inventory, Withheld};
use crate::limits::{MAX_HISTORY_BYTES, PATIENT_TIMEOUT};
use crate::prune::prune;
use crate::snapshots::Snapshots;
use crate::store::{CALLS, CHECKOUTS, IGNORED, LOSSES, OBJECTS, STASH, STOPPED, VERSIONS, remove};
use crate::working_file::{self, Stamp};

impl Snapshots {
    /// Deletes every copy of a file or directory, in all checkouts. Returns whether that has freed any content.
    pub fn delete(&self, path: &RepoPath) -> Result<bool> {
        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let objects = store.list(OBJECTS)?.len();

        // Pruning removes the changes that are left without files.
        for mut change in self.list_changes()? {
            change.files.retain(|file| !file.path.starts_with(path));
            store.write_change(&change)?;
        }
        for mut inventory in store.read_all::<Inventory>(CHECKOUTS)? {
            let (_, dir) = inventory.place.parent.clone().unwrap_or_default();
            let full_name = |file: &RepoPath| dir.join(file.as_bytes());

            for entry in inventory
                .entries
                .extract_if(.., |entry| full_name(&entry.path).starts_with(path))
            {
                // A file that can't be inspected can't be copied either.
                if let Ok(Some(found)) = working_file::inspect(&inventory.place.root, &entry.path) {
                    let stamp = (full_name(&entry.path) != *path).then(|| Stamp::new(&found));
                    inventory.withheld.push(Withheld {
                        path: entry.path,
                        stamp,
                    });
                }
            }
            store.write_inventory(&inventory)?;
        }

        // Git still has the stash, so that can be copied again.
        remove(&store.dir.join(STASH))?;
        prune(&store, MAX_HISTORY_BYTES)?;
        Ok(store.list(OBJECTS)?.len() < objects)
    }

    /// Deletes everything but the outstanding losses that calls have caused, and returns those. Nothing more is saved
    /// until a hook runs.
    pub fn stop(&self) -> Result<Vec<Change>> {
        // A call that never reported back may have erased something, of which the inventory has the only copy.
        if !self.store.list(CALLS)?.is_empty() {
            self.refresh()?;
        }
        let store = self.store.lock(PATIENT_TIMEOUT)?;
        store.write(&store.dir.join(STOPPED), b"")?;

        let mut kept = self.list_losses()?;
        kept.retain(|loss| !loss.running.is_empty());
        for loss in &kept {
            store.write_change(loss)?;
        }

        for folder in [CALLS, CHECKOUTS, IGNORED, LOSSES, VERSIONS] {
            for path in store.list(folder)? {
                if kept.iter().all(|loss| store.change_path(loss) != path) {
                    remove(&path)?;
                }
            }
        }
        remove(&store.dir.join(STASH))?;
        prune(&store, MAX_HISTORY_BYTES)?;
        Ok(kept)
    }
}
