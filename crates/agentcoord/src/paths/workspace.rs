//! Finds a workspace's worktree root and state directory.

use std::path::{Path, PathBuf};

use agentcoord_core::{Error, Result};
use agentcoord_fs::file_owner::{foreign_owner, is_safe_directory};
use agentcoord_fs::{StateDir, relocation};
use agentcoord_system::files::real;

use crate::paths::checkout::{follow_gitfile, read_small_file};
use crate::paths::real_path::resolve_parents;

/// The name of the state directory, inside git's common directory or the user's state home.
const STATE_DIR_NAME: &str = "agentcoord";

/// The name of the metadata directory in every jj workspace.
const JJ_DIR_NAME: &str = ".jj";

/// A directory in which agents work together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Workspace {
    /// The canonical path of the worktree root.
    pub root: PathBuf,
    /// The git directory that all of the repository's worktrees share, or `None` outside git.
    pub git_dir: Option<PathBuf>,
    /// The state directory, which all of the repository's worktrees share.
    pub state_dir: PathBuf,
    /// Whether the state is from before `git init`, and the repository has yet to record where it is.
    pub(crate) has_earlier_state: bool,
    /// A `.git` file on the way to the root that points to a repository that isn't there.
    pub(crate) broken_gitfile: Option<PathBuf>,
}

impl Workspace {
    /// Describes a workspace whose directories are already known.
    #[must_use]
    pub fn new(root: &Path, git_dir: Option<PathBuf>, state_dir: PathBuf) -> Self {
        Self {
            root: root.to_owned(),
            git_dir,
            state_dir,
            has_earlier_state: false,
            broken_gitfile: None,
        }
    }

    /// Finds the workspace that a directory belongs to.
    ///
    /// Inside a git worktree, the root is the worktree's root, and state is stored in the repository's common directory
    /// so that all worktrees share it. Similarly, all jj workspaces share the first one's state. Anywhere else, the
    /// directory itself is the root.
    ///
    /// `state_home` is the user's state directory. Outside git, state is stored there under a hash of the directory's
    /// path, and it stays there after `git init`. It's also used for repositories that aren't on a local disk.
    ///
    /// # Errors
    /// - `Invalid` if the directory doesn't exist, or if it isn't in a git worktree and there's no `state_home`.
    /// - `Refused` if another user owns the worktree or its git directory, unless it's listed in git's
    ///   `safe.directory`.
    pub fn discover(dir: &Path, state_home: Option<&Path>) -> Result<Self> {
        let start = real(dir).map_err(|error| {
            let allowed = format!("a directory that exists ({error})");
            Error::invalid("dir", dir.display().to_string(), allowed)
        })?;
        Self::discover_from(&start, state_home)
    }

    /// Like [`Workspace::discover`], for a directory whose path is canonical.
    pub(crate) fn discover_from(start: &Path, state_home: Option<&Path>) -> Result<Self> {
        let mut broken_root = None;
        let mut in_repository = None;

        for dir in start.ancestors() {
            let dot_git = dir.join(".git");
            if let Some(private) = git_private_dir(&dot_git) {
                if let Some(git_dir) = common_dir_of(&private) {
                    let Worktree { root, git_dir } = Worktree { root: dir, git_dir }.climb_out_of_submodules()?;
                    in_repository = Some(Self::in_git(root, git_dir, start, state_home));
                    break;
                }
                if private != dot_git {
                    broken_root.get_or_insert(dir);
                }
            }

            if let Some(first) = first_jj_workspace(dir) {
                let git_dir = git_common_dir(&first.join(".git"));
                check_owner(dir, [dir, &dir.join(JJ_DIR_NAME), git_dir.as_deref().unwrap_or(&first)])?;
                in_repository = Some(match git_dir {
                    Some(git_dir) => Self::in_git(dir, git_dir, start, state_home),
                    None => Self::outside_git(dir, &first, state_home)?,
                });
                break;
            }
        }

        // A worktree that's cut off from its repository still has to give its files the same names as the others do.
        let is_own = |root: &&Path| check_owner(root, [*root, &root.join(".git")]).is_ok();
        let workspace = match in_repository {
            Some(workspace) => workspace,
            None => Self::outside_git(broken_root.filter(is_own).unwrap_or(start), start, state_home)?,
        };
        Ok(Self {
            broken_gitfile: broken_root.map(|root| root.join(".git")),
            ..workspace
        })
    }

    /// Builds a workspace whose state belongs to `directory`.
    fn outside_git(root: &Path, directory: &Path, state_home: Option<&Path>) -> Result<Self> {
        let Some(home) = state_home else {
            let allowed = "a directory, because this is not a git worktree";
            return Err(Error::missing("state-dir", allowed));
        };
        Ok(Self::new(root, None, state_dir_outside_git(directory, home)))
    }

