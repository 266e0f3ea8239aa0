//! Repeats the releases that Redis has lost.
//!
//! When Redis loses its latest writes, a session gets back the locks, claims and waits that it was just done with.
//! Nothing in the program refers to them anymore, and heartbeats would keep them alive indefinitely.

use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::op::Actor;
use agentcoord_core::task::ReleaseTask;
use agentcoord_core::{Result, boxed};

use crate::backend::connection::{Cancellation, Connection};

/// How often to check in each new epoch. A last reply from the old server can arrive after the first check.
const CHECKS_PER_EPOCH: u8 = 2;

pub(super) struct LostReleases {
    session: Id,
    epoch: Epoch,
    checks_left: u8,
}

impl LostReleases {
    pub(super) fn new(session: Id, epoch: Epoch) -> Self {
        Self {
            session,
            epoch,
            checks_left: 0,
        }
    }

    /// Releases whatever has come back. Any loss starts a new epoch, so this normally reads nothing.
    #[boxed]
    pub(super) async fn repeat(&mut self, connection: &Connection) -> Result<()> {
        let epoch = connection.opened().await?.epoch;
        if epoch != self.epoch {
            self.epoch = epoch;
            self.checks_left = CHECKS_PER_EPOCH;
        }
        if self.checks_left == 0 {
            return Ok(());
        }

        // This comes first, so that the locks and tasks that are released below aren't offered to those waits.
        connection.withdraw_finished_waits(&self.session).await?;

        let released = connection.cancellations().recent_releases();
        let actor = Actor::Session(self.session.clone());
        let store = connection.store().await?;
        for lock in store.locks().of_session(&self.session).await? {
            if released.contains(&lock.number) {
                connection.cancel_later(Cancellation::Release(actor.clone(), lock.number));
            }
        }
        for task in store.tasks().of_session(&self.session).await? {
            if let Some(token) = task.token
                && released.contains(&token)
            {
                tracing::warn!("Redis has lost the outcome of task {}, so it will run again", task.key);
                let release = ReleaseTask { key: task.key, token };
                connection.cancel_later(Cancellation::Unclaim(actor.clone(), release));
            }
        }

        self.checks_left -= 1;
        Ok(())
    }
}
