//! A step: the frame that every verb runs in. It mirrors `lua/prelude.lua`, `lua/frame.lua` and `lua/sessions.lua`.
//!
//! A step first advances the clock, checks the replay slot and reaps due items. The verb then reads and changes records
//! in memory, and the commit writes everything at once. A refusal at any point before the commit writes nothing. Index
//! entries and counters are updated by comparing what the touched records derive before and after.

mod commit;
mod deadlines;
mod keys;
mod replay;
mod sessions;

use std::collections::{BTreeMap, BTreeSet, btree_map};

pub(crate) use self::commit::EncodeAnswer;
pub use self::commit::Stepped;
pub(crate) use self::sessions::{Acting, stale_session};
use crate::error::{Error, Policy, Refusal, Result};
use crate::ids::{Id, Token};
use crate::limits;
use crate::machine::rows::Rows;
use crate::machine::work::Work;
use crate::op::{Blob, Call, decode};
use crate::record::State;
use crate::table::{Entry, Range, Record, Table};
use crate::time::{LeaseMs, Reading, WallMs};

/// Why a step stopped: a rule refused the request, or storage failed.
#[derive(Debug)]
pub(crate) enum Stop {
    Refused(Refusal),
    Failed(Error),
}

impl From<Error> for Stop {
    fn from(e: Error) -> Self {
        Self::Failed(e)
    }
}

impl From<Refusal> for Stop {
    fn from(r: Refusal) -> Self {
        Self::Refused(r)
    }
}

impl From<Policy> for Stop {
    fn from(policy: Policy) -> Self {
        Self::Refused(Refusal::Policy { policy, about: None })
    }
}

pub(crate) type Ruled<T> = std::result::Result<T, Stop>;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Touched {
    /// Whether it was stored before the step.
    existed: bool,
    /// Its current encoded form.
    bytes: Option<Vec<u8>>,
    /// Whether it was written or deleted.
    dirty: bool,
}

impl Touched {
    fn is_changed(&self) -> bool {
        self.dirty && (self.existed || self.bytes.is_some())
    }

    fn decode<T: Record>(&self) -> Result<Option<T>> {
        self.bytes
            .as_ref()
            .map(|bytes| decode(bytes, T::TABLE.name()))
            .transpose()
    }
}

pub(crate) struct Step<'a> {
    rows: &'a mut dyn Rows,
    pub(crate) state: State,
    pub(crate) now: LeaseMs,
    pub(crate) wall: WallMs,
    pub(crate) call: &'a Call,
    touched: BTreeMap<(Table, String), Touched>,
    /// Index entries added (+1) and removed (-1).
    delta: BTreeMap<Entry, i8>,
    wakes: Vec<String>,
    /// The blobs of the records that this step deletes.
    gone: Vec<String>,
    /// How many due items this step has processed.
    pub(crate) settled: u64,
    /// How many records were written or deleted.
    changed: usize,
    pub(crate) work: Work,
    /// The tasks that this step assigned to its caller. They're returned with the reply.
    pub(crate) claimed_tasks: Vec<String>,
    /// The positions of the call's blobs that won't be stored, because they belong to parts of it that were refused.
    pub(crate) refused_blobs: BTreeSet<usize>,
}

impl<'a> Step<'a> {
    pub(crate) fn begin(rows: &'a mut dyn Rows, call: &'a Call, reading: &'a Reading) -> Ruled<Self> {
        let mut state = rows.state()?;
        state.advance(reading, call.epoch);
        let (now, wall) = (state.clock.now, reading.wall);
        Ok(Self {
            rows,
            state,
            now,
            wall,
            call,
            touched: BTreeMap::new(),
            delta: BTreeMap::new(),
            wakes: Vec::new(),
            gone: Vec::new(),
            settled: 0,
            changed: 0,
            work: Work::default(),
            claimed_tasks: Vec::new(),
            refused_blobs: BTreeSet::new(),
        })
    }

    /// Returns a new deadline for an expired offer while clients may still be reconnecting. `None` means that the offer
    /// should move on.
    pub(crate) fn prolonged(&self, offer: Option<LeaseMs>) -> Option<LeaseMs> {
        let until = self.state.clock.reconnect_until;
        offer.filter(|_| until > self.now).map(|_| until)
    }

