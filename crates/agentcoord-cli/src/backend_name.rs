//! Backend names. People type `sqlite` for the backend that stored data and JSON output call `files`.

use agentcoord::backend::BackendChoice;

/// Whether a word names the SQLite backend, in either spelling.
pub(crate) fn is_sqlite(word: &str) -> bool {
    BackendChoice::from_name(word) == Some(BackendChoice::Files)
}

/// Translates a backend's stored name into the one that people type.
pub(crate) fn display_name(word: &str) -> &str {
    if is_sqlite(word) { "sqlite" } else { word }
}
