//! Paces the leader's pruning, so that it keeps up with the busiest workers and takes little more than that.
//!
//! A backend serves its clients in turn, so a leader that sent one transaction at a time would get a smaller share the
//! more workers there are. It therefore prunes in *rounds* of transactions that are sent together. A round has enough
//! of them for the tasks that have finished since the last one, and one more to shrink the backlog.

use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::history::Pruned;
use agentcoord_core::op::Actor;
use agentcoord_core::table::{Counts, Table};
use agentcoord_util::duration::millis;
use futures_util::future::join_all;
use tokio::time::Instant;

use super::history::prune_interval;
use super::retention;
use crate::backend::connection::Connection;

/// The most transactions in a round.
const MAX_ROUND_LEN: u64 = 32;
/// The longest pause between two rounds.
const MAX_PAUSE: Duration = Duration::from_millis(50);
/// The smallest excess of finished tasks that starts a prune early.
const MIN_EXCESS: u64 = 500;

pub(super) struct Pruner {
    /// When the next round is due.
    due_at: Instant,
    /// The number of finished tasks, as far as this leader knows.
    finished: u64,
    phase: Phase,
}

enum Phase {
    /// There has been no prune yet, or the last one failed.
    Unknown,
    /// The last prune left nothing to delete.
    Resting {
        /// The limit on finished tasks.
        keep: u64,
        /// The fewest finished tasks since then. This is above the limit if other tasks still need them.
        lowest: u64,
    },
    /// The last round left more to delete.
    Pruning {
        /// The number of finished tasks that it left.
        left: u64,
        /// How many tasks each of its transactions deleted, on average.
        batch_len: u64,
        /// How long each of them took, on average.
        batch_time: Duration,
    },
}

impl Pruner {
    pub(super) fn new() -> Self {
        Self {
            due_at: Instant::now(),
            finished: 0,
            phase: Phase::Unknown,
        }
    }

    /// Takes note of the counts, which the leader reads anyway. If the history has outgrown its limit by a tenth, the
    /// next prune starts now, because a busy worker can finish many times the limit in one interval.
    pub(super) fn observe(&mut self, counts: &Counts) {
        self.finished = counts.finals(Table::Task);

        if let Phase::Resting { keep, lowest } = &mut self.phase {
            *lowest = self.finished.min(*lowest);
            let excess = self.finished.saturating_sub((*keep).max(*lowest));
            if excess >= MIN_EXCESS.max(*keep / 10) {
                self.start_now();
            }
        }
    }

    pub(super) fn start_now(&mut self) {
        self.due_at = Instant::now();
    }

    /// Returns whether the first round of a prune is due.
    pub(super) fn is_about_to_start(&self) -> bool {
        self.is_due() && !matches!(self.phase, Phase::Pruning { .. })
    }

    fn is_due(&self) -> bool {
        self.due_at <= Instant::now()
    }

    /// Runs a round, if one is due. Returns the delay until the next one.
    pub(super) async fn prune_if_due(&mut self, connection: &Connection) -> Duration {
        if self.is_due() {
            let delay = self.run_round(connection).await.unwrap_or_else(|error| {
                tracing::debug!(%error, "could not delete old records");
                self.phase = Phase::Unknown;
                prune_interval(connection)
            });
            self.due_at = Instant::now() + delay;
        }
        self.due_at.saturating_duration_since(Instant::now())
    }

    async fn run_round(&mut self, connection: &Connection) -> Result<Duration> {
        let limits = retention::longest_limits(connection)?;
        // Other clients may have to wait for the whole round, which mustn't look like an outage.
        let len = self.round_len(connection.config().detection / 4);
        let started = Instant::now();

        let mut round = Pruned {
            more: true,
            ..Pruned::default()
        };
        for pruned in join_all((0..len).map(|_| connection.run(&Actor::System, limits))).await {
            let pruned = pruned?;
            round.tasks += pruned.tasks;
            // Once a transaction has got to the end, the next one may start all over.
            round.more &= pruned.more;
        }
        let batch_time = started.elapsed().div_f64(len as f64);
        self.record_round(len, batch_time, &round, limits.keep);

        if round.more {
            // Give the other clients as much time as the transaction for the backlog took.
            Ok(batch_time.min(MAX_PAUSE))
        } else {
            Ok(prune_interval(connection))
        }
    }

