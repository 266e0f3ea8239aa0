//! The state file that lists the running keepers, with their slots and the commands they hold them for.

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::Token;
use agentcoord::flow::Permit;
use agentcoord::internal::process::{self, Liveness};
use serde::{Deserialize, Serialize};

use super::watch::WatchedCommand;
use crate::queue::BuildQueue;

/// One keeper's entry in the registry.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct KeeperEntry {
    keeper: ProcessIdentity,
    pub(crate) name: String,
    pub(crate) slot: usize,
    /// The permit's token.
    pub(crate) token: Token,
    #[serde(rename = "watched")]
    command: WatchedCommand,
    /// Whether the coding agent has reported that the command has finished.
    #[serde(default, rename = "is_over")]
    reported_finished: bool,
}

impl BuildQueue<'_> {
    /// Tells the keepers of `command` that its coding agent has reported it as finished. That releases the slot of a
    /// command that was too quick for its keeper to see.
    pub fn report_finished(self, command: &WatchedCommand) {
        if !self.has_been_used() {
            return;
        }

        Registry::new(self).update(|entries| {
            for entry in entries.iter_mut().filter(|entry| entry.command == *command) {
                entry.reported_finished = true;
            }
        });
    }

    /// Lists the keepers whose command is this process or one of its ancestors.
    pub(crate) fn enclosing_keepers(self) -> Vec<KeeperEntry> {
        if !self.has_been_used() {
            return Vec::new();
        }

        let mut entries = Registry::new(self).update(|entries| entries.clone());
        entries.retain(|entry| entry.command.encloses_this_process());
        entries
    }
}

/// The list of running keepers.
#[derive(Clone)]
pub(super) struct Registry(CacheFile<Vec<KeeperEntry>>);

impl Registry {
    pub(super) fn new(queue: BuildQueue<'_>) -> Self {
        Self(CacheFile::new(queue.settings.machine_dir().join("turns")))
    }

    /// Adds this process's entry, or replaces it.
    pub(super) fn register(&self, name: &str, permit: &Permit, command: WatchedCommand) {
        let entry = KeeperEntry {
            keeper: process::own_identity(),
            name: name.to_owned(),
            slot: permit.slot(),
            token: permit.token(),
            command,
            reported_finished: false,
        };

        self.update(|entries| {
            entries.retain(|other| other.keeper != entry.keeper);
            entries.push(entry);
        });
    }

    /// Removes this process's entry.
    pub(super) fn unregister(&self) {
        let this_process = process::own_identity();
        self.update(|entries| entries.retain(|entry| entry.keeper != this_process));
    }

    /// Whether the command that this process holds a slot for has been reported as finished.
    pub(super) fn is_reported_finished(&self) -> bool {
        let this_process = process::own_identity();
        self.update(|entries| {
            entries
                .iter()
                .any(|entry| entry.keeper == this_process && entry.reported_finished)
        })
    }

    fn update<T>(&self, change: impl FnOnce(&mut Vec<KeeperEntry>) -> T) -> T {
        self.0.update(|entries| {
            // A keeper that was killed hasn't removed its entry.
            entries.retain(|entry| process::is_alive(&entry.keeper) == Liveness::Alive);
            change(entries)
        })
    }
}
