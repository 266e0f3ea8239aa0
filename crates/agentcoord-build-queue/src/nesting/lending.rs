//! Breaks deadlocks between slots and locks, which live in different workspaces, so that neither can detect them.
//!
//! A command inside a slot may wait for a lock whose holder then asks for that slot, as when a commit hook or a check
//! runs `locks run @machine/build`. The waiting command isn't using its slot, so it lends it to that holder.

use std::time::Duration;

use agentcoord::cache_file;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use agentcoord::process::{self, Liveness};
use agentcoord::settings::Settings;
use agentcoord_caller::variables::LOCK;
use serde::{Deserialize, Serialize};

use super::enclosing::find_in_store;
use crate::context::Context;
use crate::error::CliError;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Serialize, Deserialize)]
struct Offer {
    lender: ProcessIdentity,
    /// What the lender is waiting for.
    paths: Vec<LockPath>,
    slots: Vec<Token>,
}

/// Offers slots to the holders of some locks, until it's dropped.
pub(crate) struct Loan<'a>(&'a Settings);

impl<'a> Loan<'a> {
    /// Returns `None` if there are no slots to lend.
    pub(crate) fn offer(settings: &'a Settings, paths: &[LockPath], slots: Vec<Token>) -> Option<Self> {
        if slots.is_empty() {
            return None;
        }
        let offer = Offer {
            lender: process::own_identity(),
            paths: paths.to_vec(),
            slots,
        };
        change_offers(settings, |offers| offers.push(offer));
        Some(Self(settings))
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        let own = process::own_identity();
        change_offers(self.0, |offers| offers.retain(|offer| offer.lender != own));
    }
}

/// Resolves to a slot's number and token once a command that waits for the lock around us offers one called `name`.
pub(super) async fn borrow(context: &Context, name: &str) -> (usize, Token) {
    let own_lock = context
        .environment()
        .variable(LOCK)
        .and_then(|lock| lock.rsplit('/').next()?.parse().ok())
        .map(Token);
    let Some(own_lock) = own_lock else {
        return std::future::pending().await;
    };

    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        // After an error, we simply keep waiting in line.
        if let Ok(Some(slot)) = find_offered(context, name, own_lock).await {
            return slot;
        }
    }
}

async fn find_offered(context: &Context, name: &str, own_lock: Token) -> Result<Option<(usize, Token)>, CliError> {
    let mut offered = Vec::new();
    for offer in change_offers(context.settings(), |offers| offers.clone()) {
        for path in &offer.paths {
            let locks = context.store().await?.locks().around(path).await?;
            if locks
                .iter()
                .flat_map(|(_, state)| &state.holders)
                .any(|lock| lock.number == own_lock)
            {
                offered.extend(&offer.slots);
            }
        }
    }

    if offered.is_empty() {
        Ok(None)
    } else {
        find_in_store(context.settings(), name, &offered).await
    }
}

fn change_offers<T>(settings: &Settings, change: impl FnOnce(&mut Vec<Offer>) -> T) -> T {
    cache_file::update(&settings.machine_dir().join("loans"), |offers: &mut Vec<Offer>| {
        offers.retain(|offer| process::is_alive(&offer.lender) == Liveness::Alive);
        change(offers)
    })
}
