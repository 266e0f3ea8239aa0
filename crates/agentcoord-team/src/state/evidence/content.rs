//! Compares a commit's files with the changes that a task has made.

use std::collections::BTreeSet;

use agentcoord_git::{Attributes, Commit, CommitId, Git, MergedTree, RepoPath};

use crate::error::Result;
use crate::git::refs::Refs;
use crate::record::Entry;

/// How much of a task's work a commit's files have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) enum Content {
    All,
    /// They have some of it or an edited version, or there's no way or no need to find out.
    Unclear,
    /// Someone has cut all of its lines, but git can't confirm that nothing else remains of it.
    Cut,
    None,
}

/// The changes that have landed for a task.
pub(super) struct Work<'a> {
    refs: &'a Refs,
    pub(super) start: CommitId,
    end: &'a CommitId,
    paths: Vec<RepoPath>,
}

impl<'a> Work<'a> {
    /// Returns `None` if the commit has been garbage-collected, or never fetched.
    pub(super) fn find(refs: &'a Refs, entry: &Entry, end: &'a CommitId) -> Result<Option<Self>> {
        if refs.git().find_commit(end.as_str())?.is_none() {
            return Ok(None);
        }
        let start = refs.find_landing_start(entry, end)?;
        Self::between(refs, start, end).map(Some)
    }

    pub(super) fn between(refs: &'a Refs, start: CommitId, end: &'a CommitId) -> Result<Self> {
        let paths = refs.git().changed_paths(&start, end)?;
        Ok(Self {
            refs,
            start,
            end,
            paths,
        })
    }

    pub(super) fn touches(&self, paths: &BTreeSet<RepoPath>) -> bool {
        self.paths.iter().any(|path| paths.contains(path))
    }

    pub(super) fn compare_with(&self, tip: &CommitId) -> Result<Content> {
        let git = self.refs.git();
        let attributes = Attributes::load(&self.refs.checkout, tip)?;
        let tree = git.tree_of(tip)?;

        let mut own_paths: BTreeSet<RepoPath> = self.paths.iter().cloned().collect();
        for [old, new] in git.renamed_paths(self.end, tip)? {
            if self.paths.contains(&old) {
                own_paths.insert(new);
            }
        }
        let changes_nothing = |merged: MergedTree| -> Result<bool> {
            let mut paths = git.changed_paths(&tree, &merged.tree)?;
            paths.extend(merged.conflicts.into_iter().map(|file| file.path));
            Ok(!paths.iter().any(|path| own_paths.contains(path)))
        };

        if changes_nothing(attributes.merge_from(&self.start, &tree, self.end)?)? {
            return Ok(Content::All);
        }

        // If it was built on other work that's gone too, the two can only be undone together.
        let fork = git.merge_base(&self.start, tip)?.filter(|fork| *fork != self.start);
        for before in std::iter::once(&self.start).chain(&fork) {
            let undo = Commit::synthetic(git.tree_of(before)?, vec![self.end.clone()], "Undo a landing");
            if changes_nothing(attributes.merge_from(self.end, &tree, &git.write_commit(&undo)?)?)? {
                return Ok(Content::None);
            }
        }

        // An edit right beside its lines makes both merges conflict, even though it leaves them as they are.
        let own = list_changed_lines(git, &self.start, self.end, &self.paths)?;
        let lost = list_changed_lines(git, tip, self.end, &self.paths)?;
        Ok(if own.is_disjoint(&lost) {
            Content::All
        } else {
            Content::Unclear
        })
    }

    /// Returns whether someone has cut every line that it had where the team left the branch. Lines that have been
    /// replaced by at least as many others count as edited.
    pub(super) fn is_cut(&self, left_at: &CommitId, tip: &CommitId) -> Result<bool> {
        let git = self.refs.git();
        let own = list_changed_lines(git, &self.start, self.end, &self.paths)?;
        let mut cut = BTreeSet::new();
        // This diff goes backwards, so it adds the lines that are gone.
        for hunk in list_hunks(git, tip, left_at, &self.paths)? {
            let (gone, written): (Vec<_>, Vec<_>) = hunk.into_iter().partition(|[_, line]| line.starts_with('>'));
            if written.iter().filter(|change| !own.contains(*change)).count() < gone.len() {
                cut.extend(gone);
            }
        }

        let lost_earlier = list_changed_lines(git, left_at, self.end, &self.paths)?;
        let adds_text = |[_, line]: &&Change| line.starts_with('>') && line.trim_end() != ">";
        let lines: Vec<&Change> = own.difference(&lost_earlier).filter(adds_text).collect();
        Ok(!lines.is_empty() && lines.into_iter().all(|line| cut.contains(line)))
    }
}

/// The header of a file, and a line that's added to it (`>`) or removed from it (`<`). A file that's binary, new or
/// deleted counts as a line too.
type Change = [String; 2];

fn list_changed_lines(git: &Git, from: &CommitId, to: &CommitId, paths: &[RepoPath]) -> Result<BTreeSet<Change>> {
    Ok(list_hunks(git, from, to, paths)?.into_iter().flatten().collect())
}

/// Lists what it takes to get from one commit to another, in groups of adjacent lines.
fn list_hunks(git: &Git, from: &CommitId, to: &CommitId, paths: &[RepoPath]) -> Result<Vec<Vec<Change>>> {
    /// Keeps the command line short enough for any system.
    const PATHS_PER_DIFF: usize = 100;

    let mut hunks = Vec::new();
    let mut hunk = Vec::new();
    for paths in paths.chunks(PATHS_PER_DIFF) {
        let diff = git.command(["diff-tree", "-r", "--no-renames", "--unified=0"]);
        let diff = diff.args(["--output-indicator-new=>", "--output-indicator-old=<"]);
        let output = diff.args([from, to]).paths(paths).run()?;

        let mut file = "";
        let output = String::from_utf8_lossy(&output);
        for line in output.lines() {
            if line.starts_with("@@") || line.starts_with("diff") {
                hunks.push(std::mem::take(&mut hunk));
            }
            let change = match line.split(' ').next() {
                Some("diff") => {
                    file = line;
                    continue;
                }
                Some(word @ ("Binary" | "new" | "deleted")) => word,
                _ if line.starts_with(['>', '<']) => line,
                _ => continue,
            };
            hunk.push([file.to_owned(), change.to_owned()]);
        }
    }
    hunks.push(hunk);
    Ok(hunks)
}

impl Refs {
    /// Returns the commit that an entry landed on, or the parent of `commit` if that's unknown or not an ancestor.
    pub(crate) fn find_landing_start(&self, entry: &Entry, commit: &CommitId) -> Result<CommitId> {
        match &entry.landed_on {
            Some(start) if self.contains(commit, start)? => Ok(start.clone()),
            _ => Ok(self.git().parent_of(commit)?),
        }
    }
}
