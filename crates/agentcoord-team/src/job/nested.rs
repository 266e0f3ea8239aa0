//! Deals with repositories inside a worktree. Git only commits a reference to those, and none of their files.

use agentcoord_git::{Checkout, CommitId, RepoPath};

use crate::error::{Result, TeamError};

/// The mode of a tree entry that refers to a commit in another repository.
const GITLINK: &[u8] = b"160000";

/// Stages all files. A repository that an agent has created becomes ordinary files, because project generators often
/// run `git init`.
pub(crate) fn stage_all(worktree: &Checkout, fork: &CommitId) -> Result<()> {
    let git = worktree.git.without_hooks();
    let mut previous = Vec::new();

    // The agent may have staged a repository itself, or put one in place of a file. Any of those may hold more.
    loop {
        absorb_untracked_repositories(worktree)?;
        git.command(["add", "--all", "--sparse"]).run()?;

        let mut accidental = Vec::new();
        for path in list_new_gitlinks(worktree, fork)? {
            if !is_declared_submodule(worktree, &path)? {
                accidental.push(path);
            }
        }
        match accidental.first() {
            None => return Ok(()),
            // The last round has achieved nothing, so another wouldn't either.
            Some(path) if accidental == previous => return Err(TeamError::SubmoduleChanged(path.clone())),
            Some(_) => {}
        }

        // Taking them out of the index makes them untracked repositories.
        for path in &accidental {
            let unstage = git.command(["update-index", "--force-remove", "--"]);
            unstage.arg(path.under(&worktree.root)).run()?;
        }
        previous = accidental;
    }
}

/// Returns whether `.gitmodules` has a submodule at `path`, which means that it was added on purpose.
fn is_declared_submodule(worktree: &Checkout, path: &RepoPath) -> Result<bool> {
    let git = &worktree.git;
    let query = git.command(["config", "--file", ".gitmodules", "--fixed-value", "--get-regexp"]);
    let declaration = query
        .args([r"^submodule\..*\.path$", &path.to_string()])
        .run_optional()?;
    Ok(declaration.is_some())
}

/// Removes `.git` from each untracked repository, so that git sees the files in it.
fn absorb_untracked_repositories(worktree: &Checkout) -> Result<()> {
    let git = &worktree.git;
    // Git lists an untracked repository as a directory, such as `app/`, and everything else as files.
    let untracked = git
        .command(["ls-files", "-z", "--others", "--exclude-standard"])
        .run()?;
    for directory in untracked
        .split(|byte| *byte == 0)
        .filter_map(|path| path.strip_suffix(b"/"))
    {
        let git_dir = RepoPath::new(directory).under(&worktree.root).join(".git");
        // `.git` is usually a directory, but in a former submodule it's a file that points to the repository.
        let removed = std::fs::remove_file(&git_dir).or_else(|_| std::fs::remove_dir_all(&git_dir));
        removed.map_err(TeamError::io("remove", &git_dir))?;
    }
    Ok(())
}

/// Lists the paths at which the index refers to another repository, and `fork` doesn't.
fn list_new_gitlinks(worktree: &Checkout, fork: &CommitId) -> Result<Vec<RepoPath>> {
    // `A` selects added paths. `T` selects changes of type, as when a repository has replaced a file.
    let options = [
        "diff-index",
        "--cached",
        "-z",
        "--ignore-submodules=none",
        "--diff-filter=AT",
    ];
    let output = worktree.git.command(options).arg(fork).arg("--").run()?;

    // Each change has two fields that end with NUL: a header like `:000000 160000 OLD_ID NEW_ID A`, and the path.
    let mut fields = output.split(|byte| *byte == 0);
    let mut gitlinks = Vec::new();
    while let (Some(header), Some(path)) = (fields.next(), fields.next()) {
        let new_mode = header.split(|byte| *byte == b' ').nth(1);
        if new_mode == Some(GITLINK) {
            gitlinks.push(RepoPath::new(path));
        }
    }
    Ok(gitlinks)
}
