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

    // It's a change of type if a file had that name.
    for path in list_changed_gitlinks(worktree, fork, "--diff-filter=AT")? {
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
        std::fs::remove_dir_all(&git_dir).map_err(TeamError::io("remove", &git_dir))?;
    }
    Ok(())
}

/// Finds a submodule that has other commits than at `fork`, or uncommitted changes. Those only exist in this worktree.
pub(crate) fn find_changed_submodule(worktree: &Checkout, fork: &CommitId) -> Result<Option<RepoPath>> {
    Ok(list_changed_gitlinks(worktree, fork, "--diff-filter=AMT")?.pop())
}

/// Lists what's in the directory of a submodule that isn't checked out. No git command reports those files.
pub(crate) fn list_unseen_files(worktree: &Checkout, submodule: &RepoPath) -> Result<Vec<RepoPath>> {
    let dir = submodule.under(&worktree.root);
    if dir.is_symlink() || !dir.is_dir() || dir.join(".git").exists() {
        return Ok(Vec::new());
    }

    let mut files = Vec::new();
    for entry in std::fs::read_dir(&dir).map_err(TeamError::io("read", &dir))? {
        let name = entry.map_err(TeamError::io("read", &dir))?.file_name();
        files.push(submodule.join(name.as_encoded_bytes()));
    }

    // The agent may have turned it into an ordinary directory.
    let tracked = || worktree.git.command(["ls-files", "-z", "--"]).arg(submodule.pathspec());
    if !files.is_empty() && !tracked().list_paths()?.contains(submodule) {
        files.clear();
    }
    Ok(files)
}

fn list_changed_gitlinks(worktree: &Checkout, fork: &CommitId, filter: &str) -> Result<Vec<RepoPath>> {
    let options = ["diff-index", "-z", "--ignore-submodules=none", filter];
    let output = worktree.git.command(options).arg(fork).arg("--").run()?;
    let fields: Vec<&[u8]> = output.split(|byte| *byte == 0).collect();

    // Each change has two fields: `:OLD_MODE NEW_MODE ...`, and the path.
    let is_gitlink = |change: &&[&[u8]]| change[0].split(|byte| *byte == b' ').nth(1) == Some(GITLINK);
    let changes = fields.chunks_exact(2).filter(is_gitlink);
    Ok(changes.map(|change| RepoPath::new(change[1])).collect())
}
