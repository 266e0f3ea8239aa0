//! One step: the frame in which every verb runs, the same in `lua/prelude.lua`, `lua/frame.lua` and `lua/sessions.lua`.
//!
//! Begin: replay slot, clock, reaping of due items. Body: the verb reads and changes records in memory. Commit: all
//! writes at once, at the end. A refusal anywhere before commit writes nothing. Index entries and counters are
//! differences of what the touched records derive before and after.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use crate::error::{Error, Noun, Policy, Refusal, Result};
use crate::ids::{Csn, Id, RequestNo, SHORT_ID, Token, is_filler};
use crate::limits;
use crate::machine::rows::Rows;
use crate::machine::work::Work;
use crate::op::{Actor, Blob, Call, decode, encode, with_more};
use crate::owner::sessions;
use crate::record::{ClientRecord, Event, Image, KeyRecord, PulseRecord, RingRecord, SessionRecord, State};
use crate::table::{Entry, Range, Record, Table, index};
use crate::time::{LeaseMs, NEVER, Reading, WallMs};

/// Why a step stops: a rule refuses, or the storage fails.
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

/// The outcome of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stepped {
    /// The encoded answer.
    pub answer: Vec<u8>,
    /// Topics, such as tickets and approvals, that waiters must look at again now that the step is committed.
    pub wakes: Vec<String>,
}

pub(crate) type Ruled<T> = std::result::Result<T, Stop>;

/// Encodes the answer of a step once its commit sequence number is known.
pub(crate) type EncodeAnswer = Box<dyn FnOnce(Csn) -> Result<Vec<u8>>>;

/// The acting session, checked to be live.
#[derive(Clone, Debug)]
pub(crate) struct Acting {
    pub(crate) id: Id,
    pub(crate) session: SessionRecord,
}

impl Acting {
    /// Sorted, so that claims can search them.
    pub(crate) fn capabilities(&self) -> Vec<String> {
        self.session.capabilities.clone().unwrap_or_default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Touched {
    /// Whether it was stored before the step.
    existed: bool,
    /// Its encoded form, as it stands.
    bytes: Option<Vec<u8>>,
    /// Put or deleted.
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
    /// Blobs of records that this step deletes.
    gone: Vec<String>,
    /// Due items that this step has settled.
    pub(crate) settled: u64,
    /// Records that were put or deleted.
    changed: usize,
    pub(crate) work: Work,
    /// The tasks that this step has assigned to its caller. They come along with the answer.
    pub(crate) claimed_tasks: Vec<String>,
    /// Places of blobs in the call that are not stored: they belong to parts of it that were refused.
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

    /// Answers a repeated request from its replay slot; none when the request is new.
    pub(crate) fn replay(&mut self) -> Ruled<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, self.call.request);
        let request = self.call.request;
        match self.get::<RingRecord>(&key)? {
            // Void: the client has given the request up, so a late copy must not take effect.
            Some(slot) if slot.request == request && slot.answer.is_empty() => Err(Refusal::TooOld { request }.into()),
            // The stored answer belongs to another body, and the caller would take it for its own.
            Some(slot) if slot.request == request && slot.digest != self.call.digest => {
                Err(Refusal::Reused { request }.into())
            }
            Some(slot) if slot.request == request => Ok(Some(slot.answer)),
            // A newer request has the slot, so nothing says whether this one has happened.
            Some(slot) if slot.request > request => Err(Refusal::TooOld { request }.into()),
            _ => Ok(None),
        }
    }

    /// Requires a live acting session. The call is its sign of life and its progress.
    pub(crate) fn acting(&mut self) -> Ruled<Acting> {
        let acting = self.live_actor()?;
        self.pulse_actor(&acting, true)?;
        Ok(acting)
    }

    /// Requires a live acting session. Unlike [`Step::acting`] this is no sign of life.
    pub(crate) fn live_actor(&mut self) -> Ruled<Acting> {
        let Actor::Session(id) = &self.call.actor else {
            return Err(Policy::NoSession.into());
        };
        let session = self.live_session(id)?.ok_or_else(|| stale_session(id))?;
        Ok(Acting {
            id: id.clone(),
            session,
        })
    }

    /// Records a sign of life of the acting session and of the sessions above it: their agent is at work.
    pub(crate) fn pulse_actor(&mut self, acting: &Acting, progress: bool) -> Ruled<()> {
        self.pulse(&acting.id, progress)?;
        for id in acting.session.parent.iter().flat_map(|parent| sessions(parent)) {
            // The pulse of an ended session is deleted, and must not come back.
            if let Some(mut pulse) = self.get::<PulseRecord>(id)? {
                pulse.beat = self.now;
                self.put(id, &pulse)?;
            }
        }
        Ok(())
    }

