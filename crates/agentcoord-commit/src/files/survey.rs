//! Takes stock of a checkout: which files have changed, who changed them, and who has locked them.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::core::lock::LockPath;
use agentcoord::internal::Spelling;
use agentcoord_caller::{Invocation, LockOwner};
use agentcoord_git::{Checkout, RepoPath};

use super::agent_locks::{AgentLocks, is_automatic};
use super::holders::Holders;
use super::ownership::{Committer, Locks, Ownership, list_open_steps};
use super::path_map::PathMapper;
use crate::changes::{History, Journal, Removal};
use crate::error::Result;

/// A file that differs from `HEAD`, on disk or in the index.
#[derive(Debug)]
pub(super) struct ChangedFile {
    pub(super) ownership: Ownership,
    /// Who has a part in its changes, apart from the agent. `None` stands for a person or a command.
    pub(super) contributors: BTreeSet<Option<String>>,
    /// Whether anyone could have made its latest change, because no hook saw that and nobody holds it.
    pub(super) has_unknown_change: bool,
    /// Whether it has changes from when the agent wasn't working on it, which are probably a person's.
    pub(super) has_inherited_changes: bool,
    /// Whether a commit would remove it from git. It may still be on disk, as it is after `git rm --cached`.
    pub(super) is_removed: bool,
    pub(super) is_staged: bool,
    /// Whether the agent has a lock on it.
    pub(super) is_locked: bool,
}

/// A checkout's changes, as they relate to one agent.
pub(super) struct Survey {
    pub(super) files: BTreeMap<RepoPath, ChangedFile>,
    /// The files and directories that the agent has locked.
    pub(super) locked: Vec<RepoPath>,
}

/// What `git status` says about a file. This may combine two lines: after `git rm --cached`, a file is listed both as
/// a staged removal and as untracked.
#[derive(Clone, Copy, Default)]
struct Status {
    is_staged: bool,
    is_removed: bool,
    is_untracked: bool,
}

/// The files and directories that the agent has locked.
#[derive(Default)]
struct LockedPaths {
    /// Those that it has asked for.
    explicit: BTreeSet<RepoPath>,
    /// Those that hooks have locked for it.
    automatic: BTreeSet<RepoPath>,
}

impl Survey {
    /// Surveys a checkout for the agent `owner`, or for a person if there's none.
    pub(super) async fn take(checkout: &Checkout, invocation: &Invocation, owner: Option<&LockOwner>) -> Result<Self> {
        let mapper = PathMapper::new(&invocation.settings().root, &checkout.root);
        let committer = Committer::new(invocation, owner);

        // The order matters. Hooks record a tool before it changes anything, so if we read the journal after asking
        // git, it covers every change that git has reported.
        let statuses = read_statuses(checkout)?;
        let journal = Journal::of(&checkout.root);
        let histories = journal.read_histories(&statuses.keys().collect(), |author| committer.is(author))?;

        let holders = Holders::list(invocation, owner).await?;
        let locked = list_locked_paths(invocation, owner, &mapper).await?;
        // These count as the agent's even if no hook has seen it change them.
        let explicit: Vec<RepoPath> = locked.explicit.iter().cloned().collect();
        let claimed = find_matches(checkout, &explicit, statuses.keys())?;

        let mut files = BTreeMap::new();
        for (path, status) in statuses {
            let name = mapper.to_workspace_path(&path);
            let locks = Locks {
                is_explicit: claimed.contains(&path),
                is_automatic: locked.automatic.contains(&path),
                other: holders.find_other(&name).map(|holder| holder.name.as_str()),
                relative: holders.find_relative(&name).map(|holder| holder.name.as_str()),
            };
            let file = ChangedFile::new(&committer, status, histories.get(&path), locks);
            files.insert(path, file);
        }

        Ok(Self {
            files,
            locked: locked.explicit.into_iter().chain(locked.automatic).collect(),
        })
    }
}

