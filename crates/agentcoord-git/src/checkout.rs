//! Checkouts: the main worktree of a repository, its linked worktrees, and submodules.

use std::path::{Component, Path, PathBuf};

use agentcoord_system::files::{self, is_executable, path_of, real};
use tempfile::TempDir;

use crate::command::{Git, split_nul};
use crate::error::{GitError, Result};
use crate::operation::Operation;
use crate::path::RepoPath;
use crate::path_list::list_in_batches;
use crate::refs::branch_ref;

const COMMIT_HOOKS: [&str; 4] = ["pre-commit", "prepare-commit-msg", "commit-msg", "post-commit"];

/// Lists the roots of a repository's checkouts, the main one first, without starting git.
pub fn checkout_roots(common_dir: &Path) -> Vec<PathBuf> {
    let mut roots = Vec::new();

    // A bare repository has no index, and no files beside it.
    if common_dir.join("index").exists() {
        roots.extend(main_root(common_dir).map(Path::to_owned));
    }

    // A linked worktree that was deleted has no root.
    let linked = list_linked_git_dirs(common_dir).filter_map(|git_dir| real(&recorded_root(&git_dir)?).ok());
    roots.extend(linked);
    roots
}

/// Returns the root of the main worktree, which is only known if the git directory is a `.git` inside it.
fn main_root(common_dir: &Path) -> Option<&Path> {
    if common_dir.ends_with(".git") {
        common_dir.parent()
    } else {
        None
    }
}

fn list_linked_git_dirs(common_dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    // The directory doesn't exist unless the repository has linked worktrees.
    let entries = std::fs::read_dir(common_dir.join("worktrees")).into_iter().flatten();
    entries.filter_map(|entry| Some(entry.ok()?.path()))
}

/// Reads where a linked worktree was last seen.
fn recorded_root(git_dir: &Path) -> Option<PathBuf> {
    let dot_git = std::fs::read(git_dir.join("gitdir")).ok()?;
    git_dir
        .join(path_of(dot_git.trim_ascii_end()))
        .parent()
        .map(Path::to_owned)
}

/// Returns whether a linked worktree's git directory records `root` as its location, even if `root` no longer exists.
fn is_recorded_at(git_dir: &Path, root: &Path) -> bool {
    let Some(recorded) = recorded_root(git_dir) else {
        return false;
    };

    // With `worktree.useRelativePaths`, the recorded path looks like `/repo/.git/worktrees/fix/../../../../fix`. A
    // missing directory can't be resolved, so we only compare what follows the last `..`.
    let mut tail = PathBuf::new();
    for component in recorded.components() {
        if component == Component::ParentDir {
            tail.clear();
        } else {
            tail.push(component);
        }
    }
    tail.file_name().is_some() && root.ends_with(tail)
}

impl Git {
    /// Returns the root of the checkout that git runs in.
    pub fn toplevel(&self) -> Result<PathBuf> {
        self.command(["rev-parse", "--show-toplevel"]).text().map(PathBuf::from)
    }

    /// Returns the directory that git runs hooks from, honouring `core.hooksPath`. Links in it aren't resolved.
    pub fn hooks_dir(&self) -> Result<PathBuf> {
        let output = self.command(["rev-parse", "--git-path", "hooks"]).run()?;
        let path = String::from_utf8(output).map_err(|error| GitError::unexpected(error.as_bytes()))?;
        Ok(self.dir.join(path.trim_end()))
    }
}

/// One copy of a repository's files.
#[derive(Clone, Debug)]
pub struct Checkout {
    /// Runs git in the root.
    pub git: Git,
    /// The root, canonical.
    pub root: PathBuf,
    /// The git directory that only this checkout uses.
    pub git_dir: PathBuf,
    /// The git directory that all worktrees share.
    pub common_dir: PathBuf,
    /// Whether git could open it from its root.
    pub(crate) was_opened: bool,
}

/// An entry of `git worktree list`.
#[derive(Clone, Debug)]
pub struct Worktree {
    /// Its root, which may no longer exist.
    pub root: PathBuf,
    /// The full name of the branch it has checked out.
    pub head_ref: Option<String>,
}