    pub(crate) fn pulse(&mut self, session: &Id, progress: bool) -> Ruled<()> {
        let mut pulse = self.get::<PulseRecord>(session.as_str())?.unwrap_or(PulseRecord {
            beat: self.now,
            progress: self.now,
        });
        pulse.beat = self.now;
        if progress {
            pulse.progress = self.now;
        }
        self.put(session.as_str(), &pulse)
    }

    /// Finds a live session. One that has outlived its time to live does not count, even when no step has ended it yet.
    pub(crate) fn live_session(&mut self, id: &Id) -> Ruled<Option<SessionRecord>> {
        let Some(session) = self.get::<SessionRecord>(id.as_str())? else {
            return Ok(None);
        };
        let beat = self.last_beat(id.as_str())?;
        Ok(session.is_live(beat, &self.state.clock).then_some(session))
    }

    pub(crate) fn last_beat(&mut self, session: &str) -> Ruled<LeaseMs> {
        Ok(self.get::<PulseRecord>(session)?.map_or(0, |pulse| pulse.beat))
    }

    /// Gives an offer that is over a new end while clients may be reconnecting; none: the offer moves on.
    pub(crate) fn prolonged(&self, offer: Option<LeaseMs>) -> Option<LeaseMs> {
        let until = self.state.clock.reconnect_until;
        offer.filter(|_| until > self.now).map(|_| until)
    }