    /// Returns the number of transactions for the next round, which should take no longer than `budget`.
    fn round_len(&self, budget: Duration) -> u64 {
        let Phase::Pruning {
            left,
            batch_len: batch_len @ 1..,
            batch_time,
        } = self.phase
        else {
            return 1;
        };

        let needed = 1 + self.finished.saturating_sub(left).div_ceil(batch_len);
        let affordable = millis(budget) / millis(batch_time).max(1);
        // A lone transaction's time may be mostly latency, which only a longer round can show.
        needed.min(affordable.clamp(2, MAX_ROUND_LEN))
    }

    fn record_round(&mut self, len: u64, batch_time: Duration, round: &Pruned, keep: u64) {
        self.finished = self.finished.saturating_sub(round.tasks);
        self.phase = if round.more {
            Phase::Pruning {
                left: self.finished,
                batch_len: round.tasks.div_ceil(len),
                batch_time,
            }
        } else {
            Phase::Resting {
                keep,
                lowest: self.finished,
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observe(pruner: &mut Pruner, finished: u64) {
        pruner.observe(&Counts {
            completed: finished.try_into().expect("the count is small"),
            ..Counts::default()
        });
    }

    #[test]
    fn each_round_deletes_what_has_finished_since_the_last_and_little_more() {
        for (batch_len, newly_finished) in [(30, 0), (30, 1), (30, 200), (9, 200), (64, 1_900)] {
            let mut pruner = Pruner::new();
            let mut finished = 100_000;

            for number in 0..10 {
                observe(&mut pruner, finished);
                let len = pruner.round_len(Duration::MAX);
                let round = Pruned {
                    tasks: len * batch_len,
                    more: true,
                    ..Pruned::default()
                };
                pruner.record_round(len, Duration::ZERO, &round, 10);
                finished = finished - round.tasks + newly_finished;

                let expected = newly_finished + batch_len..newly_finished + 2 * batch_len;
                assert!(number == 0 || expected.contains(&round.tasks), "{round:?}");
            }
        }
    }

    #[test]
    fn round_fits_its_time_budget_however_many_tasks_have_finished() {
        for (batch_millis, expected) in [(0, MAX_ROUND_LEN), (25, 10), (400, 2)] {
            let mut pruner = Pruner::new();
            let round = Pruned {
                tasks: 64,
                more: true,
                ..Pruned::default()
            };
            pruner.record_round(1, Duration::from_millis(batch_millis), &round, 10);

            observe(&mut pruner, 100_000);
            assert_eq!(pruner.round_len(Duration::from_millis(250)), expected);
        }
    }

    #[test]
    fn prune_only_starts_early_once_the_history_has_outgrown_its_limit() {
        for (keep, left, counts, is_due) in [
            (100_000, 0, &[109_999][..], false),
            (100_000, 0, &[110_000], true),
            (10, 10, &[509], false),
            (10, 10, &[510], true),
            // Other tasks still need these, so another prune would be in vain.
            (10, 5_000, &[5_000, 5_499], false),
            // Another host has deleted them since.
            (10, 5_000, &[10, 510], true),
        ] {
            let mut pruner = Pruner::new();
            observe(&mut pruner, left);
            pruner.record_round(1, Duration::ZERO, &Pruned::default(), keep);
            pruner.due_at += Duration::from_hours(1);

            for &count in counts {
                observe(&mut pruner, count);
            }
            assert_eq!(pruner.is_about_to_start(), is_due, "{keep}, {left}, {counts:?}");
        }
    }
}
