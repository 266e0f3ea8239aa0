//! Releases the locks that hooks have taken on files whose changes are committed.
//!
//! A file is done when `HEAD` has another version of it than when it was locked, it has no uncommitted or stashed
//! changes, and no tool of its holder is about to change it. It doesn't matter who made the commit.
//!
//! At the end of a turn, it's enough that the file has no changes, as after an edit that was undone.
//!
//! No event reports a person's commit, so anything that a lock is about to block checks this first. That's cheap, because
//! git only runs if `HEAD` has moved.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentcoord::backend::Connection;
use agentcoord::core::boxed;
use agentcoord::core::lock::{Lock, LockPath, PathState, ReleaseLock};
use agentcoord::core::op::Actor;
use agentcoord::internal::Spelling;
use agentcoord::{Error, Noun};
use agentcoord_git::{Checkout, CommitId, Git, GitError, RepoPath, find_root, read_head};

use crate::state::conversation::FileKey;
use crate::state::editors::{Editor, EditorsFile};
use crate::state::file_times::changed_at;

/// Releases the locks that hooks have taken on this host, once their files are committed. Explicit locks always stay.
#[derive(Debug)]
pub struct CommittedLocks<'a> {
    connection: &'a Connection,
    state_dir: &'a Path,
}

/// Which files count as done.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Done {
    Committed,
    /// Also those that have no changes, unless their locks were kept on purpose.
    Clean,
}

/// A locked file that may be done.
struct Candidate<'a> {
    lock: &'a Lock,
    path: &'a LockPath,
    /// The file's name in its own repository, which may be a submodule.
    repo_path: RepoPath,
    editor: Editor,
    /// The file's change time before git looked at it.
    changed_at: Option<u64>,
}

impl<'a> CommittedLocks<'a> {
    /// Works on the workspace that has this connection and state directory.
    #[must_use]
    pub fn new(connection: &'a Connection, state_dir: &'a Path) -> Self {
        Self { connection, state_dir }
    }

    /// Releases all committed files. Returns whether there were any.
    pub async fn release_all(&self) -> Result<bool, Error> {
        self.release_listed(&self.list_locks().await?).await
    }

    /// Releases the committed files that stand in the way of locking `paths`. Returns whether there were any.
    pub async fn release_overlapping(&self, paths: &[LockPath]) -> Result<bool, Error> {
        let mut heads = Heads::default();
        let may_be_committed = |path: &LockPath| {
            let editors = EditorsFile::new(self.state_dir, path).read();
            let has_moved = |editor: &Editor| heads.for_file(&editor.root, path) != editor.base;
            path.is_subtree() || editors.iter().any(has_moved)
        };

        // This usually saves a round trip to the backend.
        if !paths.iter().any(may_be_committed) {
            return Ok(false);
        }

        let mut locked = self.list_locks().await?;
        locked.retain(|(held, _)| paths.iter().any(|path| path.overlaps(held)));
        self.release_listed(&locked).await
    }

    /// Releases the committed files in a listing of locks. Returns whether there were any.
    pub async fn release_listed(&self, locked: &[(LockPath, PathState)]) -> Result<bool, Error> {
        // A lock is listed under each of its paths.
        let locks: BTreeMap<_, _> = locked
            .iter()
            .flat_map(|(_, state)| &state.holders)
            .map(|lock| (lock.number, lock))
            .collect();

        self.release_among(&locks.into_values().cloned().collect::<Vec<_>>())
            .await
    }

    /// Lists the files that a hook's lock still has to protect, because their changes aren't committed.
    #[must_use]
    pub fn list_uncommitted(&self, lock: &Lock) -> Vec<LockPath> {
        let mut uncommitted = Vec::new();
        let mut by_repo: BTreeMap<PathBuf, BTreeMap<RepoPath, &LockPath>> = BTreeMap::new();

        for path in lock.paths.iter().filter(|path| !path.is_subtree()) {
            let editors = EditorsFile::new(self.state_dir, path).read();
            let Some(editor) = editors.iter().find(|editor| editor.holds(lock)) else {
                // Without knowing where the file is, it's safer to keep it.
                uncommitted.push(path.clone());
                continue;
            };
            if let Some((root, repo_path)) = locate(&editor.root, path) {
                by_repo.entry(root).or_default().insert(repo_path, path);
            }
        }

        for (root, files) in by_repo {
            let paths: Vec<RepoPath> = files.keys().cloned().collect();
            // The same goes if git can't tell.
            let unfinished = list_unfinished(&Git::at(root), &paths, lock.since).unwrap_or(paths);
            let files = files.into_iter().filter(|(file, _)| unfinished.contains(file));
            uncommitted.extend(files.map(|(_, path)| path.clone()));
        }
        uncommitted
    }

