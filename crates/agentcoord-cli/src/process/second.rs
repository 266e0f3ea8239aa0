//! A second worktree of a checkout, in which a command runs while agents edit the first one.
//!
//! The command can change, hide and restore files there. No edit of an agent is lost by that. Each checkout keeps one
//! such worktree between the commands, because to write all files takes long in a large repository.
//!
//! Its git directory has the layout of a linked worktree (gitrepository-layout(5)), and lies in that of the checkout.
//! Git does not list it, so programs that show worktrees do not offer it to people.

use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use agentcoord_system::files;
use agentcoord_system::signals::{apart, in_background};

use super::checkout::Checkout;
use super::git::Git;
use crate::error::CliError;

/// Folders of build output. Cargo, Maven and Python see by the time of a file whether it is up to date, so two checkouts
/// with one such folder would use each other's output.
const OUTPUT: [&str; 2] = ["target", "__pycache__"];

/// Files of Git LFS stay pointers, as `git lfs install --skip-smudge` sets it. They can be many gigabytes.
const WITHOUT_LFS: &str = "filter.lfs.process=git-lfs filter-process --skip";

/// This file exists while no command uses the worktree. The command that deletes it has the worktree.
const FREE: &str = "free";

/// The extension of the name of a worktree that is being deleted.
const OLD: &str = "old";

/// Has the path of the files.
const ROOT: &str = "root";

/// What each worktree sets for itself, such as the part of the repository that it has.
const OWN_SETTINGS: [&str; 2] = ["config.worktree", "info/sparse-checkout"];

/// What a second worktree is for. Each use has its own, and a lock of its own: a check can take long, and a commit must not
/// wait for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    /// The hooks of a commit. The lock is that on git's index.
    Hooks,
    /// The check of the repository.
    Check,
    /// The check of branches that land. All checkouts of a repository share this worktree, so its build output is always that of
    /// the last landing. The lock is that on the branch on which they land.
    Landing,
}

#[derive(Debug)]
pub(crate) struct SecondWorktree {
    /// Runs git in it.
    pub(crate) git: Git,
    root: PathBuf,
    git_dir: PathBuf,
}

impl SecondWorktree {
    /// Takes the second worktree of a checkout, or makes one in `home`, and writes the files of a tree into it, on top of
    /// `head`: a branch or a commit. What no commit has, such as installed dependencies and submodules, is linked.
    ///
    /// The caller has the checkout's lock for this use. A worktree that a killed command has left is deleted, because
    /// processes of that command may still write there.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn take(
        checkout: &Checkout,
        home: &Path,
        use_of: Use,
        head: &str,
        tree: &str,
    ) -> Result<Self, CliError> {
        let fail = |dir: &Path, cause: &dyn Display| {
            let what = format!("a second worktree is necessary, and cannot be written in {}", dir.display());
            CliError::internal(&what, cause)
        };
        let all = match use_of {
            Use::Hooks => checkout.git_dir.join("agentcoord/second"),
            Use::Check => checkout.git_dir.join("agentcoord/check"),
            Use::Landing => checkout.common_dir.join("agentcoord/landed"),
        };
        let second = match free(&all) {
            Some(second) => second,
            None => make(checkout, &all, home).map_err(|cause| fail(home, &cause))?,
        };
        second.show(checkout, head, tree).map_err(|error| {
            // It may have filled the disk.
            discard(std::slice::from_ref(&second.root));
            fail(&second.root, &error.message)
        })?;
        Ok(second)
    }

    fn show(&self, checkout: &Checkout, head: &str, tree: &str) -> Result<(), CliError> {
        for file in OWN_SETTINGS {
            let copy = self.git_dir.join(file);
            // Most checkouts have none.
            drop(std::fs::remove_file(&copy));
            drop(std::fs::copy(checkout.git_dir.join(file), copy));
        }
        // In a submodule, this setting names the checkout.
        let settings = self.git_dir.join(OWN_SETTINGS[0]);
        drop(self.git.run_as_user(&["config", "--file", &settings.to_string_lossy(), "--unset-all", "core.worktree"]));
        if head.starts_with("refs/") {
            self.git.run_as_user(&["symbolic-ref", "HEAD", head])?;
        } else {
            self.git.run_as_user(&["update-ref", "--no-deref", "HEAD", head])?;
        }
        self.git.run_as_user(&["-c", WITHOUT_LFS, "--work-tree=.", "read-tree", "--reset", "-u", tree])?;
        self.git.run_as_user(&["--work-tree=.", "clean", "--quiet", "--force", "--force", "-d"])?;
        for name in checkout.not_committed()? {
            if Path::new(&name).components().any(|part| OUTPUT.iter().any(|output| part.as_os_str() == *output)) {
                continue;
            }
            link(&checkout.root.join(&name), &self.root.join(&name))
                .map_err(|cause| CliError::internal(&format!("{name} cannot be linked"), cause))?;
        }
        Ok(())
    }

    /// Keeps the worktree for the next command. Call this when all processes of this one have ended.
    pub(crate) fn give_back(self) {
        // Without the file, the next command makes a new worktree.
        std::fs::write(self.git_dir.join(FREE), "").unwrap_or_default();
    }
}

