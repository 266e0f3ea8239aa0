//! Changes the mode, which says what engine is active on this host: the mode row (the truth) and the mode word (its
//! published copy). [`agentcoord_core::mode`] defines what the changes mean.
//!
//! A change is made under the mode lock and in one order: row, then word. A process that finds the two to differ takes
//! the lock and publishes the row again, so a change completes even if the process that began it has ended.

use std::fs::File;
use std::sync::atomic::{Ordering, fence};

use agentcoord_core::ids::{TOKEN_LIMIT, TOKENS_OF_EPOCH};
use agentcoord_core::mode::{ModeRow, Phase};
use agentcoord_core::time::Reading;
use agentcoord_core::{Error, Result, failpoint};

use super::journal::Found;
use super::replica;
use crate::error::Fault;
use crate::namespace::Namespace;
use crate::sqlite::mode_row;

/// The lock that is needed to change the mode. Released on drop.
#[derive(Debug)]
pub struct ModeLock {
    namespace: Namespace,
    // Closing the file releases the lock.
    _file: Option<File>,
}

/// Result of a failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installed {
    /// The row in force.
    pub row: ModeRow,
    /// Number of events that the journals had beyond the replica.
    pub carried: usize,
}

impl ModeLock {
    /// Waits for the lock, at most 10 s.
    ///
    /// # Errors
    /// `Unavailable`, with the process that holds the lock. The lock is never broken; it ends with its process.
    pub fn take(namespace: &Namespace) -> Result<Self> {
        let lock = Self {
            namespace: namespace.clone(),
            _file: namespace.mode_lock().lock()?.keep(),
        };
        namespace.database().still_there()?;
        Ok(lock)
    }

    pub(crate) fn namespace(&self) -> &Namespace {
        &self.namespace
    }

    /// Returns the row of the database; none when there is no database.
    pub fn row(&self) -> Result<Option<ModeRow>> {
        let row = self.namespace.row()?;
        if !self.namespace.database().exists()? {
            self.namespace.database().delete_log()?;
        }
        Ok(row)
    }

    /// Writes the row durably, then the word. Once the row is written it is in force, even if writing the word fails.
    ///
    /// # Errors
    /// `Refused` when the row's epoch is lower than the current one or does not fit a fencing token.
    pub fn write(&self, row: &ModeRow) -> Result<()> {
        if row.epoch.0 >= TOKEN_LIMIT / TOKENS_OF_EPOCH {
            return Err(refused(format!("epoch {} does not fit a fencing token", row.epoch)));
        }
        self.namespace.database().create()?;
        self.namespace
            .database()
            .write_durably("write the mode", |txn| match mode_row::read(txn)? {
                Some(old) if old.epoch > row.epoch => Err(refused(format!(
                    "epoch {} is over, {} is in force",
                    row.epoch, old.epoch
                ))),
                _ => mode_row::write(txn, row),
            })?;
        failpoint::reached("mode/row");
        // A process that reads the new word must find the new row.
        fence(Ordering::SeqCst);
        Ok(self.namespace.mode_file().write(row.word())?)
    }

    /// Returns the row in force, and writes the word again when it differs. This completes a change if its process
    /// ended between the two.
    ///
    /// No row is in force when the word names a later epoch that has served: the database is then a restored backup.
    pub fn publish(&self) -> Result<Option<ModeRow>> {
        let (Some(row), word) = (self.row()?, self.namespace.word()) else {
            return Ok(None);
        };
        if word.is_some_and(|word| word.phase == Phase::Serving && word.epoch > row.epoch) {
            return Ok(None);
        }
        if word != Some(row.word()) {
            self.namespace.mode_file().write(row.word())?;
        }
        Ok(Some(row))
    }

    /// Completes a failover: applies the events that the journals have beyond the replica and lets the files serve, in
    /// one transaction; then publishes the mode. The time to live of every session starts again, because the journals
    /// hold no heartbeats. Does nothing when the failover is already complete.
    ///
    /// # Errors
    /// `Unavailable`, with the gap, when an event is missing in the journals. The files do not serve then, because later
    /// events were acknowledged.
    pub fn install(&self, found: Found, reading: &Reading, audit: &str) -> Result<Installed> {
        let installed = self.namespace.database().write_durably("take over", |txn| {
            let preparing = mode_row::read(txn)?.ok_or(Fault::NoMode)?;
            let Some(serving) = preparing.finish_failover() else {
                return Ok(Installed {
                    row: preparing,
                    carried: 0,
                });
            };
            let carried = replica::complete_failover(txn, serving.epoch, found, reading, audit)?;
            mode_row::write(txn, &serving)?;
            Ok(Installed { row: serving, carried })
        })?;
        failpoint::reached("failover/installed");
        self.publish()?;
        Ok(installed)
    }
}

fn refused(reason: String) -> Error {
    Error::Refused {
        policy: "epoch_order",
        reason,
    }
}
