//! Takes stock of a checkout: which files have changed, who changed them, and who has locked them.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::Spelling;
use agentcoord::core::lock::LockPath;
use agentcoord_caller::{Invocation, LockOwner};
use agentcoord_git::{Checkout, RepoPath};

use super::agent_locks::AgentLocks;
use super::holders::Holders;
use super::ownership::{Committer, Locks, Ownership, list_open_steps};
use super::path_map::PathMapper;
use crate::changes::{History, Journal};
use crate::error::Result;

/// A file that differs from `HEAD`, on disk or in the index.
#[derive(Debug)]
pub(super) struct ChangedFile {
    pub(super) ownership: Ownership,
    /// Who has a part in its changes, apart from the agent. `None` stands for a person or a command.
    pub(super) contributors: BTreeSet<Option<String>>,
    /// Whether anyone could have made its latest change, because no hook saw that and nobody holds it.
    pub(super) has_unknown_change: bool,
    /// Whether a commit removes it, which doesn't mean that it's missing.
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

/// What `git status` says about a file. It has two lines for one that's on disk, but has been taken out of the index.
#[derive(Clone, Copy, Default)]
struct Status {
    is_staged: bool,
    is_removed: bool,
    is_untracked: bool,
}

impl Survey {
    pub(super) async fn take(checkout: &Checkout, invocation: &Invocation, owner: Option<&LockOwner>) -> Result<Self> {
        let mapper = PathMapper::new(&invocation.settings().root, &checkout.root);
        let committer = Committer::new(invocation, owner);

        let mut statuses: BTreeMap<RepoPath, Status> = BTreeMap::new();
        for entry in checkout.git.status(&["--untracked-files=all"], &[])? {
            // Agents' worktrees are often kept inside the main one.
            if entry.is_untracked() && entry.path.under(&checkout.root).join(".git").is_file() {
                continue;
            }

            let status = statuses.entry(entry.path.clone()).or_default();
            status.is_staged |= entry.is_staged();
            status.is_removed |= entry.is_removal_staged() || entry.is_missing();
            status.is_untracked |= entry.is_untracked();
        }

        // A tool is recorded before it changes anything, so what's read second explains all that was seen first.
        let journal = Journal::of(&checkout.root);
        let histories = journal.read_histories(&statuses.keys().collect(), |author| committer.is(author))?;
        let holders = Holders::list(invocation, owner).await?;
        let [explicit, automatic] = list_locked_paths(invocation, owner, &mapper).await?;
        let mut is_explicit = find_matches(checkout, &explicit, statuses.keys())?;
        if !journal.exists() {
            is_explicit.extend(automatic.iter().cloned());
        }

        let describe = |(path, status): (RepoPath, Status)| {
            let history = histories.get(&path);
            let name = mapper.to_workspace_path(&path);
            let locks = Locks {
                is_explicit: is_explicit.contains(&path),
                is_automatic: automatic.binary_search(&path).is_ok(),
                other: holders.find_other(&name).map(|holder| holder.name.as_str()),
                relative: holders.find_relative(&name).map(|holder| holder.name.as_str()),
            };

            // A file that has been untracked may hold a secret, so it only comes back if it's staged or named.
            let was_untracked = history.and_then(History::was_untracked);
            let steps = history.map_or_else(Vec::new, |history| list_open_steps(history, status.is_staged));
            let ownership = if was_untracked == Some(true) && status.is_untracked && !status.is_staged {
                Ownership::Unclaimed
            } else {
                committer.determine_ownership(&steps, locks)
            };

            let file = ChangedFile {
                ownership,
                contributors: committer.list_contributors(&steps),
                has_unknown_change: steps.last().is_some_and(|step| step.author.is_none())
                    && locks.other.or(locks.relative).is_none(),
                is_removed: status.is_removed && !(status.is_untracked && was_untracked == Some(false)),
                is_staged: status.is_staged,
                is_locked: locks.is_explicit || locks.is_automatic,
            };
            (path, file)
        };
        Ok(Self {
            files: statuses.into_iter().map(describe).collect(),
            locked: [explicit, automatic].concat(),
        })
    }
}

/// Finds the `changed` files that are among `paths`, or inside them.
pub(super) fn find_matches<'a>(
    checkout: &Checkout,
    paths: &[RepoPath],
    changed: impl Iterator<Item = &'a RepoPath>,
) -> Result<BTreeSet<RepoPath>> {
    // Only git knows how it normalizes other names.
    if !paths.iter().all(|path| path.as_bytes().is_ascii()) {
        return Ok(checkout.git.uncommitted_files(paths)?.into_iter().collect());
    }

    let paths: BTreeSet<&RepoPath> = paths.iter().collect();
    let is_match = |file: &&RepoPath| {
        let mut names = file.parents().chain([RepoPath::default(), (*file).clone()]);
        names.any(|name| paths.contains(&name))
    };
    Ok(changed.filter(is_match).cloned().collect())
}

/// Lists, in order, the paths that the agent has locked explicitly, and those that hooks have locked for it.
async fn list_locked_paths(
    invocation: &Invocation,
    owner: Option<&LockOwner>,
    mapper: &PathMapper,
) -> Result<[Vec<RepoPath>; 2]> {
    let mut paths = [BTreeSet::new(), BTreeSet::new()];
    let Some(owner) = owner else {
        return Ok(Default::default());
    };
    let spelling = Spelling::of(&invocation.settings().root);

    for lock in AgentLocks::new(invocation, owner).list().await? {
        // A file may have been created under another spelling than its lock has, and git only matches exact names.
        let ambiguous = lock.paths.iter().filter(|path| spelling.is_ambiguous(path));
        let stored = ambiguous.filter_map(|path| LockPath::parse(&spelling.on_disk(path.as_str())?).ok());

        let names = lock.paths.iter().cloned().chain(stored);
        paths[usize::from(lock.checkout.is_some())].extend(names.filter_map(|path| mapper.to_repo_path(&path)));
    }
    Ok(paths.map(Vec::from_iter))
}
