//! Detects files that belong to other users, and directories that the user has chosen to trust anyway.

use std::fs::Metadata;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use agentcoord_system::files::{give, others_can_write, owner, real};
use agentcoord_system::machine::user;
use agentcoord_system::programs::read_stdout;

/// The user who ran this process with `sudo`.
static SUDO_UID: OnceLock<u32> = OnceLock::new();

/// Returns the owner's UID if a path belongs to another user. Symlinks aren't followed.
///
/// # Errors
/// Fails if the path's metadata can't be read.
pub fn foreign_owner(path: &Path) -> std::io::Result<Option<u32>> {
    let uid = owner(&path.symlink_metadata()?);
    Ok((!is_own(uid)).then_some(uid))
}

/// Trusts the files of the user who ran this process with `sudo`, given the UID from `SUDO_UID`. Git does the same,
/// since root is already running what that user typed. This has no effect unless the process is running as root.
pub fn accept_caller(uid: u32) {
    // A process's caller never changes, so a second call can be ignored.
    let _ = SUDO_UID.set(uid);
}

/// Returns whether a UID belongs to this process's user, or to the user who ran it with `sudo`.
fn is_own(uid: u32) -> bool {
    uid == user() || Some(uid) == sudo_caller()
}

fn sudo_caller() -> Option<u32> {
    let caller = *SUDO_UID.get()?;
    let is_root = user() == 0;
    is_root.then_some(caller)
}

/// Under `sudo`, transfers a new file to its directory's owner, as SQLite does with its log. Otherwise the user who ran
/// `sudo` couldn't open it later.
pub(crate) fn transfer_to_sudo_caller(path: &Path) -> std::io::Result<()> {
    let Some(caller) = sudo_caller() else { return Ok(()) };

    let directory = path.parent().unwrap_or(path).metadata()?;
    let is_new = owner(&path.symlink_metadata()?) == user();
    if is_new && owner(&directory) == caller {
        give(path, &directory)
    } else {
        Ok(())
    }
}

/// Returns whether a directory is listed in git's `safe.directory`.
#[must_use]
pub fn is_safe_directory(dir: &Path) -> bool {
    static SAFE_DIRECTORIES: OnceLock<Vec<String>> = OnceLock::new();
    is_listed(SAFE_DIRECTORIES.get_or_init(read_safe_directories), dir)
}

/// Returns whether other users own or can write to a directory, unless git trusts it or one of its ancestors.
pub(crate) fn is_shared(dir: &Path, meta: &Metadata) -> bool {
    let is_private = is_own(owner(meta)) && !others_can_write(meta);
    if is_private {
        return false;
    }
    !dir.ancestors().any(is_safe_directory)
}

/// Reads `safe.directory` the way git does: from the system, global and command scopes, but never from a repository's
/// config. Running in `/` keeps git from finding a repository.
fn read_safe_directories() -> Vec<String> {
    let mut git = Command::new("git");
    git.args(["config", "--type=path", "--get-all", "safe.directory"])
        .current_dir("/");

    // In a git hook, these variables point to a repository.
    for name in ["GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_CONFIG"] {
        git.env_remove(name);
    }

    // If git is missing or the setting isn't set, no directory is trusted.
    let output = read_stdout(&mut git).unwrap_or_default();
    String::from_utf8_lossy(&output)
        .lines()
        .map(ToOwned::to_owned)
        .collect()
}

/// Returns whether a list matches a directory under git's rules: an empty value resets the list, `*` matches every
/// directory, and `dir/*` matches every directory under `dir`.
fn is_listed(safe: &[String], dir: &Path) -> bool {
    let start = safe.iter().rposition(String::is_empty).map_or(0, |reset| reset + 1);
    let real = |path: &Path| real(path).unwrap_or_else(|_| path.to_owned());
    let dir = real(dir);

    safe[start..].iter().any(|name| match name.strip_suffix("/*") {
        Some(ancestor) => dir.starts_with(real(Path::new(ancestor))),
        None => name == "*" || dir == real(Path::new(name)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn safe_directory_matching_follows_git() {
        let is_listed = |safe: &[&str], dir: &str| {
            let safe: Vec<String> = safe.iter().map(ToString::to_string).collect();
            is_listed(&safe, Path::new(dir))
        };

        assert!(is_listed(&["/nowhere/repo"], "/nowhere/repo"));
        assert!(is_listed(&["/nowhere/*"], "/nowhere/repo"));
        assert!(is_listed(&["*"], "/nowhere"));
        assert!(
            !is_listed(&["/nowhere"], "/nowhere/repo"),
            "another user may have planted a repository below"
        );
        assert!(!is_listed(&["*", ""], "/nowhere"), "an empty value resets the list");
        assert!(!is_listed(&[], "/nowhere"));
    }
}
