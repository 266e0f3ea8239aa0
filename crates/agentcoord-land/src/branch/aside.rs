//! Keeps a branch's uncommitted work in a ref while the worktree is on another branch.
//!
//! The work is stored in the format of a stash, but not on the stack of stashes. All worktrees share that, so another
//! agent could pop it.

use agentcoord_git::{Checkout, Commit, Git, GitError};

use crate::error::{LandError, Result};

/// Returns whether a branch has work that was set aside and hasn't been restored.
pub(crate) fn has_work_set_aside(git: &Git, branch: &str) -> Result<bool> {
    Ok(git.find_commit(&aside_ref(branch))?.is_some())
}

/// Moves the uncommitted work on the current branch into its ref, untracked files included.
pub(super) fn set_aside(checkout: &Checkout, branch: &str) -> Result<()> {
    let git = &checkout.git.without_hooks();
    let head = git.resolve_head()?;
    let staged = git.write_commit(&Commit::synthetic(git.write_tree()?, vec![head.clone()], "Staged work"))?;

    git.command(["add", "--all"]).run()?;
    let work = Commit::synthetic(git.write_tree()?, vec![head, staged], "Uncommitted work");
    let work = git.write_commit(&work)?;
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
    let name = aside_ref(branch);
    let Some(work) = git.find_commit(&name)? else {
        return Ok(false);
    };

    let apply = || -> Result<_, GitError> {
        if git.parent_of(&work)? != git.resolve_head()? {
            // The branch has moved, as it does when it lands.
            return git.command(["stash", "apply", "--quiet", work.as_str()]).run();
        }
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
            .run()
    };
    match apply() {
        Ok(_) => git.update_refs([(name, None)])?,
        Err(source) => return Err(LandError::NotRestored { name, source }),
    }
    Ok(true)
}

fn aside_ref(branch: &str) -> String {
    format!("refs/agentcoord/aside/{branch}")
}
