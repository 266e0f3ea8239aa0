//! Catches a branch that undoes someone's landing by accident.
//!
//! Two commands leave a branch at the target's new commit with its old files: `git reset --soft main`, and
//! `git switch --create NAME main` if main moves between its two lookups. The next commit then reverts whatever had
//! landed, tests included, and git reports no conflict.
//!
//! The guard first works out whether the branch's files could be stale (the [`Cause`]), then lists the landings that
//! they would have missed, and finally checks whether the branch undoes one of those. Throughout, the *fork* is the
//! commit that the branch's own changes start from.

use std::collections::BTreeSet;

use agentcoord_git::{CommitId, Git, Mode, RepoPath, TreeId, branch_ref};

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

/// How a branch may have come to have files that are older than its fork.
enum Cause {
    /// Work from before the fork was committed again on top of it, as after `git reset --soft main`.
    StaleSquash(Squash),
    /// The branch was created at the fork, perhaps at the very moment when the target moved there.
    CreationRace,
    /// The branch was created at another commit. It has moved since, and may have left its files as they were.
    MovedBase { created_at: CommitId },
}

impl Suspect<'_> {
    /// Fails if the branch undoes a landing that was made since it began, and doesn't say so.
    pub(crate) fn ensure_nothing_is_undone(&self) -> Result<()> {
        let Self { git, series, .. } = *self;
        let Some(fork) = series.start(git)? else { return Ok(()) };
        let Some(cause) = self.find_cause(&fork)? else {
            return Ok(());
        };
        let Some(landing) = self.find_oldest_undone(&cause, &fork)? else {
            return Ok(());
        };

        // One announced revert excuses the whole branch, even if it undoes another landing by accident. That's a limit
        // of this guard: a subject such as `revert: drop the cache` doesn't say which landing it means.
        if announces_revert(git, series)? {
            return Ok(());
        }

        Err(LandError::UndoesLanding {
            commit: git.describe(&landing.after)?,
            before: landing.before.clone(),
            paths: landing.list_changed_between(&fork, &series.tip)?,
        })
    }

    /// Returns `None` if the reflogs give no reason to think that the branch's files are stale.
    fn find_cause(&self, fork: &CommitId) -> Result<Option<Cause>> {
        let visited = self.git.former_commits("HEAD")?;
        if let Some(squash) = self.find_stale_squash(&visited, fork)? {
            return Ok(Some(Cause::StaleSquash(squash)));
        }

        // The last entry of a reflog is the oldest.
        let Some((created_at, _)) = self.git.former_commits(&branch_ref(self.branch))?.pop() else {
            return Ok(None);
        };
        if created_at != *fork {
            return Ok(Some(Cause::MovedBase { created_at }));
        }

        // A branch that's still based where it began can only have stale files if its creation raced with a landing.
        let may_have_raced = !self.is_created_by_us && has_switched_to(&visited, fork);
        Ok(may_have_raced.then_some(Cause::CreationRace))
    }

    /// Finds the oldest landing that the branch undoes, because a repair has to start from there.
    fn find_oldest_undone(&self, cause: &Cause, fork: &CommitId) -> Result<Option<Landing<'_>>> {
        // Stale files show in the first commit that has the landing. Whoever changes them later has seen the new ones.
        let first = match cause {
            Cause::StaleSquash(squash) => &squash.commit,
            Cause::CreationRace | Cause::MovedBase { .. } => self.find_first_after(fork)?,
        };

        for missed in self.list_missed_moves(cause, fork)? {
            let landing = Landing::read(self.git, &missed.before, &missed.after)?;
            if self.undoes_by_accident(&landing, cause, fork, first)? {
                return Ok(Some(landing));
            }
        }
        Ok(None)
    }

    /// Lists the latest moves of the target that stale files wouldn't reflect, oldest first.
    fn list_missed_moves(&self, cause: &Cause, fork: &CommitId) -> Result<Vec<Move>> {
        let began = match cause {
            Cause::StaleSquash(squash) => &squash.original,
            Cause::MovedBase { created_at } => created_at,
            Cause::CreationRace => fork,
        };
        let missed_commits: Vec<CommitId> = match cause {
            // A race only misses the landing that took the target to the fork.
            Cause::CreationRace => vec![fork.clone()],
            Cause::StaleSquash(_) | Cause::MovedBase { .. } => {
                let since = self.git.rev_list(fork, self.own_landings.iter().chain([began]))?;
                since.into_iter().map(|commit| commit.id).collect()
            }
        };

        let moves = list_moves(self.git, self.target, began)?;
        let mut missed = Vec::new();
        for commit in &missed_commits {
            // The target may have reached a commit from several others, for example locally and on the remote. Such
            // moves are taken in descending order of `before`, which is arbitrary but gives the same answer each time.
            missed.extend(moves.iter().rev().filter(|one| one.after == *commit).cloned());
        }

        let first_kept = missed.len().saturating_sub(MAX_LANDINGS);
        Ok(missed.split_off(first_kept))
    }

    /// Returns whether a landing is undone in `first`, the first commit that should have it, and still is at the tip.
    fn undoes_by_accident(
        &self,
        landing: &Landing<'_>,
        cause: &Cause,
        fork: &CommitId,
        first: &CommitId,
    ) -> Result<bool> {
        for commit in [&self.series.tip, first] {
            let is_undone = match cause {
                // The files are known to be stale, so a single one is proof enough.
                Cause::StaleSquash(_) => landing.is_partly_undone_between(fork, commit)?,
                Cause::CreationRace | Cause::MovedBase { .. } => landing.is_wholly_undone_between(fork, commit)?,
            };
            if !is_undone {
                return Ok(false);
            }
        }

        // After a race, the undo would be mixed with the agent's own work. If it stands alone, it's deliberate.
        let is_deliberate =
            matches!(cause, Cause::CreationRace) && self.git.tree_of(first)? == self.git.tree_of(&landing.before)?;
        Ok(!is_deliberate)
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

    /// Finds the branch's first commit that has `fork` in its history.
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

/// One step in the target's reflog.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Move {
    after: CommitId,
    before: CommitId,
}

