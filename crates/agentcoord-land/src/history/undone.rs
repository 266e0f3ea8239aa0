//! Catches a branch that undoes someone's landing by accident.
//!
//! Two commands leave a branch at the target's new commit with its old files: `git reset --soft main`, and
//! `git switch --create NAME main` if main moves between its two lookups. The next commit then reverts whatever had
//! landed, tests included, and git reports no conflict.

use std::collections::BTreeSet;

use agentcoord_git::{CommitId, Git, ObjectId, RepoPath, TreeId, branch_ref};

use super::series::Series;
use super::squash::list_squashes;
use crate::error::{LandError, Result, Squash};
use crate::target::Target;

/// How many of the landings since a branch started are looked at.
const MAX_LANDINGS: usize = 50;

/// A branch that's about to be submitted from the worktree that `git` runs in.
pub(crate) struct Suspect<'a> {
    pub(crate) git: &'a Git,
    pub(crate) branch: &'a str,
    pub(crate) target: &'a Target,
    pub(crate) series: &'a Series,
    /// The commits that the branch has landed as before. Its new work started after those.
    pub(crate) own_landings: &'a [CommitId],
    /// We create branches from a commit, not a name, so their files always match.
    pub(crate) is_created_by_us: bool,
}

impl Suspect<'_> {
    /// Fails if the branch undoes a landing that was made since it began, and doesn't say so.
    pub(crate) fn ensure_nothing_is_undone(&self) -> Result<()> {
        let Self { git, series, .. } = *self;
        let Some(fork) = series.start(git)? else { return Ok(()) };
        let visited = git.former_commits("HEAD")?;
        let created_at = git
            .former_commits(&branch_ref(self.branch))?
            .pop()
            .map(|(commit, _)| commit);

        // The files date from the work that was squashed, or else from when the branch was created.
        let squash = self.find_stale_squash(&visited, &fork)?;
        let began = match (&squash, &created_at) {
            (Some(squash), _) => &squash.original,
            (None, Some(created_at)) => created_at,
            (None, None) => return Ok(()),
        };

        // A branch that's still based where it began can only have stale files if its creation raced with a landing.
        let may_have_raced = !self.is_created_by_us && *began == fork && has_switched_to(&visited, began);
        if *began == fork && !may_have_raced {
            return Ok(());
        }

        let since = git.rev_list(&fork, self.own_landings.iter().chain([began]))?;
        let mut suspects: Vec<&CommitId> = since.iter().rev().map(|commit| &commit.id).collect();
        if may_have_raced {
            suspects.push(began);
        }
        let moves = list_moves(git, self.target, began)?;
        let landings = suspects
            .into_iter()
            .flat_map(|commit| moves.iter().filter(move |(after, _)| after == commit));

        // Stale files show in the first commit that has the landing. Whoever changes them later has seen the new ones.
        let first = match &squash {
            Some(squash) => &squash.commit,
            None => self.find_first_after(&fork)?,
        };

        // The oldest comes last, and the way to repair the branch starts from there.
        let mut undone = None;
        for (after, before) in landings.take(MAX_LANDINGS) {
            let landing = Landing::read(git, before, after)?;
            let is_stale = squash.is_some();
            if !landing.is_undone_between(&fork, &series.tip, is_stale)?
                || !landing.is_undone_between(&fork, first, is_stale)?
            {
                continue;
            }

            // After a race, a commit that has nothing else is a deliberate undo.
            let is_deliberate = may_have_raced && git.tree_of(first)? == git.tree_of(before)?;
            if !is_deliberate {
                undone = Some(landing);
            }
        }

        match undone {
            Some(landing) if !announces_revert(git, series)? => Err(LandError::UndoesLanding {
                commit: git.describe(&landing.after)?,
                before: landing.before.clone(),
                paths: landing.list_changed_between(&fork, &series.tip)?,
            }),
            _ => Ok(()),
        }
    }

    /// Finds a squash of work that the worktree had before it moved to `fork`.
    fn find_stale_squash(&self, visited: &[(CommitId, TreeId)], fork: &CommitId) -> Result<Option<Squash>> {
        for squash in list_squashes(self.series, visited) {
            if !self.git.is_ancestor(fork, &squash.original)? && !self.git.is_ancestor(&squash.original, fork)? {
                return Ok(Some(squash));
            }
        }
        Ok(None)
    }

    fn find_first_after(&self, fork: &CommitId) -> Result<&CommitId> {
        for commit in self.series.ids() {
            if self.git.is_ancestor(fork, commit)? {
                return Ok(commit);
            }
        }
        Ok(&self.series.tip)
    }
}

/// Returns whether HEAD came to `commit` from elsewhere and left it again at once, as when a branch is created there.
fn has_switched_to(visited: &[(CommitId, TreeId)], commit: &CommitId) -> bool {
    let was_there: Vec<bool> = visited.iter().map(|(other, _)| other == commit).collect();
    was_there.windows(3).any(|steps| steps == [false, true, false])
}

