//! Looks after the files that an agent has written or edited, but that can't be committed because git ignores them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use agentcoord_git::{RepoPath, StatusEntry};
use agentcoord_system::files;
use agentcoord_util::text::summarize_paths;

use super::Job;
use super::foreign::select_paths;
use crate::agent::read_edits;
use crate::error::{Result, TeamError};

/// Inside a run's directory.
const KEPT_DIR: &str = "kept";

/// What a path that git ignores turns out to be.
enum Ignored {
    /// A file that the agent has added or edited.
    Work,
    /// Something that the worktree was given, such as dependencies or a link into the person's checkout.
    Foreign,
    /// It holds dependencies, a cache or a large build, so it's only work if the agent's editing tools have written it.
    Output,
    /// A directory whose entries have to be judged one by one.
    Directory,
}

impl Job<'_> {
    /// Notes how the files look that the worktree was given, so that an agent's edits to them can be found.
    pub(super) fn stamp_foreign_files(&self) -> Vec<(RepoPath, String)> {
        let foreign = self.record.provided.iter().chain(&self.record.installed);
        let sources = foreign.filter(|path| !self.is_disposable(path));
        sources
            .filter_map(|path| Some((path.clone(), self.stamp(path)?)))
            .collect()
    }

    /// Describes a regular file by its size and modification time, because the copies can be too large to read. Returns
    /// `None` for anything else.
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

    /// Stops withholding the files that git still ignores, because the next turn's agent may unignore them on purpose.
    pub(super) fn forget_what_is_still_ignored(&mut self) -> Result<()> {
        if self.record.was_ignored.is_empty() {
            return Ok(());
        }
        let status = self.worktree.git.untracked_and_ignored()?;
        let exposed = status.into_iter().filter(StatusEntry::is_untracked);
        let exposed: BTreeSet<RepoPath> = exposed.map(|entry| entry.path).collect();

        self.record.was_ignored.retain(|path| exposed.contains(path));
        Ok(())
    }

    /// Recovers the edits that only the log has, because a runner was killed during a turn, or was an earlier release.
    pub(super) fn recover_edits(&mut self) {
        match read_edits(&self.log_path(), &self.worktree.root) {
            Ok(edited) => self.record.edited.extend(edited),
            // The record still has every turn that has ended, so the job can continue.
            Err(error) => tracing::warn!(%error, "could not read the log of {}", self.task.id),
        }
    }

    pub(super) fn remember_ignored_work(&mut self) -> Result<()> {
        let ignored = self.list_ignored_work()?;
        self.record.was_ignored.extend(ignored);
        self.save()
    }

    /// Lists what the agent may expect to land, although it isn't committed. Call this once everything else is.
    pub(super) fn list_uncommitted_work(&self) -> Result<Vec<RepoPath>> {
        let status = self.worktree.git.untracked_and_ignored()?;
        let mut paths = self.find_work_among(select_paths(&status, StatusEntry::is_ignored))?;

        let untracked = select_paths(&status, StatusEntry::is_untracked);
        paths.extend(untracked.into_iter().filter(|path| self.is_untracked_work(path)));
        Ok(paths)
    }

    /// Returns whether an untracked file is neither disposable, nor still as the setup has left it.
    fn is_untracked_work(&self, path: &RepoPath) -> bool {
        !self.is_disposable(path) && !self.record.loose.contains(&self.digest(path.clone()))
    }

    /// Lists the ignored files that the agent has added or edited, apart from dependencies and caches.
    fn list_ignored_work(&self) -> Result<Vec<RepoPath>> {
        self.find_work_among(self.worktree.git.ignored_paths()?)
    }

    fn find_work_among(&self, ignored: Vec<RepoPath>) -> Result<Vec<RepoPath>> {
        let record = &self.record;
        let stamps: BTreeMap<&RepoPath, &String> = record.stamps.iter().map(|(path, stamp)| (path, stamp)).collect();
        let mut pending = ignored;
        let mut work = Vec::new();

        while let Some(path) = pending.pop() {
            match self.classify_ignored(&path, stamps.get(&path).copied()) {
                Ignored::Work => work.push(path),
                Ignored::Foreign => {}
                Ignored::Output => {
                    let edited = record.edited.iter().filter(|file| file.starts_with(&path));
                    work.extend(edited.filter(|file| self.is_file_in_worktree(file)).cloned());
                }
                Ignored::Directory => {
                    let dir = path.under(&self.worktree.root);
                    for entry in fs::read_dir(&dir).map_err(TeamError::io("list", &dir))? {
                        let entry = entry.map_err(TeamError::io("list", &dir))?;
                        pending.push(path.join(entry.file_name().as_encoded_bytes()));
                    }
                }
            }
        }

        work.sort();
        work.dedup();
        Ok(work)
    }

    /// A path has an `original_stamp` if it's a file that the worktree was given, and that an agent might edit.
    fn classify_ignored(&self, path: &RepoPath, original_stamp: Option<&String>) -> Ignored {
        if original_stamp.is_some() {
            let is_untouched = self.stamp(path).as_ref() == original_stamp;
            return if is_untouched { Ignored::Foreign } else { Ignored::Work };
        }
        if self.record.provided.contains(path) || self.record.installed.contains(path) {
            return Ignored::Foreign;
        }
        if self.is_disposable(path) {
            return Ignored::Output;
        }

        let file = path.under(&self.worktree.root);
        if file.is_dir() && !file.is_symlink() {
            Ignored::Directory
        } else {
            Ignored::Work
        }
    }

    /// A link may lead out of the worktree.
    fn is_file_in_worktree(&self, path: &RepoPath) -> bool {
        let root = &self.worktree.root;
        path.under(root).is_file() && !path.parents().any(|dir| dir.under(root).is_symlink())
    }

    /// A branch can't hold ignored files, so they wait beside the worktrees until the job continues.
    pub(super) fn set_ignored_work_aside(&mut self) -> Result<()> {
        let root = &self.worktree.root;
        let mut paths: BTreeSet<RepoPath> = self.list_ignored_work()?.into_iter().collect();
        for path in self.record.was_ignored.iter().filter(|path| path.under(root).exists()) {
            // Another task may have added a file of the same name.
            if self.worktree.git.find_object("HEAD", path)?.is_none() {
                paths.insert(path.clone());
            }
        }

        for path in paths {
            self.take_out(&path, &self.aside_dir())?;
            self.record.set_aside.push(path);
        }
        Ok(())
    }

    /// Whatever can't be put back stays aside, and is kept with the rest once the task is done.
    pub(super) fn restore_ignored_work(&mut self) {
        let root = &self.worktree.root;
        let aside = self.aside_dir();

        for path in std::mem::take(&mut self.record.set_aside) {
            // A link leads into the person's checkout, whose files are never overwritten.
            let is_behind_link = path.parents().any(|dir| dir.under(root).is_symlink());
            if !is_behind_link && move_file(&path.under(&aside), &path.under(root)).is_ok() {
                continue;
            }
            self.record.set_aside.push(path);
        }

        if self.record.set_aside.is_empty() {
            // For most jobs, the directory doesn't even exist.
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
        let authored = self.record.select_authored(&self.run.team.queue, &paths);
        if authored.is_empty() {
            return Ok(());
        }

        let shown = dir.strip_prefix(&self.run.team.refs.checkout.root).unwrap_or(&dir);
        let remark = format!(
            "these haven't landed, because git ignores them or they were untracked before: {}. Its agent's versions \
             are in {}",
            summarize_paths(&authored),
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
