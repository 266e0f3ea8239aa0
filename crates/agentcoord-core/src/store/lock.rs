//! File locks, for any backend.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{try_join, try_join_all};

use super::{Store, record_keys};
use crate::boxed;
use crate::error::Result;
use crate::ids::{Id, Token};
use crate::lock::{FileLocks, Lock, LockPath, PathState, Verified, Waiter};
use crate::record::{LockRecord, LockTicketRecord};
use crate::table::{Entry, Range, Table, index};
use crate::time::{LeaseClock, LeaseMs};

/// The current time and the live sessions, which a read needs to tell which locks and waits have expired.
struct Liveness {
    clock: LeaseClock,
    live_sessions: BTreeSet<Id>,
}

impl Liveness {
    /// Returns whether a lock or wait is still in effect. An expired one stays stored until a later transaction cleans
    /// it up.
    fn is_in_effect(&self, session: &Id, deadline: Option<LeaseMs>) -> bool {
        self.live_sessions.contains(session) && deadline.is_none_or(|at| at > self.clock.now)
    }

    fn active_lock(&self, record: LockRecord) -> Option<Lock> {
        // A lock that has only been offered to a waiter lasts until the offer expires.
        if !self.is_in_effect(&record.session, record.offer.or(record.deadline)) {
            return None;
        }

        let deadline_at = record.deadline.map(|at| self.clock.wall_at(at));
        Some(Lock { record, deadline_at })
    }
}

/// Returns whether an [`index::path()`] entry is for a holder. Holders have the kind `h`, or `hs` if the lock is
/// shared, and waiters have `w` or `ws`.
fn is_holder_entry(entry: &Entry) -> bool {
    entry.parts().get(2).is_some_and(|kind| kind.starts_with('h'))
}

#[doc(hidden)]
impl Store {
    /// Lists the paths in a folder that are held or on offer. It only reads the index, so a lock may have expired.
    pub async fn taken_paths(&self, folder: &str) -> Result<BTreeSet<String>> {
        // `0` is the character after `/`.
        let [from, to] = ['/', '0'].map(|end| Entry::of(&["path", &format!("{folder}{end}")]).0);
        let entries = self.scan_all(Range { from, to }).await?;

        let holders = entries.iter().filter(|entry| is_holder_entry(entry));
        Ok(holders
            .filter_map(|entry| entry.parts().get(1).map(ToString::to_string))
            .collect())
    }

    /// Reads the locks that overlap `paths`. Every waiter polls this, so it must not read the queue.
    #[boxed]
    pub(super) async fn overlapping_holders(&self, paths: &[LockPath]) -> Result<Vec<Lock>> {
        let scans = paths
            .iter()
            .flat_map(crate::machine::overlapping_holder_ranges)
            .map(|range| self.scan_all(range));
        let entries: Vec<Entry> = try_join_all(scans)
            .await?
            .into_iter()
            .flatten()
            .filter(is_holder_entry)
            .collect();
        self.read_holders(&entries).await
    }

    async fn read_holders(&self, entries: &[Entry]) -> Result<Vec<Lock>> {
        let paths = self.read_path_states(entries).await?;
        Ok(paths.into_iter().flat_map(|(_, state)| state.holders).collect())
    }

