//! Keeps a branch's uncommitted work in a ref while the worktree is on another branch.
//!
//! The work is stored in the format of a stash, but not on the stack of stashes. All worktrees share that, so another
//! agent could pop it.

use agentcoord_git::{Checkout, Commit, CommitId, Git, GitError, branch_ref};

use crate::error::{LandError, Result};

/// Returns whether a branch has work that was set aside and hasn't been restored.
pub(crate) fn has_work_set_aside(git: &Git, branch: &str) -> Result<bool> {
    Ok(find_work(git, branch)?.is_some())
}

/// Finds a branch's work and the ref that has it, which is named after what the branch was called at the time.
fn find_work(git: &Git, branch: &str) -> Result<Option<(String, CommitId)>> {
    let mut names = vec![branch.to_owned()];
    for (_, reason) in git.reflog(&branch_ref(branch))? {
        let renamed = reason.strip_prefix("Branch: renamed refs/heads/");
        names.extend(renamed.and_then(|names| names.split(' ').next()).map(str::to_owned));
    }

    for name in names {
        if let Some(work) = git.find_commit(&aside_ref(&name))?
            && (name == branch || git.find_commit(&branch_ref(&name))?.is_none())
        {
            return Ok(Some((aside_ref(&name), work)));
        }
    }
    Ok(None)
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
    let Some((name, work)) = find_work(git, branch)? else {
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