    pub(crate) fn get<T: Record>(&mut self, key: &str) -> Ruled<Option<T>> {
        Ok(touch(&mut self.touched, self.rows, T::TABLE, key)?.decode()?)
    }

    pub(crate) fn put<T: Record>(&mut self, key: &str, record: &T) -> Ruled<()> {
        self.change(key, Some(record))
    }

    pub(crate) fn delete<T: Record>(&mut self, key: &str) -> Ruled<()> {
        self.change::<T>(key, None)
    }

    fn change<T: Record>(&mut self, key: &str, record: Option<&T>) -> Ruled<()> {
        let touched = touch(&mut self.touched, self.rows, T::TABLE, key)?;
        let old = touched.decode::<T>()?;
        for (record, sign) in [(old.as_ref(), -1), (record, 1)] {
            let Some(record) = record else { continue };
            let mut entries = Vec::new();
            record.entries(key, &mut entries);
            for entry in entries {
                // An entry that the record has both before and after nets out to 0, and isn't written.
                *self.delta.entry(entry).or_default() += sign;
            }
            record.count(&mut self.state.counts, sign.into());
        }
        touched.bytes = record.map(|record| record.stored()).transpose()?;
        self.changed += usize::from(!touched.dirty);
        touched.dirty = true;
        Ok(())
    }

    /// Scans the index, including this step's uncommitted changes.
    pub(crate) fn scan(&mut self, range: &Range, limit: usize) -> Ruled<Vec<Entry>> {
        let changed: Vec<(Entry, i8)> = self
            .delta
            .range(Entry(range.from.clone())..Entry(range.to.clone()))
            .filter(|(_, sign)| **sign != 0)
            .map(|(entry, sign)| (entry.clone(), *sign))
            .collect();
        let removed = changed.iter().filter(|(_, sign)| *sign < 0).count();
        // Storage still has the entries that this step removes, and they must not count toward the limit.
        let mut entries = self.rows.scan(range, limit + removed)?;
        entries.retain(|e| !changed.iter().any(|(c, sign)| *sign < 0 && c == e));
        entries.extend(
            changed
                .into_iter()
                .filter(|(_, sign)| *sign > 0)
                .map(|(entry, _)| entry),
        );
        entries.sort();
        entries.truncate(limit);
        Ok(entries)
    }

    pub(crate) fn next_seq(&mut self) -> u64 {
        self.state.seq += 1;
        self.state.seq
    }

    pub(crate) fn next_token(&mut self) -> Ruled<Token> {
        self.state.token = self.state.token.next(self.call.epoch).ok_or(Policy::Exhausted)?;
        Ok(self.state.token)
    }

    /// Deletes a blob when the step commits, after the new ones are stored.
    pub(crate) fn delete_blob(&mut self, noun: &str, id: &Id, field: &str) {
        self.gone.push(Blob::name(noun, id, field));
    }

    /// Records a topic, such as a ticket or an approval, that waiters should check again.
    pub(crate) fn wake(&mut self, topic: impl Into<String>) {
        let topic = topic.into();
        if self.wakes.last() != Some(&topic) {
            self.wakes.push(topic);
        }
    }

    /// Returns whether this step has changed as many records as it's allowed to. Any remaining work is left to later
    /// steps.
    pub(crate) fn is_full(&self) -> bool {
        self.changed >= limits::WORK_PER_STEP
    }
}

/// Loads a record on first use. This borrows two fields instead of the whole step, so that the caller can change the
/// others while it holds the record.
fn touch<'t>(
    touched: &'t mut BTreeMap<(Table, String), Touched>,
    rows: &mut dyn Rows,
    table: Table,
    key: &str,
) -> Result<&'t mut Touched> {
    Ok(match touched.entry((table, key.to_owned())) {
        btree_map::Entry::Occupied(known) => known.into_mut(),
        btree_map::Entry::Vacant(new) => {
            let bytes = rows.get(table, key)?;
            new.insert(Touched {
                existed: bytes.is_some(),
                bytes,
                dirty: false,
            })
        }
    })
}
