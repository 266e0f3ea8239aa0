//! Chooses the files that a scan saves.

use std::collections::HashMap;
use std::path::Path;
use std::sync::mpsc;
use std::time::Instant;

use agentcoord_git::{Git, GitError, RepoPath};

use crate::call::{Target, file_clock_now};
use crate::error::Result;
use crate::gap::GapReason;
use crate::limits::MAX_CHECKOUT_FILES;

/// This many files of one type in one top-level directory are probably generated.
const CROWD: usize = 200;

/// The files to scan.
#[derive(Debug)]
pub(crate) struct Listing {
    /// The most valuable ones come first.
    pub(crate) files: Vec<RepoPath>,
    pub(crate) scope: Scope,
    /// Why it isn't complete, although it should be.
    pub(crate) problem: Option<GapReason>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Nothing else is looked at.
    OnlyListed,
    /// The files that have been saved before are looked at too.
    Partial,
    /// The same, and no other file was uncommitted at this time on the file system's clock.
    Complete(u64),
}

impl Listing {
    /// Lists the files that an edit names.
    pub(crate) fn for_edit(target: &Target, is_ignored: impl Fn(&RepoPath) -> Result<bool>) -> Self {
        let mut files = Vec::new();
        let mut problem = None;
        for file in &target.named {
            match is_ignored(file) {
                Ok(true) => {}
                Ok(false) => files.push(file.clone()),
                Err(error) => problem = Some(GapReason::Unlisted(error.to_string())),
            }
        }

        // Without an answer, it's only safe to copy the files that have been saved before.
        let scope = if problem.is_some() {
            Scope::Partial
        } else {
            Scope::OnlyListed
        };
        Self { files, scope, problem }
    }

    /// Lists the files that a command names or discards, since git can't list them all.
    pub(crate) fn for_named(target: &Target, problem: GapReason, deadline: Instant) -> Self {
        let mut files = Vec::from_iter(target.discarded.iter().cloned());
        if !target.named.is_empty() {
            // The gap that's being reported covers this failure too.
            let status = Status::start(&target.root, target.named.iter().cloned().collect());
            files.extend(status.wait(deadline).unwrap_or_default());
        }

        Self {
            files: rank(files, target),
            scope: Scope::Partial,
            problem: Some(problem),
        }
    }
}

/// A `git status` that's running. It's left to finish by itself if it takes too long.
pub(crate) struct Status {
    result: mpsc::Receiver<Result<Vec<RepoPath>, GitError>>,
    started_at: u64,
}

impl Status {
    /// Without any `paths`, it covers the whole checkout.
    pub(crate) fn start(root: &Path, paths: Vec<RepoPath>) -> Self {
        let (sender, result) = mpsc::channel();
        let started_at = file_clock_now();
        let git = Git::at(root);

        let list = move || {
            let entries = git.status(&["--untracked-files=all", "--ignore-submodules=all"], &paths)?;
            Ok(entries.into_iter().map(|entry| entry.path).collect())
        };
        // Sending only fails if nobody is waiting any more. Without a thread, `wait` returns at once.
        drop(std::thread::Builder::new().spawn(move || drop(sender.send(list()))));
        Self { result, started_at }
    }

    pub(crate) fn into_listing(self, target: &Target, deadline: Instant) -> Result<Listing, GapReason> {
        let scope = Scope::Complete(self.started_at);
        Ok(Listing {
            files: rank(self.wait(deadline)?, target),
            scope,
            problem: None,
        })
    }

    fn wait(self, deadline: Instant) -> Result<Vec<RepoPath>, GapReason> {
        let result = self
            .result
            .recv_timeout(deadline.saturating_duration_since(Instant::now()));
        match result {
            Ok(listed) => listed.map_err(|error| GapReason::Unlisted(error.to_string())),
            Err(_) => Err(GapReason::Slow),
        }
    }
}

/// Removes duplicates. If there are too many files, it makes sure that a few notes come before a crowd of reports.
fn rank(mut files: Vec<RepoPath>, target: &Target) -> Vec<RepoPath> {
    files.sort();
    files.dedup();
    if files.len() <= MAX_CHECKOUT_FILES {
        return files;
    }

    let mut crowds: HashMap<[&[u8]; 2], usize> = HashMap::new();
    for file in &files {
        *crowds.entry(identify_crowd(file)).or_default() += 1;
    }

    let mut ranked = files.clone();
    ranked.sort_by_cached_key(|file| {
        let crowd = crowds[&identify_crowd(file)];
        let is_at_risk = target.names(file) || target.discarded.contains(file);
        (crowd >= CROWD, !is_at_risk, crowd)
    });
    ranked
}

/// Returns a file's top-level directory and its extension.
fn identify_crowd(file: &RepoPath) -> [&[u8]; 2] {
    let bytes = file.as_bytes();
    let dir_end = bytes.iter().position(|byte| *byte == b'/').unwrap_or_default();
    let last_mark = bytes.iter().rposition(|byte| b"./".contains(byte));
    let dot = last_mark.filter(|&at| bytes[at] == b'.').unwrap_or(bytes.len());
    [&bytes[..dir_end], &bytes[dot..]]
}
