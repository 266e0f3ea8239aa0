//! A trial merge of two checkouts of one repository, including their uncommitted work.
//!
//! Neither checkout changes, and everything that git writes goes into a temporary directory.

use std::path::Path;

use crate::checkout::Checkout;
use crate::command::{Git, split_nul};
use crate::commit::Commit;
use crate::error::Result;
use crate::id::{CommitId, TreeId};
use crate::index::{UnmergedFile, parse_stages};
use crate::partial::TreeChanges;
use crate::path::RepoPath;

/// A file that has conflicting changes in two checkouts.
#[derive(Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The file.
    pub path: RepoPath,
    /// The conflicting lines in each checkout, such as `3` or `3-7`.
    pub lines: [Vec<String>; 2],
}

/// Returns whether merges can be tried in a checkout, which takes a commit and git 2.38 or newer.
pub fn is_possible(root: &Path) -> bool {
    Git::at(root)
        .command(["merge-tree", "--write-tree", "HEAD", "HEAD"])
        .run()
        .is_ok()
}

/// Lists the files among `paths` that have conflicting changes in two checkouts.
///
/// `is_resolvable` can dismiss a conflict. It gets a checkout that can read the trial's objects, and the merged commits.
pub fn find_conflicts(
    roots: [&Path; 2],
    paths: &[RepoPath],
    is_resolvable: impl Fn(&Checkout, [&CommitId; 2], &UnmergedFile) -> bool,
) -> Result<Vec<Conflict>> {
    let one = Checkout::discover(roots[0])?;
    let other = Checkout::discover(roots[1])?;

    // Ignored files are never merged, and git refuses to stage them.
    let hidden = [one.hidden_paths(paths)?, other.hidden_paths(paths)?].concat();
    let paths: Vec<RepoPath> = paths.iter().filter(|path| !hidden.contains(path)).cloned().collect();
    if paths.is_empty() {
        return Ok(Vec::new());
    }

    // In the repository itself, the trial's objects would stay until the next garbage collection.
    let objects = one.temp_dir()?;
    let trial = redirect_objects(one, objects.path());
    let ours = commit_snapshot(&trial, &paths)?;
    let theirs = commit_snapshot(&redirect_objects(other, objects.path()), &paths)?;

    // The other styles put a third section between the markers, which `ConflictSections` doesn't expect.
    let git = trial.git.with_config(&["merge.conflictStyle=merge"]);
    let merge = git.command(["merge-tree", "--write-tree", "--no-messages", "-z"]);
    let output = merge.args([&ours, &theirs]).run_accepting(|code| code <= 1)?.stdout;

    // The merged tree comes first, and then the conflicted files.
    let mut records = split_nul(&output);
    let tree = TreeId::parse(records.next().unwrap_or_default())?;

    let mut conflicts = Vec::new();
    for file in parse_stages(records)? {
        if !paths.contains(&file.path) || is_resolvable(&trial, [&ours, &theirs], &file) {
            continue;
        }

        // One side may have deleted the file, or replaced it with something that has no lines.
        let merged = git.read_file(&tree, &file.path).ok().flatten().unwrap_or_default();
        let merged = String::from_utf8_lossy(&merged);
        let sections = ConflictSections::parse(&merged, ours.as_str(), theirs.as_str());

        let lines = [
            locate_sections(&sections.ours, &read_text(roots[0], &file.path)),
            locate_sections(&sections.theirs, &read_text(roots[1], &file.path)),
        ];
        conflicts.push(Conflict { path: file.path, lines });
    }
    Ok(conflicts)
}

/// Makes a checkout write new objects to the directory `objects`. It can still read its repository's objects.
fn redirect_objects(checkout: Checkout, objects: &Path) -> Checkout {
    let git = checkout
        .git
        .with_env("GIT_OBJECT_DIRECTORY", objects)
        .with_env("GIT_ALTERNATE_OBJECT_DIRECTORIES", checkout.common_dir.join("objects"));
    Checkout { git, ..checkout }
}

