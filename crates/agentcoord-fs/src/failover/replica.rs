//! SQLite as a replica of Redis. Events are applied in order, a snapshot replaces the whole state, and a failover makes
//! the replica the active backend.
//!
//! Every SQLite transaction checks the mode row first, so a batch that was read before a switch is never applied after
//! it.

use std::collections::HashMap;

use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::machine::{self, rows::Rows};
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::op::{Actor, Call, Op};
use agentcoord_core::record::{PulseRecord, Shape};
use agentcoord_core::replica::{self, Gap, Logged};
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::table::{Range, Table};
use agentcoord_core::time::Reading;
use agentcoord_core::{Error, Result, audit::AppendAudit, failpoint};
use rusqlite::{Connection, Transaction};

use super::journal::{self, JournalContents};
use crate::ipc::watermarks::{Watermark, Watermarks};
use crate::namespace::Namespace;
use crate::sqlite::connection::{Durability, set_durability};
use crate::sqlite::reads::read_blob;
use crate::sqlite::rows::{SqliteRows, read_entries, read_state};
use crate::sqlite::{mode_row, snapshot};
use crate::syncer::must_survive;

/// Applies events from Redis to the SQLite database.
#[derive(Debug)]
pub struct Replica {
    namespace: Namespace,
    conn: Connection,
    watermarks: Watermarks,
}

impl Replica {
    /// Opens the database as a replica, without applying anything yet.
    pub fn open(namespace: &Namespace, durability: Durability) -> Result<Self> {
        let conn = namespace.database().connect(durability)?;
        let watermarks = Watermarks::open(&namespace.files().watermarks)?;
        Ok(Self {
            namespace: namespace.clone(),
            conn,
            watermarks,
        })
    }

    /// Replaces the replica's contents with a snapshot from `epoch`. Other processes may have been writing while the
    /// snapshot was read, so it only becomes consistent once the events that follow it are applied.
    ///
    /// # Errors
    /// `Fenced` if that epoch is over, and otherwise `Corrupt` or `Unavailable`. Nothing is written on error.
    pub fn load_snapshot(&mut self, epoch: Epoch, snapshot: Snapshot) -> Result<()> {
        self.namespace
            .database()
            .write(&mut self.conn, "load the snapshot", |txn| {
                check_epoch(txn, epoch)?;
                snapshot::write(txn, snapshot)
            })
    }

    /// Applies an epoch's events, and returns the replica's new last event. Events that the replica already has are
    /// skipped, and any that are missing before the first one are read from the journals. `blobs` holds the blobs that
    /// the events stored.
    ///
    /// # Errors
    /// `Fenced` if that epoch is over, or `Corrupt` with the [`Gap`] if an event is missing. Nothing is applied on
    /// error.
    pub fn apply(&mut self, epoch: Epoch, mut events: Vec<Logged>, mut blobs: HashMap<String, Vec<u8>>) -> Result<Csn> {
        let last = self.namespace.csn()?;
        if events.first().is_some_and(|first| first.csn.0 > last.0 + 1) {
            // Redis only keeps a limited number of events, but this host has journaled every one it has seen.
            let mut journaled = journal::read_all(&self.namespace, epoch)?;
            journaled
                .events
                .extend(events.drain(..).map(|logged| (logged.csn, logged)));
            let missing = |gap: Gap| Error::corrupt("journals", gap);
            events = replica::continuation(last, journaled.events).map_err(missing)?;
            blobs.extend(journaled.blobs);
        }

        // The journals are about to drop these events, which another process may have acknowledged as being on the disk.
        let is_work = |logged: &Logged| logged.event().is_ok_and(|event| must_survive(&event.verb));
        if events.iter().any(is_work) {
            set_durability(&self.conn, Durability::Power)?;
        }

        let last = self.namespace.database().write(&mut self.conn, "apply events", |txn| {
            check_epoch(txn, epoch)?;
            apply_all(txn, &events, &blobs)
        })?;
        failpoint::reached("replica/applied");

        // This must follow the commit, because journals discard everything up to the watermark.
        self.watermarks.set(Watermark::Replica, epoch, last);
        Ok(last)
    }
}

/// Refuses data that was read from Redis in another epoch.
fn check_epoch(txn: &Transaction<'_>, epoch: Epoch) -> Result<()> {
    match mode_row::read(txn)? {
        Some(row) if row.word().serves(epoch, ModeEngine::Redis) => Ok(()),
        _ => Err(Error::Fenced {
            epoch,
            reason: "another epoch has begun".to_owned(),
        }),
    }
}

fn apply_all(txn: &Transaction<'_>, events: &[Logged], blobs: &HashMap<String, Vec<u8>>) -> Result<Csn> {
    let mut rows = SqliteRows::new(txn);
    let mut last = rows.state()?.csn;

    for logged in events {
        // The leader and a process with a large journal may apply the same events.
        if logged.csn <= last {
            continue;
        }
        replica::apply(&mut rows, logged, |name| match blobs.get(name) {
            Some(bytes) => Ok(Some(bytes.clone())),
            // A snapshot that was read during concurrent writes may already contain the blob.
            None => read_blob(txn, name),
        })?;
        last = logged.csn;
    }

    rows.flush()?;
    Ok(last)
}

/// Applies the journaled events that the replica is missing, and returns how many there were. Also refreshes the
/// sessions' heartbeats, and writes an audit log entry.
pub(super) fn complete_failover(
    txn: &Transaction<'_>,
    epoch: Epoch,
    journaled: JournalContents,
    reading: &Reading,
    audit: &str,
) -> Result<usize> {
    let last = read_state(txn)?.csn;
    let events = replica::continuation(last, journaled.events).map_err(|gap| gap_error(last, gap))?;
    apply_all(txn, &events, &journaled.blobs)?;

    let mut rows = SqliteRows::new(txn);
    refresh_heartbeats(txn, &mut rows, reading, epoch)?;

    let op = Op {
        epoch,
        client: Id::random(),
        request: RequestNo(1),
        actor: Actor::System,
        fence: None,
        body: AppendAudit::new(audit.replace("{carried}", &events.len().to_string())),
    };
    machine::run(&mut rows, &Call::encode(&op)?, reading)?;
    rows.flush()?;

    Ok(events.len())
}

fn gap_error(last: Csn, gap: Gap) -> Error {
    let reason = format!(
        "SQLite only has changes up to {last}, and changes {} to {} are missing from the journals; restart Redis \
         and run `agentcoord store use sqlite`",
        gap.from, gap.to
    );
    Error::Unavailable {
        reason,
        source: Some(gap.into()),
    }
}

/// Sets every live session's heartbeat to the current time.
pub(crate) fn refresh_heartbeats(
    txn: &Transaction<'_>,
    rows: &mut SqliteRows<'_>,
    reading: &Reading,
    epoch: Epoch,
) -> Result<()> {
    // Only the rules may store this clock, because they have to notice the new epoch.
    let clock = rows.state()?.clock.at(reading, epoch);

    let heartbeat = PulseRecord {
        beat: clock.now,
        progress: clock.now,
        handlers: None,
        worker: None,
        runs: None,
    }
    .stored()?;

    for entry in read_entries(txn, &Range::under(&["live"]), usize::MAX)? {
        rows.put(Table::Pulse, entry.key(), &heartbeat)?;
    }
    Ok(())
}
