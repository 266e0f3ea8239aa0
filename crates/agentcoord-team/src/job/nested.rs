//! Deals with repositories inside a worktree. Git only commits a reference to those, and none of their files.

use agentcoord_git::{Checkout, CommitId, RepoPath};

use crate::error::{Result, TeamError};

/// The mode of a tree entry that refers to a commit in another repository.
const GITLINK: &[u8] = b"160000";

/// Turns each repository that an agent has created into ordinary files. Project generators often run `git init`.
pub(crate) fn absorb_new_repositories(worktree: &Checkout, fork: &CommitId) -> Result<()> {
    let git = &worktree.git;
    let find_declaration = |path: &RepoPath| {
        let query = git.command(["config", "--file", ".gitmodules", "--fixed-value", "--get-regexp"]);
        query.args([r"^submodule\..*\.path$", &path.to_string()]).run_optional()
    };

    for path in list_new_gitlinks(worktree, fork)? {
        if find_declaration(&path)?.is_none() {
            git.command(["update-index", "--force-remove", "--"])
                .arg(path.under(&worktree.root))
                .run()?;
        }
    }

    // Git lists an untracked repository as a directory, and everything else as files.
    let untracked = git
        .command(["ls-files", "-z", "--others", "--exclude-standard"])
        .run()?;
    for directory in untracked
        .split(|byte| *byte == 0)
        .filter_map(|path| path.strip_suffix(b"/"))
    {
        let git_dir = RepoPath::new(directory).under(&worktree.root).join(".git");
        // In a former submodule, it's a file that points to the repository.
        let removed = std::fs::remove_file(&git_dir).or_else(|_| std::fs::remove_dir_all(&git_dir));
        removed.map_err(TeamError::io("remove", &git_dir))?;
    }
    Ok(())
}

fn list_new_gitlinks(worktree: &Checkout, fork: &CommitId) -> Result<Vec<RepoPath>> {
    // It's a change of type if a file had that name.
    let options = ["diff-index", "-z", "--ignore-submodules=none", "--diff-filter=AT"];
    let output = worktree.git.command(options).arg(fork).arg("--").run()?;
    let fields: Vec<&[u8]> = output.split(|byte| *byte == 0).collect();

    // Each change has two fields: `:OLD_MODE NEW_MODE ...`, and the path.
    let is_gitlink = |change: &&[&[u8]]| change[0].split(|byte| *byte == b' ').nth(1) == Some(GITLINK);
    let changes = fields.chunks_exact(2).filter(is_gitlink);
    Ok(changes.map(|change| RepoPath::new(change[1])).collect())
}
