//! Finds locked files that changed while a shell command was running.
//!
//! We can't predict everything that a command writes, so this is the safety net: both the agent that ran the command and
//! the file's holder get a warning.

use std::path::Path;

use agentcoord::Store;
use agentcoord::core::board::ThreadPriority;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use agentcoord::escape::mention;
use agentcoord_caller::is_in_owner_chain;

use crate::handler::agent::Agent;
use crate::handler::error::Result;
use crate::handler::{EventHandler, is_file_path};
use crate::state::conversation::{FileKey, FileRecord, Topic};
use crate::state::file_times::{changed_at, removed_at};

/// What happened to a file, and when.
#[derive(Clone, Copy, Debug)]
enum FileChange {
    Modified { at: u64 },
    Removed { at: u64 },
}

impl FileChange {
    fn time(self) -> u64 {
        match self {
            Self::Modified { at } | Self::Removed { at } => at,
        }
    }
}

impl EventHandler {
    /// Checks all locked files in all checkouts for changes since the given time. Notifies their holders, and returns
    /// the warnings for this agent.
    ///
    /// A holder is notified even if it was running a command too, because there's no telling which one did it.
    pub(crate) async fn report_changes_by_commands(
        &self,
        agent: &Agent,
        store: &Store,
        since: u64,
    ) -> Result<Vec<String>> {
        let roots = self.checkout_roots_by_id()?;
        let own_path = agent.owner_path(store).await?;
        let own_checkout = self.checkout_id(&self.settings().root)?;
        let mut warnings = Vec::new();

        for (path, state) in store.locks().list().await? {
            if !is_file_path(&path) {
                continue;
            }

            for lock in &state.holders {
                // An explicit lock applies to every checkout, including ours.
                let checkout = lock.checkout.as_ref().unwrap_or(&own_checkout);
                let Some(root) = roots.get(checkout) else { continue };

                let file = FileKey::new(checkout, &path);
                let Some(change) = self.detect_change(root, &path, &file, since) else {
                    continue;
                };

                if lock.owner == own_path {
                    self.accept_own_change(&file, change);
                } else if !is_in_owner_chain(lock, &own_path) && !self.is_edit_by_holder(&lock.name, &file, change) {
                    warnings.push(self.warn_both_agents(agent, &lock.name, root, &path, change).await?);
                }
            }
        }
        Ok(warnings)
    }

    fn detect_change(&self, root: &Path, path: &LockPath, file: &FileKey, since: u64) -> Option<FileChange> {
        if let Some(at) = changed_at(root, path) {
            return (at >= since).then_some(FileChange::Modified { at });
        }

        let at = removed_at(root, path).filter(|&at| at >= since)?;

        // A change to the directory says nothing about a file that never existed, or had already been removed.
        let records = FileRecord::find_all(&self.settings().state_dir, file);
        let existed = records.iter().any(|record| record.seen_change_at > 0);

        // Each later change to the directory would look like another removal, so only the first one counts.
        let is_new_removal = existed && self.state.mark_told(Topic::RemovedFile(file));
        is_new_removal.then_some(FileChange::Removed { at })
    }

    /// Attributes a change to the agent's own command, so that it isn't reported as a foreign change.
    fn accept_own_change(&self, file: &FileKey, change: FileChange) {
        self.state.update(|state| {
            if let Some(record) = state.files.get_mut(file) {
                record.seen_change_at = change.time();
            }
        });
    }

    /// The holder is free to edit its file while this agent's command is running.
    fn is_edit_by_holder(&self, holder: &str, file: &FileKey, change: FileChange) -> bool {
        FileRecord::find_all(&self.settings().state_dir, file)
            .iter()
            .any(|record| record.agent_name == holder && record.edited_at >= change.time())
    }

    /// Sends the holder an urgent message, and returns the warning for this agent.
    async fn warn_both_agents(
        &self,
        agent: &Agent,
        holder: &str,
        root: &Path,
        path: &LockPath,
        change: FileChange,
    ) -> Result<String> {
        let full_path = root.join(path.as_str());
        let full_path = full_path.display();

        // Several agents may notice the same change. They all use the same key, so the holder gets one message.
        let (verb, key) = match change {
            FileChange::Modified { at } => ("changed", format!("{full_path} {at}")),
            FileChange::Removed { .. } => ("been removed", format!("{full_path} 0")),
        };
        let message = format!(
            "{full_path}, which you hold, has {verb} while a shell command of another agent ran. Read it again."
        );
        self.send_message_once(agent, holder, message, &key, ThreadPriority::High)
            .await?;

        let file = self.display_path(root, path);
        let holder = mention(holder);
        Ok(format!(
            "{file}, which {holder} is editing, has {verb} while your command ran. If your command did it, tell \
             {holder}."
        ))
    }
}
