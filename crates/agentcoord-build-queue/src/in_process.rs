//! Gets a check its build slot, without deadlocking against the commands around it.
//!
//! A slot is identified by the fencing token of its permit. Tokens are passed down in the environment, so a command
//! inside a slot can use that slot rather than wait for itself.

use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord::{Permit, Semaphore};

/// The variable that lists, separated by commas, the tokens of the slots that a command runs inside.
pub const SLOT_TOKENS: &str = "AGENTCOORD_SLOT_TOKENS";

/// After this long, a check runs without a slot.
const MAX_WAIT: Duration = Duration::from_secs(30 * 60);
const LENDER_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The machine's build slots.
#[derive(Clone, Debug)]
pub struct BuildSlots {
    /// Hands out the slots.
    pub semaphore: Semaphore,
    /// The slots that this process runs inside, or did when it started.
    pub enclosing: Vec<Token>,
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
        (
            SLOT_TOKENS.to_owned(),
            self.tokens
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(","),
        )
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
            permit = self.semaphore.acquire().intent(intent).wait(MAX_WAIT) => {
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

    async fn find_held(&self, candidates: &[Token]) -> Option<Token> {
        if candidates.is_empty() {
            return None;
        }
        let holders = self.semaphore.holders().await.ok()?;
        holders
            .iter()
            .map(|(_, lock)| lock.token)
            .find(|token| candidates.contains(token))
    }
}
