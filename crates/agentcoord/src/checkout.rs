//! Identifies a checkout, which is one copy of a repository's files, such as a worktree.

use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::ids::Id;
use agentcoord_fs::open::read_named;
use agentcoord_fs::{notes, relocation};

const FILE: &str = "agentcoord/checkout";

/// The maximum size of a file that points to a git directory, in bytes.
const LINK: u64 = 16 * 1024;

/// Returns the random ID that identifies the checkout at `root` in [automatic
/// locks](agentcoord_core::lock::AcquireLock).
///
/// The ID is stored in the worktree's private git directory, or in `.jj` for a secondary jj workspace. Outside git,
/// it's stored in the state directory. A new ID also goes there if the checkout isn't on a local disk, where two
/// processes could otherwise write different IDs.
///
/// # Errors
/// `Unavailable` if the ID can't be read or written.
pub fn checkout(root: &Path, state_dir: &Path) -> Result<Id> {
    let Some(private) = private_directory(root) else {
        return notes::id(&state_dir.join("checkout"));
    };
    let beside = private.join(FILE);
    if !relocation::is_foreign(&private) {
        return notes::id(&beside);
    }
    let known = text(&beside).and_then(|text| text.trim().parse().ok());
    let name = private.file_name().unwrap_or_default();
    known.map_or_else(|| notes::id(&state_dir.join("checkouts").join(name)), Ok)
}

/// Returns the checkout's private metadata directory, or `None` outside git and jj.
fn private_directory(root: &Path) -> Option<PathBuf> {
    let (git, jj) = (root.join(".git"), root.join(".jj"));
    if git.is_dir() {
        return Some(git);
    }
    named_by(&git).or_else(|| jj.join("repo").is_file().then_some(jj))
}

/// Follows a `.git` file to the private directory of a linked worktree or submodule.
pub(crate) fn named_by(dot_git: &Path) -> Option<PathBuf> {
    Some(dot_git.parent()?.join(text(dot_git)?.strip_prefix("gitdir:")?.trim()))
}

/// Reads a file that contains a directory's path.
pub(crate) fn text(path: &Path) -> Option<String> {
    String::from_utf8(read_named(path, LINK).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_worktree_is_a_checkout_of_its_own() -> Result<()> {
        let dir = tempfile::tempdir().expect("a directory");
        let [main, linked, plain] = ["main", "linked", "plain"].map(|name| dir.path().join(name));
        std::fs::create_dir_all(main.join(".git/worktrees/linked")).expect("a repository");
        std::fs::create_dir(&linked).expect("a worktree");
        std::fs::write(
            linked.join(".git"),
            format!("gitdir: {}\n", main.join(".git/worktrees/linked").display()),
        )
        .expect("a link");
        let state = main.join(".git/agentcoord");
        let ids = [
            checkout(&main, &state)?,
            checkout(&linked, &state)?,
            checkout(&plain, &dir.path().join("state"))?,
        ];
        assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2]);
        assert_eq!(checkout(&linked, &state)?, ids[1]);
        Ok(())
    }
}
