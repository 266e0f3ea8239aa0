//! The places of anchors: files and git notes. Both are text with one anchor a line, and may contain other lines.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use agentcoord::Workspace;
use agentcoord::audit::{Anchor, MARK};
use agentcoord::core::audit::verify::Witness;
use agentcoord_git::{Git, GitError, NotesRef};

use crate::context::Context;
use crate::error::CliError;

/// The git notes that hold anchors.
pub(super) const NOTES: NotesRef = NotesRef::named("agentcoord-audit");

/// Appends an anchor to a file, and returns the file's name.
///
/// # Errors
/// `INVALID` when the file cannot be written.
pub(super) fn append(file: &Path, line: &str) -> Result<String, CliError> {
    // An anchor counts only at the beginning of a line. A pipe or a device is not read: that could block.
    let is_open =
        file.is_file() && std::fs::read(file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n'));
    let written = OpenOptions::new()
        .append(true)
        .create(true)
        .open(file)
        .and_then(|mut out| {
            out.write_all(format!("{}{line}\n", if is_open { "\n" } else { "" }).as_bytes())?;
            // An anchor shows what a power cut has taken from the log, so it must outlast the power cut itself.
            out.sync_all()
        });
    written.map_err(|e| CliError::invalid(format!("{} cannot be written: {e}", file.display())))?;
    Ok(file.display().to_string())
}

/// Appends an anchor to the note of the current commit, and returns its place.
///
/// # Errors
/// `GIT` where there is no repository or no commit.
pub(super) fn note(root: &Path, line: &str) -> Result<String, CliError> {
    let commit = Git::at(root).append_note(NOTES, line)?;
    Ok(format!("{NOTES} on {commit}"))
}

/// Returns the anchors of a namespace in a file.
///
/// # Errors
/// `INVALID` when the file cannot be read, or holds no anchor of this namespace.
pub(super) fn of_file(file: &Path, namespace: &str) -> Result<Vec<Witness>, CliError> {
    let name = file.display();
    let text = std::fs::read_to_string(file)
        .map_err(|e| CliError::invalid(format!("the anchors in {name} cannot be read: {e}")))?;
    let found = of_text(&text, namespace, &name.to_string())?;
    if found.is_empty() {
        return Err(CliError::invalid(format!(
            "{name} contains no anchor of namespace {namespace}"
        )));
    }
    Ok(found)
}

/// Returns the anchors of a namespace in the repository's notes; none without a repository.
///
/// # Errors
/// `GIT` if the notes can't be read, since they may prove that the log was changed; `INVALID` for a damaged anchor.
pub(super) fn of_notes(context: &Context, namespace: &str) -> Result<Vec<Witness>, CliError> {
    let settings = context.settings();
    let workspace = Workspace::discover(&settings.root, Some(&settings.state_dir))?;
    if workspace.git_dir.is_none() {
        return Ok(Vec::new());
    }

    match Git::at(&settings.root).read_notes(NOTES) {
        Ok(notes) => of_text(&notes.join("\n"), namespace, "the git notes"),
        Err(GitError::NotInstalled { .. }) => {
            context.note("git isn't installed, so any anchors in git notes weren't checked");
            Ok(Vec::new())
        }
        Err(error) => Err(error.into()),
    }
}

fn of_text(text: &str, namespace: &str, kept: &str) -> Result<Vec<Witness>, CliError> {
    let mut found = Vec::new();
    for line in text.lines().filter(|line| line.starts_with(MARK)) {
        // A broken anchor is an error. If it were skipped, a damaged line would hide a changed log.
        let anchor: Anchor = line.parse()?;
        if anchor.namespace == namespace {
            found.push(Witness {
                head: anchor.head,
                kept: format!("{kept} ({})", anchor.time),
            });
        }
    }
    Ok(found)
}
