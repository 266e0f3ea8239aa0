//! Warns an agent when a file that it holds was changed by something else, such as a person, an editor or another
//! agent's background command.
//!
//! The agent's own changes are recorded in its state file, so any later change time must be someone else's.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Lock, LockPath};

use super::renewal::LOCK_TTL_MS;
use crate::handler::EventHandler;
use crate::handler::agent::Agent;
use crate::handler::error::Result;
use crate::state::conversation::{FileKey, FileRecord};
use crate::state::file_times::{changed_at, file_clock_now};

/// How long an edit may take between being allowed and being reported as done.
const MAX_EDIT_TIME_MS: u64 = 2_000;

impl EventHandler {
    /// Records that the agent is about to change these files, and warns about those that something else has changed
    /// since it last did.
    pub(super) fn record_upcoming_changes(
        &self,
        agent: &Agent,
        root: &Path,
        checkout: &Id,
        paths: &[LockPath],
    ) -> Vec<String> {
        let done_by = file_clock_now() + MAX_EDIT_TIME_MS;

        self.record_own_changes(agent, root, checkout, paths, done_by)
            .into_iter()
            .map(|path| self.describe_foreign_change(root, path))
            .collect()
    }

    /// Records that the agent has just changed these files.
    pub(crate) fn record_finished_changes(&self, agent: &Agent, root: &Path, paths: &BTreeSet<LockPath>) -> Result<()> {
        let checkout = self.checkout_id(root)?;

        // Whatever has changed since the event before the tool is the tool's own work, so there's nothing to warn about.
        self.record_own_changes(agent, root, &checkout, paths, file_clock_now());
        Ok(())
    }

    /// Returns the files that had changed since their previous record.
    fn record_own_changes<'a>(
        &self,
        agent: &Agent,
        root: &Path,
        checkout: &Id,
        paths: impl IntoIterator<Item = &'a LockPath>,
        done_by: u64,
    ) -> Vec<&'a LockPath> {
        let new_record = |path| FileRecord {
            agent_name: agent.name.clone(),
            held_at: done_by,
            edited_at: if self.event.change.is_edit() { done_by } else { 0 },
            seen_change_at: changed_at(root, path).unwrap_or_default(),
        };
        // Look at the files first, so that the state file is only locked briefly.
        let records: Vec<_> = paths.into_iter().map(|path| (path, new_record(path))).collect();

        self.state.update(|state| {
            let mut changed_paths = Vec::new();
            for (path, record) in records {
                let change_time = record.seen_change_at;
                let previous = state.files.insert(FileKey::new(checkout, path), record);

                if previous.is_some_and(|previous| previous.is_foreign_change(change_time)) {
                    changed_paths.push(path);
                }
            }

            let expired_before = file_clock_now().saturating_sub(LOCK_TTL_MS);
            state.files.retain(|_, record| record.held_at > expired_before);
            changed_paths
        })
    }

    /// Warns once about each change that something else has made to a file under one of the agent's `locks`.
    pub(crate) fn report_foreign_changes(&self, locks: &[Lock]) -> Result<Vec<String>> {
        let records = self.state.read().files;
        if records.is_empty() {
            return Ok(Vec::new());
        }

        let roots = self.checkout_roots_by_id()?;
        let mut warnings = Vec::new();
        let mut held_files = Vec::new();

        for lock in locks {
            let Some((checkout, root)) = lock.checkout.as_ref().and_then(|id| roots.get_key_value(id)) else {
                continue;
            };

            for path in &lock.paths {
                let file = FileKey::new(checkout, path);
                let Some(record) = records.get(&file) else { continue };

                let foreign_change_at = changed_at(root, path).filter(|&at| record.is_foreign_change(at));
                if foreign_change_at.is_some() {
                    warnings.push(self.describe_foreign_change(root, path));
                }
                held_files.push((file, foreign_change_at));
            }
        }

        self.state.update(|state| {
            for (file, foreign_change_at) in held_files {
                if let Some(record) = state.files.get_mut(&file) {
                    // The record has to last as long as the lock, which this event has renewed.
                    record.held_at = record.held_at.max(file_clock_now());
                    record.seen_change_at = foreign_change_at.unwrap_or(record.seen_change_at);
                }
            }
        });
        Ok(warnings)
    }

    fn describe_foreign_change(&self, root: &Path, path: &LockPath) -> String {
        let file = self.display_path(root, path);
        format!("{file}, which you hold, has changed since your last edit, and not by you. Read it again.")
    }
}
