//! Git notes: text that's attached to a commit without changing it.

use std::fmt;

use crate::command::Git;
use crate::error::Result;
use crate::id::CommitId;

/// A collection of notes. It's displayed as the full name of its ref.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotesRef(&'static str);

impl NotesRef {
    /// The notes in `refs/notes/<name>`.
    pub const fn named(name: &'static str) -> Self {
        Self(name)
    }
}

impl fmt::Display for NotesRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "refs/notes/{}", self.0)
    }
}

impl Git {
    /// Appends text to the note on the current commit, and returns that commit.
    pub fn append_note(&self, notes: NotesRef, text: &str) -> Result<CommitId> {
        let commit = self.resolve_head()?;

        // Notes are stored as commits, which need an author even if the user hasn't configured one.
        self.with_config(&["user.name=agentcoord", "user.email=agentcoord@localhost"])
            .command(["notes", &format!("--ref={notes}"), "append", "-m", text, "HEAD"])
            .run()?;
        Ok(commit)
    }

    /// Returns the lines, from the notes on all commits, whose first word is `word`. It fails if there are none.
    ///
    /// `word` must not contain characters that are special in a regular expression.
    pub fn find_note_lines(&self, notes: NotesRef, word: &str) -> Result<String> {
        let lines = self
            .command(["grep", "-h", &format!("^{word} "), &notes.to_string()])
            .run()?;
        Ok(String::from_utf8_lossy(&lines).into_owned())
    }
}
