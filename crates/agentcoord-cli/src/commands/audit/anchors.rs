//! Reads and writes anchors in files and git notes. Both hold one anchor per line, and may contain other lines too.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use agentcoord::audit::{Anchor, MARK};
use agentcoord::core::audit::verify::Witness;
use agentcoord::internal::Workspace;
use agentcoord_git::{Git, GitError, NotesRef};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// The git notes that hold anchors.
pub(super) const NOTES_REF: NotesRef = NotesRef::named("agentcoord-audit");

/// Appends an anchor to a file, and returns the file's name.
///
/// # Errors
/// `INVALID` if the file can't be written.
pub(super) fn append_to_file(file: &Path, line: &str) -> Result<String, CliError> {
    // An anchor is only recognized at the start of a line. Don't read a pipe or a device, because that could block.
    let lacks_final_newline =
        file.is_file() && std::fs::read(file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n'));
    let separator = if lacks_final_newline { "\n" } else { "" };

    let write = || {
        let mut out = OpenOptions::new().append(true).create(true).open(file)?;
        out.write_all(format!("{separator}{line}\n").as_bytes())?;
        // An anchor reveals which entries a power failure destroyed, so it has to survive one itself.
        out.sync_all()
    };
    write().map_err(|error| CliError::invalid(format!("could not write {}: {error}", file.display())))?;

    Ok(file.display().to_string())
}

/// Appends an anchor to the current commit's note, and describes where it was stored.
///
/// # Errors
/// `GIT` if there's no repository or no commit.
pub(super) fn append_to_note(root: &Path, line: &str) -> Result<String, CliError> {
    let commit = Git::at(root).append_note(NOTES_REF, line)?;
    Ok(format!("{NOTES_REF} on {commit}"))
}

/// Reads a namespace's anchors from a file.
///
/// # Errors
/// `INVALID` if the file can't be read, or has no anchor for this namespace.
pub(super) fn read_from_file(file: &Path, namespace: &str) -> Result<Vec<Witness>, CliError> {
    let name = file.display();
    let bytes = std::fs::read(file)
        .map_err(|error| CliError::invalid(format!("could not read the anchors in {name}: {error}")))?;
    let text = agentcoord_plan::decode_text(&bytes).map_err(|error| CliError::invalid(format!("{name} is {error}")))?;

    let witnesses = parse_anchors(&text, namespace, &name.to_string())?;
    if witnesses.is_empty() {
        return Err(CliError::invalid(format!(
            "{name} contains no anchor for namespace {namespace}"
        )));
    }
    Ok(witnesses)
}

/// Reads a namespace's anchors from the repository's git notes. Outside a repository, there are none.
///
/// # Errors
/// `GIT` if the notes can't be read, since they may prove that the log was changed; `INVALID` for a damaged anchor.
pub(super) fn read_from_notes(context: &Context, namespace: &str) -> Result<Vec<Witness>, CliError> {
    let settings = context.settings();
    let workspace = Workspace::discover(&settings.root, Some(&settings.state_dir))?;
    if workspace.git_dir.is_none() {
        return Ok(Vec::new());
    }

    match Git::at(&settings.root).read_notes(NOTES_REF) {
        Ok(notes) => parse_anchors(&notes.join("\n"), namespace, "the git notes"),
        Err(GitError::NotInstalled { .. }) => {
            context.note("git isn't installed, so any anchors in git notes weren't checked");
            Ok(Vec::new())
        }
        Err(error) => Err(error.into()),
    }
}

fn parse_anchors(text: &str, namespace: &str, source: &str) -> Result<Vec<Witness>, CliError> {
    let mut witnesses = Vec::new();
    for line in text.lines().filter(|line| line.starts_with(MARK)) {
        // A malformed anchor is an error, because skipping it could hide tampering.
        let anchor: Anchor = line.parse()?;
        if anchor.namespace == namespace {
            witnesses.push(Witness {
                head: anchor.head,
                kept: format!("{source} ({})", anchor.time),
            });
        }
    }
    Ok(witnesses)
}
