//! Where a submission stands in the queue, and who has to go first.

use std::time::Duration;

use agentcoord_git::Git;
use agentcoord_util::text::summarize_paths;

use super::estimate::{estimate_wait, record_duration, typical_duration};
use super::store::{Contents, Queue};
use crate::error::Result;
use crate::submission::{State, Submission};

/// Where a submission is in the queue for its target.
#[derive(Clone, Debug, Default)]
pub struct Position {
    /// The branches in front of it.
    pub ahead: Vec<String>,
    /// The branches that are being checked, and for how long they have been.
    pub checking: Option<(Vec<String>, Duration)>,
    /// Whether the next check is waiting for a build slot.
    pub is_waiting_for_slot: bool,
    /// What else is holding it up.
    pub obstacle: Option<String>,
    /// Roughly how much longer it will take to land, if recent checks give a basis for that.
    pub estimated_wait: Option<Duration>,
}

impl Queue {
    /// Finds where a submission is among those for the same target.
    pub fn position(&self, own: &Submission) -> Result<Position> {
        let mut active = self.submissions()?;
        active.retain(|other| other.target.branch == own.target.branch && self.is_active(other));

        let mut batch = Vec::new();
        let mut started = None;
        for other in &active {
            if let State::Checking { by, since } = &other.state
                && self.has_worker(by)
            {
                batch.push(other.branch.clone());
                started = *since;
            }
        }
        let is_waiting_for_slot = !batch.is_empty() && started.is_none();
        let checking = started.map(|since| (batch, since.elapsed().unwrap_or_default()));

        let place = active.iter().position(|other| other.id == own.id);
        let (ahead, obstacle) = match place {
            Some(place) => (&active[..place], active[place].obstacle.clone()),
            // A submission that isn't active would join at the back.
            None => (active.as_slice(), None),
        };

        // There's no telling when a build slot will be free, or an obstacle gone.
        let estimated_wait = if is_waiting_for_slot || obstacle.is_some() {
            None
        } else {
            let elapsed = checking.as_ref().map(|(_, elapsed)| *elapsed);
            let typical = typical_duration(&self.dir, &own.target.branch);
            typical.and_then(|typical| estimate_wait(&own.id, &active, elapsed, typical))
        };

        Ok(Position {
            ahead: ahead.iter().map(|other| other.branch.clone()).collect(),
            checking,
            is_waiting_for_slot,
            obstacle,
            estimated_wait,
        })
    }

    /// Remembers how long a check for `target` took to pass, for later estimates.
    pub(crate) fn record_check_duration(&self, target: &str, duration: Duration) {
        record_duration(&self.dir, target, duration);
    }
}

impl Contents {
    /// Describes the reservation that keeps a submission from landing, if there is one. Older reservations go first.
    pub(crate) fn find_reservation(&self, git: &Git, own: &Submission) -> Result<Option<String>> {
        for other in &self.submissions {
            let Some(reservation) = other.active_reservation() else {
                continue;
            };
            let goes_first = own
                .active_reservation()
                .is_some_and(|mine| mine.until <= reservation.until);
            if goes_first || other.target != own.target {
                continue;
            }
            // Its agent can't resolve the conflict while it's waiting for this very submission.
            if other.root == own.root || other.bases.contains(&own.id) {
                continue;
            }

            let mut paths = own.changed_paths(git)?;
            paths.retain(|path| reservation.paths.contains(path));
            if !paths.is_empty() {
                return Ok(Some(format!(
                    "{} keeps conflicting in {}, so it has a few minutes to land first",
                    other.branch,
                    summarize_paths(&paths)
                )));
            }
        }
        Ok(None)
    }
}
