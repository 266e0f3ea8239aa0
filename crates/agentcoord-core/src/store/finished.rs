//! Lists finished tasks, newest first.
//!
//! An index can only be scanned forwards. So this looks for the time since which the right number of tasks have
//! finished, and scans from there.

use futures_util::future::try_join_all;

use super::Store;
use crate::table::{Entry, Range, Table, index};
use crate::time::WallMs;
use crate::{Result, boxed};

/// How many times are tried together, in one round trip.
const PROBES: u64 = 16;

#[doc(hidden)]
impl Store {
    /// Lists when the latest tasks finished, with their keys, newest first. It returns roughly `wanted` of them, and
    /// none only if there are none.
    ///
    /// They finished at `since` or later. To continue a listing, pass its last item as `before`.
    #[boxed]
    pub async fn latest_finished(
        &self,
        since: WallMs,
        before: Option<(WallMs, String)>,
        wanted: usize,
    ) -> Result<Vec<(WallMs, String)>> {
        let (end, mut sparse_since) = match before {
            Some((at, key)) => (index::finished(Table::Task, at, &key).0, at.saturating_add(1)),
            None => (index::finals(Table::Task).to, self.state().await?.clock.wall + 1),
        };
        let starting_at = |at: WallMs| Range {
            from: index::finished(Table::Task, at, "").0,
            to: end.clone(),
        };

        let oldest = self.engine.scan(&starting_at(since), 1).await?;
        let Some((mut crowded_since, _)) = oldest.first().and_then(parse_ending) else {
            return Ok(Vec::new());
        };

        if self.exceeds(starting_at(crowded_since), wanted).await? {
            while crowded_since + 1 < sparse_since {
                let step = (sparse_since - crowded_since).div_ceil(PROBES);
                let times = (1..PROBES).map(|number| crowded_since + number * step);
                let times: Vec<WallMs> = times.filter(|at| *at < sparse_since).collect();
                let verdicts = try_join_all(times.iter().map(|at| self.exceeds(starting_at(*at), wanted))).await?;

                for (at, is_crowded) in times.into_iter().zip(verdicts) {
                    if !is_crowded {
                        sparse_since = at;
                        break;
                    }
                    crowded_since = at;
                }
                if self.exceeds(starting_at(sparse_since), wanted / 2).await? {
                    return self.list_endings(starting_at(sparse_since)).await;
                }
            }
        }

        // Either there are few tasks, or many of them finished in one millisecond.
        self.list_endings(starting_at(crowded_since)).await
    }

    async fn exceeds(&self, range: Range, number: usize) -> Result<bool> {
        Ok(self.engine.count_after(&range, number, 1).await? > 0)
    }

    async fn list_endings(&self, range: Range) -> Result<Vec<(WallMs, String)>> {
        Ok(self
            .scan_all(range)
            .await?
            .iter()
            .rev()
            .filter_map(parse_ending)
            .collect())
    }
}

fn parse_ending(entry: &Entry) -> Option<(WallMs, String)> {
    Some((entry.parts().get(2)?.parse().ok()?, entry.key().to_owned()))
}
