//! Conflicts that an agent resolves: an ordinary rebase, or a merge, that has stopped in its worktree.

use serde::Serialize;

use crate::error::CliError;
use crate::process::checkout::Checkout;
use crate::process::git::{Git, names};
use crate::process::replay::both;

/// This file exists while a rebase or merge is under way that a landing has begun.
const NOTE: &str = "agentcoord/conflict";

/// Git without hooks, which have run for these commits already, and without an editor.
const QUIETLY: [&str; 6] = ["-c", "core.hooksPath=/dev/null", "-c", "core.editor=true", "-c", "rebase.autoStash=false"];

/// Where a rebase or merge has stopped.
#[derive(Debug, Default, Serialize)]
pub(super) struct Stop {
    /// The files that the agent must edit.
    pub(super) files: Vec<Conflict>,
    /// The files in which lines of both sides were kept.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) kept: Vec<String>,
}

/// A file that both sides have changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Conflict {
    pub(super) path: String,
    /// The last commit of the target that has changed it, with its subject and author.
    pub(super) change: String,
    /// Whether one side has deleted the file, so that it has no markers.
    pub(super) is_deleted: bool,
}

/// Returns whether a conflict of a landing is open in a worktree.
pub(super) fn is_open(checkout: &Checkout) -> bool {
    let note = checkout.git_dir.join(NOTE);
    if !note.exists() {
        return false;
    }
    let onto = std::fs::read_to_string(&note).unwrap_or_default();
    let names_onto =
        |file: &&str| std::fs::read_to_string(checkout.git_dir.join(file)).is_ok_and(|id| id.trim() == onto);
    let is_open = ["rebase-merge/onto", "MERGE_HEAD"].iter().any(names_onto);
    if !is_open {
        drop(std::fs::remove_file(note));
    }
    is_open
}

/// Returns the branch of an open conflict. A rebase detaches HEAD, and notes the branch apart.
pub(super) fn branch(checkout: &Checkout) -> String {
    let noted = std::fs::read_to_string(checkout.git_dir.join("rebase-merge/head-name"));
    let head = noted.or_else(|_| checkout.git.line(&["symbolic-ref", "HEAD"])).unwrap_or_default();
    head.trim().trim_start_matches("refs/heads/").to_owned()
}

/// Begins the rebase of a branch onto a commit, or the merge if the branch has merges. Returns the conflicts at which it stops.
///
/// # Errors
/// `GIT` with git's message; the branch is as it was then.
pub(super) fn begin(checkout: &Checkout, without: &[&str], onto: &str) -> Result<Stop, CliError> {
    let git = &checkout.git;
    checkout.leave(NOTE, onto)?;
    let has_merges = !git.on_range(&["rev-list", "--merges", "-1"], "HEAD", without)?.is_empty();
    let begun = if has_merges {
        run(git, &["merge", "--no-edit", onto])
    } else {
        // The last one is what has landed of the branch, if anything has. It must not land twice.
        let upstream = without.last().copied().unwrap_or(onto);
        // The user's settings could reorder the commits, or move other branches along.
        run(git, &["rebase", "--no-autosquash", "--no-update-refs", "--onto", onto, upstream])
    };
    match begun {
        Err(error) if checkout.under_way().is_none() => Err(error),
        _ => resolve(checkout, true),
    }
}

/// Adds the files that are resolved, and goes on to the next conflicts. Returns those that are left.
///
/// # Errors
/// `GIT` with git's message.
pub(super) fn go_on(checkout: &Checkout) -> Result<Stop, CliError> {
    resolve(checkout, false)
}

fn resolve(checkout: &Checkout, mut is_new: bool) -> Result<Stop, CliError> {
    let git = &checkout.git;
    let mut kept = Vec::new();
    while let Some((what, _)) = checkout.under_way() {
        // Lines of both sides are joined only when git has just stopped. Later, the agent's resolution may be in the
        // file.
        let files = unresolved(checkout, is_new.then_some(&mut kept))?;
        is_new = true;
        if !files.is_empty() {
            return Ok(Stop { files, kept });
        }
        git.run_as_user(&["add", "--update"])?;
        let words: &[&str] = match what {
            "merge" => &["commit", "--no-edit"],
            // The target has all changes of this commit.
            _ if git.run_as_user(&["diff", "--cached", "--quiet", "HEAD", "--"]).is_ok() => &["rebase", "--skip"],
            _ => &["rebase", "--continue"],
        };
        // Git also fails when it stops at the next conflict.
        run(git, words).or_else(|error| if unmerged(git)?.is_empty() { Err(error) } else { Ok(()) })?;
    }
    drop(std::fs::remove_file(checkout.git_dir.join(NOTE)));
    Ok(Stop::default())
}

fn run(git: &Git, words: &[&str]) -> Result<(), CliError> {
    git.apart().run_as_user(&[&QUIETLY[..], words].concat()).map(drop)
}

/// Adds the files without markers, and returns the others. In a new conflict, lines that both sides have only added are kept, and
/// `kept` gets these files.
fn unresolved(checkout: &Checkout, mut kept: Option<&mut Vec<String>>) -> Result<Vec<Conflict>, CliError> {
    let git = &checkout.git;
    let mut left = Vec::new();
    for (path, sides) in unmerged(git)? {
        if let Some(kept) = &mut kept
            && let Some(text) = both(git, &path)?
        {
            std::fs::write(checkout.root.join(&path), text)
                .map_err(|cause| CliError::internal(&format!("{path} cannot be written"), cause))?;
            git.on_files(&["add"], std::slice::from_ref(&path))?;
            kept.push(path.clone());
            continue;
        }
        let text = std::fs::read(checkout.root.join(&path)).unwrap_or_default();
        let has_markers = text
            .split(|byte| *byte == b'\n')
            .any(|line| [b"<<<<<<<".as_slice(), b">>>>>>>"].iter().any(|marker| line.starts_with(marker)));
        // Git leaves no markers in a file that one side has deleted, so its text does not say whether it is resolved.
        let is_deleted = sides != 2;
        // Git writes no markers into binary files and links either, so the agent must have changed the file.
        let differs_from_ours = || {
            git.on_files(&["diff-files", "--ours", "-p"], std::slice::from_ref(&path))
                .is_ok_and(|diff| diff.windows(6).any(|word| word == b"\nindex"))
        };
        if kept.is_none() && !has_markers && !is_deleted && differs_from_ours() {
            git.on_files(&["add"], std::slice::from_ref(&path))?;
            continue;
        }
        let onto = std::fs::read_to_string(checkout.git_dir.join(NOTE)).unwrap_or_default();
        let words = ["log", "-1", "--format=%h %s (%an)", onto.trim()];
        let change = git.on_files(&words, std::slice::from_ref(&path)).unwrap_or_default();
        left.push(Conflict { path, change: String::from_utf8_lossy(&change).trim().to_owned(), is_deleted });
    }
    Ok(left)
}

/// Returns the files in conflict, each with the number of sides that have it.
fn unmerged(git: &Git) -> Result<Vec<(String, usize)>, CliError> {
    let mut files: Vec<(String, usize)> = Vec::new();
    for entry in names(&git.run_as_user(&["ls-files", "--unmerged", "-z"])?) {
        let Some((about, path)) = entry.split_once('\t') else { continue };
        // Stage 1 is the common version.
        let side = usize::from(!about.ends_with('1'));
        match files.last_mut().filter(|(known, _)| known == path) {
            Some((_, sides)) => *sides += side,
            None => files.push((path.to_owned(), side)),
        }
    }
    Ok(files)
}
