//! Tells an agent's work from the files that its worktree was given, which may be secrets and are never committed.

use std::path::Path;

use agentcoord_check::{PreparedWorktree, ScratchSettings, is_disposable};
use agentcoord_git::{RepoPath, StatusEntry};
use agentcoord_util::digest::short_digest;

use super::Job;
use super::submodule_state::Submodule;
use crate::error::Result;
use crate::team::prompt::ATTACHMENTS_DIR;

impl Job<'_> {
    /// Records what the worktree has besides the branch. That stays out of it, whatever becomes of `.gitignore`.
    pub(super) fn record_foreign_files(&mut self, prepared: &PreparedWorktree) -> Result<()> {
        // Git has just written the tracked files, so they only need examining if the setup may have changed them.
        let status = if prepared.needs_setup() {
            let options = ["--ignored=matching", "--untracked-files=all", "--ignore-submodules=all"];
            self.worktree.git.status(&options, &[])?
        } else {
            self.worktree.git.untracked_and_ignored()?
        };

        // The setup can add three kinds of things: what git ignores, dependencies that it doesn't, and loose files.
        let mut installed = self.list_ignored_installations(&status, prepared)?;
        let mut loose = select_paths(&status, StatusEntry::is_untracked);
        let unignored = if loose.is_empty() {
            Vec::new()
        } else {
            self.list_unignored_installations()?
        };
        loose.retain(|path| !unignored.iter().any(|dir| path.starts_with(dir)));

        installed.extend(unignored);
        installed.extend(loose.iter().cloned());
        installed.push(RepoPath::new(ATTACHMENTS_DIR));

        self.record.submodules.clear();
        for path in prepared.submodules() {
            let submodule = Submodule::read(&path.under(&self.worktree.root), &self.run.team.settings)?;
            self.record.submodules.insert(path.clone(), submodule);
        }

        self.record.installed = installed.into_iter().collect();
        self.record.provided = prepared.provided_files().into_iter().collect();
        self.record.stamps = self.stamp_foreign_files();
        self.record.loose = loose.into_iter().map(|path| self.digest(path)).collect();

        let edited = select_paths(&status, StatusEntry::is_only_edited);
        self.record.setup_edits = edited.into_iter().map(|path| self.digest(path)).collect();
        self.record.filled_from = Some(self.worktree.git.resolve_head()?);
        Ok(())
    }

    /// Lists what git ignores in the worktree, apart from what was copied there.
    ///
    /// A directory such as `node_modules` is listed as a whole. Any other is listed file by file, because an agent may
    /// add source files to it.
    fn list_ignored_installations(&self, status: &[StatusEntry], prepared: &PreparedWorktree) -> Result<Vec<RepoPath>> {
        let copied = prepared.provided_paths();
        let mut ignored = select_paths(status, StatusEntry::is_ignored);
        ignored.retain(|path| !copied.iter().any(|copy| path.starts_with(copy)));

        let (mut installed, others): (Vec<RepoPath>, Vec<RepoPath>) =
            ignored.into_iter().partition(|path| self.is_disposable(path));
        if !others.is_empty() {
            installed.extend(self.worktree.git.files_outside_index(&others)?);
        }
        Ok(installed)
    }

    /// Lists the directories of dependencies that the project doesn't ignore, such as a new `.venv`.
    fn list_unignored_installations(&self) -> Result<Vec<RepoPath>> {
        let git = &self.worktree.git;
        let listing = git.command(["ls-files", "--others", "--directory", "--exclude-standard", "-z"]);
        let mut dirs = listing.list_paths()?;
        dirs.retain(|path| holds_installation(&path.under(&self.worktree.root)));
        Ok(dirs)
    }

    /// Restores the tracked files that the setup has changed, unless an agent has changed them further.
    pub(super) fn undo_setup_edits(&mut self) -> Result<()> {
        let edits = std::mem::take(&mut self.record.setup_edits);
        let untouched = edits.into_iter().filter(|edit| self.digest(edit.0.clone()) == *edit);
        let paths: Vec<RepoPath> = untouched.map(|(path, _)| path).collect();

        if let Some(commit) = &self.record.filled_from
            && !paths.is_empty()
        {
            let restore = self
                .worktree
                .git
                .without_hooks()
                .command(["checkout", "--quiet", commit.as_str()]);
            restore.paths(&paths).run()?;
        }
        Ok(())
    }

    pub(super) fn is_disposable(&self, path: &RepoPath) -> bool {
        is_disposable(
            &ScratchSettings::from_settings(&self.run.team.settings),
            &self.worktree.root,
            path,
        )
    }

    /// Pairs a path with a digest of what the file has now, so that a later change can be noticed.
    pub(super) fn digest(&self, path: RepoPath) -> (RepoPath, String) {
        // A file that's gone counts as empty.
        let content = std::fs::read(path.under(&self.worktree.root)).unwrap_or_default();
        (path, short_digest([content]))
    }
}

pub(super) fn select_paths(status: &[StatusEntry], is_wanted: fn(&StatusEntry) -> bool) -> Vec<RepoPath> {
    let wanted = status.iter().filter(|entry| is_wanted(entry));
    wanted.map(|entry| entry.path.clone()).collect()
}

fn holds_installation(dir: &Path) -> bool {
    dir.ends_with("node_modules") || dir.join("pyvenv.cfg").is_file()
}
