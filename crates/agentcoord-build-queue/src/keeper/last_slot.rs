//! Remembers which slot each checkout had last, so that a development server keeps its port across restarts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use agentcoord::backend::state_file::CacheFile;

use crate::queue::BuildQueue;

/// Slot numbers by checkout and name.
type LastSlots = BTreeMap<PathBuf, BTreeMap<String, usize>>;

const MAX_REMEMBERED_CHECKOUTS: usize = 500;

impl BuildQueue<'_> {
    /// Returns the number of the slot called `name` that this checkout had last.
    pub(super) fn last_slot(self, name: &str) -> Option<usize> {
        let slots = self.last_slots_file().read();
        slots.get(&self.settings.root)?.get(name).copied()
    }

    pub(super) fn remember_slot(self, name: &str, number: usize) {
        self.last_slots_file().update(|slots| {
            // Worktrees come and go. Forgetting all of them only costs some servers their port, once.
            if slots.len() > MAX_REMEMBERED_CHECKOUTS {
                slots.clear();
            }

            let by_name = slots.entry(self.settings.root.clone()).or_default();
            by_name.insert(name.to_owned(), number);
        });
    }

    fn last_slots_file(self) -> CacheFile<LastSlots> {
        CacheFile::new(self.settings.machine_dir().join("last-slots"))
    }
}
