//! Finds the slots that this process runs inside. Waiting for another one could mean waiting for ourselves.

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord::internal::process;

use crate::error::BuildQueueError;
use crate::names::SLOT_PREFIX;
use crate::queue::BuildQueue;
use crate::variables::{SLOT_TOKENS, parse_tokens};
use crate::workspace::MachineWorkspace;

/// A slot that another process holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldSlot {
    /// The slot's number, starting at 1.
    pub number: usize,
    /// The fencing token of its permit.
    pub token: Token,
}

impl BuildQueue<'_> {
    /// Lists the tokens of the slots around this process. Some may have been released since.
    pub fn enclosing_tokens(self) -> Vec<Token> {
        let inherited = self.settings.environment().variable(SLOT_TOKENS).unwrap_or_default();
        let mut tokens = parse_tokens(&inherited);

        // A hook can't change the environment of the command that it takes a slot for.
        tokens.extend(self.enclosing_keepers().iter().map(|keeper| keeper.token));
        tokens
    }

    /// Returns the number of the slot called `name` that this process runs inside.
    pub async fn enclosing_slot(self, name: &str) -> Option<usize> {
        if let Some(keeper) = self.enclosing_keepers().iter().find(|keeper| keeper.name == name) {
            return Some(keeper.slot);
        }

        // If the machine's workspace can't be read, the caller won't get a slot there either.
        let held = self.find_held_slot(name, &self.enclosing_tokens()).await.ok()??;
        Some(held.number)
    }

    /// Finds a slot called `name` that's held with one of these tokens, or by one of our ancestors.
    #[boxed]
    pub(super) async fn find_held_slot(
        &self,
        name: &str,
        tokens: &[Token],
    ) -> Result<Option<HeldSlot>, BuildQueueError> {
        if !self.has_been_used() {
            return Ok(None);
        }

        let workspace = MachineWorkspace::new(*self);
        let store = workspace.store().await?;
        let prefix = format!("{SLOT_PREFIX}{name}/");

        for (path, state) in store.locks().list().await? {
            let Some(number) = path.as_str().strip_prefix(&prefix).and_then(|slot| slot.parse().ok()) else {
                continue;
            };

            for lock in state.holders {
                // Tools such as tox clear the environment, so we also look for the holder among our ancestors.
                let holder = store.session(&lock.session).await?.and_then(|session| session.process);
                if holder.as_ref().is_some_and(is_ancestor) || tokens.contains(&lock.token) {
                    let token = lock.token;
                    return Ok(Some(HeldSlot { number, token }));
                }
            }
        }
        Ok(None)
    }
}

fn is_ancestor(candidate: &ProcessIdentity) -> bool {
    process::ancestors().any(|(pid, _)| process::identify(pid).as_ref() == Some(candidate))
}