impl ChangedFile {
    fn new(committer: &Committer, status: Status, history: Option<&History>, locks: Locks<'_>) -> Self {
        let last_removal = history.and_then(History::last_removal);
        let steps = match history {
            Some(history) => list_open_steps(history, status.is_staged),
            None => Vec::new(),
        };

        // A file that was taken out of git with `git rm --cached` may hold a secret. Once that removal is no longer
        // staged, the file looks like any new one, but it's only committed again if someone stages it or names it.
        let stays_untracked = last_removal == Some(Removal::Untracked) && status.is_untracked && !status.is_staged;
        let ownership = if stays_untracked {
            Ownership::Unclaimed
        } else {
            committer.determine_ownership(&steps, locks)
        };

        // After `git rm`, a new file in the same place is a new version, although the removal is still staged.
        let is_recreated = status.is_untracked && last_removal == Some(Removal::Deleted);
        let is_last_change_unseen = steps.last().is_some_and(|step| step.author.is_none());
        let is_held_by_others = locks.other.is_some() || locks.relative.is_some();

        Self {
            ownership,
            contributors: committer.list_contributors(&steps),
            has_unknown_change: is_last_change_unseen && !is_held_by_others,
            has_inherited_changes: committer.has_inherited_changes(&steps),
            is_removed: status.is_removed && !is_recreated,
            is_staged: status.is_staged,
            is_locked: locks.is_explicit || locks.is_automatic,
        }
    }
}

fn read_statuses(checkout: &Checkout) -> Result<BTreeMap<RepoPath, Status>> {
    let mut statuses: BTreeMap<RepoPath, Status> = BTreeMap::new();

    for entry in checkout.git.status(&["--untracked-files=all"], &[])? {
        // Agents' worktrees are often kept inside the main one, where git lists them as untracked.
        if entry.is_untracked() && entry.path.under(&checkout.root).join(".git").is_file() {
            continue;
        }

        let status = statuses.entry(entry.path.clone()).or_default();
        status.is_staged |= entry.is_staged();
        status.is_removed |= entry.is_removal_staged() || entry.is_missing();
        status.is_untracked |= entry.is_untracked();
    }
    Ok(statuses)
}

/// Finds the `changed` files that are among `paths`, or inside them.
pub(super) fn find_matches<'a>(
    checkout: &Checkout,
    paths: &[RepoPath],
    changed: impl Iterator<Item = &'a RepoPath>,
) -> Result<BTreeSet<RepoPath>> {
    // Git may normalize the Unicode in a name, as it does on macOS, so we can only compare ASCII names ourselves.
    if !paths.iter().all(|path| path.as_bytes().is_ascii()) {
        return Ok(checkout.git.uncommitted_files(paths)?.into_iter().collect());
    }

    let paths: BTreeSet<&RepoPath> = paths.iter().collect();
    let is_match = |file: &&RepoPath| {
        let root = RepoPath::default();
        let mut names = file.parents().chain([root, (*file).clone()]);
        names.any(|name| paths.contains(&name))
    };
    Ok(changed.filter(is_match).cloned().collect())
}

async fn list_locked_paths(
    invocation: &Invocation,
    owner: Option<&LockOwner>,
    mapper: &PathMapper,
) -> Result<LockedPaths> {
    let mut locked = LockedPaths::default();
    let Some(owner) = owner else {
        return Ok(locked);
    };
    let spelling = Spelling::of(&invocation.settings().root);

    for lock in AgentLocks::new(invocation, owner).list().await? {
        let paths = if is_automatic(&lock) {
            &mut locked.automatic
        } else {
            &mut locked.explicit
        };

        for path in &lock.paths {
            paths.extend(mapper.to_repo_path(path));
            // Git only matches exact names, but on a case-insensitive file system a lock on `readme.md` also covers
            // `README.md`. So we add the name that the file has on disk.
            if spelling.is_ambiguous(path)
                && let Some(name) = spelling.on_disk(path.as_str())
                && let Ok(on_disk) = LockPath::parse(&name)
            {
                paths.extend(mapper.to_repo_path(&on_disk));
            }
        }
    }
    Ok(locked)
}
