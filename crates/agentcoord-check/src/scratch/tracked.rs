//! Writes a tree into a scratch worktree, and removes whatever else is there.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use agentcoord_git::{Checkout, CommitId, Git, Interrupt, Mode, RepoPath, ScratchWorktree, TreeEntry};
use agentcoord_system::files;
use agentcoord_util::digest::short_digest;

use super::mirror;
use super::settings::{Contents, DEFAULT_CACHES, Purpose, ScratchSettings};
use super::submodules::{Submodules, Superproject};
use crate::error::{CheckError, Result};
use crate::manifest::Ecosystem;

/// The settings that each worktree has for itself, such as which part of the repository it contains.
const WORKTREE_SETTINGS: [&str; 2] = [WORKTREE_CONFIG, "info/sparse-checkout"];
const WORKTREE_CONFIG: &str = "config.worktree";

/// Settings under which git notices every change that a check has made to a file.
const EXACT: [&str; 6] = [
    "core.checkStat=default",
    "core.fsmonitor=false",
    "core.ignoreStat=false",
    "core.splitIndex=false",
    "core.trustCtime=true",
    "core.untrackedCache=false",
];

/// The tracked files of a scratch worktree.
pub(super) struct TrackedFiles<'a> {
    checkout: &'a Checkout,
    worktree: &'a ScratchWorktree,
    purpose: &'a Purpose,
    settings: &'a ScratchSettings,
    pub(super) entries: Vec<TreeEntry>,
    modes: BTreeMap<RepoPath, Mode>,
}

impl<'a> TrackedFiles<'a> {
    pub(super) fn new(
        checkout: &'a Checkout,
        worktree: &'a ScratchWorktree,
        purpose: &'a Purpose,
        settings: &'a ScratchSettings,
        entries: Vec<TreeEntry>,
    ) -> Self {
        let modes = entries.iter().map(|entry| (entry.path.clone(), entry.mode)).collect();
        Self {
            checkout,
            worktree,
            purpose,
            settings,
            entries,
            modes,
        }
    }

    /// Returns whether the tree has something at or below a path.
    pub(super) fn occupies(&self, path: &RepoPath) -> bool {
        // Looking at the next name isn't enough, because names such as `a.txt` sort between `a` and `a/b`.
        let mut similar = self
            .modes
            .range(path..)
            .take_while(|(own, _)| own.as_bytes().starts_with(path.as_bytes()));
        similar.any(|(own, _)| own.starts_with(path))
    }

    pub(super) fn list_gitlinks(&self) -> Vec<RepoPath> {
        let gitlinks = self.entries.iter().filter(|entry| entry.mode == Mode::Submodule);
        gitlinks.map(|entry| entry.path.clone()).collect()
    }

    pub(super) fn list_manifests(&self) -> Vec<RepoPath> {
        let is_manifest = |path: &&RepoPath| Ecosystem::of_manifest(path).is_some();
        self.modes.keys().filter(is_manifest).cloned().collect()
    }

    /// Makes each `pyproject.toml` look new. Until it does, uv reuses the wheel that it last built from that directory.
    pub(super) fn touch_python_projects(&self) -> Result<()> {
        for (path, mode) in &self.modes {
            let file = path.under(&self.worktree.root);
            // A sparse checkout may lack it.
            if mode.is_file() && file.ends_with("pyproject.toml") && file.exists() {
                files::set_modified(&file, SystemTime::now()).map_err(CheckError::io("touch", &file))?;
            }
        }
        Ok(())
    }

    /// Hashes what determines how files are written, beyond their own content.
    pub(super) fn hash_filters(&self) -> String {
        let attributes = self
            .entries
            .iter()
            .filter(|entry| entry.path.file_name() == ".gitattributes");
        let parts = attributes.flat_map(|entry| [entry.path.as_bytes(), entry.id.as_str().as_bytes()]);
        let lfs: &[u8] = if self.has_lfs_content() { b"1" } else { b"0" };
        short_digest(parts.chain([lfs]))
    }

    /// Makes git write every file again, which it doesn't do by itself when their filters change.
    pub(super) fn forget_index(&self) -> Result<()> {
        let index = self.worktree.git_dir.join("index");
        mirror::remove(&index).map_err(CheckError::io("remove", &index))
    }

    /// Removes the repositories of former submodules, which git would leave behind.
    pub(super) fn remove_old_submodules(&self, submodules: &[RepoPath]) -> Result<()> {
        let is_submodule = |path: &RepoPath| self.modes.get(path) == Some(&Mode::Submodule);

        for path in submodules {
            // A nested submodule is left to the one that it's in.
            if is_submodule(path) || path.parents().any(|dir| is_submodule(&dir)) {
                continue;
            }

            let dir = path.under(&self.worktree.root);
            if mirror::create_parents(&self.worktree.root, path).map_err(CheckError::io("remove", &dir))? {
                mirror::remove(&dir).map_err(CheckError::io("remove", &dir))?;
            }
        }
        Ok(())
    }

    /// Points HEAD at `contents.head`, and makes the index and the tracked files match `contents.tree`.
    pub(super) fn write(&self, contents: Contents<'_>, interrupt: &Interrupt) -> Result<()> {
        let mut git = self
            .git_at(&self.worktree.root)
            .with_env("GIT_WORK_TREE", &self.worktree.root);
        // A landing is checked with the whole tree, even if the agent only has part of it.
        if self.is_landing() {
            git = git.with_config(&["core.sparseCheckout=false"]);
        } else {
            self.copy_worktree_settings()?;
        }

        if contents.head.starts_with("refs/") {
            git.command(["symbolic-ref", "HEAD", contents.head]).run()?;
        } else {
            git.command(["update-ref", "--no-deref", "HEAD", contents.head]).run()?;
        }

        let read_tree = git.command(["read-tree", "--reset", "-u", "--no-recurse-submodules"]);
        read_tree.arg(contents.tree).until(interrupt).run()?;
        Ok(())
    }

