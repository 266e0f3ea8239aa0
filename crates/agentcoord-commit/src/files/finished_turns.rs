//! Finds the agents that have finished their turn. A person may commit their work, although its files are still locked.

use agentcoord::backend::Store;
use agentcoord::core::lock::Lock;
use agentcoord::monitoring::activity::Activity;
use agentcoord_caller::{SUBAGENT_ROLE, is_in_owner_chain};

use super::agent_locks::is_automatic;
use crate::error::Result;

/// What the live agents are doing, as their hooks have reported it.
#[derive(Debug, Default)]
pub(super) struct FinishedTurns {
    /// The owner paths of the agents that are waiting for their next prompt.
    idle: Vec<String>,
    /// The owner paths of those that are in the middle of a turn.
    working: Vec<String>,
}

impl FinishedTurns {
    pub(super) async fn read(store: &Store) -> Result<Self> {
        let mut turns = Self::default();

        for agent in store.agents().list(false).await? {
            let owners = match Activity::from_agent(&agent) {
                Some(Activity::Idle) => &mut turns.idle,
                Some(_) => &mut turns.working,
                // A subagent only exists while it's working, and may not have reported anything yet.
                None if agent.role == SUBAGENT_ROLE => &mut turns.working,
                None => continue,
            };
            let session = store.session(&agent.session).await?;
            owners.extend(session.map(|session| session.owner(agent.session.as_str())));
        }
        Ok(turns)
    }

    /// Returns whether a hook took the lock, for an agent that has since finished its turn, as have its subagents.
    pub(super) fn includes(&self, lock: &Lock) -> bool {
        // An agent that has asked for a lock means to keep it.
        is_automatic(lock)
            && self.idle.contains(&lock.owner)
            && !self.working.iter().any(|owner| is_in_owner_chain(lock, owner))
    }
}
