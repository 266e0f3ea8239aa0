//! Warns an agent when a file that it holds was changed or deleted by something else, such as a person, an editor or another
//! agent's background command.
//!
//! The agent's own changes are recorded in its state file, so any later change time must be someone else's.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};

use super::renewal::LOCK_TTL_MS;
use super::saving::is_reported_as_lost;
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::event::Event;
use crate::state::conversation::{FileKey, FileRecord, ForeignChange, StateFile};
use crate::state::file_times::{changed_at, file_clock_now};

/// How long an edit may take between being allowed and being reported as done.
const MAX_EDIT_TIME_MS: u64 = 2_000;

/// What the agent's records said about the files that it's about to change.
pub(super) struct UpcomingChanges {
    /// A warning for each file that something else has changed since the agent last did.
    pub(super) warnings: Vec<String>,
    /// Whether each file already had a record.
    pub(super) were_all_recorded: bool,
}

/// Records an agent's own changes, to tell them from everyone else's.
pub(crate) struct ForeignChanges<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) event: &'a Event,
    pub(crate) state: &'a StateFile,
    pub(crate) checkouts: Checkouts<'a>,
}

impl ForeignChanges<'_> {
    /// Records that the agent is about to change these files.
    pub(super) fn record_upcoming_changes(&self, root: &Path, checkout: &Id, paths: &[LockPath]) -> UpcomingChanges {
        let template = FileRecord {
            open_call: Some(self.event.command_key().unwrap_or_default()),
            ..self.new_record(file_clock_now() + MAX_EDIT_TIME_MS)
        };
        let change_times: Vec<_> = paths.iter().map(|path| (path, changed_at(root, path))).collect();
        let previous_records = self.replace_records(checkout, &change_times, &template);

        let warnings = change_times
            .iter()
            .zip(&previous_records)
            .filter_map(|(&(path, changed_at), previous)| self.warn(root, path, previous.as_ref()?, changed_at))
            .collect();
        UpcomingChanges {
            warnings,
            were_all_recorded: previous_records.iter().all(Option::is_some),
        }
    }

    /// Records that the agent has just changed these files.
    pub(crate) fn record_finished_changes(&self, root: &Path, paths: &BTreeSet<LockPath>) -> Result<()> {
        let checkout = self.checkouts.id(root)?;
        let change_times: Vec<_> = paths.iter().map(|path| (path, changed_at(root, path))).collect();

        // Whatever has changed since the event before the tool is the tool's own work, so there's nothing to warn about.
        self.replace_records(&checkout, &change_times, &self.new_record(file_clock_now()));
        Ok(())
    }

    fn new_record(&self, done_by: u64) -> FileRecord {
        FileRecord {
            agent_name: self.agent.name.clone(),
            held_at: done_by,
            edited_at: if self.event.change.is_edit() { done_by } else { 0 },
            seen_change_at: 0,
            missing_since: None,
            open_call: None,
            is_by_subagent: self.agent.is_subagent,
            is_left_behind: false,
        }
    }

    /// Gives each file a copy of `template` with its own change time, and returns their previous records.
    fn replace_records(
        &self,
        checkout: &Id,
        change_times: &[(&LockPath, Option<u64>)],
        template: &FileRecord,
    ) -> Vec<Option<FileRecord>> {
        self.state.update(|state| {
            self.agent.record_session(state);

            let mut previous_records = Vec::new();
            for (path, changed_at) in change_times {
                let record = FileRecord {
                    seen_change_at: changed_at.unwrap_or_default(),
                    ..template.clone()
                };
                previous_records.push(state.files.insert(FileKey::new(checkout, path), record));
            }

            let expired_before = file_clock_now().saturating_sub(LOCK_TTL_MS);
            state.files.retain(|_, record| record.held_at > expired_before);
            previous_records
        })
    }

    /// Warns once about each change that something else has made to a file under one of the agent's `locks`.
    pub(crate) fn report(&self, locks: &[Lock]) -> Result<Vec<String>> {
        let records = self.state.read().files;
        if records.is_empty() {
            return Ok(Vec::new());
        }

        let roots = self.checkouts.roots_by_id()?;
        let mut warnings = Vec::new();
        let mut held_files = Vec::new();

        for lock in locks {
            let Some(checkout) = &lock.checkout else { continue };

            // A directory is only held while the agent's own command changes it.
            for path in lock.paths.iter().filter(|path| !path.is_subtree()) {
                let file = FileKey::new(checkout, path);
                let Some(record) = records.get(&file) else { continue };
                let Some(root) = self.checkouts.find_current_or_deleted_root(&roots, checkout, path) else {
                    continue;
                };

                let changed_at = changed_at(&root, path);
                let change = record.find_foreign_change(changed_at);
                warnings.extend(self.warn(&root, path, record, changed_at));
                held_files.push((file, changed_at, change));
            }
        }

        self.state.update(|state| {
            let now = file_clock_now();

            for (file, changed_at, change) in held_files {
                let Some(record) = state.files.get_mut(&file) else {
                    continue;
                };

                // The record has to last as long as the lock, which this event has renewed.
                record.held_at = record.held_at.max(now);
                if change.is_some() {
                    record.acknowledge(changed_at, now);
                }
            }
        });
        Ok(warnings)
    }

    /// Returns a warning if something else has changed the file, unless the agent hears of that as a loss.
    fn warn(&self, root: &Path, path: &LockPath, record: &FileRecord, changed_at: Option<u64>) -> Option<String> {
        let change = record.find_foreign_change(changed_at)?;
        let since = changed_at.unwrap_or(record.seen_change_at);
        let full_path = root.join(path.as_str());
        if is_reported_as_lost(self.checkouts.settings, &self.agent.name, &full_path, since) {
            return None;
        }

        let file = self.checkouts.display_path(root, path);
        Some(match change {
            ForeignChange::Modified => {
                format!("{file}, which you hold, was changed by someone else after your last edit. Read it again.")
            }
            ForeignChange::Deleted => format!(
                "{file}, which you hold, was removed by someone else after your last edit. Any changes that you hadn't \
                 committed were deleted with it."
            ),
        })
    }
}
