//! The slots that checkouts had last. A development server then keeps its port.

use std::collections::BTreeMap;
use std::path::PathBuf;

use agentcoord::cache_file;
use agentcoord::settings::Settings;

/// The slots by checkout and name.
type Known = BTreeMap<PathBuf, BTreeMap<String, usize>>;

/// Most checkouts that are remembered.
const REMEMBERED: usize = 500;

/// Returns the slot of a name that this checkout had last.
pub(super) fn of(settings: &Settings, name: &str) -> Option<usize> {
    cache_file::update(&note(settings), |known: &mut Known| {
        known.get(&settings.root)?.get(name).copied()
    })
}

pub(super) fn keep(settings: &Settings, name: &str, slot: usize) {
    cache_file::update(&note(settings), |known: &mut Known| {
        // Worktrees come and go. To forget all of them costs some servers their port, once.
        if known.len() > REMEMBERED {
            known.clear();
        }
        known
            .entry(settings.root.clone())
            .or_default()
            .insert(name.to_owned(), slot);
    });
}

fn note(settings: &Settings) -> PathBuf {
    settings.machine_dir().join("last-slots")
}