    /// Builds a workspace whose state belongs to its repository. `start` is the directory that it was found from.
    fn in_git(root: &Path, git_dir: PathBuf, start: &Path, state_home: Option<&Path>) -> Self {
        let default_dir = git_dir.join(STATE_DIR_NAME);
        let Some(home) = state_home.filter(|home| home.is_absolute()) else {
            return Self::new(root, Some(git_dir), default_dir);
        };

        let located = relocation::locate_state_dir(&default_dir, &home.join(STATE_DIR_NAME));
        if StateDir::exists(&located) || StateDir::exists(&default_dir) {
            return Self::new(root, Some(git_dir), located);
        }

        // The repository has no workspace yet, so it keeps the one that its directory had before `git init`.
        let main_root = git_dir.parent().filter(|_| git_dir.ends_with(".git"));
        let directories = main_root
            .into_iter()
            .chain(start.ancestors().take_while(|dir| dir.starts_with(root)));
        let earlier = directories
            .map(|dir| state_dir_outside_git(dir, home))
            .find(|dir| relocation::is_available_to(dir, &default_dir));

        Self {
            has_earlier_state: earlier.is_some(),
            ..Self::new(root, Some(git_dir), earlier.unwrap_or(located))
        }
    }

    /// Records in the repository where its state is, so that it's still found once the repository has moved.
    pub(crate) fn record_state_dir(&self) -> Result<()> {
        match &self.git_dir {
            Some(git_dir) => relocation::link_state_dir(&git_dir.join(STATE_DIR_NAME), &self.state_dir),
            None => Ok(()),
        }
    }

    /// Returns whether the state directory is writable, or can be created.
    #[must_use]
    pub fn can_keep_state(&self) -> bool {
        StateDir::is_usable_path(&self.state_dir)
    }

    /// Resolves all symlinks in a path, which doesn't have to exist yet. Returns `None` if the result is outside both
    /// the worktree and its git directory.
    #[must_use]
    pub fn within(&self, path: &Path) -> Option<PathBuf> {
        let resolved = real(path).ok().or_else(|| resolve_parents(path))?;
        let is_in_git_dir = self.git_dir.as_ref().is_some_and(|git| resolved.starts_with(git));

        (resolved.starts_with(&self.root) || is_in_git_dir).then_some(resolved)
    }
}

/// Returns the state directory of a directory that isn't in a repository.
pub(crate) fn state_dir_outside_git(directory: &Path, state_home: &Path) -> PathBuf {
    let hash = agentcoord_core::op::sha256(directory.as_os_str().as_encoded_bytes());
    state_home.join(STATE_DIR_NAME).join(&hash[..16])
}

/// A git worktree, and the common directory of its repository.
struct Worktree<'a> {
    root: &'a Path,
    git_dir: PathBuf,
}

impl<'a> Worktree<'a> {
    /// Returns the worktree whose root is exactly `root`, if there is one.
    fn at(root: &'a Path) -> Option<Self> {
        let git_dir = git_common_dir(&root.join(".git"))?;
        Some(Self { root, git_dir })
    }

    /// Returns the outermost superproject, or this worktree if it isn't a submodule. A submodule belongs to the same
    /// workspace as its superproject. This fails if another user owns any of the worktrees on the way.
    fn climb_out_of_submodules(self) -> Result<Self> {
        check_owner(self.root, [self.root, &self.root.join(".git"), &self.git_dir])?;

        match self.find_superproject() {
            Some(superproject) => superproject.climb_out_of_submodules(),
            None => Ok(self),
        }
    }

    /// Git stores a submodule's repository inside its superproject's, as in `shop/.git/modules/vendor`.
    fn find_superproject(&self) -> Option<Self> {
        let may_be_submodule = self.git_dir.components().any(|part| part.as_os_str() == "modules");
        if !may_be_submodule {
            return None;
        }

        let mut enclosing = self.root.ancestors().skip(1).filter_map(Self::at);
        enclosing.find(|outer| self.git_dir.starts_with(&outer.git_dir))
    }
}

/// If `state_dir` is the relocated state directory of a repository that isn't on a local disk, creates it and returns
/// its path.
pub(crate) fn create_relocated_state_dir(root: &Path, state_dir: &Path) -> Result<Option<PathBuf>> {
    let Some(home) = state_dir.parent().filter(|home| home.ends_with(STATE_DIR_NAME)) else {
        return Ok(None);
    };
    let Some(git_dir) = find_git_dir(root) else {
        return Ok(None);
    };

    let default_dir = git_dir.join(STATE_DIR_NAME);
    if relocation::locate_state_dir(&default_dir, home) != state_dir {
        return Ok(None);
    }

    relocation::prepare_state_dir(&default_dir, home).map(Some)
}

/// Returns whether a directory is anywhere inside a git worktree or a jj workspace.
pub(crate) fn is_in_repository(dir: &Path) -> bool {
    // A directory that doesn't exist can still be inside a repository.
    let dir = real(dir).unwrap_or_else(|_| dir.to_owned());
    dir.ancestors()
        .any(|root| git_common_dir(&root.join(".git")).is_some() || first_jj_workspace(root).is_some())
}

/// Returns the common git directory of the git worktree or jj workspace at `root`.
fn find_git_dir(root: &Path) -> Option<PathBuf> {
    git_common_dir(&root.join(".git")).or_else(|| git_common_dir(&first_jj_workspace(root)?.join(".git")))
}