    #[boxed]
    async fn list_locks(&self) -> Result<Vec<(LockPath, PathState)>, Error> {
        self.connection.store().await?.locks().list().await
    }

    /// Releases the committed files among these locks. Returns whether there were any.
    pub(crate) async fn release_among(&self, locks: &[Lock]) -> Result<bool, Error> {
        self.release(locks, Done::Committed).await
    }

    /// Like [`Self::release_among`], but also releases the files that have no changes.
    pub(crate) async fn release_clean(&self, locks: &[Lock]) -> Result<bool, Error> {
        self.release(locks, Done::Clean).await
    }

    #[boxed]
    async fn release(&self, locks: &[Lock], done: Done) -> Result<bool, Error> {
        let mut has_released = false;

        for ((root, base), mut candidates) in self.find_candidates(locks, done) {
            // If git can't tell, the locks stay until they expire.
            if let Err(error) = retain_done(&root, base.as_ref(), done, &mut candidates) {
                tracing::debug!(%error, "could not find out which locked files are committed");
                continue;
            }

            for same_lock in candidates.chunk_by(|one, other| one.lock.number == other.lock.number) {
                has_released |= self.release_unless_in_use(same_lock).await?;
            }
        }
        Ok(has_released)
    }

    /// Groups the candidates by their repository's root, and by the commit that was checked out when they were locked.
    fn find_candidates<'l>(
        &self,
        locks: &'l [Lock],
        done: Done,
    ) -> BTreeMap<(PathBuf, Option<CommitId>), Vec<Candidate<'l>>> {
        let mut heads = Heads::default();
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();

        for lock in locks.iter().filter(|lock| lock.checkout.is_some()) {
            for path in lock.paths.iter().filter(|path| !path.is_subtree()) {
                let editors = EditorsFile::new(self.state_dir, path).read();
                let Some(editor) = editors
                    .into_iter()
                    .find(|editor| editor.holds(lock) && !editor.is_committing)
                else {
                    continue;
                };
                let Some((root, repo_path)) = locate(&editor.root, path) else {
                    continue;
                };

                if done == Done::Clean || heads.for_file(&editor.root, path) != editor.base {
                    groups.entry((root, editor.base.clone())).or_default().push(Candidate {
                        lock,
                        path,
                        repo_path,
                        changed_at: changed_at(&editor.root, path),
                        editor,
                    });
                }
            }
        }
        groups
    }

    /// Releases the files of one lock, except those that the holder is about to change or has just changed.
    ///
    /// The holder's hook may be allowing another edit at this very moment. Its state file settles that race: either its
    /// record gets there first and the lock stays, or it waits for us, finds its record gone, and locks the file again.
    async fn release_unless_in_use(&self, candidates: &[Candidate<'_>]) -> Result<bool, Error> {
        let Some(Candidate { lock, editor, .. }) = candidates.first() else {
            return Ok(false);
        };

        let held = editor.state_file(self.state_dir).update_and_hold(|state| {
            let mut paths = Vec::new();
            for candidate in candidates {
                let file = FileKey::new(&editor.checkout, candidate.path);
                let changed_at = changed_at(&editor.root, candidate.path);
                let expects_change = state
                    .files
                    .get(&file)
                    .is_some_and(|record| record.expects_change(changed_at));

                if changed_at == candidate.changed_at && !expects_change {
                    state.files.swap_remove(&file);
                    paths.push(candidate.path.clone());
                }
            }
            paths
        });

        // The state file stays locked until the release is done. A request without paths would release the whole lock.
        let Some((paths, _state_file)) = held.filter(|(paths, _)| !paths.is_empty()) else {
            return Ok(false);
        };
        tracing::debug!(holder = lock.name, ?paths, "releasing committed files");

        let release = ReleaseLock {
            number: lock.number,
            paths,
        };
        match self.connection.run(&Actor::System, release).await {
            // A stale lock is already gone.
            Ok(_) | Err(Error::Stale { noun: Noun::Lock, .. }) => Ok(true),
            Err(error) => Err(error),
        }
    }
}

