//! Finds locked files that changed while a shell command was running.
//!
//! We can't predict everything that a command writes, so this is the safety net: both the agent that ran the command and
//! the file's holder get a warning.

use std::path::{Path, PathBuf};

use agentcoord::backend::Store;
use agentcoord::core::board::ThreadPriority;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord_caller::{is_in_owner_chain, is_team_worktree};
use agentcoord_commit::is_on_file;
use agentcoord_git::{Git, RepoPath};
use agentcoord_land::was_changed_by_landing;
use agentcoord_util::escape::mention;

use super::saving::is_reported_as_lost;
use crate::briefing::messages::send_message_once;
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::conversation::{FileKey, FileRecord, StateFile, Topic};
use crate::state::editors::EditorsFile;
use crate::state::file_times::{changed_at, file_clock_now, removed_at};

/// What happened to another agent's file.
#[derive(Clone, Copy, Debug)]
enum FileChange {
    Modified {
        at: u64,
    },
    /// The version is the same for everyone who notices this removal, and differs for a later one.
    Removed {
        version: u64,
    },
}

/// A locked file that has changed, or may have been removed, while a command was running.
struct TouchedFile<'a> {
    path: &'a LockPath,
    checkout: &'a Id,
    root: &'a Path,
    lock: &'a Lock,
    /// All locks on the path, in any checkout.
    /// When the file last changed, or `None` if it's missing.
    changed_at: Option<u64>,
    /// When the file last changed, or if it's missing, when its directory did.
    touched_at: u64,
}

impl TouchedFile<'_> {
    fn key(&self) -> FileKey {
        FileKey::new(self.checkout, self.path)
    }
}

/// Records which explicitly locked files exist before a command runs. Their holders may have no hooks to do that.
pub(crate) async fn record_locked_files(store: &Store, root: &Path, state: &StateFile) -> Result<()> {
    let mut files = Vec::new();
    for (path, locked) in store.locks().list().await? {
        let is_explicit = |lock: &Lock| lock.checkout.is_none() && is_on_file(lock, &path);
        if locked.holders.iter().any(is_explicit) && changed_at(root, &path).is_some() {
            files.push(path);
        }
    }

    state.update(|state| state.locked_files = files);
    Ok(())
}

/// What commands have done to locked files.
#[derive(Default)]
pub(crate) struct Findings {
    /// A warning for each file that another agent holds.
    pub(crate) warnings: Vec<String>,
    /// The changed files that the agent holds itself, each with the root of its checkout.
    pub(crate) own_files: Vec<(PathBuf, LockPath)>,
}

/// Finds the locked files that an agent's commands may have changed.
pub(crate) struct CommandChanges<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) state: &'a StateFile,
    pub(crate) checkouts: Checkouts<'a>,
}