fn free(all: &Path) -> Option<SecondWorktree> {
    std::fs::read_dir(all).ok()?.flatten().map(|entry| entry.path()).find_map(|git_dir| {
        let root = files::read_pointer(&git_dir.join(ROOT)).ok().filter(|root| root.join(".git").exists())?;
        std::fs::remove_file(git_dir.join(FREE)).ok()?;
        Some(SecondWorktree { git: Git::at(&root), root, git_dir })
    })
}

/// Makes an empty worktree, and deletes those that no checkout uses.
fn make(checkout: &Checkout, all: &Path, home: &Path) -> std::io::Result<SecondWorktree> {
    // A killed command may still write there. Then the next one deletes it.
    drop(std::fs::remove_dir_all(all));
    std::fs::create_dir_all(home)?;
    let others = std::fs::read_dir(home)?.flatten().map(|entry| entry.path());
    discard(&others.filter(|root| is_unused(root)).collect::<Vec<_>>());
    let mut root = tempfile::Builder::new();
    if let Some(private) = files::permissions(0o700) {
        root.permissions(private);
    }
    let root = root.prefix("").tempdir_in(home)?.keep();
    // The name is new. So a git that a killed command has left finds nothing, and cannot commit.
    let git_dir = all.join(root.file_name().unwrap_or_default());
    // Git stores refs as files or as tables.
    for dir in ["refs", "info", "reftable"] {
        files::create_private_directories(&git_dir.join(dir))?;
    }
    std::fs::write(git_dir.join("reftable/tables.list"), "")?;
    std::fs::write(git_dir.join("HEAD"), "ref: refs/heads/.invalid\n")?;
    std::fs::write(git_dir.join("commondir"), line("", &checkout.common_dir))?;
    std::fs::write(root.join(".git"), line("gitdir: ", &git_dir))?;
    files::write_pointer(&root, &git_dir.join(ROOT))?;
    Ok(SecondWorktree { git: Git::at(&root), root, git_dir })
}

/// Returns whether no checkout has this worktree.
fn is_unused(root: &Path) -> bool {
    let link = std::fs::read_to_string(root.join(".git"));
    let is_left = link.is_ok_and(|link| !Path::new(link.trim_start_matches("gitdir: ").trim_end()).exists());
    is_left || root.extension().is_some_and(|extension| extension == OLD)
}

/// Deletes worktrees in the background, because that can take a minute. A new name marks what is left if it is killed.
fn discard(roots: &[PathBuf]) {
    let old = roots.iter().map(|root| {
        let old = root.with_extension(OLD);
        // It has the name already, or is gone.
        drop(std::fs::rename(root, &old));
        old
    });
    let mut shell = super::search::program("sh").into_std();
    shell.args(["-c", r#"rm -rf -- "$@" &"#, "sh"]).args(old);
    in_background(apart(&mut shell));
    // The next command tries again.
    drop(shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status());
}

fn line(before: &str, path: &Path) -> Vec<u8> {
    [before.as_bytes(), path.as_os_str().as_encoded_bytes(), b"\n"].concat()
}

/// Links a file, or everything in a directory. The directory itself is none of the links, because git ignores
/// `node_modules/` only if it is a directory, and a command that empties it must not empty the checkout's.
fn link(from: &Path, to: &Path) -> std::io::Result<()> {
    if !from.is_dir() || from.is_symlink() {
        std::fs::create_dir_all(to.parent().unwrap_or(to))?;
        return link_one(from, to);
    }
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let name = entry?.file_name();
        // A submodule is a repository only in the checkout.
        if name != ".git" {
            link_one(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
}

/// Links a file or a directory, unless something is there. A link to that of another checkout is replaced.
fn link_one(from: &Path, to: &Path) -> std::io::Result<()> {
    if to.read_link().is_ok_and(|target| target != from) {
        // On Windows, a link to a directory is deleted as a directory.
        std::fs::remove_file(to).or_else(|_| std::fs::remove_dir(to))?;
    }
    // Git reads no .gitignore that is a link.
    let done = if from.ends_with(".gitignore") { std::fs::copy(from, to).map(drop) } else { files::link(from, to) };
    match done {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        done => done,
    }
}
