//! A scratch worktree that's ready for a check or for hooks.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree};

use super::explanation::{describe_missing, describe_place};
use super::filling::Filling;
use super::ignored::{Treatment, is_disposable, is_small};
use super::mirror::{self, is_behind_link};
use super::settings::{Contents, Purpose, ScratchSettings};
use crate::error::{CheckError, Result};
use crate::formats::retire_former_pools;

/// A scratch worktree that holds exactly one tree, along with its dependencies and build caches.
#[derive(Debug)]
pub struct PreparedWorktree {
    /// Where its ignored files come from.
    checkout: Checkout,
    /// This comes before `worktree`, so that it's dropped while that's still locked.
    temporary: Option<TemporaryCopies>,
    worktree: ScratchWorktree,
    filling: Filling,
}

/// The small ignored files that a worktree was given, such as `.env`. They may be secrets, and are quick to copy again,
/// so they're deleted however the command ends.
#[derive(Debug)]
struct TemporaryCopies {
    root: PathBuf,
    paths: Vec<RepoPath>,
}

impl Drop for TemporaryCopies {
    fn drop(&mut self) {
        for path in self.paths.iter().filter(|path| !is_behind_link(&self.root, path)) {
            if let Err(error) = mirror::remove(&path.under(&self.root)) {
                tracing::warn!(
                    "could not remove the copy of {path} in {}: {error}",
                    self.root.display()
                );
            }
        }
    }
}

impl PreparedWorktree {
    /// Fills a scratch worktree, taking ignored files from `checkout`.
    pub fn new(
        checkout: &Checkout,
        purpose: &Purpose,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        retire_former_pools(checkout);

        let (parent, name) = match purpose {
            Purpose::Landing(_) => (&checkout.common_dir, "land"),
            Purpose::Try | Purpose::Work => (&checkout.git_dir, "try"),
            Purpose::Hooks => (&checkout.git_dir, "hooks"),
        };
        let pool = parent.join("agentcoord/scratch").join(name);

        // A reused worktree that can't be filled is discarded, and we try the next. A failure in a new one is final.
        loop {
            let worktree = ScratchWorktree::acquire(checkout, &pool, &settings.homes)?;
            let is_reused = worktree.git_dir.join("index").exists();

            match Filling::new(checkout, &worktree, purpose, contents, settings, interrupt) {
                Ok(filling) => {
                    let imports = &filling.imports;
                    let temporary = TemporaryCopies {
                        root: worktree.root.clone(),
                        paths: imports
                            .paths_where(|entry| entry.treatment == Treatment::Copy && is_small(&entry.source)),
                    };
                    return Ok(Self {
                        checkout: checkout.clone(),
                        temporary: Some(temporary),
                        worktree,
                        filling,
                    });
                }
                // These are problems with the project, so the worktree is fine, and another one wouldn't help.
                Err(
                    error @ (CheckError::NeedsSetup { .. }
                    | CheckError::WrongDependencies { .. }
                    | CheckError::UnpublishedSubmodule { .. }),
                ) => {
                    worktree.release();
                    return Err(error);
                }
                Err(error) => {
                    // It may have filled the disk, or an earlier check may have left something that git can't remove.
                    worktree.discard();
                    if !is_reused || error.is_cancellation() {
                        return Err(error);
                    }
                    tracing::info!("starting over with a new scratch worktree: {error}");
                }
            }
        }
    }

    /// Fills a worktree that the caller manages, in the same way. Whatever it has uncommitted is lost.
    pub fn within(
        checkout: &Checkout,
        worktree: &Checkout,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let worktree = ScratchWorktree::adopt(worktree)?;
        let filling = Filling::new(checkout, &worktree, &Purpose::Work, contents, settings, interrupt)?;
        Ok(Self {
            checkout: checkout.clone(),
            temporary: None,
            worktree,
            filling,
        })
    }

