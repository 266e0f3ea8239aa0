//! Git notes: text that's attached to a commit without changing it.

use std::fmt;

use crate::command::Git;
use crate::error::{GitError, Result};
use crate::id::{CommitId, ObjectId};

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
            .command([
                "notes",
                &format!("--ref={notes}"),
                "append",
                "-m",
                text,
                commit.as_str(),
            ])
            .run()?;
        Ok(commit)
    }

    /// Reads the notes on all commits.
    ///
    /// This only uses plumbing, so neither git's settings nor attributes affect the result.
    pub fn read_notes(&self, notes: NotesRef) -> Result<Vec<String>> {
        // `git replace` could otherwise substitute other text for a note.
        let git = self.with_env("GIT_NO_REPLACE_OBJECTS", "1");

        let tip = git.command(["rev-parse", "--verify", "--quiet", &notes.to_string()]);
        let Some(tip) = tip.run_optional()? else {
            // `rev-parse` treats a damaged ref like a missing one, whereas this fails for it.
            git.command(["symbolic-ref", "--quiet", &notes.to_string()])
                .run_optional()?;
            return Ok(Vec::new());
        };

        let entries = git.list_tree(ObjectId::parse(tip)?)?;
        let ids: String = entries.iter().map(|entry| format!("{}\n", entry.id)).collect();
        let output = git.command(["cat-file", "--batch=%(objectsize)"]).stdin(ids).run()?;

        let mut rest = output.as_slice();
        entries
            .iter()
            .map(|_| take_blob(&mut rest).ok_or_else(|| GitError::unexpected(rest)))
            .collect()
    }
}

/// Takes one blob off the front of `cat-file`'s output: a line with its size, then its content and a newline.
fn take_blob(output: &mut &[u8]) -> Option<String> {
    let (header, rest) = output.split_at(output.iter().position(|byte| *byte == b'\n')? + 1);
    let size = str::from_utf8(header).ok()?.trim_end().parse().ok()?;
    let (content, rest) = rest.split_at_checked(size)?;

    *output = rest.strip_prefix(b"\n")?;
    Some(String::from_utf8_lossy(content).into_owned())
}
