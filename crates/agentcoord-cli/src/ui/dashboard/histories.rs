//! Keeps the history behind the views that show one, so that a refresh only has to read the new events.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use agentcoord::Store;
use agentcoord::core::ids::Csn;
use agentcoord::core::limits::EVENT_WINDOW;
use agentcoord::core::time::WallMs;
use agentcoord_history::{History, Timeline};

use super::range::TimeRange;
use crate::error::CliError;

/// How long to keep a history that no page is showing.
const IDLE_HISTORY_TTL: Duration = Duration::from_secs(120);

/// One history for each length of range in use, so that a short range never pays for a long one.
#[derive(Default)]
pub(super) struct Histories(RefCell<HashMap<u64, CachedHistory>>);

struct CachedHistory {
    history: History,
    first_read: LogEnd,
    last_used: Instant,
}

/// Where the event log ended at some point in time.
#[derive(Clone, Copy)]
struct LogEnd {
    at: WallMs,
    csn: Csn,
}

impl Histories {
    /// Returns a timeline that covers `range`. It may start earlier.
    pub(super) async fn timeline(&self, store: &Store, range: TimeRange) -> Result<Timeline, CliError> {
        let state = store.state().await?;
        let now = LogEnd {
            at: state.clock.wall,
            csn: state.csn,
        };

        let cached = self.0.borrow_mut().remove(&range.millis());
        let (history, first_read) = match cached {
            Some(mut cached) if !is_outgrown(cached.first_read, now, range) => {
                cached.history.catch_up(store).await?;
                (cached.history, cached.first_read)
            }
            _ => (History::read(store, now.at.saturating_sub(range.millis())).await?, now),
        };

        let timeline = history.timeline();
        let cached = CachedHistory {
            history,
            first_read,
            last_used: Instant::now(),
        };
        self.0.borrow_mut().insert(range.millis(), cached);
        Ok(timeline)
    }

    pub(super) fn drop_unused(&mut self) {
        self.0
            .get_mut()
            .retain(|_, cached| cached.last_used.elapsed() < IDLE_HISTORY_TTL);
    }
}

/// A history never forgets, so it's replaced once it could hold twice as much as a new one.
fn is_outgrown(first_read: LogEnd, now: LogEnd, range: TimeRange) -> bool {
    now.at.abs_diff(first_read.at) > range.millis() || now.csn.0.abs_diff(first_read.csn.0) > EVENT_WINDOW
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::dashboard::range::MINUTE;

    #[test]
    fn history_is_replaced_after_a_whole_range_or_a_whole_log() {
        let end = |at, csn| LogEnd { at, csn: Csn(csn) };
        let is_outgrown_by = |now| is_outgrown(end(0, 0), now, TimeRange::FiveMinutes);

        assert!(!is_outgrown_by(end(5 * MINUTE, EVENT_WINDOW)));
        assert!(is_outgrown_by(end(5 * MINUTE + 1, 1)));
        assert!(is_outgrown_by(end(1, EVENT_WINDOW + 1)));
    }
}
