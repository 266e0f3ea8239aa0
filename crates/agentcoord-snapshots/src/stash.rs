//! Saves stash entries, and notices when one is dropped without having been applied.
//!
//! Git keeps a dropped entry's objects until it next collects garbage. So an entry is only copied in advance if a command
//! is known to drop it, and otherwise as soon as it's found to be gone.

use std::path::Path;
use std::time::Instant;

use agentcoord_git::{CommitId, Git, Mode, RepoPath, TreeEntry, read_head};
use serde::{Deserialize, Serialize};

use crate::call::{OpenCall, Origin, Suspects};
use crate::change::{Change, ChangeKind, FileChange};
use crate::commits::Committed;
use crate::error::Result;
use crate::inventory::{Inventory, list_origins};
use crate::limits::{MAX_CHECKOUT_FILES, MAX_FILE_BYTES};
use crate::place::{Place, Places};
use crate::store::{LockedStore, STASH, Store, read_json};
use crate::verdict::MOVED_PERCENT;
use crate::version::{FileKind, State, Version};
use crate::words::Words;
use crate::working_file;

/// An entry that was in the stash when we last looked.
#[derive(Debug, Serialize, Deserialize)]
struct KnownEntry {
    commit: CommitId,
    /// Its files, once they've been copied.
    files: Option<Vec<FileChange>>,
}

/// Lists the versions that have been copied from entries which are still in the stash.
pub(crate) fn list_stashed_versions(store: &Store) -> Result<Vec<Version>> {
    let known: Vec<KnownEntry> = read_json(&store.dir.join(STASH))?.unwrap_or_default();
    let files = known.into_iter().flat_map(|entry| entry.files.unwrap_or_default());
    let versions = files.flat_map(|file| [file.before.version().cloned(), file.base]);
    Ok(versions.flatten().collect())
}

pub(crate) struct Stash<'a> {
    pub(crate) store: &'a LockedStore<'a>,
    pub(crate) places: &'a Places,
    pub(crate) calls: &'a [OpenCall],
    pub(crate) deadline: Instant,
}

