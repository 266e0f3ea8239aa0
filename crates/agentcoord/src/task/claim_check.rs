//! Checks that a claim still holds, without writing anything.

use std::time::{Duration, Instant};

use agentcoord_core::ids::{Csn, Token};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::{Error, Noun, Result, boxed};
use parking_lot::Mutex;

use crate::session::CoordinationClient;

/// How long a successful save counts as a check. A read's answer would be about this old by the time it was used.
const SAVE_VALIDITY: Duration = Duration::from_millis(1);

/// Checks one claim, and remembers enough to skip the read just after a save.
pub(crate) struct ClaimCheck {
    known: Mutex<Known>,
    /// The change that made the claim, if the task has no history. Its first step then depends on nothing later.
    new_at: Option<Csn>,
}

struct Known {
    lease: Lease,
    save: Option<ConfirmedSave>,
}

#[derive(Clone, Copy)]
enum Lease {
    Unlimited,
    /// It lasts at least until then.
    Until(Instant),
    Unknown,
}

/// A save, which the backend would have refused if the claim had been over.
#[derive(Clone, Copy)]
pub(crate) struct ConfirmedSave {
    /// When the reply arrived.
    pub(crate) at: Instant,
    /// The connection's count of possible losses, from before the request was sent.
    pub(crate) possible_losses: u64,
}

impl Known {
    fn vouches_for_claim(&self, now: Instant, possible_losses: u64) -> bool {
        let Some(save) = self.save else { return false };
        let has_time_left = match self.lease {
            Lease::Unlimited => true,
            Lease::Until(end) => now < end,
            Lease::Unknown => false,
        };
        has_time_left && now.duration_since(save.at) <= SAVE_VALIDITY && save.possible_losses == possible_losses
    }
}

impl ClaimCheck {
    pub(crate) fn new(claimed: &TaskRecord, new_at: Option<Csn>) -> Self {
        let lease = claimed.deadline.map_or(Lease::Unlimited, |_| Lease::Unknown);
        Self {
            known: Mutex::new(Known { lease, save: None }),
            new_at,
        }
    }

    pub(crate) fn record_save(&self, save: ConfirmedSave) {
        self.known.lock().save = Some(save);
    }

    /// Makes the next check read the task, because its holder has ended the claim or changed its lease.
    pub(crate) fn forget(&self) {
        self.known.lock().lease = Lease::Unknown;
    }

    /// Returns whether a save has only just shown that the claim holds.
    pub(crate) fn is_vouched_for(&self, client: &CoordinationClient) -> bool {
        let possible_losses = client.connection().notifications().count_possible_losses();
        self.known.lock().vouches_for_claim(Instant::now(), possible_losses)
    }

    /// Like [`require_claim`], unless a save has only just shown that the claim holds. A step may start once this has
    /// returned, so it also waits until everything that led to the claim is on the disk.
    pub(crate) async fn require(&self, client: &CoordinationClient, id: &str, token: Token) -> Result<()> {
        if self.is_vouched_for(client) {
            return Ok(());
        }

        // A save has already waited for that, and whatever else reaches the handler is saved first.
        let has_saved = self.known.lock().save.is_some();
        if !has_saved {
            self.wait_for_disk(client).await?;
        }

        let lease = read_lease(client, id, token).await?;
        self.known.lock().lease = lease;
        Ok(())
    }

    async fn wait_for_disk(&self, client: &CoordinationClient) -> Result<()> {
        // A busy worker claims a task along with another's ending, which has waited already.
        if let Some(csn) = self.new_at
            && let Ok(opened) = client.connection().opened().await
            && opened.store.engine().is_on_disk(csn)
        {
            return Ok(());
        }

        let store = client.retrying_forever().store().await?;
        store.engine().wait_for_disk().await
    }
}

/// Fails if the claim on the task with this short ID is over. This usually takes a single read, and waits out an outage.
pub(crate) async fn require_claim(client: &CoordinationClient, id: &str, token: Token) -> Result<()> {
    read_lease(client, id, token).await.map(drop)
}

#[boxed]
async fn read_lease(client: &CoordinationClient, id: &str, token: Token) -> Result<Lease> {
    let store = client.retrying_forever().store().await?;
    let record = store.task_records(&[id.to_owned()]).await?.pop().flatten();
    let Some(record) = record.filter(|record| record.token == Some(token)) else {
        return Err(stale_claim_error(id));
    };
    let Some(deadline) = record.deadline else {
        return Ok(Lease::Unlimited);
    };

    let asked_at = Instant::now();
    match deadline.saturating_sub(store.state().await?.clock.now) {
        0 => Err(stale_claim_error(id)),
        // The lease clock counts whole milliseconds.
        left => Ok(Lease::Until(asked_at + Duration::from_millis(left - 1))),
    }
}

pub(crate) fn stale_claim_error(id: &str) -> Error {
    Error::Stale {
        noun: Noun::Task,
        id: id.to_owned(),
        owner: None,
        current: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_save_only_vouches_for_a_claim_while_nothing_can_have_ended_it() {
        let at = Instant::now();
        let soon = at + SAVE_VALIDITY / 2;
        let later = at + 2 * SAVE_VALIDITY;
        let save = Some(ConfirmedSave { at, possible_losses: 7 });

        let rows = [
            ("just saved", Lease::Unlimited, save, soon, 7, true),
            ("time left", Lease::Until(later), save, soon, 7, true),
            ("nothing saved", Lease::Unlimited, None, soon, 7, false),
            ("too late", Lease::Unlimited, save, later, 7, false),
            ("cancelled or woken", Lease::Unlimited, save, soon, 8, false),
            ("expired", Lease::Until(soon), save, soon, 7, false),
            ("unknown lease", Lease::Unknown, save, soon, 7, false),
        ];
        for (name, lease, save, now, losses, expected) in rows {
            assert_eq!(Known { lease, save }.vouches_for_claim(now, losses), expected, "{name}");
        }
    }
}
