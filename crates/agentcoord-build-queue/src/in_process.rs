//! Holds a build slot in this process, as checks do, without deadlocking against the commands around it.

use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord::flow::Permit;

use crate::names::BUILD;
use crate::queue::BuildQueue;
use crate::variables::{SLOT_TOKENS, format_tokens};
use crate::workspace::{MachineWorkspace, SlotSession};

/// After this long, a check runs without a slot.
const MAX_CHECK_WAIT: Duration = Duration::from_secs(30 * 60);
const LENDER_POLL_INTERVAL: Duration = Duration::from_millis(250);

impl BuildQueue<'_> {
    /// Opens a session through which this process can take build slots. `enclosing` lists the slots that it runs
    /// inside, or did when it started.
    ///
    /// Returns `None` if build slots are turned off or can't be used, as in a sandbox. Checks then run at once.
    pub async fn open_build_slots(self, enclosing: Vec<Token>) -> Option<BuildSlots> {
        if self.slot_count(BUILD) == 0 {
            return None;
        }

        let session = MachineWorkspace::new(self)
            .open_session(BUILD)
            .await
            .inspect_err(|error| tracing::info!("no build slots: {error}"))
            .ok()?;
        Some(BuildSlots { session, enclosing })
    }
}

/// The machine's build slots, and the session that takes them for this process.
#[derive(Debug)]
pub struct BuildSlots {
    session: SlotSession,
    enclosing: Vec<Token>,
}

/// The right to run a build. Dropping it frees the slot, unless it was borrowed.
#[derive(Debug, Default)]
pub struct Slot {
    permit: Option<Permit>,
    tokens: Vec<Token>,
}

impl Slot {
    /// Returns the variable that lets commands inside this slot use it too.
    pub fn variable(&self) -> (String, String) {
        (SLOT_TOKENS.to_owned(), format_tokens(&self.tokens))
    }

    /// Frees the slot and waits until that's done.
    pub async fn release(self) {
        if let Some(permit) = self.permit
            && let Err(error) = permit.release().await
        {
            tracing::info!("the build slot was no longer held: {error}");
        }
    }
}

impl BuildSlots {
    /// Waits for a slot, or borrows one that's held by a command waiting for us. `lenders` lists the slots of such
    /// commands, apart from those we run inside.
    ///
    /// Slots only ration the machine, so if there's none to be had, the check goes ahead without one.
    pub async fn acquire(&self, intent: &str, lenders: impl Fn() -> Vec<Token>) -> Slot {
        let mut tokens = self.enclosing.clone();

        if let Some(token) = self.find_held(&[self.enclosing.clone(), lenders()].concat()).await {
            tokens.push(token);
            return Slot { permit: None, tokens };
        }

        let borrow = async {
            loop {
                tokio::time::sleep(LENDER_POLL_INTERVAL).await;
                if let Some(token) = self.find_held(&lenders()).await {
                    return token;
                }
            }
        };
        let permit = tokio::select! {
            permit = self.session.semaphore.acquire().intent(intent).wait(MAX_CHECK_WAIT) => {
                permit.inspect_err(|error| tracing::info!("running without a build slot: {error}")).ok()
            }
            token = borrow => {
                tokens.push(token);
                None
            }
        };

        tokens.extend(permit.as_ref().map(|permit| permit.token()));
        Slot { permit, tokens }
    }

    /// Closes the session.
    pub async fn close(self) {
        // If this fails, the session still ends when this process exits.
        drop(self.session.client.close().await);
    }

    /// Returns a token among `candidates` that currently holds a slot.
    async fn find_held(&self, candidates: &[Token]) -> Option<Token> {
        if candidates.is_empty() {
            return None;
        }

        // After an error, we simply keep waiting in line.
        let holders = self.session.semaphore.holders().await.ok()?;
        holders
            .iter()
            .map(|(_, lock)| lock.token)
            .find(|token| candidates.contains(token))
    }
}
