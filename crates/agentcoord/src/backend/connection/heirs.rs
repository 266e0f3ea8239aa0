//! Keeps a killed process's session going for its *heir*, a command that it was running under a lock.

use std::time::Duration;

use agentcoord_core::agent::Heartbeat;
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::process::{self, Liveness};
use agentcoord_fs::sessions;

use super::Connection;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

#[doc(hidden)]
impl Connection {
    /// Keeps this process's session from being evicted while the process `pid` is running. It can still expire.
    pub fn name_heir(&self, session: &Id, pid: u32) {
        // A command that has already exited needs no lock.
        let Some(heir) = process::identify(pid) else { return };
        if let Err(error) = sessions::record_heir(self.host().namespace(), session, &heir) {
            tracing::debug!(%error, "the command will be stopped if this process is killed");
        }
    }

    /// Sends a session's heartbeats until its heir exits, and then ends it. Returns `false` as soon as the lock, or one
    /// of its paths, is certainly gone.
    #[boxed]
    pub async fn keep_lock_for_heir(&self, session: &Id, lock: Token, paths: usize) -> bool {
        let Some(heir) = sessions::find_heir(self.host().namespace(), session) else {
            return false;
        };

        while process::is_alive(&heir) == Liveness::Alive {
            match self.renew_and_count_paths(session, lock).await {
                Ok(held) if held == paths => {}
                Ok(_) | Err(Error::Stale { .. }) => return false,
                Err(error) => tracing::debug!(%error, "could not check the lock"),
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }

        if let Err(error) = self.evict(session, heir.pid).await {
            tracing::debug!(%error, "the session will expire on its own");
        }
        true
    }

    async fn renew_and_count_paths(&self, session: &Id, number: Token) -> Result<usize> {
        self.run_upkeep(&Actor::Session(session.clone()), Heartbeat::default())
            .await?;

        let locks = self.store().await?.locks().of_session(session).await?;
        let lock = locks.iter().find(|lock| lock.number == number);
        Ok(lock.map_or(0, |lock| lock.paths.len()))
    }
}
