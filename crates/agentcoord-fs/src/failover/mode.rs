//! Changes the mode, which says which backend is active on this host. The mode row is the source of truth, and the mode
//! word is its published copy. [`agentcoord_core::mode`] defines what the changes mean.
//!
//! Every change is made under the mode lock, first to the row and then to the word. A process that sees a mismatch
//! takes the lock and republishes the row, so a change completes even if the process that started it has died.

use std::sync::atomic::{Ordering, fence};

use agentcoord_core::ids::{TOKEN_LIMIT, TOKENS_OF_EPOCH};
use agentcoord_core::mode::{ModeRow, Phase};
use agentcoord_core::time::Reading;
use agentcoord_core::{Error, Result, failpoint};
use agentcoord_system::locks::LockFile;

use super::journal::JournalContents;
use super::replica;
use crate::error::Fault;
use crate::namespace::Namespace;
use crate::sqlite::mode_row;

/// The lock that you must hold to change the mode. It's released on drop.
#[derive(Debug)]
pub struct ModeLock {
    namespace: Namespace,
    // Closing the file releases the lock.
    _file: Option<LockFile>,
}

/// The result of a failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailoverOutcome {
    /// The mode row that's now in effect.
    pub row: ModeRow,
    /// The number of events that were in the journals but not yet in the replica.
    pub replayed_events: usize,
}

impl ModeLock {
    /// Waits up to 10 seconds for the lock.
    ///
    /// # Errors
    /// `Unavailable` on a timeout, naming the process that holds the lock. The lock is never broken, but it's released
    /// when that process exits.
    pub fn take(namespace: &Namespace) -> Result<Self> {
        let lock = Self {
            namespace: namespace.clone(),
            _file: namespace.mode_lock().lock()?.into_file(),
        };
        namespace.database().check_not_replaced()?;
        Ok(lock)
    }

    pub(crate) fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Returns the database's mode row, or `None` if there's no database.
    pub fn read_row(&self) -> Result<Option<ModeRow>> {
        let row = self.namespace.mode_row()?;
        if !self.namespace.database().exists()? {
            self.namespace.database().delete_log()?;
        }
        Ok(row)
    }

    /// Durably writes the row, and then the word. The row takes effect once it's written, even if writing the word
    /// fails.
    ///
    /// # Errors
    /// `Refused` if the row's epoch is lower than the current one, or doesn't fit in a fencing token.
    pub fn write(&self, row: &ModeRow) -> Result<()> {
        if row.epoch.0 >= TOKEN_LIMIT / TOKENS_OF_EPOCH {
            return Err(epoch_error(format!(
                "epoch {} is too large for a fencing token",
                row.epoch
            )));
        }

        let database = self.namespace.database();
        database.create()?;
        database.write_durably("write the mode", |txn| {
            if let Some(old) = mode_row::read(txn)?
                && old.epoch > row.epoch
            {
                let reason = format!("epoch {} is over; the current epoch is {}", row.epoch, old.epoch);
                return Err(epoch_error(reason));
            }
            mode_row::write(txn, row)
        })?;
        failpoint::reached("mode/row");

        // A process that reads the new word must find the new row.
        fence(Ordering::SeqCst);
        Ok(self.namespace.mode_file().write(row.word())?)
    }

    /// Returns the row that's in effect, and rewrites the word if it doesn't match. This completes a change whose
    /// process died between the two writes.
    ///
    /// Returns `None` if the word names a later epoch that has been active, because that means the database was
    /// restored from a backup.
    pub fn publish(&self) -> Result<Option<ModeRow>> {
        let Some(row) = self.read_row()? else { return Ok(None) };

        let word = self.namespace.mode_word();
        if word.is_some_and(|word| word.phase == Phase::Serving && word.epoch > row.epoch) {
            return Ok(None);
        }

        if word != Some(row.word()) {
            self.namespace.mode_file().write(row.word())?;
        }
        Ok(Some(row))
    }

    /// Completes a failover. In one transaction, this applies the journaled events that the replica is missing and
    /// makes SQLite the active backend. It then publishes the mode. Every session's TTL restarts, because heartbeats
    /// aren't journaled. Does nothing if the failover is already complete.
    ///
    /// # Errors
    /// `Unavailable`, naming the gap, if an event is missing from the journals. SQLite doesn't take over in that case,
    /// because later events have been acknowledged.
    pub fn complete_failover(
        &self,
        journaled: JournalContents,
        reading: &Reading,
        audit: &str,
    ) -> Result<FailoverOutcome> {
        let installed = self.namespace.database().write_durably("fail over to SQLite", |txn| {
            let preparing = mode_row::read(txn)?.ok_or(Fault::NoMode)?;
            let Some(serving) = preparing.finish_failover() else {
                return Ok(FailoverOutcome {
                    row: preparing,
                    replayed_events: 0,
                });
            };

            let replayed_events = replica::complete_failover(txn, serving.epoch, journaled, reading, audit)?;
            mode_row::write(txn, &serving)?;
            Ok(FailoverOutcome {
                row: serving,
                replayed_events,
            })
        })?;
        failpoint::reached("failover/installed");

        self.publish()?;
        Ok(installed)
    }
}

fn epoch_error(reason: String) -> Error {
    Error::Refused {
        policy: "epoch_order",
        reason,
    }
}
