//! Finds files of other users, and the directories that the user has accepted nevertheless.

use std::fs::Metadata;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use agentcoord_system::files::{give, others_can_write, owner, real};
use agentcoord_system::machine::user;

/// The user that has called this process with `sudo`.
static CALLER: OnceLock<u32> = OnceLock::new();

/// Returns the uid of another user that owns a path. A link is not followed.
///
/// # Errors
/// When the metadata of the path cannot be read.
pub fn foreign_owner(path: &Path) -> std::io::Result<Option<u32>> {
    let uid = owner(&path.symlink_metadata()?);
    Ok((!is_own(uid)).then_some(uid))
}

/// Accepts the files of the user that has called this process with `sudo`, by the uid in `SUDO_UID`. Git does the same:
/// root already runs what this user has typed. Has no effect unless this process is root.
pub fn accept_caller(uid: u32) {
    // The caller of a process does not change.
    let _ = CALLER.set(uid);
}

/// Returns whether a uid is that of this process, or that of its caller under `sudo`.
fn is_own(uid: u32) -> bool {
    uid == user() || Some(uid) == sudo_caller()
}

fn sudo_caller() -> Option<u32> {
    CALLER.get().copied().filter(|_| user() == 0)
}

/// Gives a new file under `sudo` to the owner of its directory, as SQLite does with its log. Otherwise the calling user
/// could not open it later.
pub(crate) fn hand_over(path: &Path) -> std::io::Result<()> {
    let Some(caller) = sudo_caller() else { return Ok(()) };
    let directory = path.parent().unwrap_or(path).metadata()?;
    let is_new = owner(&path.symlink_metadata()?) == user();
    if is_new && owner(&directory) == caller {
        give(path, &directory)
    } else {
        Ok(())
    }
}

/// Returns whether git's `safe.directory` names a directory.
#[must_use]
pub fn is_safe(dir: &Path) -> bool {
    static SAFE: OnceLock<Vec<String>> = OnceLock::new();
    names(SAFE.get_or_init(safe_directories), dir)
}

/// Returns whether other users own a directory or can write in it, unless git accepts it or a directory above it.
pub(crate) fn is_shared(dir: &Path, meta: &Metadata) -> bool {
    (!is_own(owner(meta)) || others_can_write(meta)) && !dir.ancestors().any(is_safe)
}

/// Reads `safe.directory` as git does: from the configuration of the system, the user and the command, never from that
/// of a repository. The working directory `/` keeps repositories out.
fn safe_directories() -> Vec<String> {
    let mut git = Command::new("git");
    git.args(["config", "--type=path", "--get-all", "safe.directory"])
        .current_dir("/");
    // Git hooks run with a repository in these variables.
    for name in ["GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_CONFIG"] {
        git.env_remove(name);
    }
    git.stdin(Stdio::null()).stderr(Stdio::null());
    let output = git.output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output)
        .lines()
        .map(ToOwned::to_owned)
        .collect()
}

/// Returns whether a list names a directory, by git's rules: an empty value cancels all values before it, `*` is every
/// directory, and `dir/*` is every directory below `dir`.
fn names(safe: &[String], dir: &Path) -> bool {
    let from = safe.iter().rposition(String::is_empty).map_or(0, |at| at + 1);
    let real = |path: &Path| real(path).unwrap_or_else(|_| path.to_owned());
    let dir = real(dir);
    safe[from..].iter().any(|name| match name.strip_suffix("/*") {
        Some(above) => dir.starts_with(real(Path::new(above))),
        None => name == "*" || dir == real(Path::new(name)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn safe_directories_are_those_that_git_accepts() {
        let names = |safe: &[&str], dir: &str| {
            names(
                &safe.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>(),
                Path::new(dir),
            )
        };
        assert!(names(&["/nowhere/repo"], "/nowhere/repo"));
        assert!(names(&["/nowhere/*"], "/nowhere/repo"));
        assert!(names(&["*"], "/nowhere"));
        assert!(
            !names(&["/nowhere"], "/nowhere/repo"),
            "another user may have planted a repository below"
        );
        assert!(
            !names(&["*", ""], "/nowhere"),
            "an empty value takes back those before it"
        );
        assert!(!names(&[], "/nowhere"));
    }
}
