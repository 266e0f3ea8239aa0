//! Breaks deadlocks between slots and locks, which live in different workspaces, so that neither can detect them.
//!
//! A command inside a slot may wait for a lock whose holder then asks for that slot, as when a commit hook or a check
//! runs `locks run @machine/build`. The waiting command isn't using its slot, so it lends it to that holder.

use std::time::Duration;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_caller::Invocation;
use agentcoord_caller::variables::LOCK;
use agentcoord_util::environment::Environment;
use serde::{Deserialize, Serialize};

use super::enclosing::HeldSlot;
use crate::error::BuildQueueError;
use crate::queue::BuildQueue;

const OFFER_POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Serialize, Deserialize)]
struct Offer {
    lender: ProcessIdentity,
    /// The locks that the lender is waiting for.
    paths: Vec<LockPath>,
    slots: Vec<Token>,
}

/// An offer of slots to the holders of some locks. Dropping it withdraws the offer.
#[derive(Debug)]
pub struct Loan<'a>(BuildQueue<'a>);

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        let this_process = process::own_identity();
        self.0
            .update_offers(|offers| offers.retain(|offer| offer.lender != this_process));
    }
}

impl<'a> BuildQueue<'a> {
    /// Offers `slots` to whoever holds the locks on `awaited`. Returns `None` if there are no slots to lend.
    pub fn lend_slots(self, slots: Vec<Token>, awaited: &[LockPath]) -> Option<Loan<'a>> {
        if slots.is_empty() {
            return None;
        }

        let offer = Offer {
            lender: process::own_identity(),
            paths: awaited.to_vec(),
            slots,
        };
        self.update_offers(|offers| offers.push(offer));
        Some(Loan(self))
    }

    /// Waits until a command that wants the lock around `invocation` offers a slot called `name`. That may never
    /// happen, so race it against the queue.
    pub async fn borrow_slot(self, invocation: &Invocation, name: &str) -> HeldSlot {
        let Some(own_lock) = enclosing_lock(invocation.environment()) else {
            return std::future::pending().await;
        };

        loop {
            tokio::time::sleep(OFFER_POLL_INTERVAL).await;

            // After an error, we simply keep waiting in line.
            if let Ok(Some(slot)) = self.find_offered_slot(invocation, name, own_lock).await {
                tracing::info!("borrowing slot {} from a command that waits for our lock", slot.number);
                return slot;
            }
        }
    }

    #[boxed]
    async fn find_offered_slot(
        &self,
        invocation: &Invocation,
        name: &str,
        own_lock: Token,
    ) -> Result<Option<HeldSlot>, BuildQueueError> {
        let mut offered = Vec::new();
        for offer in self.update_offers(|offers| offers.clone()) {
            for path in &offer.paths {
                let locks = invocation.store().await?.locks().around(path).await?;
                let waits_for_us = locks
                    .iter()
                    .flat_map(|(_, state)| &state.holders)
                    .any(|lock| lock.number == own_lock);

                if waits_for_us {
                    offered.extend(&offer.slots);
                }
            }
        }

        if offered.is_empty() {
            return Ok(None);
        }
        self.find_held_slot(name, &offered).await
    }

    fn update_offers<T>(self, change: impl FnOnce(&mut Vec<Offer>) -> T) -> T {
        CacheFile::new(self.settings.machine_dir().join("loans")).update(|offers: &mut Vec<Offer>| {
            // A lender that was killed hasn't withdrawn its offer.
            offers.retain(|offer| process::is_alive(&offer.lender) == Liveness::Alive);
            change(offers)
        })
    }
}

/// Returns the number of the lock that this process runs under.
fn enclosing_lock(environment: &Environment) -> Option<Token> {
    let lock = environment.variable(LOCK)?;
    let number = lock.rsplit('/').next()?;
    number.parse().ok().map(Token)
}