    /// Names the actor as records do: `agent:<name>`, `human:<name>` or `system`.
    pub(crate) fn principal(&mut self) -> Ruled<String> {
        match self.call.actor.clone() {
            Actor::Session(_) => Ok(format!("agent:{}", self.acting()?.session.name)),
            Actor::Human(name) => Ok(format!("human:{name}")),
            Actor::System => Ok("system".to_owned()),
        }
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
                // An entry that the record had and still has comes to 0, and is not written.
                *self.delta.entry(entry).or_default() += sign;
            }
            record.count(&mut self.state.counts, sign.into());
        }
        touched.bytes = record.map(|record| record.stored()).transpose()?;
        self.changed += usize::from(!touched.dirty);
        touched.dirty = true;
        Ok(())
    }

    /// Scans the index as it stands with the changes of this step.
    pub(crate) fn scan(&mut self, range: &Range, limit: usize) -> Ruled<Vec<Entry>> {
        let changed: Vec<(Entry, i8)> = self
            .delta
            .range(Entry(range.from.clone())..Entry(range.to.clone()))
            .filter(|(_, sign)| **sign != 0)
            .map(|(entry, sign)| (entry.clone(), *sign))
            .collect();
        let removed = changed.iter().filter(|(_, sign)| *sign < 0).count();
        // The rows still have the entries that this step removes. They must not use up the limit.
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

    /// Finds a record by the first digits of its id, at least a short id long.
    ///
    /// A record's key is the shortest free prefix of its id, so the prefixes of the typed digits are tried from the
    /// shortest on. Prefixes shorter than a key are for reads (see [`crate::store`]), not for steps.
    pub(crate) fn find<T: Record>(&mut self, typed: &str, id_of: impl Fn(&T) -> &Id) -> Ruled<Option<(String, T)>> {
        let typed = digits(typed);
        for length in key_lengths(typed.len()) {
            if let Some(record) = self.get::<T>(&typed[..length])?
                && id_of(&record).as_str().starts_with(&typed)
            {
                return Ok(Some((typed[..length].to_owned(), record)));
            }
        }
        Ok(None)
    }

    /// As [`Step::find`], but refuses when there is none.
    pub(crate) fn resolve<T: Record>(
        &mut self,
        noun: Noun,
        typed: &str,
        id_of: impl Fn(&T) -> &Id,
    ) -> Ruled<(String, T)> {
        Ok(self.find(typed, id_of)?.ok_or_else(|| Refusal::NotFound {
            noun,
            id: digits(typed),
        })?)
    }

    /// Finds the shortest free key for a new record.
    pub(crate) fn free_key<T: Record>(&mut self, id: &Id, id_of: impl Fn(&T) -> &Id) -> Ruled<String> {
        for length in key_lengths(32) {
            let key = &id.as_str()[..length];
            match self.get::<T>(key)? {
                None => return Ok(key.to_owned()),
                // Blobs are stored under the id, so two records with the same id would share them.
                Some(record) if id_of(&record) == id => break,
                Some(_) => {}
            }
        }
        Err(Policy::IdTaken.into())
    }

    /// Finds what a repeated idempotency key named the first time. With other content the key is refused.
    ///
    /// An expired key is free, even while its record is still stored.
    pub(crate) fn known_under(&mut self, idempotency: Option<&str>, digest: &str) -> Ruled<Option<KeyRecord>> {
        let Some(idempotency) = idempotency else {
            return Ok(None);
        };
        match self
            .get::<KeyRecord>(idempotency)?
            .filter(|known| known.expires > self.now)
        {
            Some(known) if known.digest != digest => Err(Policy::KeyReused.about(idempotency).into()),
            known => Ok(known),
        }
    }

    pub(crate) fn remember_key(
        &mut self,
        idempotency: Option<String>,
        key: String,
        digest: String,
        ttl: u64,
    ) -> Ruled<()> {
        let Some(idempotency) = idempotency else { return Ok(()) };
        self.put(
            &idempotency,
            &KeyRecord {
                key,
                digest,
                expires: self.now + ttl,
            },
        )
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

    /// Notes a topic, such as a ticket or an approval, that waiters must look at again.
    pub(crate) fn wake(&mut self, topic: impl Into<String>) {
        let topic = topic.into();
        if self.wakes.last() != Some(&topic) {
            self.wakes.push(topic);
        }
    }

    /// Checks whether this step has changed as many records as it may. Longer work is then left to later steps.
    pub(crate) fn is_full(&self) -> bool {
        self.changed >= limits::WORK_PER_STEP
    }

    /// Finds the answer to another request of this client. A request that has not arrived yet is made void, so that it
    /// does nothing when it does arrive.
    pub(crate) fn answer_or_void(&mut self, request: RequestNo) -> Ruled<Option<Vec<u8>>> {
        let key = RingRecord::key(&self.call.client, request);
        match self.get::<RingRecord>(&key)? {
            Some(slot) if slot.request == request && !slot.answer.is_empty() => Ok(Some(slot.answer)),
            Some(slot) if slot.request >= request => Ok(None),
            _ => {
                self.put(
                    &key,
                    &RingRecord {
                        request,
                        digest: String::new(),
                        answer: Vec::new(),
                    },
                )?;
                Ok(None)
            }
        }
    }

    /// Lists what is to be settled, at most `limit`: what is due by now, and then the records that may be deleted.
    pub(crate) fn due(&mut self, limit: usize) -> Ruled<Vec<Entry>> {
        let lease = (self.state.next_due <= self.now).then_some(self.now);
        let wall = (self.state.next_calendar <= self.wall).then_some(self.wall);
        let mut entries = Vec::new();
        // Old idempotency keys and replay slots come last, so that they delay no lock, claim or session.
        for (name, time) in [("due", lease), ("cal", wall), ("idle", lease)] {
            if let Some(time) = time {
                entries.extend(self.scan(&index::until(name, time), limit - entries.len())?);
            }
        }
        Ok(entries)
    }

    /// Checks whether an entry that was found in the index is still there. Settling one item may settle or move
    /// another: the end of a session does so with the deadlines of its holdings. Settled twice, one lost worker would
    /// count as two crashes.
    pub(crate) fn is_indexed(&self, entry: &Entry) -> bool {
        self.delta.get(entry).is_none_or(|sign| *sign >= 0)
    }

    /// Writes everything. Appends an event when a record other than a pulse was changed, or the request is a repeat.
    pub(crate) fn commit(mut self, answer: EncodeAnswer) -> Ruled<Stepped> {
        // A heartbeat changes pulses only. It may happen twice, so it needs neither an event nor a stored answer.
        let changed = self.call.again
            || self
                .touched
                .iter()
                .any(|((table, _), t)| *table != Table::Pulse && t.is_changed());
        if changed {
            self.state.csn.0 += 1;
        }
        let mut answer = answer(self.state.csn)?;
        if changed {
            self.remember(&answer)?;
        }
        // Added after the answer was stored, so that replay slots stay small. A repeat reads its tasks from the store.
        if !self.claimed_tasks.is_empty() {
            let stored = |key| self.touched.get(&(Table::Task, key))?.bytes.as_deref();
            let tasks: Vec<&[u8]> = std::mem::take(&mut self.claimed_tasks)
                .into_iter()
                .filter_map(stored)
                .collect();
            answer = with_more(&answer, &encode(&self.now)?, &tasks);
        }
        // After the last change of a record, because each can add a deadline.
        self.move_hints()?;
        let mut images = Vec::new();
        for ((table, key), touched) in self.touched.into_iter().filter(|(_, touched)| touched.is_changed()) {
            match &touched.bytes {
                Some(record) => self.rows.put(table, &key, record)?,
                None => self.rows.delete(table, &key)?,
            }
            // A replica needs no pulses: a failover gives every live session a new one.
            if table != Table::Pulse {
                images.push(Image {
                    table,
                    key,
                    record: touched.bytes.unwrap_or_default(),
                });
            }
        }
        for (entry, sign) in &self.delta {
            match sign {
                1 => self.rows.enter(entry)?,
                -1 => self.rows.remove(entry)?,
                _ => {}
            }
        }
        if changed {
            let mut texts = Vec::new();
            for (at, blob) in self.call.blobs.iter().enumerate() {
                if !self.refused_blobs.contains(&at) {
                    self.rows.put_blob(blob)?;
                    texts.push(blob.name.clone());
                }
            }
            for name in &self.gone {
                self.rows.delete_blob(name)?;
            }
            self.rows.append(&Event {
                csn: self.state.csn,
                at: self.wall,
                client: self.call.client.clone(),
                request: self.call.request,
                actor: self.call.actor.clone(),
                verb: self.call.verb.to_owned(),
                wakes: self.wakes.clone(),
                images,
                texts,
                gone: self.gone.clone(),
            })?;
        }
        self.rows.set_state(&self.state)?;
        Ok(Stepped {
            answer,
            wakes: self.wakes,
        })
    }

    /// Stores the answer in the request's replay slot, and keeps the slots of the client alive.
    fn remember(&mut self, answer: &[u8]) -> Ruled<()> {
        let request = self.call.request;
        let slot = RingRecord {
            request,
            digest: self.call.digest.clone(),
            answer: answer.to_vec(),
        };
        self.put(&RingRecord::key(&self.call.client, request), &slot)?;
        let client = self.call.client.as_str().to_owned();
        let expires = self.get::<ClientRecord>(&client)?.map_or(0, |c| c.expires);
        // Prolonged by two hours at a time, so that a busy client writes this record once an hour and not with each
        // request.
        if expires < self.now + limits::REPLAY_TTL {
            self.put(
                &client,
                &ClientRecord {
                    expires: self.now + 2 * limits::REPLAY_TTL,
                },
            )?;
        }
        Ok(())
    }

    /// Reads the first time of an index such as `due`; [`NEVER`] when the index is empty.
    pub(crate) fn first_time(&mut self, index: &str) -> Ruled<u64> {
        Ok(self.scan(&Range::under(&[index]), 1)?.first().map_or(NEVER, time_of))
    }

    /// Keeps `next_due` and `next_calendar` at or below the first entries of their indexes.
    fn move_hints(&mut self) -> Ruled<()> {
        let due = self.state.next_due;
        self.state.next_due = self
            .moved("due", due, self.now)?
            .min(self.moved("idle", due, self.now)?);
        self.state.next_calendar = self.moved("cal", self.state.next_calendar, self.wall)?;
        Ok(())
    }

    fn moved(&mut self, index: &str, hint: u64, now: u64) -> Ruled<u64> {
        // The first entries may have been settled, so the index is read.
        if hint <= now {
            return self.first_time(index);
        }
        let range = Range::under(&[index]);
        // Before that, only a new entry matters. A hint that is too early costs one scan, and misses nothing.
        let added = self
            .delta
            .range(Entry(range.from)..Entry(range.to))
            .find(|(_, sign)| **sign > 0);
        Ok(added.map_or(hint, |(entry, _)| hint.min(time_of(entry))))
    }
}

/// Reads a record at its first use. Borrows two fields instead of the step, so that the caller can change the other
/// fields while it has the record.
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

fn time_of(entry: &Entry) -> u64 {
    entry.parts().get(1).and_then(|time| time.parse().ok()).unwrap_or(0)
}

pub(crate) fn stale_session(id: &Id) -> Refusal {
    Refusal::Stale {
        noun: Noun::Session,
        id: id.as_str().to_owned(),
        owner: None,
        current: None,
    }
}

fn digits(typed: &str) -> String {
    typed
        .chars()
        .filter(|c| !is_filler(*c))
        .map(|c| c.to_ascii_lowercase())
        .collect()
}

/// Keys have at least a short id and at most twice as many digits.
fn key_lengths(digits: usize) -> std::ops::RangeInclusive<usize> {
    SHORT_ID..=digits.min(2 * SHORT_ID)
}