    /// Returns the submodules that were checked out, and notes about those that couldn't be.
    pub(super) fn write_submodules(
        &self,
        contents: Contents<'_>,
        roots: &[PathBuf],
        interrupt: &Interrupt,
    ) -> Result<(Vec<RepoPath>, Vec<String>)> {
        if !self.modes.values().any(|mode| *mode == Mode::Submodule) {
            return Ok((Vec::new(), Vec::new()));
        }

        let Checkout {
            git, common_dir, root, ..
        } = self.checkout;
        let main_root = common_dir.parent().unwrap_or(root);
        let project = Superproject {
            git: git.clone(),
            prefix: RepoPath::default(),
            clones: std::iter::once(common_dir.clone())
                .chain(self.checkout.linked_git_dirs())
                .collect(),
            url: git
                .config("remote.origin.url")?
                .unwrap_or_else(|| main_root.display().to_string()),
            tree: contents.tree.to_string(),
            base: self.landing_base().map(ToString::to_string),
        };

        let mut submodules = Submodules {
            scratch: &self.worktree.root,
            roots,
            only_those_of: if self.is_landing() { None } else { Some(root) },
            settings: self.settings,
            git_at: &|dir| self.git_at(dir),
            interrupt,
            checked_out: Vec::new(),
            notes: Vec::new(),
        };
        submodules.check_out_all(&project, &self.entries)?;
        Ok((submodules.checked_out, submodules.notes))
    }

    /// Deletes every untracked file, including in submodules, except the `kept` paths and perhaps build caches.
    pub(super) fn clean(
        &self,
        submodules: &[RepoPath],
        kept: &[RepoPath],
        keeps_caches: bool,
        interrupt: &Interrupt,
    ) -> Result<()> {
        let lookalikes = self.list_cache_lookalikes();

        for repository in std::iter::once(&RepoPath::default()).chain(submodules) {
            let patterns = if keeps_caches {
                self.list_cache_patterns(repository, &lookalikes)
            } else {
                Vec::new()
            };
            let kept: Vec<RepoPath> = kept.iter().filter_map(|path| path.strip_prefix(repository)).collect();

            let dir = repository.under(&self.worktree.root);
            let git = self.git_at(&dir).with_env("GIT_WORK_TREE", &dir);
            git.clean(&patterns, &kept, interrupt)?;
        }
        Ok(())
    }

    /// Lists the tracked directories that have the name of a build cache, such as `src/target`.
    fn list_cache_lookalikes(&self) -> BTreeSet<RepoPath> {
        let directories: BTreeSet<RepoPath> = self.modes.keys().filter_map(RepoPath::parent).collect();
        directories
            .iter()
            .flat_map(|dir| dir.parents().chain([dir.clone()]))
            .filter(|dir| DEFAULT_CACHES.contains(&dir.file_name().as_str()))
            .collect()
    }

    /// Lists the ignore patterns for a repository's build caches. The last pattern that matches wins, so the
    /// `lookalikes` are excepted from the default caches, but not from the user's own.
    fn list_cache_patterns(&self, repository: &RepoPath, lookalikes: &BTreeSet<RepoPath>) -> Vec<OsString> {
        let mut patterns = Vec::from(DEFAULT_CACHES.map(OsString::from));
        for dir in lookalikes.iter().filter_map(|dir| dir.strip_prefix(repository)) {
            let mut exception = OsString::from("!");
            exception.push(dir.ignore_pattern());
            patterns.push(exception);
        }
        patterns.extend(self.settings.cache.iter().map(OsString::from));
        patterns
    }

    fn git_at(&self, dir: &Path) -> Git {
        let git = Git::at(dir).without_hooks().with_config(&EXACT);
        git.with_env("GIT_LFS_SKIP_SMUDGE", if self.has_lfs_content() { "0" } else { "1" })
    }

    fn is_landing(&self) -> bool {
        self.landing_base().is_some()
    }

    pub(super) fn landing_base(&self) -> Option<&CommitId> {
        match self.purpose {
            Purpose::Landing(base) => Some(base),
            _ => None,
        }
    }

    pub(super) fn is_for_agent(&self) -> bool {
        *self.purpose == Purpose::Work
    }

    fn has_lfs_content(&self) -> bool {
        match self.purpose {
            Purpose::Work => true,
            Purpose::Landing(_) => self.settings.has_lfs_content,
            Purpose::Try | Purpose::Hooks => false,
        }
    }

    fn copy_worktree_settings(&self) -> Result<()> {
        for name in WORKTREE_SETTINGS {
            let original = self.checkout.git_dir.join(name);
            let copy = self.worktree.git_dir.join(name);
            mirror::remove(&copy).map_err(CheckError::io("remove", &copy))?;
            if original.exists() {
                std::fs::copy(&original, &copy).map_err(CheckError::io("copy", &original))?;
            }
        }

        // In a submodule, `core.worktree` points at the original checkout. Git exits with 5 if it isn't set.
        let settings = self.worktree.git_dir.join(WORKTREE_CONFIG);
        if settings.exists() {
            let unset = self.checkout.git.command(["config", "--file"]).arg(settings);
            unset
                .args(["--unset-all", "core.worktree"])
                .run_accepting(|code| code == 0 || code == 5)?;
        }
        Ok(())
    }
}
