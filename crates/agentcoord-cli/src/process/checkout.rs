//! The checkout in which a directory lies: one copy of a repository's files. A submodule is a checkout of its own.

use std::path::{Path, PathBuf};

use agentcoord_system::files::{is_executable, path_of, real};

use super::git::{Git, names};
use crate::error::CliError;
use crate::exit::Exit;

/// The hooks that git runs for a commit.
const HOOKS: [&str; 4] = ["pre-commit", "prepare-commit-msg", "commit-msg", "post-commit"];

/// What can be under way in a checkout: the file by which git knows it, its name, and the command that ends it.
const UNDER_WAY: [(&str, &str, &str); 7] = [
    ("rebase-merge", "rebase", "git rebase --continue"),
    ("rebase-apply/applying", "git am", "git am --continue"),
    ("rebase-apply", "rebase", "git rebase --continue"),
    ("MERGE_HEAD", "merge", "git merge --continue"),
    ("CHERRY_PICK_HEAD", "cherry-pick", "git cherry-pick --continue"),
    ("REVERT_HEAD", "revert", "git revert --continue"),
    ("BISECT_LOG", "bisect", "git bisect reset"),
];

/// Returns the roots of all checkouts of a repository, the main one first.
pub(crate) fn roots(common_dir: &Path) -> Vec<PathBuf> {
    // A bare repository has no index, and no files beside it.
    let has_main = common_dir.ends_with(".git") && common_dir.join("index").exists();
    let main = common_dir.parent().filter(|_| has_main).map(Path::to_owned);
    let linked = std::fs::read_dir(common_dir.join("worktrees")).into_iter().flatten().flatten().filter_map(|entry| {
        let dot_git = std::fs::read_to_string(entry.path().join("gitdir")).ok()?;
        real(entry.path().join(dot_git.trim()).parent()?).ok()
    });
    main.into_iter().chain(linked).collect()
}

#[derive(Clone, Debug)]
pub(crate) struct Checkout {
    /// Runs git in its root.
    pub(crate) git: Git,
    /// The root, canonical.
    pub(crate) root: PathBuf,
    /// The git directory that only this checkout uses.
    pub(crate) git_dir: PathBuf,
    /// The git directory that all worktrees share.
    pub(crate) common_dir: PathBuf,
    pub(crate) hooks: PathBuf,
}

impl Checkout {
    /// # Errors
    /// `GIT` outside of a worktree.
    pub(crate) fn around(dir: &Path) -> Result<Self, CliError> {
        let words = ["rev-parse", "--show-toplevel", "--absolute-git-dir", "--git-common-dir", "--git-path", "hooks"];
        let output = Git::at(dir).run_as_user(&words)?;
        let mut lines = output.split(|byte| *byte == b'\n').map(|line| dir.join(path_of(line)));
        let mut next = || lines.next().unwrap_or_default();
        let root = next();
        Ok(Self { git: Git::at(&root), root, git_dir: next(), common_dir: next(), hooks: next() })
    }

