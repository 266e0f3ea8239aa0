//! Small JSON files that commands on one machine use to remember things between runs.
//!
//! These are caches: a file that can't be read counts as empty, and a failed write is only logged. Don't keep anything
//! here that correctness depends on.

use std::path::Path;

use agentcoord_fs::notes::Note;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads a cache file. `T` can be a subset of the stored fields.
#[must_use]
pub fn read<T: Default + DeserializeOwned>(path: &Path) -> T {
    let text = Note::open(path).and_then(|mut file| file.read()).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Reads a cache file, applies `change`, and writes it back if it differs. Other processes wait in the meantime, so
/// `change` has to be quick.
pub fn update<T, R>(path: &Path, change: impl FnOnce(&mut T) -> R) -> R
where
    T: Default + Serialize + DeserializeOwned,
{
    let Ok(mut file) = Note::open(path).inspect_err(|error| log_failure(path, error)) else {
        return change(&mut T::default());
    };

    let old_text = file.read().unwrap_or_default();
    let mut value = serde_json::from_str(&old_text).unwrap_or_default();
    let result = change(&mut value);

    if let Ok(new_text) = serde_json::to_string(&value)
        && new_text != old_text
        && let Err(error) = file.write(&new_text)
    {
        log_failure(path, &error);
    }
    result
}

fn log_failure(path: &Path, error: &agentcoord_core::Error) {
    tracing::debug!(path = %path.display(), %error, "could not update a cache file");
}