impl Checkout {
    /// Finds the checkout that contains a directory.
    pub fn discover(dir: &Path) -> Result<Self> {
        let query = [
            "rev-parse",
            "--path-format=absolute",
            "--show-toplevel",
            "--git-dir",
            "--git-common-dir",
        ];
        let output = Git::at(dir).command(query).run()?;

        let paths: Vec<PathBuf> = output
            .trim_ascii_end()
            .split(|byte| *byte == b'\n')
            .map(path_of)
            .collect();
        let [root, git_dir, common_dir] = paths.try_into().map_err(|_| GitError::unexpected(&output))?;
        let root = real(&root).map_err(GitError::io("find", &root))?;
        Ok(Self {
            git: Git::at(&root),
            root,
            git_dir,
            common_dir,
            was_opened: true,
        })
    }

    /// Opens the checkout whose root is exactly `root`. Returns `None` if it's been deleted.
    pub fn open(root: &Path) -> Option<Self> {
        // Without this check, a deleted worktree inside another would be mistaken for the outer one.
        if !root.join(".git").exists() {
            return None;
        }
        Self::discover(root)
            .ok()
            .filter(|checkout| real(root).is_ok_and(|root| root == checkout.root))
    }

    /// Opens the repository's main worktree, unless it's bare or keeps its git directory elsewhere.
    pub fn main_checkout(&self) -> Option<Self> {
        self.open_related(main_root(&self.common_dir)?)
    }

    /// Like [`Self::open`] for a checkout of the same repository, which is often this one.
    pub fn open_related(&self, root: &Path) -> Option<Self> {
        if root == self.root && self.is_reachable() {
            return Some(self.clone());
        }
        Self::open(root)
    }

    /// Lists the repository's worktrees.
    pub fn worktrees(&self) -> Result<Vec<Worktree>> {
        let mut worktrees: Vec<Worktree> = Vec::new();

        for line in split_nul(&self.git.command(["worktree", "list", "--porcelain", "-z"]).run()?) {
            if let Some(root) = line.strip_prefix(b"worktree ") {
                worktrees.push(Worktree {
                    root: path_of(root),
                    head_ref: None,
                });
            } else if let (Some(name), Some(worktree)) = (line.strip_prefix(b"branch "), worktrees.last_mut()) {
                worktree.head_ref = Some(String::from_utf8_lossy(name).into_owned());
            }
        }
        Ok(worktrees)
    }

    /// Lists the checkouts that have a branch checked out. Unless someone forced it, there's at most one.
    ///
    /// This includes those whose files we can't find; see [`is_reachable`](Self::is_reachable).
    pub fn checkouts_of(&self, branch: &str) -> Result<Vec<Self>> {
        let name = Some(branch_ref(branch));
        let worktrees = self
            .worktrees()?
            .into_iter()
            .filter(|worktree| worktree.head_ref == name);

        Ok(worktrees.map(|worktree| self.open_listed(worktree.root)).collect())
    }

    /// Opens the checkout at a path from `git worktree list`, or returns an unreachable one if that fails.
    fn open_listed(&self, root: PathBuf) -> Self {
        if let Some(checkout) = self.open_related(&root) {
            return checkout;
        }

        // For a submodule, git lists the git directory in place of the main worktree.
        let is_git_dir = root.join("HEAD").exists();
        if is_git_dir && let Ok(checkout) = Self::discover(&root) {
            return checkout;
        }

        self.unreachable_checkout(root)
    }

    /// Returns false for a worktree that has been moved or deleted, or that git can't open for another reason.
    /// Only its refs and its index can be used.
    pub fn is_reachable(&self) -> bool {
        self.was_opened && self.root.join(".git").exists()
    }

    /// Describes a worktree whose files can't be found. Git runs in its git directory instead.
    fn unreachable_checkout(&self, root: PathBuf) -> Self {
        // If it isn't one of the linked worktrees, it's the main one.
        let git_dir = self
            .linked_git_dirs()
            .find(|git_dir| is_recorded_at(git_dir, &root))
            .unwrap_or_else(|| self.common_dir.clone());
        let git = Git::at(&git_dir)
            .with_env("GIT_DIR", &git_dir)
            .with_env("GIT_WORK_TREE", &git_dir);
        Self {
            git,
            root,
            git_dir,
            was_opened: false,
            ..self.clone()
        }
    }