/// Lists the target's moves, here and on the remote.
fn list_moves(git: &Git, target: &Target, start: &CommitId) -> Result<BTreeSet<Move>> {
    let mut histories = vec![read_history(git, &branch_ref(&target.branch))?];

    let tracking_ref = target.tracking_ref(target.remote().unwrap_or("origin"));
    if git.find_commit(&tracking_ref)?.is_some() {
        // A clone doesn't log where a remote-tracking branch began, so `start` stands in for that commit.
        let mut history = read_history(git, &tracking_ref)?;
        history.push(start.clone());
        histories.push(history);
    }

    // Each history has its newest commit first.
    let mut moves = BTreeSet::new();
    for step in histories.iter().flat_map(|history| history.windows(2)) {
        if let [after, before] = step
            && after != before
        {
            moves.insert(Move {
                after: after.clone(),
                before: before.clone(),
            });
        }
    }
    Ok(moves)
}

/// Lists the commits that a ref has pointed at, newest first.
fn read_history(git: &Git, name: &str) -> Result<Vec<CommitId>> {
    let entries = git.former_commits(name)?;
    Ok(entries.into_iter().map(|(commit, _)| commit).collect())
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

/// One move of the target, with the files that it changed.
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

    /// Returns whether the changes from `old` to `new` undo the landing in at least one of its files.
    fn is_partly_undone_between(&self, old: &CommitId, new: &CommitId) -> Result<bool> {
        for path in self.list_changed_between(old, new)? {
            if self.classify_change(&path, old, new)? != FileChange::Unrelated {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the changes from `old` to `new` undo the landing in all of its files. To rule out ordinary
    /// edits, one file has to be exactly as it was, and none may have been renamed.
    fn is_wholly_undone_between(&self, old: &CommitId, new: &CommitId) -> Result<bool> {
        let changed = self.list_changed_between(old, new)?;
        if changed.len() < self.paths.len() {
            return Ok(false);
        }

        let mut is_any_restored = false;
        for path in &changed {
            match self.classify_change(path, old, new)? {
                FileChange::Restored => is_any_restored = true,
                FileChange::MostlyUndone => {}
                FileChange::Unrelated => return Ok(false),
            }
        }
        Ok(is_any_restored && !self.is_renamed_between(old, new)?)
    }

    fn classify_change(&self, path: &RepoPath, old: &CommitId, new: &CommitId) -> Result<FileChange> {
        if self.git.find_object(new, path)? == self.git.find_object(&self.before, path)? {
            Ok(FileChange::Restored)
        } else if self.are_lines_undone(path, old, new)? {
            Ok(FileChange::MostlyUndone)
        } else {
            Ok(FileChange::Unrelated)
        }
    }

    /// Returns whether one of the landing's files lives on under a new name.
    fn is_renamed_between(&self, old: &CommitId, new: &CommitId) -> Result<bool> {
        for [from, to] in self.git.renamed_paths(old, new)? {
            let is_moved_away = self.paths.contains(&from) && !self.paths.contains(&to);
            if !is_moved_away {
                continue;
            }

            // Among several files, two that are empty or have one line may be alike by chance.
            let content = self.git.read_file(old, &from)?.unwrap_or_default();
            let is_only_file = self.paths.len() == 1;
            let has_several_lines = content.trim_ascii().contains(&b'\n');
            if is_only_file || has_several_lines {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the branch has flipped most of the lines that the landing added to a file or removed from it.
    /// The branch may have changes of its own there, as in a changelog, and a few of its lines may be the same.
    fn are_lines_undone(&self, path: &RepoPath, old: &CommitId, new: &CommitId) -> Result<bool> {
        let before = self.read_lines(&self.before, path)?;
        let after = self.read_lines(&self.after, path)?;
        let old = self.read_lines(old, path)?;
        let new = self.read_lines(new, path)?;

        let added = &after - &before;
        let removed = &before - &after;
        let removed_again = added.iter().filter(|line| old.contains(*line) && !new.contains(*line));
        let added_again = removed
            .iter()
            .filter(|line| !old.contains(*line) && new.contains(*line));

        let flipped = removed_again.count() + added_again.count();
        Ok(flipped * 2 > added.len() + removed.len())
    }

    /// Reads the lines of a file. A missing file, a directory and a submodule all count as an empty file.
    fn read_lines(&self, commit: &CommitId, path: &RepoPath) -> Result<BTreeSet<Vec<u8>>> {
        // For a directory, this lists the files inside it, which have other paths.
        let entries = self.git.list_files(commit, std::slice::from_ref(path))?;
        let content = match entries.iter().find(|entry| entry.path == *path) {
            Some(entry) if entry.mode != Mode::Submodule => self.git.read_blob(&entry.id)?,
            _ => Vec::new(),
        };
        Ok(content.split(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect())
    }
}

/// What a branch has done to one of the files that a landing changed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileChange {
    /// The file is exactly as it was before the landing.
    Restored,
    /// Most of the lines that the landing added or removed have been changed back.
    MostlyUndone,
    /// The branch has changed the file in some other way.
    Unrelated,
}