/// Lists the target's moves, here and on the remote, each as the commit after it and the one before.
fn list_moves(git: &Git, target: &Target, start: &CommitId) -> Result<BTreeSet<(CommitId, CommitId)>> {
    let read = |name: &str| Ok::<_, LandError>(git.former_commits(name)?.into_iter().map(|(commit, _)| commit));
    let mut histories = vec![read(&branch_ref(&target.branch))?.collect::<Vec<_>>()];

    let tracking_ref = target.tracking_ref(target.remote().unwrap_or("origin"));
    if git.find_commit(&tracking_ref)?.is_some() {
        // A clone doesn't log where a remote-tracking branch began.
        histories.push(read(&tracking_ref)?.chain([start.clone()]).collect());
    }

    let steps = histories.iter().flat_map(|history| history.windows(2));
    let moves = steps.filter(|step| step[0] != step[1]);
    Ok(moves.map(|step| (step[0].clone(), step[1].clone())).collect())
}

/// Recognizes what `git revert` writes, and subjects such as `revert: drop the cache`.
fn announces_revert(git: &Git, series: &Series) -> Result<bool> {
    for commit in series.ids() {
        let message = git.messages([commit])?.to_lowercase();
        if message.starts_with("revert") || message.contains("this reverts commit") {
            return Ok(true);
        }
    }
    Ok(false)
}

/// One move of the target.
struct Landing<'a> {
    git: &'a Git,
    before: CommitId,
    after: CommitId,
    paths: Vec<RepoPath>,
}

impl<'a> Landing<'a> {
    fn read(git: &'a Git, before: &CommitId, after: &CommitId) -> Result<Self> {
        Ok(Self {
            git,
            before: before.clone(),
            after: after.clone(),
            paths: git.changed_paths(before, after)?,
        })
    }

    /// Lists the landing's files that differ between two commits.
    fn list_changed_between(&self, old: &CommitId, new: &CommitId) -> Result<Vec<RepoPath>> {
        let mut changed = self.git.changed_paths(old, new)?;
        changed.retain(|path| self.paths.contains(path));
        Ok(changed)
    }

    /// Returns whether the changes from `old` to `new` undo the landing. If the files are known to be stale, one is
    /// enough. Otherwise they all have to be undone, one has to be exactly as it was, and none may have been renamed.
    fn is_undone_between(&self, old: &CommitId, new: &CommitId, is_stale: bool) -> Result<bool> {
        let changed = self.list_changed_between(old, new)?;
        if !is_stale && changed.len() < self.paths.len() {
            return Ok(false);
        }

        let mut restored = 0;
        let mut flipped = 0;
        for path in &changed {
            let find = |commit| self.git.find_object(commit, path);
            let versions = Versions {
                before_landing: find(&self.before)?,
                after_landing: find(&self.after)?,
                old: find(old)?,
                new: find(new)?,
            };

            if versions.new == versions.before_landing {
                restored += 1;
            } else if self.are_lines_undone(&versions) {
                flipped += 1;
            }
        }

        if is_stale {
            return Ok(restored + flipped > 0);
        }
        Ok(restored > 0 && restored + flipped == changed.len() && !self.is_renamed_between(old, new)?)
    }

    /// Returns whether one of the landing's files lives on under a new name.
    fn is_renamed_between(&self, old: &CommitId, new: &CommitId) -> Result<bool> {
        for [from, to] in self.git.renamed_paths(old, new)? {
            if self.paths.contains(&from) && !self.paths.contains(&to) {
                // Among several files, two that are empty or have one line may be alike by chance.
                let content = self.git.read_file(old, &from)?.unwrap_or_default();
                if self.paths.len() == 1 || content.trim_ascii().contains(&b'\n') {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Returns whether the branch has flipped most of the lines that the landing added to a file or removed from it.
    /// The branch may have changes of its own there, as in a changelog, and a few of its lines may be the same.
    fn are_lines_undone(&self, versions: &Versions) -> bool {
        let before = self.read_lines(versions.before_landing.as_ref());
        let after = self.read_lines(versions.after_landing.as_ref());
        let old = self.read_lines(versions.old.as_ref());
        let new = self.read_lines(versions.new.as_ref());

        let added = &after - &before;
        let removed = &before - &after;
        let removed_again = added.iter().filter(|line| old.contains(*line) && !new.contains(*line));
        let added_again = removed
            .iter()
            .filter(|line| !old.contains(*line) && new.contains(*line));

        let flipped = removed_again.count() + added_again.count();
        flipped * 2 > added.len() + removed.len()
    }

    fn read_lines(&self, file: Option<&ObjectId>) -> BTreeSet<Vec<u8>> {
        // A directory or a submodule has no lines.
        let content = file.and_then(|id| self.git.read_blob(id).ok()).unwrap_or_default();
        content.split(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect()
    }
}

/// One file on either side of a landing, and on either side of the changes that may undo it.
struct Versions {
    before_landing: Option<ObjectId>,
    after_landing: Option<ObjectId>,
    old: Option<ObjectId>,
    new: Option<ObjectId>,
}