    async fn read_liveness<'a>(&self, sessions: impl Iterator<Item = &'a Id> + Send) -> Result<Liveness> {
        let (live_sessions, clock) = self.filter_live_sessions(sessions.cloned().collect()).await?;
        Ok(Liveness { clock, live_sessions })
    }

    /// Reads the holders and waiters for the paths in these entries, sorted by path.
    #[boxed]
    async fn read_path_states(&self, entries: &[Entry]) -> Result<Vec<(LockPath, PathState)>> {
        let records = self.read_path_records(entries).await?;

        // A path's entries are next to each other.
        let mut paths: Vec<(LockPath, PathState)> = Vec::new();
        for entry in entries {
            let [_, path, kind, ..] = entry.parts()[..] else {
                continue;
            };
            if paths.last().is_none_or(|(last, _)| last.as_str() != path) {
                paths.push((LockPath::parse(path)?, PathState::default()));
            }
            let Some((_, state)) = paths.last_mut() else { continue };

            if matches!(kind, "h" | "hs") {
                state.holders.extend(records.active_lock(entry.key()));
            } else {
                state.waiters.extend(records.active_waiter(entry.key()));
            }
        }

        for (_, state) in &mut paths {
            // The index sorts them by mode first.
            state.waiters.sort_by_cached_key(|waiter| waiter.seq);
        }
        paths.retain(|(_, state)| !state.holders.is_empty() || !state.waiters.is_empty());
        Ok(paths)
    }

    async fn read_path_records(&self, entries: &[Entry]) -> Result<PathRecords> {
        let (holders, waiting): (Vec<&Entry>, Vec<&Entry>) = entries.iter().partition(|entry| is_holder_entry(entry));
        let tokens = record_keys(holders);
        let tickets = record_keys(waiting);
        let (locks, waiters) = try_join(
            self.get_all::<LockRecord>(&tokens),
            self.get_all::<LockTicketRecord>(&tickets),
        )
        .await?;
        let locks: BTreeMap<_, _> = tokens.into_iter().zip(locks).collect();
        let waiters: BTreeMap<_, _> = tickets.into_iter().zip(waiters).collect();

        let holder_sessions = locks.values().flatten().map(|record| &record.session);
        let waiter_sessions = waiters.values().flatten().map(|record| &record.session);
        let liveness = self.read_liveness(holder_sessions.chain(waiter_sessions)).await?;
        Ok(PathRecords {
            locks,
            waiters,
            liveness,
        })
    }
}

/// The records that some paths' index entries refer to, by key. A record is `None` if it was deleted after the scan.
struct PathRecords {
    locks: BTreeMap<String, Option<LockRecord>>,
    waiters: BTreeMap<String, Option<LockTicketRecord>>,
    liveness: Liveness,
}

impl PathRecords {
    fn active_lock(&self, key: &str) -> Option<Lock> {
        let record = self.locks.get(key)?.clone()?;
        self.liveness.active_lock(record)
    }

    fn active_waiter(&self, key: &str) -> Option<Waiter> {
        let record = self.waiters.get(key)?.clone()?;
        if !self.liveness.is_in_effect(&record.session, record.deadline) {
            return None;
        }
        Some(Waiter {
            key: key.to_owned(),
            record,
        })
    }
}

#[async_trait]
impl FileLocks for Store {
    async fn list(&self) -> Result<Vec<(LockPath, PathState)>> {
        let entries = self.scan_all(Range::under(&["path"])).await?;
        self.read_path_states(&entries).await
    }

    async fn at(&self, path: &LockPath) -> Result<PathState> {
        let entries = self.scan_all(index::at_path(path.as_str())).await?;
        let mut paths = self.read_path_states(&entries).await?;
        Ok(paths.pop().map(|(_, state)| state).unwrap_or_default())
    }

    async fn around(&self, path: &LockPath) -> Result<Vec<(LockPath, PathState)>> {
        let scans = crate::machine::overlapping_ranges(path)
            .into_iter()
            .map(|range| self.scan_all(range));
        self.read_path_states(&try_join_all(scans).await?.concat()).await
    }

    async fn of_session(&self, session: &Id) -> Result<Vec<Lock>> {
        let scan = self.scan_all(index::owned_in(session.as_str(), Table::Lock));
        let (entries, liveness) = try_join(scan, self.read_liveness([session].into_iter())).await?;
        let locks = self.get_all::<LockRecord>(&record_keys(&entries)).await?;

        Ok(locks
            .into_iter()
            .flatten()
            .filter_map(|record| liveness.active_lock(record))
            .collect())
    }

    async fn verify(&self, path: &LockPath, token: Token) -> Result<Verified> {
        let (counts, _) = self.now().await?;
        let covering = if counts.subtrees > 0 {
            path.covering()
        } else {
            vec![path.clone()]
        };

        let mut entries = Vec::new();
        for path in covering {
            entries.extend(self.scan_all(index::at_path(path.as_str())).await?);
        }
        let holders = self.read_holders(&entries).await?;

        // An offered lock doesn't protect anything yet, because the waiter may only act once it has confirmed.
        let tokens: Vec<Token> = holders
            .iter()
            .filter(|lock| lock.offer.is_none())
            .map(|lock| lock.token)
            .collect();
        Ok(Verified {
            current: tokens.contains(&token),
            current_token: tokens.into_iter().max(),
        })
    }
}