    /// Lists the variables that [`command`](Self::command) sets, or removes if they have no value.
    pub fn variables(&self) -> Vec<(OsString, Option<OsString>)> {
        self.filling.variables.clone().into_iter().collect()
    }

    /// Returns where the worktree is.
    pub fn root(&self) -> &Path {
        &self.worktree.root
    }

    /// Runs git in the worktree.
    pub fn git(&self) -> &Git {
        &self.worktree.git
    }

    /// Returns a command that runs in the worktree, with search paths that lead there rather than into a checkout.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = self.worktree.git.program(program);
        for (name, value) in &self.filling.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command
    }

    /// Lists the tree's submodules, whether or not they're checked out.
    pub fn submodules(&self) -> &[RepoPath] {
        &self.filling.gitlinks
    }

    /// Lists the ignored files and directories that were brought over from a checkout.
    pub fn provided_paths(&self) -> Vec<RepoPath> {
        self.filling.imports.provided_paths()
    }

    /// Like [`provided_paths`](Self::provided_paths), but names each file in a directory, except in dependencies.
    pub fn provided_files(&self) -> Vec<RepoPath> {
        let imports = &self.filling.imports;
        let root = &self.worktree.root;
        let mut paths = imports.paths_where(|entry| entry.treatment == Treatment::Dependency);

        let mut pending = imports.paths_where(|entry| matches!(entry.treatment, Treatment::Copy | Treatment::Link));
        while let Some(path) = pending.pop() {
            let dir = path.under(root);
            match std::fs::read_dir(&dir).and_then(Iterator::collect::<std::io::Result<Vec<_>>>) {
                Ok(entries) if !dir.is_symlink() => {
                    let names = entries.iter().map(std::fs::DirEntry::file_name);
                    pending.extend(names.map(|name| path.join(name.as_encoded_bytes())));
                }
                // A directory that can't be listed in full is named as a whole, so that no file in it is missed.
                _ => paths.push(path),
            }
        }
        paths
    }

    /// Lists the ignored files that it has now, apart from dependencies, caches and large builds.
    pub fn list_ignored_files(&self) -> Result<Vec<RepoPath>> {
        let mut ignored = self.git().ignored_paths()?;
        ignored.retain(|path| !is_disposable(&self.filling.settings, self.root(), path));
        if ignored.is_empty() {
            return Ok(ignored);
        }
        Ok(self.git().files_outside_index(&ignored)?)
    }

    /// Describes what the worktree has besides the tree, where that could affect the result of a check.
    pub fn notes(&self) -> Vec<String> {
        self.filling.notes.clone()
    }

    /// Describes the ignored files and dependencies that the worktree lacks, which may explain a failure.
    pub fn describe_missing(&self) -> Vec<String> {
        let Filling { imports, settings, .. } = &self.filling;
        let notes = [
            describe_missing(&self.checkout, &self.worktree.root, imports, settings),
            imports.describe_lack_of_dependencies(&self.checkout.root),
        ];
        notes.into_iter().flatten().collect()
    }

    /// Lists everything that may explain why a check has failed on somebody's changes.
    pub fn explain_failure(&self) -> Vec<String> {
        [self.describe_missing(), self.notes()].concat()
    }

    /// Does the same for a commit without any changes. That probably passes in the user's checkout, so this also says
    /// where the check ran instead.
    pub fn explain_failure_of_base(&self) -> Vec<String> {
        [describe_place(&self.worktree.root), self.explain_failure()].concat()
    }

    /// Keeps the worktree for the next run. Call this once every process that was started there has exited.
    pub fn release(self) {
        drop(self.temporary);
        self.worktree.release();
    }

    /// Returns whether the setup command has to run before the check.
    pub fn needs_setup(&self) -> bool {
        self.filling.needs_setup
    }

    pub(crate) fn record_setup(&mut self, duration: Duration) -> Result<()> {
        self.filling.record_setup(&self.worktree, duration)
    }
}
