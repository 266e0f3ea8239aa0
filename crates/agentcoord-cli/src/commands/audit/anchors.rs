//! Reads and writes anchors in files and git notes. Both hold one anchor per line, and may contain other lines too.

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
/// `INVALID` if the file can't be written.
pub(super) fn append(file: &Path, line: &str) -> Result<String, CliError> {
    // An anchor is only recognized at the start of a line. Don't read a pipe or a device, because that could block.
    let is_open =
        file.is_file() && std::fs::read(file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n'));
    let written = OpenOptions::new()
        .append(true)
        .create(true)
        .open(file)
        .and_then(|mut out| {
            out.write_all(format!("{}{line}\n", if is_open { "\n" } else { "" }).as_bytes())?;
            // An anchor reveals which entries a power failure destroyed, so it has to survive one itself.
            out.sync_all()
        });
    written.map_err(|e| CliError::invalid(format!("could not write {}: {e}", file.display())))?;
    Ok(file.display().to_string())
}

/// Appends an anchor to the current commit's note, and describes where it was stored.
///
/// # Errors
/// `GIT` if there's no repository or no commit.
pub(super) fn note(root: &Path, line: &str) -> Result<String, CliError> {
    let commit = Git::at(root).append_note(NOTES, line)?;
    Ok(format!("{NOTES} on {commit}"))
}

/// Reads a namespace's anchors from a file.
///
/// # Errors
/// `INVALID` if the file can't be read, or has no anchor for this namespace.
pub(super) fn of_file(file: &Path, namespace: &str) -> Result<Vec<Witness>, CliError> {
    let name = file.display();
    let text = std::fs::read_to_string(file)
        .map_err(|e| CliError::invalid(format!("could not read the anchors in {name}: {e}")))?;
    let found = of_text(&text, namespace, &name.to_string())?;
    if found.is_empty() {
        return Err(CliError::invalid(format!(
            "{name} contains no anchor for namespace {namespace}"
        )));
    }
    Ok(found)
}

/// Reads a namespace's anchors from the repository's git notes. Outside a repository, there are none.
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
        // A malformed anchor is an error, because skipping it could hide tampering.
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
