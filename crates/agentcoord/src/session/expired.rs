//! Finds the processes whose heartbeats stopped for so long that they lost their sessions.

use agentcoord_core::agent::Suspect;
use agentcoord_core::{Result, Store, boxed};
use agentcoord_fs::process::{self, Liveness};

/// A process whose session has recently expired, and that hasn't returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredProcess {
    /// Its agent, and the evidence.
    pub suspect: Suspect,
    /// Whether it's still running. That's only known on its own machine.
    pub liveness: Liveness,
    /// Whether commands that take the agent's name would act on this process.
    pub has_name: bool,
}

/// Lists the expired processes, oldest first.
#[boxed]
pub async fn list_expired(store: &Store) -> Result<Vec<ExpiredProcess>> {
    let mut expired = Vec::new();

    for session in store.expired_sessions().await? {
        let mut suspect = session.suspect;
        let identity = suspect.agent.process.as_ref();
        let liveness = identity.map_or(Liveness::Unknown, process::is_alive);
        // An agent that has been restarted is back, but a reused name doesn't prove that its old process has exited.
        if session.is_replaced && liveness == Liveness::Dead {
            continue;
        }

        let whereabouts = match (liveness, identity) {
            (Liveness::Alive, Some(identity)) => format!("process {} is still running", identity.pid),
            (Liveness::Dead, _) => "its process has exited".to_owned(),
            _ => format!("it may still be running on {}", suspect.agent.host),
        };
        suspect.evidence = format!("{}; {whereabouts}", suspect.evidence);
        expired.push(ExpiredProcess {
            suspect,
            liveness,
            has_name: session.has_name,
        });
    }
    Ok(expired)
}