    /// Leaves a note for later commands in this checkout.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(crate) fn leave(&self, name: &str, text: &str) -> Result<PathBuf, CliError> {
        let note = self.git_dir.join(name);
        let written = agentcoord_system::files::create_private_directories(note.parent().unwrap_or(&note))
            .and_then(|()| std::fs::write(&note, text));
        written.map_err(|cause| CliError::internal(&format!("{} cannot be written", note.display()), cause))?;
        Ok(note)
    }

    /// Returns what is under way here, such as a rebase, and the command that ends it.
    pub(crate) fn under_way(&self) -> Option<(&'static str, &'static str)> {
        let found = UNDER_WAY.iter().find(|(file, ..)| self.git_dir.join(file).exists());
        found.map(|(_, what, end)| (*what, *end))
    }

    /// Returns the branch on which a commit in this checkout lands, as `refs/heads/NAME`.
    ///
    /// # Errors
    /// `REFUSED` when it would land elsewhere: something else is under way here, or HEAD is detached.
    pub(crate) fn branch(&self) -> Result<String, CliError> {
        let refuse = |why: &str| CliError::new(Exit::Refused, "REFUSED", format!("{why}; nothing was committed"));
        if let Some((what, end)) = self.under_way() {
            let error = refuse(&format!("a {what} is under way in this checkout, and your commit would get into it"));
            return Err(error.next("to see it", "git status").next("to go on, if it is yours", end));
        }
        self.git.line(&["symbolic-ref", "--quiet", "HEAD"]).map_err(|_| {
            let error = refuse("HEAD is detached in this checkout, so your commit would be on no branch");
            error.next("to make a branch here", "git switch --create NAME")
        })
    }

    /// Returns whether a commit runs hooks for which `counts` is true. It gets the text of a hook.
    pub(crate) fn has_hooks(&self, counts: impl Fn(&str) -> bool) -> bool {
        let runs = |name: &str| {
            let file = self.hooks.join(name);
            let is_executable = file.metadata().is_ok_and(|found| is_executable(&found));
            is_executable && std::fs::read_to_string(&file).map_or(true, |text| counts(&text))
        };
        // Git can also have hooks in its configuration.
        HOOKS.iter().any(|name| runs(name)) || self.git.run_as_user(&["config", "--get-regexp", r"^hook\."]).is_ok()
    }

    /// Returns those of some files of which git sees no changes: they are ignored, or marked as unchanged or skipped.
    pub(crate) fn hidden(&self, files: &[String]) -> Vec<String> {
        if files.is_empty() {
            // Git would take this for all files.
            return Vec::new();
        }
        let ignored = self.git.on_files(&["ls-files", "--others", "--ignored", "--exclude-standard", "-z"], files);
        let marked = names(&self.git.on_files(&["ls-files", "-v", "-z"], files).unwrap_or_default());
        // The letter before the name is `S` for a skipped file, and a small one for a file that counts as unchanged.
        let is_marked = |line: &&String| line.starts_with(|letter: char| letter == 'S' || letter.is_ascii_lowercase());
        let marked = marked.iter().filter(is_marked).filter_map(|line| line.get(2..)).map(str::to_owned);
        names(&ignored.unwrap_or_default()).into_iter().chain(marked).collect()
    }

    /// Tells git of those of some files that it does not know yet, so that a commit can name them.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn add_new(&self, files: &[String]) -> Result<(), CliError> {
        let new = names(&self.git.on_files(&["ls-files", "--others", "-z"], files)?);
        // Each `git add` writes the whole index, which takes a second in a repository with a million files.
        if new.is_empty() { Ok(()) } else { self.git.on_files(&["add"], &new).map(drop) }
    }

    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn stage(&self, files: &[String]) -> Result<(), CliError> {
        // Git refuses names that it does not find: those that `git rm` has removed are staged already.
        let found = names(&self.git.on_files(&["ls-files", "--cached", "--others", "-z"], files)?);
        if found.is_empty() { Ok(()) } else { self.git.on_files(&["add", "--all"], &found).map(drop) }
    }

    /// Stores the state that a commit of these files would have: HEAD, and the files as they are here. Returns the id of
    /// its tree. The index of the checkout is not touched.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn tree_with(&self, files: &[String]) -> Result<String, CliError> {
        let dir = tempfile::tempdir_in(&self.git_dir)
            .map_err(|cause| CliError::internal("a temporary index cannot be written", cause))?;
        // In an index of its own, because others may have staged files in that of the checkout.
        let index = Self { git: self.git.with_index(&dir.path().join("index")), ..self.clone() };
        index.git.run_as_user(&["read-tree", "HEAD"])?;
        index.stage(files)?;
        index.git.line(&["write-tree"])
    }

    /// Returns the files and directories that no commit of this repository has: those that git ignores, which end with
    /// `/` if they are directories, and submodules.
    ///
    /// # Errors
    /// `GIT` with git's message.
    pub(crate) fn not_committed(&self) -> Result<Vec<String>, CliError> {
        let words = ["--no-optional-locks", "status", "--porcelain", "--ignored=matching", "-z"];
        let lines = names(&self.git.run_as_user(&words)?);
        let mut all: Vec<String> =
            lines.iter().filter_map(|line| line.strip_prefix("!! ")).map(str::to_owned).collect();
        let words = ["config", "--file", ".gitmodules", "-z", "--get-regexp", r"^submodule\..*\.path$"];
        // This fails in a repository without submodules.
        let submodules = names(&self.git.run_as_user(&words).unwrap_or_default());
        all.extend(submodules.iter().filter_map(|line| line.split_once('\n')).map(|(_, path)| path.to_owned()));
        Ok(all)
    }
}
