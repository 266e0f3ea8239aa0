//! What a snapshot has left out.

use std::fmt;
use std::path::PathBuf;

use agentcoord_git::RepoPath;
use agentcoord_util::escape::mention;
use agentcoord_util::text::summarize;

use crate::limits::{MAX_CHECKOUT_BYTES, MAX_CHECKOUT_FILES, MAX_FILE_BYTES};

const MAX_LISTED_FILES: usize = 5;

/// Uncommitted files that haven't been saved. It's displayed as a clause.
#[derive(Clone, Debug)]
pub struct Gap {
    /// The root of their checkout.
    pub root: PathBuf,
    /// Why they haven't been saved.
    pub reason: GapReason,
    /// The files, if they're known.
    pub files: Vec<RepoPath>,
    /// Whether this is the first time that a hook has come across it.
    pub is_news: bool,
    /// Whether the files are a person's work, which the call is about to destroy.
    pub is_doomed: bool,
}

/// Why files haven't been saved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GapReason {
    /// Each is over the limit.
    TooLarge,
    /// The checkout is over its limits.
    TooMany,
    /// Each is another repository inside the checkout.
    Repository,
    /// The hook has run out of time. The next one continues.
    OutOfTime,
    /// They couldn't be read or stored, because of this error.
    Failed(String),
    /// `git status` takes too long.
    Slow,
    /// Git has failed with this error to say which files should be saved.
    Unlisted(String),
    /// The files have been saved, but git has failed with this error to say whether they were committed.
    Uncompared(String),
}

impl Gap {
    /// Returns the key under which to remember that it has been reported, unless it only matters once it's doomed.
    pub(crate) fn topic(&self) -> Option<&'static str> {
        Some(match self.reason {
            GapReason::TooLarge | GapReason::Repository => return None,
            GapReason::TooMany => "many",
            GapReason::OutOfTime => "time",
            GapReason::Failed(_) => "failed",
            GapReason::Slow => "slow",
            GapReason::Unlisted(_) => "unlisted",
            GapReason::Uncompared(_) => "uncompared",
        })
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let files = summarize(self.files.iter().map(mention), MAX_LISTED_FILES);

        match &self.reason {
            GapReason::TooLarge => write!(f, "files over {} MiB aren't saved: {files}", MAX_FILE_BYTES >> 20),
            GapReason::TooMany => write!(
                f,
                "only {MAX_CHECKOUT_FILES} uncommitted files or {} MiB are saved, which leaves out {files}",
                MAX_CHECKOUT_BYTES >> 20
            ),
            GapReason::Repository => write!(
                f,
                "deleting a nested repository can't be undone, because its snapshots are inside it: {files}"
            ),
            GapReason::OutOfTime => write!(f, "there hasn't been time to save {files} yet"),
            GapReason::Failed(error) => write!(f, "{files} couldn't be saved ({error})"),
            GapReason::Slow => f.write_str(
                "`git status` is too slow here, so only the files that a command names or discards are saved",
            ),
            GapReason::Unlisted(error) => write!(f, "git has failed, so some files aren't saved ({error})"),
            GapReason::Uncompared(error) => write!(f, "git has failed, so losses may go unreported ({error})"),
        }
    }
}
