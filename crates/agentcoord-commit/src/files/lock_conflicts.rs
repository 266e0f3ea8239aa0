//! Refuses a commit that includes files another agent is editing in this checkout.

use std::collections::BTreeMap;

use agentcoord::Spelling;
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::{Lock, LockMode, LockPath};
use agentcoord::core::store::Backend;
use agentcoord_caller::{Invocation, LockOwner, is_in_owner_chain};
use agentcoord_git::Git;

use super::agent_locks::applies_in_checkout;
use super::path_map::PathMapper;
use super::selection::Selection;
use crate::error::{CommitError, Conflict, Result};

/// The name of the agent that holds each locked path, and the number of its lock.
type Holders = BTreeMap<LockPath, (String, Token)>;

/// Fails if another agent has locked one of the selected files.
pub async fn check_selection(invocation: &Invocation, owner: Option<&LockOwner>, selection: &Selection) -> Result<()> {
    check_files(invocation, owner, &selection.to_workspace_paths(selection.files())).await
}

/// Fails if another agent has locked one of the files that git is about to commit. Call this from git's pre-commit hook.
pub async fn check_staged_files(invocation: &Invocation, owner: Option<&LockOwner>) -> Result<()> {
    let settings = invocation.settings();
    let git = Git::inside_hook(&settings.cwd);
    let mapper = PathMapper::new(&settings.root, &git.toplevel()?);

    check_files(invocation, owner, &mapper.to_workspace_paths(&git.staged_paths()?)).await
}

async fn check_files(invocation: &Invocation, owner: Option<&LockOwner>, files: &[String]) -> Result<()> {
    let holders = list_other_holders(invocation, owner).await?;

    let conflicts = find_conflicts(files, &holders, &Spelling::of(&invocation.settings().root));
    if conflicts.is_empty() {
        return Ok(());
    }

    let is_agent = owner.is_some() || invocation.environment().is_agent_shell();
    Err(CommitError::LockedByOthers { conflicts, is_agent })
}

/// Lists the paths that agents unrelated to `owner` have locked for writing in this checkout.
#[boxed]
async fn list_other_holders(invocation: &Invocation, owner: Option<&LockOwner>) -> Result<Holders> {
    let settings = invocation.settings();
    let store = invocation.store().await?;
    let owner_path = match owner {
        Some(owner) => Some(owner.usable_locks(&store).await?.0),
        None => None,
    };
    let checkout_id = agentcoord::checkout(&settings.root, &settings.state_dir)?;

    let blocks_commit = |lock: &Lock| {
        // An agent may commit for its subagents, and a subagent for its agent.
        let is_related = owner_path.as_ref().is_some_and(|path| is_in_owner_chain(lock, path));
        lock.mode == LockMode::Exclusive && !is_related && applies_in_checkout(lock, &checkout_id)
    };

    let mut holders = Holders::new();
    for (path, state) in store.locks().list().await? {
        if let Some(lock) = state.holders.into_iter().find(blocks_commit) {
            holders.insert(path, (lock.record.name, lock.record.number));
        }
    }
    Ok(holders)
}

/// Finds the files that are locked, either themselves or through a directory that they're in.
fn find_conflicts(files: &[String], holders: &Holders, spelling: &Spelling) -> Vec<Conflict> {
    let locked: Vec<LockPath> = holders.keys().cloned().collect();

    let find_conflict = |file: &String| {
        // Nobody can have locked a file whose name isn't a valid lock path.
        let path = LockPath::parse(file).ok()?;

        // Git may spell the file differently from its lock.
        let spellings = if spelling.is_ambiguous(&path) {
            spelling.adopt(&[path], &locked)
        } else {
            vec![path]
        };
        let mut covering = spellings.iter().flat_map(LockPath::covering);
        let (holder, lock) = covering.find_map(|path| holders.get(&path))?;

        Some(Conflict {
            path: file.clone(),
            holder: holder.clone(),
            lock: *lock,
        })
    };
    files.iter().filter_map(find_conflict).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_on_a_directory_covers_the_files_in_it() {
        let holders = [
            ("src/", "finch"),
            ("src/a.rs", "wren"),
            ("README.md", "wren"),
            ("u\u{308}/", "lark"),
        ]
        .map(|(path, holder)| {
            (
                LockPath::parse(path).expect("a valid path"),
                (holder.to_owned(), Token(1)),
            )
        });
        let holders = Holders::from(holders);
        let dir = tempfile::tempdir().expect("a directory");
        let spelling = Spelling::of(dir.path());

        for (file, expected) in [
            ("README.md", Some("wren")),
            ("src/a.rs", Some("finch")),
            ("src/deep/b.rs", Some("finch")),
            ("\u{fc}/a.rs", Some("lark")),
            ("src.rs", None),
            ("docs/README.md", None),
        ] {
            let conflict = find_conflicts(&[file.to_owned()], &holders, &spelling).pop();
            assert_eq!(conflict.map(|conflict| conflict.holder).as_deref(), expected, "{file}");
        }
    }
}