impl CommandChanges<'_> {
    /// Checks all locked files in all checkouts for changes since the given time. Notifies their holders.
    ///
    /// A holder is notified even if it was running a command too, because there's no telling which one did it.
    pub(crate) async fn report(&self, store: &Store, since: u64) -> Result<Findings> {
        let roots = self.checkouts.roots_by_id()?;
        let own_path = self.agent.owner_path(store).await?;
        let own_checkout = self.checkouts.id(self.checkouts.own_root)?;
        let mut findings = Findings::default();

        for (path, path_state) in store.locks().list().await? {
            for lock in path_state.holders.iter().filter(|lock| is_on_file(lock, &path)) {
                // An explicit lock applies to every checkout, including ours.
                let checkout = lock.checkout.as_ref().unwrap_or(&own_checkout);
                let Some(root) = self.checkouts.find_current_or_deleted_root(&roots, checkout, &path) else {
                    continue;
                };

                let changed_at = changed_at(&root, &path);
                let touched_at = changed_at.or_else(|| removed_at(&root, &path));
                let Some(touched_at) = touched_at.filter(|&at| at >= since) else {
                    continue;
                };

                let file = TouchedFile {
                    path: &path,
                    checkout,
                    root: &root,
                    lock,
                    changed_at,
                    touched_at,
                };

                if lock.owner == own_path {
                    self.accept_own_change(&file.key(), changed_at);
                    findings.own_files.push((root, path.clone()));
                    continue;
                }
                if self.is_expected(&file, &own_path) {
                    continue;
                }
                let Some(change) = self.identify_change(&file, since) else {
                    continue;
                };

                // Each later change to the directory looks like another removal, so only the first counts.
                if let FileChange::Removed { version } = change {
                    let is_news = self.state.mark_told(Topic::RemovedFile {
                        file: &file.key(),
                        version,
                    });
                    if !is_news {
                        continue;
                    }
                }

                let since = changed_at.unwrap_or(since);
                if is_reported_as_lost(self.checkouts.settings, &lock.name, &root.join(path.as_str()), since) {
                    continue;
                }

                let warning = self.warn_both_agents(&lock.name, &root, &path, change).await?;
                findings.warnings.push(warning);
            }
        }

        Ok(findings)
    }

    /// Whether a change to another agent's file has a harmless explanation.
    fn is_expected(&self, file: &TouchedFile<'_>, own_path: &str) -> bool {
        // An agent and its subagents share their files.
        if is_in_owner_chain(file.lock, own_path) {
            return true;
        }
        if was_changed_by_landing(file.root, file.touched_at) {
            return true;
        }
        if file.root == self.checkouts.own_root {
            return false;
        }

        // Agents run commands in their own worktrees all the time, so timing alone is no evidence in another one. The
        // holder still hears of any change that it didn't make.
        if self.agent.is_in_team() || is_team_worktree(file.root) {
            return true;
        }
        file.root.exists() && !self.checkouts.changed.contains_key(file.root)
    }

    /// Works out what happened to another agent's file. Returns `None` if its holder made the change, or if it was
    /// already missing at `since`.
    fn identify_change(&self, file: &TouchedFile<'_>, since: u64) -> Option<FileChange> {
        let record = self.find_holder_record(file.lock, file.checkout, file.path);

        if let Some(at) = file.changed_at {
            // The holder is free to edit its file while this agent's command is running.
            if record.is_some_and(|record| record.edited_at >= at) {
                return None;
            }
            return Some(FileChange::Modified { at });
        }

        if let Some(version) = identify_removal(file.lock, record.as_ref(), file.root, file.path, since) {
            return Some(FileChange::Removed { version });
        }

        // Neither the holder nor git knows that the file was there, but `record_locked_files` may have seen it.
        let existed_before_command = self.state.read().locked_files.contains(file.path);
        existed_before_command.then_some(FileChange::Removed {
            version: file.lock.number.0,
        })
    }

    /// Attributes a change to the agent's own command, so that it isn't reported as a foreign change.
    fn accept_own_change(&self, file: &FileKey, changed_at: Option<u64>) {
        self.state.update(|state| {
            if let Some(record) = state.files.get_mut(file) {
                record.acknowledge(changed_at, file_clock_now());
            }
        });
    }

    /// Reads what the conversation that holds `lock` has recorded about one of its files.
    fn find_holder_record(&self, lock: &Lock, checkout: &Id, path: &LockPath) -> Option<FileRecord> {
        let state_dir = self.checkouts.state_dir;
        let file = FileKey::new(checkout, path);

        let editors = EditorsFile::new(state_dir, path).read();
        let editor = editors
            .iter()
            .rfind(|editor| editor.checkout == *checkout && is_in_owner_chain(lock, &editor.owner))?;
        editor.state_file(state_dir).read().files.swap_remove(&file)
    }

    /// Sends the holder an urgent message, and returns the warning for this agent.
    async fn warn_both_agents(&self, holder: &str, root: &Path, path: &LockPath, change: FileChange) -> Result<String> {
        let full_path = root.join(path.as_str());
        let full_path = full_path.display();

        // Several agents may notice the same change. They all use the same key, so the holder gets one message.
        let (verb, key) = match change {
            FileChange::Modified { at } => ("was changed", format!("{full_path} {at}")),
            FileChange::Removed { version } => ("was removed", format!("{full_path} removed {version}")),
        };
        let message = format!(
            "{full_path}, which you hold, {verb} while another agent's shell command was running. Read it again."
        );
        send_message_once(self.agent, holder, message, &key, ThreadPriority::High).await?;

        let file = self.checkouts.display_path(root, path);
        let holder = mention(holder);
        let advice = self.agent.audience.advise_on_changed_file(&holder);
        Ok(format!(
            "{file}, which {holder} is editing, {verb} while your command was running. {advice}"
        ))
    }
}

/// Returns the version of a missing file if it may have existed at `since`. Otherwise the change to its directory says
/// nothing about it.
fn identify_removal(lock: &Lock, record: Option<&FileRecord>, root: &Path, path: &LockPath, since: u64) -> Option<u64> {
    if let Some(record) = record {
        return record.existed_at(since).then_some(record.seen_change_at);
    }

    // No hook has seen a file that was only locked explicitly. If git has it, it was there.
    let pathspec = RepoPath::new(path.as_str()).pathspec();
    let tracked = Git::at(root).match_tracked_files(&[pathspec.to_str()?]).ok()?;
    (!tracked.is_empty()).then_some(lock.number.0)
}