    /// Lists the git directories of the linked worktrees, of which most repositories have none.
    pub fn linked_git_dirs(&self) -> impl Iterator<Item = PathBuf> + use<> {
        list_linked_git_dirs(&self.common_dir)
    }

    /// Finds the worktree in which a rebase is about to move a branch. HEAD is detached there in the meantime.
    pub fn find_rebase_of(&self, branch: &str) -> Option<PathBuf> {
        let name = branch_ref(branch);
        let is_rebasing = |git_dir: &PathBuf| {
            let files = [
                "rebase-merge/head-name",
                "rebase-apply/head-name",
                "rebase-merge/update-refs",
            ];
            // These files exist only during a rebase.
            let mut contents = files.iter().filter_map(|file| std::fs::read(git_dir.join(file)).ok());
            contents.any(|text| text.split(|byte| *byte == b'\n').any(|line| line == name.as_bytes()))
        };

        let git_dir = self
            .linked_git_dirs()
            .chain([self.common_dir.clone()])
            .find(is_rebasing)?;
        // The main worktree has no recorded root, and contains its git directory.
        recorded_root(&git_dir).or_else(|| git_dir.parent().map(Path::to_owned))
    }

    /// Returns the operation that's open here, such as a rebase that has stopped.
    pub fn operation_in_progress(&self) -> Option<Operation> {
        let uses_reftable = self.common_dir.join("reftable").exists();
        let exists = |marker: &str| {
            if self.git_dir.join(marker).exists() {
                return true;
            }

            // With reftable, the markers of a cherry-pick and a revert aren't files.
            let is_ref = uses_reftable && ["CHERRY_PICK_HEAD", "REVERT_HEAD"].contains(&marker);
            is_ref && matches!(self.git.find_commit(marker), Ok(Some(_)))
        };
        Operation::MARKERS
            .iter()
            .find(|(marker, _)| exists(marker))
            .map(|(_, operation)| *operation)
    }

    /// Returns whether a commit here would run a hook, counting only hook files whose text `counts` accepts.
    pub fn has_commit_hooks(&self, counts: impl Fn(&str) -> bool) -> Result<bool> {
        let hooks_dir = self.git.hooks_dir()?;
        let runs = |name: &&str| {
            let file = hooks_dir.join(name);
            let is_executable = file.metadata().is_ok_and(|found| is_executable(&found));
            // A hook that can't be read as text, such as a compiled program, always counts.
            is_executable && std::fs::read_to_string(&file).map_or(true, |text| counts(&text))
        };
        if COMMIT_HOOKS.iter().any(runs) {
            return Ok(true);
        }

        // Hooks can also be defined in the configuration.
        Ok(self
            .git
            .command(["config", "--get-regexp", r"^hook\."])
            .run_optional()?
            .is_some())
    }

    /// Lists the files among `paths` whose changes git won't see, because they're ignored or marked as unchanged.
    pub fn hidden_paths(&self, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        if paths.is_empty() {
            return Ok(Vec::new());
        }
        let ignored = || {
            self.git
                .command(["ls-files", "--others", "--ignored", "--exclude-standard", "-z"])
        };
        Ok([list_in_batches(paths, ignored)?, self.git.overlooked_paths(paths)?].concat())
    }

    /// Creates a temporary directory inside the git directory, which is writable wherever git itself works.
    pub fn temp_dir(&self) -> Result<TempDir> {
        let parent = self.private_dir("tmp")?;
        tempfile::tempdir_in(&parent).map_err(GitError::io("create a directory in", &parent))
    }

    /// Returns a directory for AgentCoord's own files in this checkout's git directory, creating it if necessary.
    pub fn private_dir(&self, name: &str) -> Result<PathBuf> {
        let dir = self.git_dir.join("agentcoord").join(name);
        // Whatever the umask is: AgentCoord refuses state directories that others can write to.
        files::create_private_directories(&dir).map_err(GitError::io("create", &dir))?;
        Ok(dir)
    }
}