/// Given the root of any workspace in a jj repository, returns the root of the first one. The other workspaces have a
/// file that points to the repository.
fn first_jj_workspace(root: &Path) -> Option<PathBuf> {
    let jj_dir = root.join(JJ_DIR_NAME);
    let link = read_small_file(&jj_dir.join("repo"));
    let repository = real(&jj_dir.join(link.as_deref().map_or("repo", str::trim))).ok()?;

    let first_jj_dir = repository.parent()?;
    if !repository.join("store").is_dir() || first_jj_dir.file_name()? != JJ_DIR_NAME {
        return None;
    }
    first_jj_dir.parent().map(Path::to_owned)
}

/// Returns the common directory of the repository that a `.git` entry belongs to, or `None` if it doesn't lead to one.
fn git_common_dir(dot_git: &Path) -> Option<PathBuf> {
    common_dir_of(&git_private_dir(dot_git)?)
}

/// Returns the directory that a `.git` entry is, or points to. The latter may not exist.
fn git_private_dir(dot_git: &Path) -> Option<PathBuf> {
    if dot_git.is_dir() {
        return Some(dot_git.to_owned());
    }
    follow_gitfile(dot_git)
}

fn common_dir_of(private: &Path) -> Option<PathBuf> {
    // A linked worktree's private directory points to the common one.
    let common = match read_small_file(&private.join("commondir")) {
        Some(link) => private.join(link.trim()),
        None => private.to_owned(),
    };

    // Git checks for the same entries. HEAD can be a symlink to a branch that doesn't exist yet.
    let is_repository = private.join("HEAD").symlink_metadata().is_ok()
        && common.join("objects").is_dir()
        && common.join("refs").is_dir();
    if is_repository { real(&common).ok() } else { None }
}

/// Refuses a repository if another user owns any part of it, since that user would control its configuration and state
/// (CVE-2022-24765).
fn check_owner<const N: usize>(root: &Path, parts: [&Path; N]) -> Result<()> {
    for part in parts {
        let owner = foreign_owner(part).map_err(|error| {
            let allowed = format!("a readable repository ({error})");
            Error::invalid("dir", part.display().to_string(), allowed)
        })?;

        if let Some(uid) = owner
            && !is_safe_directory(root)
        {
            let reason = format!(
                "{} belongs to another user (uid {uid}); to trust this repository, run: git config --global --add \
                 safe.directory {}",
                part.display(),
                root.display()
            );
            return Err(Error::Refused {
                policy: "foreign_repository",
                reason,
            });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn worktrees_of_one_repository_share_their_state() {
        let dir = tempfile::tempdir().unwrap();
        let main = dir.path().join("main");
        let linked = dir.path().join("linked");
        std::fs::create_dir_all(main.join(".git/worktrees/linked")).unwrap();
        std::fs::create_dir_all(linked.join("src")).unwrap();
        for dir in ["objects", "refs"] {
            std::fs::create_dir(main.join(".git").join(dir)).unwrap();
        }
        for head in [".git/HEAD", ".git/worktrees/linked/HEAD"] {
            std::fs::write(main.join(head), "ref: refs/heads/main\n").unwrap();
        }
        std::fs::write(main.join(".git/worktrees/linked/commondir"), "../..\n").unwrap();
        let gitdir = format!("gitdir: {}\n", main.join(".git/worktrees/linked").display());
        std::fs::write(linked.join(".git"), gitdir).unwrap();

        let one = Workspace::discover(&main, None).unwrap();
        let two = Workspace::discover(&linked.join("src"), None).unwrap();

        assert_eq!(one.state_dir, two.state_dir);
        assert_eq!(two.root, linked.canonicalize().unwrap());
    }

    #[test]
    fn workspaces_of_one_jj_repository_share_their_state() {
        let dir = tempfile::tempdir().unwrap();
        let home = Path::new("/home");
        let [first, second] = ["first", "second"].map(|name| dir.path().canonicalize().unwrap().join(name));
        std::fs::create_dir_all(first.join(".jj/repo/store")).unwrap();
        std::fs::create_dir_all(second.join(".jj")).unwrap();
        std::fs::create_dir_all(second.join("src")).unwrap();
        std::fs::write(second.join(".jj/repo"), "../../first/.jj/repo").unwrap();

        let find = |dir: &Path| Workspace::discover(dir, Some(home)).unwrap();
        for is_in_git in [false, true] {
            if is_in_git {
                std::fs::create_dir_all(first.join(".git/objects")).unwrap();
                std::fs::create_dir_all(first.join(".git/refs")).unwrap();
                std::fs::write(first.join(".git/HEAD"), "ref: refs/heads/main\n").unwrap();
            }

            let one = find(&first);
            let two = find(&second.join("src"));
            assert_eq!((&one.state_dir, &one.git_dir), (&two.state_dir, &two.git_dir));
            assert_eq!(
                (one.state_dir.starts_with(&first), one.root, two.root),
                (is_in_git, first.clone(), second.clone())
            );
        }

        let state = first.join(".git/agentcoord");
        assert_ne!(
            crate::internal::checkout(&first, &state).unwrap(),
            crate::internal::checkout(&second, &state).unwrap()
        );
    }
}
