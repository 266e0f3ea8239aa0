//! Reads rate limiters.

use futures_util::future::try_join;

use super::{Store, record_keys};
use crate::key_table::{KeyKind, typed};
use crate::limiter::{LimiterRecord, LimiterUsage};
use crate::request::KeyRecord;
use crate::table::{Range, Table, index};
use crate::time::NEVER;
use crate::{Result, boxed};

/// How many of the records that expire next are searched for limiters.
const MAX_SEARCHED_RECORDS: usize = 5_000;
/// A search that gets this far into the future counts as complete, since hardly any quota is spent further ahead.
const HORIZON_MS: u64 = 3_600_000;

#[doc(hidden)]
impl Store {
    /// Lists the limiters that are in use, by name, and returns whether any may have been missed.
    ///
    /// Limiters have no index of their own, but they're among the first records to expire.
    #[boxed]
    pub async fn limiters(&self) -> Result<(Vec<LimiterUsage>, bool)> {
        let clock = self.state().await?.clock;
        let expiring = Range {
            from: index::idle(clock.now, Table::Key, "").0,
            to: index::idle(NEVER, Table::Key, "").0,
        };
        let entries = self.engine.scan(&expiring, MAX_SEARCHED_RECORDS).await?;
        let horizon = index::idle(clock.now + HORIZON_MS, Table::Key, "");
        let is_partial = entries
            .get(MAX_SEARCHED_RECORDS - 1)
            .is_some_and(|last| *last < horizon);

        let prefix = KeyKind::Limiter.prefix();
        let mut keys = record_keys(entries.iter().filter(|entry| entry.key().starts_with(prefix)));
        keys.sort();

        let mut limiters = Vec::new();
        for (key, stored) in keys.iter().zip(self.get_all::<KeyRecord>(&keys).await?) {
            if let Some(record) = typed::decode::<LimiterRecord>(key, stored, clock.now)? {
                limiters.push(LimiterUsage::new(&key[prefix.len()..], &record, &clock));
            }
        }
        Ok((limiters, is_partial))
    }

    /// Returns whether a limiter is paused, or has yet to earn back what has been spent.
    #[boxed]
    pub async fn can_resume_limiter(&self, name: &str) -> Result<bool> {
        let key = KeyKind::Limiter.key(name);
        let (stored, state) = try_join(self.get(&key), self.state()).await?;

        let limiter = typed::decode::<LimiterRecord>(&key, stored, state.clock.now)?;
        let usage = limiter.map(|limiter| LimiterUsage::new(name, &limiter, &state.clock));
        Ok(usage
            .is_some_and(|usage| usage.paused_until.is_some() || usage.requests_refill_in + usage.tokens_refill_in > 0))
    }
}
