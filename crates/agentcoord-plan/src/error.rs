//! Why an import failed.

use std::io;

use tokio::task::JoinError;

use crate::invalid_entries::InvalidEntries;
use crate::warning::Guess;

/// The input is neither UTF-8 nor text with a byte order mark.
#[derive(Debug, thiserror::Error)]
#[error("not UTF-8 text (save it as UTF-8, or convert it with `iconv -f ENCODING -t UTF-8`)")]
pub struct EncodingError;

/// Why an import failed. In each variant, `file` is the name of the source.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum PlanError {
    #[error("could not read {file}: {cause}")]
    Unreadable { file: String, cause: io::Error },

    #[error("{file} is larger than {max_megabytes} MB; for larger imports, write one JSON object per line")]
    TooLarge { file: String, max_megabytes: u64 },

    #[error("{file} is {EncodingError}; nothing was written")]
    NotText { file: String },

    #[error("{file} is {format}; nothing was written")]
    UnsupportedFormat { file: String, format: &'static str },

    #[error("{file}: not valid JSON: {cause}; nothing was written")]
    InvalidJson { file: String, cause: serde_json::Error },

    #[error("{file} has no checkboxes, and {guess} would make {count} tasks; nothing was written")]
    TooManyGuessedItems { file: String, guess: Guess, count: usize },

    #[error("{file} has lists that are nested more than {max_depth} levels deep; nothing was written")]
    TooDeep { file: String, max_depth: usize },

    #[error("{file}: {reason}; nothing was written")]
    InvalidTrackerEntry { file: String, reason: String },

    /// `json_path` leads to the issue or its field, as in `[3].title`.
    #[error("{file}: {json_path}: {cause}; nothing was written")]
    MalformedIssue {
        file: String,
        json_path: String,
        cause: serde_json::Error,
    },

    #[error("{file}: `{}` depend on each other; nothing was written", titles.join("` and `"))]
    DependencyCycle { file: String, titles: Vec<String> },

    #[error("{file}: `{title}` has the same ID as the earlier task `{task_title}` ({task_id}); nothing was written")]
    TakenId {
        file: String,
        title: String,
        task_id: String,
        task_title: String,
    },

    /// `reasons` only covers the first few of the `count` items.
    #[error("{file}: {count} of its tasks cannot be created; nothing was written")]
    InvalidItems {
        file: String,
        count: usize,
        reasons: Vec<String>,
    },

    #[error("{file}: {entries}; nothing was written")]
    InvalidEntries { file: String, entries: InvalidEntries },

    /// A line that passed validation was invalid when it was read again for a preview.
    #[error("{reason}")]
    ChangedDuringPreview { reason: String },

    /// A line that passed validation was invalid when it was read again to be written.
    #[error("{file} changed during the import: line {line}: {reason}")]
    ChangedDuringImport { file: String, line: usize, reason: String },

    /// The backend refused a batch of lines or never replied, after `created` tasks had been created.
    #[error("lines {first_line} to {last_line} were not written")]
    BatchFailed {
        first_line: usize,
        last_line: usize,
        created: usize,
        source: Box<agentcoord::Error>,
    },

    #[error("could not write a batch of tasks: {0}")]
    BatchAborted(JoinError),

    #[error(transparent)]
    Backend(#[from] agentcoord::Error),
}
