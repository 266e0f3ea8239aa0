//! Identifies a checkout, which is one copy of a repository's files, such as a worktree.

use std::path::{Path, PathBuf};

use agentcoord_core::Result;
use agentcoord_core::ids::Id;
use agentcoord_fs::open::read_user_file;
use agentcoord_fs::{notes, relocation};

/// The file that holds the ID, relative to the checkout's private directory.
const ID_FILE: &str = "agentcoord/checkout";

const MAX_SMALL_FILE_BYTES: u64 = 16 * 1024;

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

    let id_file = private.join(ID_FILE);
    if !relocation::is_foreign(&private) {
        return notes::id(&id_file);
    }

    if let Some(id) = read_small_file(&id_file).and_then(|text| text.trim().parse().ok()) {
        return Ok(id);
    }

    let name = private.file_name().unwrap_or_default();
    notes::id(&state_dir.join("checkouts").join(name))
}

/// Returns the checkout's private metadata directory, or `None` outside git and jj.
fn private_directory(root: &Path) -> Option<PathBuf> {
    let dot_git = root.join(".git");
    if dot_git.is_dir() {
        return Some(dot_git);
    }
    if let Some(git_dir) = follow_gitfile(&dot_git).filter(|dir| dir.is_dir()) {
        return Some(git_dir);
    }

    let dot_jj = root.join(".jj");
    dot_jj.join("repo").is_file().then_some(dot_jj)
}

/// Follows a `.git` file to the private directory of a linked worktree or submodule.
pub(crate) fn follow_gitfile(dot_git: &Path) -> Option<PathBuf> {
    let contents = read_small_file(dot_git)?;
    let target = contents.strip_prefix("gitdir:")?.trim();
    Some(dot_git.parent()?.join(target))
}

/// Reads a file that only contains a path or an ID.
pub(crate) fn read_small_file(path: &Path) -> Option<String> {
    let bytes = read_user_file(path, MAX_SMALL_FILE_BYTES).ok()?;
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_worktree_has_its_own_checkout_id() -> Result<()> {
        let dir = tempfile::tempdir().expect("a directory");
        let [main, linked, plain] = ["main", "linked", "plain"].map(|name| dir.path().join(name));

        std::fs::create_dir_all(main.join(".git/worktrees/linked")).expect("a repository");
        std::fs::create_dir(&linked).expect("a worktree");
        let gitfile = format!("gitdir: {}\n", main.join(".git/worktrees/linked").display());
        std::fs::write(linked.join(".git"), gitfile).expect("a link");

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
