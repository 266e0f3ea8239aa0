//! File locks, for any backend.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::{try_join, try_join_all};

use super::{Store, keys_of};
use crate::boxed;
use crate::error::Result;
use crate::ids::{Id, Token};
use crate::lock::{FileLocks, Lock, LockPath, PathState, Verified, Waiter};
use crate::record::{LockRecord, LockTicketRecord};
use crate::table::{Entry, Range, Table, index};
use crate::time::{LeaseClock, LeaseMs};

/// The current time and the live sessions, which a read needs to tell which locks and waits have expired.
struct Present {
    clock: LeaseClock,
    living: BTreeSet<Id>,
}

impl Present {
    /// Returns whether a lock or wait is still in effect. An expired one stays stored until a later step cleans it up.
    fn counts(&self, session: &Id, deadline: Option<LeaseMs>) -> bool {
        self.living.contains(session) && deadline.is_none_or(|at| at > self.clock.now)
    }

    fn lock(&self, record: LockRecord) -> Option<Lock> {
        let deadline_at = record.deadline.map(|at| self.clock.wall_at(at));
        self.counts(&record.session, record.offer.or(record.deadline))
            .then_some(Lock { record, deadline_at })
    }
}

fn holds(entry: &Entry) -> bool {
    entry.parts().get(2).is_some_and(|kind| kind.starts_with('h'))
}

impl Store {
    /// Reads the locks that overlap `paths`. Every waiter polls this, so it must not read the queue.
    #[boxed]
    pub(super) async fn holders_around(&self, paths: &[LockPath]) -> Result<Vec<Lock>> {
        let scans = paths
            .iter()
            .flat_map(crate::machine::overlapping_holders)
            .map(|range| self.scan_all(range));
        let entries: Vec<Entry> = try_join_all(scans).await?.into_iter().flatten().filter(holds).collect();
        Ok(self
            .paths(&entries)
            .await?
            .into_iter()
            .flat_map(|(_, state)| state.holders)
            .collect())
    }

    async fn present<'a>(&self, sessions: impl Iterator<Item = &'a Id> + Send) -> Result<Present> {
        let (living, clock) = self.living(sessions.cloned().collect()).await?;
        Ok(Present { clock, living })
    }

    /// Reads the holders and waiters for the paths in these entries, sorted by path.
    #[boxed]
    async fn paths(&self, entries: &[Entry]) -> Result<Vec<(LockPath, PathState)>> {
        let (holders, waiting): (Vec<&Entry>, Vec<&Entry>) = entries.iter().partition(|entry| holds(entry));
        let (tokens, tickets) = (keys_of(holders), keys_of(waiting));
        let (locks, waiters) = try_join(
            self.get_all::<LockRecord>(&tokens),
            self.get_all::<LockTicketRecord>(&tickets),
        )
        .await?;
        let locks: BTreeMap<_, _> = tokens.iter().zip(locks).collect();
        let waiters: BTreeMap<_, _> = tickets.iter().zip(waiters).collect();
        let holding = locks.values().flatten().map(|record| &record.session);
        let present = self
            .present(holding.chain(waiters.values().flatten().map(|record| &record.session)))
            .await?;
        let mut paths: Vec<(LockPath, PathState)> = Vec::new();
        for entry in entries {
            let [_, path, kind, ..] = entry.parts()[..] else {
                continue;
            };
            if paths.last().is_none_or(|(last, _)| last.as_str() != path) {
                paths.push((LockPath::parse(path)?, PathState::default()));
            }
            let Some((_, state)) = paths.last_mut() else { continue };
            let key = entry.key().to_owned();
            match kind {
                "h" | "hs" => state
                    .holders
                    .extend(locks.get(&key).cloned().flatten().and_then(|r| present.lock(r))),
                _ => {
                    let waits = waiters.get(&key).cloned().flatten();
                    let counts = waits.filter(|record| present.counts(&record.session, record.deadline));
                    state.waiters.extend(counts.map(|record| Waiter { key, record }));
                }
            }
        }
        for (_, state) in &mut paths {
            // The index sorts them by mode first.
            state.waiters.sort_by_key(|waiter| waiter.seq);
        }
        paths.retain(|(_, state)| !state.holders.is_empty() || !state.waiters.is_empty());
        Ok(paths)
    }
}

#[async_trait]
impl FileLocks for Store {
    async fn list(&self) -> Result<Vec<(LockPath, PathState)>> {
        let entries = self.scan_all(Range::under(&["path"])).await?;
        self.paths(&entries).await
    }

    async fn at(&self, path: &LockPath) -> Result<PathState> {
        let entries = self.scan_all(index::at_path(path.as_str())).await?;
        Ok(self
            .paths(&entries)
            .await?
            .pop()
            .map(|(_, state)| state)
            .unwrap_or_default())
    }

    async fn around(&self, path: &LockPath) -> Result<Vec<(LockPath, PathState)>> {
        let scans = crate::machine::overlapping(path)
            .into_iter()
            .map(|range| self.scan_all(range));
        self.paths(&try_join_all(scans).await?.concat()).await
    }

    async fn of_session(&self, session: &Id) -> Result<Vec<Lock>> {
        let scan = self.scan_all(index::owned_in(session.as_str(), Table::Lock));
        let (entries, present) = try_join(scan, self.present([session].into_iter())).await?;
        let locks = self.get_all::<LockRecord>(&keys_of(&entries)).await?;
        Ok(locks
            .into_iter()
            .flatten()
            .filter_map(|record| present.lock(record))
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
        for covering in covering {
            entries.extend(self.scan_all(index::at_path(covering.as_str())).await?);
        }
        let holders = self
            .paths(&entries)
            .await?
            .into_iter()
            .flat_map(|(_, state)| state.holders);
        // An offered lock doesn't protect anything yet, because the waiter may only act once it has confirmed.
        let tokens: Vec<Token> = holders
            .filter(|lock| lock.offer.is_none())
            .map(|lock| lock.token)
            .collect();
        Ok(Verified {
            current: tokens.contains(&token),
            current_token: tokens.into_iter().max(),
        })
    }
}
