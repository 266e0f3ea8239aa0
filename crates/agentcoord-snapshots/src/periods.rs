//! When agents' calls have run. For a file that isn't in the inventory, that's the only sign of who has made it.

use std::fs::Metadata;
use std::time::UNIX_EPOCH;

use agentcoord_system::files;
use agentcoord_util::duration::millis;

use crate::call::{MAX_CALL_TIME_MS, OpenCall};
use crate::error::Result;
use crate::store::{CALLS, LockedStore, Store, read_json};

const FILE_NAME: &str = "periods";
const MAX_PERIODS: usize = 2_000;

/// The start and the end of each of the latest calls, on the file system's clock.
pub(crate) struct Periods(Vec<(u64, u64)>);

impl Periods {
    pub(crate) fn record(store: &LockedStore<'_>, open: &OpenCall, now: u64) -> Result<()> {
        let path = store.dir.join(FILE_NAME);
        let mut periods: Vec<(u64, u64)> = read_json(&path)?.unwrap_or_default();
        let (start, latest_end) = estimate(open);

        periods.push((start, if open.is_abandoned { now.min(latest_end) } else { now }));
        store.write_json(&path, &&periods[periods.len().saturating_sub(MAX_PERIODS)..])
    }

    /// Includes the commands that are still running.
    pub(crate) fn read(store: &Store) -> Result<Self> {
        let mut periods: Vec<(u64, u64)> = read_json(&store.dir.join(FILE_NAME))?.unwrap_or_default();
        let calls: Vec<OpenCall> = store.read_all(CALLS)?;
        periods.extend(calls.iter().filter(|open| !open.call.is_edit).map(estimate));
        Ok(Self(periods))
    }

    /// Whether a file came into being during a call. Renaming it doesn't change that.
    pub(crate) fn saw_creation(&self, file: &Metadata) -> bool {
        let created = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        self.contain(created.map_or_else(|| files::changed(file), millis))
    }

    pub(crate) fn saw_last_change(&self, file: &Metadata) -> bool {
        self.contain(files::changed(file))
    }

    fn contain(&self, time: u64) -> bool {
        self.0.iter().any(|&(start, end)| (start..=end).contains(&time))
    }
}

/// Returns the period of a call whose end hasn't been reported.
fn estimate(open: &OpenCall) -> (u64, u64) {
    (open.started_at, open.started_at + MAX_CALL_TIME_MS)
}