impl Stash<'_> {
    /// Records and returns a change for each entry that has gone. With `is_about_to_drop`, it also copies the others.
    pub(crate) fn scan(&self, is_about_to_drop: bool) -> Result<Vec<Change>> {
        let path = self.store.dir.join(STASH);
        let mut known: Vec<KnownEntry> = read_json(&path)?.unwrap_or_default();
        let current = self.list_entries()?;
        if known.iter().map(|entry| &entry.commit).eq(&current) && !is_about_to_drop {
            return Ok(Vec::new());
        }
        let Some(home) = self.places.identify(&self.places.home) else {
            return Ok(Vec::new());
        };
        let inventory = self.store.read_inventory(&home)?;

        let mut kept = Vec::new();
        for commit in current {
            let index = known.iter().position(|entry| entry.commit == commit);
            let mut files = index.and_then(|index| known.remove(index).files);
            if files.is_none() && is_about_to_drop && Instant::now() < self.deadline {
                files = Some(self.copy_files(&commit, &inventory)?);
            }
            kept.push(KnownEntry { commit, files });
        }

        let mut changes = Vec::new();
        for entry in known {
            // There's no time for the rest of a long list, but git still has them.
            if entry.files.is_none() && Instant::now() > self.deadline {
                kept.push(entry);
                continue;
            }
            // If git has collected the entry already, nothing can be done.
            let files = entry.files.or_else(|| self.copy_files(&entry.commit, &inventory).ok());
            if let Some(files) = files.filter(|files| !files.is_empty()) {
                changes.push(self.record_removal(&home, &entry.commit, files)?);
            }
        }

        self.store.write_json(&path, &kept)?;
        Ok(changes)
    }

    /// Lists the entries, newest first. This usually needs no git process.
    fn list_entries(&self) -> Result<Vec<CommitId>> {
        let common_dir = &self.places.common_dir;
        if common_dir.join("reftable").exists() {
            let entries = Git::at(&self.places.home).stash_entries()?;
            return Ok(entries.into_iter().map(|entry| entry.id).collect());
        }

        // An empty stash has no log.
        let log = std::fs::read(common_dir.join("logs/refs/stash")).unwrap_or_default();
        let read_id = |line: &[u8]| CommitId::parse(line.split(|byte| *byte == b' ').nth(1)?).ok();
        Ok(log.rsplit(|byte| *byte == b'\n').filter_map(read_id).collect())
    }

    fn copy_files(&self, commit: &CommitId, inventory: &Inventory) -> Result<Vec<FileChange>> {
        let git = Git::at(&self.places.home);
        let parent = format!("{commit}^");
        let changed = git.changed_paths(&parent, commit)?;

        let mut entries = Vec::new();
        let mut bases = Vec::new();
        if !changed.is_empty() {
            entries = git.list_files(commit, &changed)?;
            bases = git.list_files(&parent, &changed)?;
        }
        if let Some(untracked) = git.find_commit(&format!("{commit}^3"))? {
            entries.extend(git.list_tree(&untracked)?);
        }
        entries.truncate(MAX_CHECKOUT_FILES);

        let versions = self.copy_blobs(&git, &entries)?;
        let base_versions = self.copy_blobs(&git, &bases)?;

        let mut files = Vec::new();
        for (entry, version) in entries.into_iter().zip(versions) {
            let Some(version) = version else { continue };
            let index = bases.iter().position(|base| base.path == entry.path);
            let base = index.and_then(|index| base_versions[index].clone());

            files.push(FileChange {
                origins: find_origins(inventory, &entry.path, &version, base.as_ref()),
                path: entry.path,
                before: State::Saved(version),
                base,
                ..FileChange::default()
            });
        }
        Ok(files)
    }

    /// Copies files as git would check them out, apart from submodules and files that are too large.
    fn copy_blobs(&self, git: &Git, entries: &[TreeEntry]) -> Result<Vec<Option<Version>>> {
        let mut versions = Vec::new();

        for (entry, blob) in entries.iter().zip(git.read_small_blobs(entries, MAX_FILE_BYTES)?) {
            let kind = match entry.mode {
                Mode::File => Some(FileKind::File(0o644)),
                Mode::Executable => Some(FileKind::File(0o755)),
                Mode::Symlink => Some(FileKind::Link),
                Mode::Submodule => None,
            };
            let Some((kind, mut content)) = kind.zip(blob) else {
                versions.push(None);
                continue;
            };

            // Applying git's filters takes a process for each file.
            if entry.mode.is_file() && Instant::now() < self.deadline {
                content = git.read_as_checked_out(entry)?;
            }
            let version = Version::new(&content, kind);
            self.store.write_object(&version, &content)?;
            versions.push(Some(version));
        }
        Ok(versions)
    }

    fn record_removal(&self, home: &Place, commit: &CommitId, files: Vec<FileChange>) -> Result<Change> {
        let suspects = Suspects::select(self.calls, |open| open.call.drops_stash, |_| true);

        // A person may have applied it and reworked the result since we last looked.
        let is_lost = !suspects.calls.is_empty() && !self.has_been_applied(&files);
        let kind = if is_lost {
            ChangeKind::Loss
        } else {
            ChangeKind::Ordinary
        };

        let mut change = Change::new(kind, home, &suspects, commit.as_str());
        change.is_stash = true;
        // The call may have changed the same files in the checkout, so the entry is restored on its own.
        change.call = change.call.and(Some(commit.as_str()[..change.id.len()].to_owned()));
        change.files = files;
        self.store.write_change(&change)?;
        Ok(change)
    }

    /// Whether the work in each file is in some worktree, or in a recent commit.
    fn has_been_applied(&self, files: &[FileChange]) -> bool {
        let home = &self.places.home;
        let roots: Vec<_> = self.places.list().into_iter().map(|place| place.root).collect();
        let read = |root: &Path, path: &RepoPath| working_file::read(root, path).ok().map(|(_, content)| content);
        let is_on_disk = |file: &FileChange| {
            let contents = roots.iter().chain([home]).filter_map(|root| read(root, &file.path));
            self.is_work_in(file, contents)
        };

        let missing: Vec<&FileChange> = files.iter().filter(|file| !is_on_disk(file)).collect();
        if missing.is_empty() {
            return true;
        }

        let paths: Vec<&RepoPath> = missing.iter().map(|file| &file.path).collect();
        Committed::read(home, read_head(home).into_iter().collect(), &paths).is_ok_and(|committed| {
            missing.iter().all(|file| {
                let blobs = committed.list(&file.path).into_iter();
                let hashes = Vec::from_iter(file.before.version().map(|version| version.hash.as_str()));
                self.is_work_in(file, blobs.map(|blob| blob.content.clone()))
                    || committed
                        .select(self.store, home, &file.path, &hashes)
                        .is_ok_and(|found| found == hashes)
            })
        })
    }

    fn is_work_in(&self, file: &FileChange, mut candidates: impl Iterator<Item = Vec<u8>>) -> bool {
        // A copy that can't be read counts as empty. Restoring it will report that.
        let read = |version: Option<&Version>| version.and_then(|version| self.store.read_object(version).ok());
        let stashed = read(file.before.version()).unwrap_or_default();
        let base = read(file.base.as_ref()).unwrap_or_default();

        let base_words = Words::count(&base);
        let work = Words::count(&stashed).without(&base_words);
        candidates.any(|content| {
            content == stashed || work.survive_in(&Words::count(&content).without(&base_words), MOVED_PERCENT)
        })
    }
}

/// Finds whose work a stashed file was when it left the checkout.
fn find_origins(inventory: &Inventory, path: &RepoPath, version: &Version, base: Option<&Version>) -> Vec<Origin> {
    let Some(steps) = inventory.find_departed(path, version) else {
        return vec![Origin::Unknown];
    };

    // The first step may only be the committed version that an edit has found.
    let settled = steps
        .iter()
        .rposition(|step| base.is_some_and(|base| base.hash == step.hash));
    list_origins(&steps[settled.map_or(0, |index| index + 1)..])
}
