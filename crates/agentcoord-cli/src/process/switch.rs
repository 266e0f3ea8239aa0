//! Moves a checkout with its branch to another commit. Unsaved changes stay.
//!
//! A note in the git directory says what is under way, so that [`recover`] can finish it after a kill.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::checkout::Checkout;
use super::git::Git;
use crate::error::CliError;

/// The note: the two commits.
const NOTE: &str = "agentcoord/switch";

/// How long a lock file of git must stay as it is before it counts as that of a git that was killed.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Switched {
    /// The checkout and its branch are at the new commit.
    Done,
    /// Unsaved changes are in the way. Nothing has changed.
    Blocked,
    /// The branch is at another commit than the old one. Nothing has changed.
    Moved,
}

/// Moves a checkout, and the branch that it has, from one commit to another.
///
/// # Errors
/// `GIT` with git's message.
pub(crate) fn switch(checkout: &Checkout, from: &str, to: &str, why: &str) -> Result<Switched, CliError> {
    let git = checkout.git.apart();
    if git.line(&["rev-parse", "HEAD"])? != from {
        return Ok(Switched::Moved);
    }
    let note = checkout.leave(NOTE, &format!("{from}\n{to}\n"))?;
    let done = files(&git, from, to).and_then(|is_free| {
        if !is_free {
            return Ok(Switched::Blocked);
        }
        // The branch comes last: as long as it is at the old commit, a commit here cannot undo the changes in between.
        // A git that is killed may have moved it.
        if git.run_as_user(&["update-ref", "-m", why, "HEAD", to, from]).is_ok()
            || git.line(&["rev-parse", "HEAD"])? == to
        {
            return Ok(Switched::Done);
        }
        // Another program has moved the branch, so the files go back to the commit that they belong to.
        files(&git, to, from).map(|_| Switched::Moved)
    });
    drop(std::fs::remove_file(note));
    done
}

/// Writes the files that differ between two commits, and stages them. Returns false when unsaved changes are in the way.
fn files(git: &Git, from: &str, to: &str) -> Result<bool, CliError> {
    // Otherwise a file that was only written again counts as changed. This fails when some file has changed.
    drop(git.run_as_user(&["update-index", "-q", "--refresh"]));
    match git.run_as_user(&["read-tree", "-m", "-u", from, to]) {
        Ok(_) => Ok(true),
        // Another git works here, such as a commit that waits for its message.
        Err(error) if error.message.contains("index.lock") => Err(error),
        // Git says so in many ways. A dry run fails only for this reason.
        Err(_) if git.run_as_user(&["read-tree", "-m", "-u", "--dry-run", from, to]).is_err() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Finishes a switch after a kill. Call this when no other process switches this checkout.
///
/// # Errors
/// `GIT` with git's message.
pub(crate) fn recover(checkout: &Checkout) -> Result<(), CliError> {
    let note = checkout.git_dir.join(NOTE);
    let Ok(text) = std::fs::read_to_string(&note) else { return Ok(()) };
    let git = &checkout.git;
    unlock_here(checkout);
    if let Some((from, to)) = text.trim_end().split_once('\n')
        && git.line(&["rev-parse", "HEAD"])? == from
    {
        restore(checkout, from, to)?;
        switch(checkout, from, to, "land: finished after an interruption")?;
    }
    drop(std::fs::remove_file(note));
    Ok(())
}

/// Removes the lock files that a killed git has left in a checkout.
pub(crate) fn unlock_here(checkout: &Checkout) {
    let branch = checkout.git.line(&["symbolic-ref", "--quiet", "HEAD"]).unwrap_or_default();
    unlock(&[checkout.git_dir.join("index.lock"), checkout.git_dir.join("HEAD.lock"), lock_of(checkout, &branch)]);
}

pub(crate) fn lock_of(checkout: &Checkout, name: &str) -> PathBuf {
    checkout.common_dir.join(format!("{name}.lock"))
}

/// Removes lock files that a killed git has left. Those of a git that lives are gone or written anew soon.
pub(crate) fn unlock(files: &[PathBuf]) {
    let time = |file: &Path| file.metadata().and_then(|found| found.modified()).ok();
    let found: Vec<_> = files.iter().filter_map(|file| Some((file, time(file)?))).collect();
    if found.is_empty() {
        return;
    }
    std::thread::sleep(PATIENCE);
    for (file, _) in found.iter().filter(|(file, before)| time(file).as_ref() == Some(before)) {
        drop(std::fs::remove_file(file));
    }
}

/// Sets those files back that a killed git has written already, or only in part.
fn restore(checkout: &Checkout, from: &str, to: &str) -> Result<(), CliError> {
    let git = &checkout.git;
    for file in git.differing(&["diff-tree", "-r", from, to], &[])? {
        let path = checkout.root.join(&file);
        let new = git.run_as_user(&["cat-file", "--filters", &format!("{to}:{file}")]).unwrap_or_default();
        // A file that holds the beginning of the new text was being written. Any other text is the work of a person.
        let is_begun = std::fs::read(&path).map_or(true, |found| new.starts_with(&found));
        let is_staged =
            git.on_files(&["diff-index", "--cached", "--quiet", from], std::slice::from_ref(&file)).is_err();
        if is_begun && !is_staged {
            drop(std::fs::remove_file(&path));
            // This fails for a file that only the new commit has.
            drop(git.run_as_user(&["checkout-index", "--force", "--", &file]));
        }
    }
    Ok(())
}