/// Keeps the candidates that are done. They were locked when `base` was checked out.
fn retain_done(
    root: &Path,
    base: Option<&CommitId>,
    done: Done,
    candidates: &mut Vec<Candidate<'_>>,
) -> Result<(), GitError> {
    let checkout = Checkout::discover(root)?;
    let git = &checkout.git;

    // In the middle of a rebase, HEAD is only passing through.
    if checkout.operation_in_progress().is_some() {
        candidates.clear();
        return Ok(());
    }

    let head = git.resolve_head()?;
    let committed = match base {
        Some(base) => git.changed_paths(base, &head)?,
        None => git.changed_paths(git.empty_tree()?, &head)?,
    };

    adopt_git_spelling(root, &committed, candidates);
    // Git says nothing about a name that it spells differently, which mustn't pass for a clean file.
    let tracked = match done {
        Done::Clean => git.list_files(
            &head,
            &candidates.iter().map(|one| one.repo_path.clone()).collect::<Vec<_>>(),
        )?,
        Done::Committed => Vec::new(),
    };
    candidates.retain(|candidate| {
        let is_known = candidate.changed_at.is_none() || tracked.iter().any(|file| file.path == candidate.repo_path);
        committed.contains(&candidate.repo_path) || (done == Done::Clean && is_known && !candidate.editor.is_kept)
    });

    let Some(locked_at) = candidates.iter().map(|candidate| candidate.lock.since).min() else {
        return Ok(());
    };
    let paths: Vec<RepoPath> = candidates.iter().map(|candidate| candidate.repo_path.clone()).collect();
    let unfinished = list_unfinished(git, &paths, locked_at)?;

    candidates.retain(|candidate| !unfinished.contains(&candidate.repo_path));
    Ok(())
}

/// Lists the files among `paths` that may have work in them which isn't committed.
fn list_unfinished(git: &Git, paths: &[RepoPath], locked_at: u64) -> Result<Vec<RepoPath>, GitError> {
    let mut unfinished = git.uncommitted_files(paths)?;

    // `git status` says nothing about a file that's ignored, or marked as unchanged.
    unfinished.extend(git.files_outside_index(paths)?);
    unfinished.extend(git.overlooked_paths(paths)?);

    // Stashed work is coming back, and `agentcoord commit` will look for it among the agent's locks.
    for (index, stash) in git.stash_entries()?.into_iter().enumerate() {
        if stash.unix_seconds >= locked_at / 1_000 {
            let stashed = git.diff_trees(git.parent_of(&stash.id)?, &stash.id, paths)?;
            let differing = git.diff_trees(git.resolve_head()?, &stash.id, paths)?;

            // The entry's own tree lacks its untracked files. Git can only list those since 2.32.
            let committed = git.list_files(git.resolve_head()?, paths)?;
            let is_new = |path: &RepoPath| !stashed.contains(path) && !committed.iter().any(|file| file.path == *path);
            unfinished.extend(git.stashed_paths(index).unwrap_or_default().into_iter().filter(is_new));
            unfinished.extend(stashed.into_iter().filter(|path| differing.contains(path)));
        }
    }
    Ok(unfinished)
}

/// Renames the candidates that git spells differently from their locks, as it may on a case-insensitive file system.
fn adopt_git_spelling(root: &Path, committed: &[RepoPath], candidates: &mut [Candidate<'_>]) {
    let spelling = Spelling::of(root);

    for candidate in candidates {
        if committed.contains(&candidate.repo_path) {
            continue;
        }

        let name = candidate.repo_path.to_string();
        if let Some(path) = committed.iter().find(|path| spelling.is_same(&path.to_string(), &name)) {
            candidate.repo_path = path.clone();
        }
    }
}

/// Reads the `HEAD` of each repository only once.
#[derive(Debug, Default)]
pub(super) struct Heads(BTreeMap<PathBuf, Option<CommitId>>);

impl Heads {
    /// Returns the commit that's checked out in the repository or submodule that has this file.
    pub(super) fn for_file(&mut self, checkout_root: &Path, path: &LockPath) -> Option<CommitId> {
        let (root, _) = locate(checkout_root, path)?;
        self.0.entry(root).or_insert_with_key(|root| read_head(root)).clone()
    }
}

/// Returns the root of the repository or submodule that has this file, and the file's name there. Outside git, or in a
/// checkout that has been deleted, there is none.
pub(super) fn locate(checkout_root: &Path, path: &LockPath) -> Option<(PathBuf, RepoPath)> {
    let file = checkout_root.join(path.as_str());
    let root = find_root(file.parent()?).filter(|root| root.starts_with(checkout_root))?;

    // Drop the directories that lead to the submodule. In one at `vendor/lib`, `vendor/lib/src/a.rs` is `src/a.rs`.
    let submodule_depth = root.components().count() - checkout_root.components().count();
    let name = path.as_str().splitn(submodule_depth + 1, '/').last()?;
    Some((root.to_owned(), RepoPath::new(name)))
}
