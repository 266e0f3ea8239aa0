//! Looks after the files that an agent has written or edited, but that can't be committed because git ignores them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use agentcoord_git::RepoPath;
use agentcoord_system::files;
use agentcoord_util::text::summarize_paths;

use super::Job;
use crate::error::{Result, TeamError};

/// Inside a run's directory.
const KEPT_DIR: &str = "kept";
/// What tools leave behind, besides the caches and build output that checks know about.
const LITTER: [&str; 5] = [".DS_Store", ".cache", ".hypothesis", ".nyc_output", ".vite"];

impl Job<'_> {
    /// Notes how the files look that the worktree was given, so that an agent's edits to them can be found.
    pub(super) fn stamp_foreign_files(&self) -> Vec<(RepoPath, String)> {
        let foreign = self.record.provided.iter().chain(&self.record.installed);
        let sources = foreign.filter(|path| !self.is_output(path));
        sources
            .filter_map(|path| Some((path.clone(), self.stamp(path)?)))
            .collect()
    }

    /// Returns `None` for anything but a regular file. The copies can be large, so this doesn't read them.
    fn stamp(&self, path: &RepoPath) -> Option<String> {
        let metadata = match path.under(&self.worktree.root).symlink_metadata() {
            Ok(metadata) if metadata.is_file() => metadata,
            _ => return None,
        };
        // Without a usable time, the size has to do.
        let modified = metadata
            .modified()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Some(format!(
            "{} {}",
            metadata.len(),
            modified.map_or(0, |time| time.as_nanos())
        ))
    }

    /// Lists what the agent may expect to land, although it isn't committed. Call this once everything else is.
    pub(super) fn list_uncommitted_work(&self) -> Result<Vec<RepoPath>> {
        let mut paths = self.list_ignored_work()?;

        for entry in self.worktree.git.status(&["--untracked-files=all"], &[])? {
            let path = &entry.path;
            if entry.is_untracked()
                && !self.is_generated(path)
                && !self.record.loose.contains(&self.digest(path.clone()))
            {
                paths.push(entry.path);
            }
        }
        Ok(paths)
    }

    /// Lists the ignored files that the agent has added or edited, apart from the usual output of tools.
    fn list_ignored_work(&self) -> Result<Vec<RepoPath>> {
        let record = &self.record;
        let stamps: BTreeMap<&RepoPath, &String> = record.stamps.iter().map(|(path, stamp)| (path, stamp)).collect();
        let mut pending = self.worktree.git.ignored_paths()?;
        let mut work = Vec::new();

        while let Some(path) = pending.pop() {
            let file = path.under(&self.worktree.root);
            let is_foreign = record.provided.contains(&path) || record.installed.contains(&path);

            if let Some(stamp) = stamps.get(&path) {
                if self.stamp(&path).as_ref() != Some(*stamp) {
                    work.push(path);
                }
            } else if is_foreign || self.is_output(&path) {
                // Dependencies, links into the person's checkout and caches are nobody's work.
            } else if file.is_dir() && !file.is_symlink() {
                for entry in fs::read_dir(&file).map_err(TeamError::io("list", &file))? {
                    let entry = entry.map_err(TeamError::io("list", &file))?;
                    pending.push(path.join(entry.file_name().as_encoded_bytes()));
                }
            } else {
                work.push(path);
            }
        }
        work.sort();
        Ok(work)
    }

    fn is_output(&self, path: &RepoPath) -> bool {
        let file = path.under(&self.worktree.root);
        self.is_generated(path)
            || LITTER.contains(&path.file_name().as_str())
            || file.extension().is_some_and(|extension| extension == "log")
            || file.join("CACHEDIR.TAG").exists()
    }

    /// A branch can't hold ignored files, so they wait beside the worktrees until the job continues.
    pub(super) fn set_ignored_work_aside(&mut self) -> Result<()> {
        for path in self.list_ignored_work()? {
            self.take_out(&path, &self.aside_dir())?;
            self.record.set_aside.push(path);
        }
        Ok(())
    }

    /// Whatever can't be put back stays aside, and is kept with the rest once the task is done.
    pub(super) fn restore_ignored_work(&mut self) {
        let root = &self.worktree.root;
        let aside = self.aside_dir();

        self.record.set_aside.retain(|path| {
            // A link leads into the person's checkout, whose files are never overwritten.
            let is_behind_link = path.parents().any(|dir| dir.under(root).is_symlink());
            is_behind_link || move_file(&path.under(&aside), &path.under(root)).is_err()
        });
        if self.record.set_aside.is_empty() {
            // Most jobs have none.
            drop(fs::remove_dir_all(aside));
        }
    }

    /// Saves what hasn't landed with a finished task, before its worktree is reused, and says where that is.
    pub(super) async fn keep_uncommitted_work(&self) -> Result<()> {
        let mut paths = self.list_uncommitted_work()?;
        let aside = self.aside_dir();
        let mut stranded = self.record.set_aside.clone();
        stranded.retain(|path| !paths.contains(path) && path.under(&aside).exists());
        if paths.is_empty() && stranded.is_empty() {
            return Ok(());
        }

        // They may be secrets, and the run's directory is neither committed nor pushed.
        let dir = self.run.team.dir().join(KEPT_DIR).join(&self.task.id);
        files::create_private_directories(&dir).map_err(TeamError::io("create", &dir))?;
        for path in &paths {
            self.take_out(path, &dir)?;
        }
        for path in &stranded {
            let file = path.under(&aside);
            move_file(&file, &path.under(&dir)).map_err(TeamError::io("move", &file))?;
        }

        paths.extend(stranded);
        let shown = dir.strip_prefix(&self.run.team.refs.checkout.root).unwrap_or(&dir);
        let remark = format!(
            "these haven't landed, because git ignores them or they were untracked before: {}. Its agent's versions \
             are in {}",
            summarize_paths(&paths),
            shown.display()
        );
        self.run.remark_on(&self.task, &self.mark, vec![remark]).await;
        Ok(())
    }

    /// Moves a file from the worktree to the same path under `dir`.
    fn take_out(&self, path: &RepoPath, dir: &Path) -> Result<()> {
        let file = path.under(&self.worktree.root);
        let saved = path.under(dir);
        move_file(&file, &saved).map_err(TeamError::io("move", &file))?;

        // The next task may reuse what the setup has installed, so nothing may be missing from that.
        if self.record.installed.contains(path) && saved.is_file() {
            fs::copy(&saved, &file).map_err(TeamError::io("restore", &file))?;
        }
        Ok(())
    }

    fn aside_dir(&self) -> PathBuf {
        self.run.pool.aside_dir().join(self.mark.as_str())
    }
}

fn move_file(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(dir) = to.parent() {
        fs::create_dir_all(dir)?;
    }
    match fs::rename(from, to) {
        // A link or a socket has no content to lose, and the original goes with its worktree.
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => match from.symlink_metadata()?.is_file() {
            true => fs::copy(from, to).map(drop),
            false => Ok(()),
        },
        result => result,
    }
}
