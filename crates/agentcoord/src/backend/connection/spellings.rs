//! Spells the paths of a request like the locks that already exist, so that the backend sees their conflicts.
//!
//! For example, `Notes.md` and `notes.md` are one file on a file system that ignores case, but two paths to the
//! backend. A file that exists has a spelling on disk. For one that doesn't exist yet, the first request decides.

use std::path::Path;
use std::time::Duration;

use agentcoord_core::lock::LockPath;
use agentcoord_core::{Result, boxed};
use agentcoord_system::machine::file_clock;

use super::Connection;
use crate::backend::state_file::LockedFile;
use crate::paths::spelling::Spelling;

/// The state file that lists the recently requested new files, one per line, as a time in seconds and a path:
/// `1767225600 docs/Notes.md`.
const RECENT_FILE: &str = "spellings";
/// By this time, a request has either reached the backend or failed.
const RECENT_PERIOD: Duration = Duration::from_secs(60);
const MAX_RECENT: usize = 512;

#[doc(hidden)]
impl Connection {
    /// Spells paths like the locks and waiting requests that they overlap.
    ///
    /// # Errors
    /// Fails if the locks can't be read.
    pub async fn spell_as_locked(&self, paths: &[LockPath]) -> Result<Vec<LockPath>> {
        let spelling = Spelling::of(&self.config().root);
        if !paths.iter().any(|path| spelling.is_ambiguous(path)) {
            return Ok(paths.to_vec());
        }

        Ok(spelling.adopt(paths, &self.list_locked_paths().await?))
    }

    /// Like [`Connection::spell_as_locked`], for paths in the checkout at `root` that are about to be locked. Two
    /// processes on this machine that ask for a new file at the same moment get the same spelling.
    ///
    /// # Errors
    /// Fails if the locks can't be read.
    pub async fn spell_for_locking(&self, root: &Path, paths: &[LockPath]) -> Result<Vec<LockPath>> {
        let spelling = Spelling::of(root);
        if !paths.iter().any(|path| spelling.is_ambiguous(path)) {
            return Ok(paths.to_vec());
        }

        let mut known = self.list_locked_paths().await?;
        let is_new = |path: &LockPath| spelling.is_ambiguous(path) && !root.join(path.as_str()).exists();
        if !paths.iter().any(is_new) {
            return Ok(spelling.adopt(paths, &known));
        }

        // Another process's request may not have reached the backend yet, so the recent requests count too. Other
        // processes wait until this file is dropped.
        let mut state_file = LockedFile::open(&self.config().state_dir.join(RECENT_FILE))?;
        let now = file_clock().as_secs();
        let mut recent = parse_recent(&state_file.read()?, now);

        known.extend(recent.iter().map(|(_, path)| path.clone()));
        let adopted = spelling.adopt(paths, &known);

        // Record this request's new files, replacing any older entries for the same paths.
        recent.retain(|(_, path)| !adopted.contains(path));
        let new_paths = adopted.iter().filter(|path| is_new(path));
        recent.extend(new_paths.map(|path| (now, path.clone())));
        state_file.write(&format_recent(&recent))?;
        Ok(adopted)
    }

    #[boxed]
    async fn list_locked_paths(&self) -> Result<Vec<LockPath>> {
        let locks = self.store().await?.locks().list().await?;
        Ok(locks.into_iter().map(|(path, _)| path).collect())
    }
}

/// Skips expired lines, and any that a killed process left half written.
fn parse_recent(text: &str, now: u64) -> Vec<(u64, LockPath)> {
    let parse = |line: &str| {
        let (at, path) = line.split_once(' ')?;
        Some((at.parse().ok()?, LockPath::parse(path).ok()?))
    };
    let is_recent = |(at, _): &(u64, LockPath)| now.abs_diff(*at) <= RECENT_PERIOD.as_secs();

    text.lines().filter_map(parse).filter(is_recent).collect()
}

fn format_recent(recent: &[(u64, LockPath)]) -> String {
    let latest = &recent[recent.len().saturating_sub(MAX_RECENT)..];
    let lines: Vec<String> = latest.iter().map(|(at, path)| format!("{at} {path}\n")).collect();
    lines.concat()
}