/// Stores a child of `HEAD` that has `paths` as they are on disk.
fn commit_snapshot(checkout: &Checkout, paths: &[RepoPath]) -> Result<CommitId> {
    let tree = checkout.tree_with(&TreeChanges {
        files: paths.to_vec(),
        ..TreeChanges::default()
    })?;
    let commit = Commit::synthetic(tree, vec![checkout.git.resolve_head()?], "Trial merge");
    checkout.git.write_commit(&commit)
}

/// Reads a file of a checkout. If that fails, the conflict is still reported, only without line numbers.
fn read_text(root: &Path, path: &RepoPath) -> String {
    let bytes = std::fs::read(path.under(root)).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The lines that one side has in one conflict.
type Section<'a> = Vec<&'a str>;

/// What each side has in the conflicts of a merged file, from top to bottom.
#[derive(Default)]
struct ConflictSections<'a> {
    ours: Vec<Section<'a>>,
    theirs: Vec<Section<'a>>,
}

impl<'a> ConflictSections<'a> {
    /// Reads the conflicts of a merged file, each of which looks like this:
    ///
    /// ```text
    /// <<<<<<< OUR_COMMIT
    /// our lines
    /// =======
    /// their lines
    /// >>>>>>> THEIR_COMMIT
    /// ```
    ///
    /// Markers that don't name these commits are part of the file's own text.
    fn parse(merged: &'a str, our_commit: &str, their_commit: &str) -> Self {
        enum Position {
            Outside,
            InOurs,
            InTheirs,
        }

        let mut sections = Self::default();
        let mut position = Position::Outside;
        let mut our_lines = Vec::new();
        let mut their_lines = Vec::new();

        for line in merged.lines() {
            match position {
                Position::Outside if line.starts_with("<<<<<<< ") && line.contains(our_commit) => {
                    position = Position::InOurs;
                }
                Position::Outside => {}
                Position::InOurs if line == "=======" => position = Position::InTheirs,
                Position::InOurs => our_lines.push(line),
                Position::InTheirs if line.starts_with(">>>>>>> ") && line.contains(their_commit) => {
                    sections.ours.push(std::mem::take(&mut our_lines));
                    sections.theirs.push(std::mem::take(&mut their_lines));
                    position = Position::Outside;
                }
                Position::InTheirs => their_lines.push(line),
            }
        }
        sections
    }
}

/// Returns the line numbers that one side's sections have in that side's own file, such as `3` or `3-7`.
///
/// The merged file is numbered differently, so each section is searched for, starting below the previous one.
fn locate_sections(sections: &[Section<'_>], text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut ranges = Vec::new();
    let mut lines_passed = 0;

    // A section is empty if this side has deleted the lines.
    for section in sections.iter().filter(|section| !section.is_empty()) {
        let mut candidates = lines[lines_passed..].windows(section.len());
        let Some(offset) = candidates.position(|candidate| candidate == section.as_slice()) else {
            continue;
        };

        let first = lines_passed + offset + 1;
        let last = first + section.len() - 1;
        ranges.push(if first == last {
            first.to_string()
        } else {
            format!("{first}-{last}")
        });
        lines_passed = last;
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflicting_lines_are_those_of_the_own_file() {
        let merged = "new\na\n<<<<<<< 1\nx\ny\n=======\n>>>>>>> 2\nb\n<<<<<<< 1\nx\n=======\nz\n>>>>>>> 2\n";
        let sections = ConflictSections::parse(merged, "1", "2");

        assert_eq!(locate_sections(&sections.ours, "a\nx\ny\nb\nx\n"), ["2-3", "5"]);
        assert_eq!(
            locate_sections(&sections.theirs, "new\na\nb\nz\n"),
            ["4"],
            "it has deleted the others"
        );
        assert!(ConflictSections::parse("binary", "1", "2").ours.is_empty());
    }
}
