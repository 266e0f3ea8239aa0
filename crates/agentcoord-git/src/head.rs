//! Finds a checkout and reads its `HEAD` without starting git, for hooks that have no time for a process.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use agentcoord_system::files::path_of;

use crate::command::Git;
use crate::id::CommitId;

/// Finds the root of the innermost checkout or submodule that contains `path`, which needn't exist.
pub fn find_root(path: &Path) -> Option<&Path> {
    path.ancestors().find(|directory| directory.join(".git").exists())
}

/// Returns the git directory that only the checkout at `root` uses.
pub fn git_dir_of(root: &Path) -> PathBuf {
    // In a linked worktree or a submodule, `.git` is a file that names the directory.
    let dot_git = root.join(".git");
    read_link_file(&dot_git, b"gitdir:").unwrap_or(dot_git)
}

/// Returns the git directory that the checkout at `root` shares with the repository's other worktrees.
pub fn common_dir_of(root: &Path) -> PathBuf {
    let git_dir = git_dir_of(root);
    read_link_file(&git_dir.join("commondir"), b"").unwrap_or(git_dir)
}

/// Returns the commit that's checked out at `root`, or `None` if there isn't one yet or git can't tell.
pub fn read_head(root: &Path) -> Option<CommitId> {
    let git_dir = git_dir_of(root);

    // Only git can read a reftable.
    if git_dir.join("reftable").exists() {
        return Git::at(root).find_head().ok().flatten();
    }

    let head = fs::read_to_string(git_dir.join("HEAD")).ok()?;
    let Some(branch) = head.strip_prefix("ref:").map(str::trim) else {
        return CommitId::parse(head).ok();
    };

    let common_dir = common_dir_of(root);
    if let Ok(loose) = fs::read(common_dir.join(branch)) {
        return CommitId::parse(loose).ok();
    }

    let packed = BufReader::new(File::open(common_dir.join("packed-refs")).ok()?);
    packed.lines().map_while(Result::ok).find_map(|line| {
        let id = line.strip_suffix(branch)?.strip_suffix(' ')?;
        CommitId::parse(id).ok()
    })
}

/// Reads a file that holds a path after `prefix`. The path may be relative to the file's directory.
fn read_link_file(file: &Path, prefix: &[u8]) -> Option<PathBuf> {
    let content = fs::read(file).ok()?;
    Some(file.parent()?.join(path_of(content.strip_prefix(prefix)?.trim_ascii())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_is_read_from_loose_packed_and_detached_refs_in_any_worktree() -> crate::Result<()> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let git = Git::at(dir.path()).with_config(&["user.name=t", "user.email=t@t", "commit.gpgSign=false"]);
        let run = |args: &str| git.without_hooks().command(args.split(' ')).run();
        let read = |root: &str| read_head(&dir.path().join(root));

        run("init")?;
        assert_eq!(read_head(dir.path()), None);

        run("commit --allow-empty -m one")?;
        run("worktree add linked")?;
        let first = git.find_head()?;
        run("commit --allow-empty -m two")?;
        let second = git.find_head()?;

        for step in ["status", "pack-refs --all", "switch --detach"] {
            run(step)?;
            assert_eq!([read("linked"), read(".")], [first.clone(), second.clone()], "{step}");
        }
        Ok(())
    }
}
