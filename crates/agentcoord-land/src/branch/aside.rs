//! Keeps a branch's uncommitted work in a ref while the worktree is on another branch.
//!
//! The work is stored in the format of a stash, but not on the stack of stashes. All worktrees share that, so another
//! agent could pop it.

use std::{fs, io};

use agentcoord_git::{Checkout, Commit, CommitId, Git, GitError, RepoPath, StatusEntry, branch_ref, split_nul};

use crate::deliver::find_unversioned_in_the_way;
use crate::error::{LandError, Result};

/// Lists the files that stayed in the worktree when it left a branch that ignores them, separated by NULs.
const LEFT_BEHIND: &str = "agentcoord-ignored";

/// Lists the uncommitted work on the current branch. That excludes nested repositories, which git can't store,
/// submodule updates that aren't staged, and files that are only untracked because another branch ignores them.
pub(super) fn list_work(checkout: &Checkout) -> Result<Vec<StatusEntry>> {
    let left_behind = read_left_behind(checkout)?;
    let stays = |entry: &StatusEntry| {
        let is_left_behind = left_behind.iter().any(|ignored| entry.path.starts_with(ignored));
        let is_repository = entry.path.under(&checkout.root).join(".git").exists();
        if entry.is_untracked() {
            is_left_behind || is_repository
        } else {
            is_repository && entry.is_only_edited()
        }
    };

    let options = ["--ignore-submodules=dirty", "--untracked-files=all"];
    let mut work = checkout.git.status(&options, &[])?;
    work.retain(|entry| !stays(entry));
    Ok(work)
}

/// Remembers what the current branch ignores, so that it's never taken for the next branch's work.
pub(super) fn record_left_behind(checkout: &Checkout) -> Result<()> {
    let mut paths = read_left_behind(checkout)?;
    paths.retain(|path| path.under(&checkout.root).symlink_metadata().is_ok());
    paths.extend(checkout.git.ignored_paths()?);
    paths.sort();
    paths.dedup();

    let file = checkout.git_dir.join(LEFT_BEHIND);
    let records: Vec<&[u8]> = paths.iter().map(RepoPath::as_bytes).collect();
    fs::write(&file, records.join(&0)).map_err(LandError::io("write", &file))
}

fn read_left_behind(checkout: &Checkout) -> Result<Vec<RepoPath>> {
    let file = checkout.git_dir.join(LEFT_BEHIND);
    match fs::read(&file) {
        Ok(records) => Ok(split_nul(&records).map(RepoPath::new).collect()),
        // The file doesn't exist until the worktree first switches.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        // Without the list, an ignored file such as `.env` would be taken for work and set aside.
        Err(error) => Err(LandError::io("read", &file)(error)),
    }
}

/// Fails if writing `paths` from `commit` would destroy something that git has no copy of.
pub(super) fn ensure_nothing_in_the_way(checkout: &Checkout, paths: &[RepoPath], commit: &CommitId) -> Result<()> {
    let obstacles = find_unversioned_in_the_way(checkout, paths, commit)?;
    if obstacles.is_empty() {
        Ok(())
    } else {
        Err(LandError::SwitchWouldOverwrite(obstacles))
    }
}

/// Returns whether a branch has work that was set aside and hasn't been restored.
pub(crate) fn has_work_set_aside(git: &Git, branch: &str) -> Result<bool> {
    Ok(find_work(git, branch)?.is_some())
}

/// Finds a branch's work and the ref that has it, which is named after what the branch was called at the time.
fn find_work(git: &Git, branch: &str) -> Result<Option<(String, CommitId)>> {
    let mut names = vec![branch.to_owned()];
    for (_, reason) in git.reflog(&branch_ref(branch))? {
        // Git records a rename as `Branch: renamed refs/heads/OLD to refs/heads/NEW`.
        let renamed = reason.strip_prefix("Branch: renamed refs/heads/");
        names.extend(renamed.and_then(|names| names.split(' ').next()).map(str::to_owned));
    }

    for name in names {
        // If another branch has taken a former name, the work under that name is the other branch's.
        if let Some(work) = git.find_commit(&aside_ref(&name))?
            && (name == branch || git.find_commit(&branch_ref(&name))?.is_none())
        {
            return Ok(Some((aside_ref(&name), work)));
        }
    }
    Ok(None)
}

/// Moves the uncommitted work on the current branch into its ref, untracked files included.
pub(super) fn set_aside(checkout: &Checkout, branch: &str, work: Vec<StatusEntry>) -> Result<()> {
    let git = &checkout.git.without_hooks();
    let head = git.resolve_head()?;
    let staged = git.write_commit(&Commit::synthetic(git.write_tree()?, vec![head.clone()], "Staged work"))?;

    git.command(["add", "--update"]).run()?;
    let new_files = work.into_iter().filter(StatusEntry::is_untracked);
    let new_files: Vec<RepoPath> = new_files.map(|entry| entry.path).collect();
    if !new_files.is_empty() {
        git.command(["add"]).many_paths(&new_files).run()?;
    }

    let work = Commit::synthetic(git.write_tree()?, vec![head, staged], "Uncommitted work");
    let work = git.write_commit(&work)?;
    // The empty old value makes git refuse to overwrite work that's already set aside.
    git.command(["update-ref", &aside_ref(branch), work.as_str(), ""])
        .run()?;

    // Unlike a hard reset, this fails if a file has changed since it was stored.
    let clear = [
        "read-tree",
        "-m",
        "-u",
        "--no-recurse-submodules",
        work.as_str(),
        "HEAD",
    ];
    Ok(git.command(clear).run().map(drop)?)
}

/// Brings back the current branch's work. Returns whether there was any.
pub(super) fn restore(checkout: &Checkout, branch: &str) -> Result<bool> {
    let git = &checkout.git.without_hooks();
    let Some((name, work)) = find_work(git, branch)? else {
        return Ok(false);
    };

    let base = git.parent_of(&work)?;
    ensure_nothing_in_the_way(checkout, &git.changed_paths(&base, &work)?, &work)?;

    match apply_work(git, &work, &base) {
        Ok(()) => git.update_refs([(name, None)])?,
        Err(source) => return Err(LandError::NotRestored { name, source }),
    }
    Ok(true)
}

/// Puts `work`, which was set aside when the branch was at `base`, back into the files and the index.
fn apply_work(git: &Git, work: &CommitId, base: &CommitId) -> Result<(), GitError> {
    if *base != git.resolve_head()? {
        // The branch has moved, as it does when it lands.
        git.command(["stash", "apply", "--quiet", "--index", work.as_str()])
            .run()?;
        return Ok(());
    }

    // Write the files, and then restore the index from the second parent, which has what was staged.
    git.command([
        "read-tree",
        "-m",
        "-u",
        "--no-recurse-submodules",
        "HEAD",
        work.as_str(),
    ])
    .run()?;
    git.command(["reset", "--quiet", &format!("{work}^2"), "--", ":/"])
        .run()?;
    Ok(())
}

pub(super) fn aside_ref(branch: &str) -> String {
    format!("refs/agentcoord/aside/{branch}")
}
