//! What commands of one host remember from one call to the next, as JSON in a note. Nothing depends on it: a note that cannot be
//! read or written is as good as an empty one.

use std::path::Path;

use agentcoord::notes::Note;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads a note, or those of its fields that `K` has.
pub(crate) fn read<K: Default + DeserializeOwned>(path: &Path) -> K {
    serde_json::from_str(&Note::open(path).and_then(|mut note| note.read()).unwrap_or_default()).unwrap_or_default()
}

/// Reads a note, changes it, and writes it if it is different then. Other processes wait meanwhile, so `change` must be short.
pub(crate) fn change<K: Default + Serialize + DeserializeOwned, T>(path: &Path, change: impl FnOnce(&mut K) -> T) -> T {
    let Ok(mut note) = Note::open(path) else {
        return change(&mut K::default());
    };
    let text = note.read().unwrap_or_default();
    let mut known = serde_json::from_str(&text).unwrap_or_default();
    let answer = change(&mut known);
    if let Ok(changed) = serde_json::to_string(&known)
        && changed != text
    {
        drop(note.write(&changed));
    }
    answer
}
