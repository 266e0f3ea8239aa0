//! What processes do in case there is no leader: end the sessions of dead processes that block a request, settle
//! requests in doubt, and return the workspace to Redis.

use agentcoord_core::agent::{Agent, EvictAgent, ProcessIdentity};
use agentcoord_core::ids::{Id, IdPrefix};
use agentcoord_core::lock::LockPath;
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::process::{self, Liveness};
use agentcoord_fs::sessions;

use super::{Connection, in_doubt};
use crate::audit_entry::Entry;
use crate::engine::Style;
use crate::failover::failback::timing::is_due_for_command;

/// Sessions that one waiting command ends: each costs it a round trip.
const MOST: usize = 4;

/// The sessions that can block a request.
#[derive(Clone, Debug)]
pub(crate) enum Blockers {
    /// Holders of any of these paths.
    Holders(Vec<LockPath>),
    /// The worker of this task; none: workers of all tasks.
    Workers(Option<String>),
}

impl Connection {
    /// Settles the in-doubt requests of this process and, for a command, returns the workspace to Redis when that is
    /// due and there is no leader. Failures are left to the next call. [`Connection::open`] does this too; long waits
    /// of commands repeat it.
    pub async fn housekeeping(&self) {
        self.settle_in_doubt().await;
        if self.engine().style() == Style::OneShot
            && let Err(error) = self.fail_back_if_due().await
        {
            tracing::debug!(%error, "switching back to Redis failed");
        }
    }

    /// Settles the in-doubt requests of this process. Failures are left to the next call.
    #[boxed]
    pub(crate) async fn settle_in_doubt(&self) {
        if let Err(error) = in_doubt::settle_own(self).await {
            tracing::debug!(%error, "abandoned requests are not settled yet");
        }
    }

    #[boxed]
    async fn fail_back_if_due(&self) -> Result<()> {
        // Held until the end, so that no other process begins a failback of its own.
        if let Some(_leadership) = is_due_for_command(self.host()).await? {
            self.fail_back().await?;
        }
        Ok(())
    }

    /// Ends the first few blocking sessions with a dead process. Returns their number.
    #[boxed]
    pub(super) async fn evict_dead(&self, blockers: &Blockers) -> usize {
        evict_blocking(self, blockers).await.unwrap_or_else(|error| {
            // They also end by their time to live.
            tracing::debug!(%error, "the owners that block this request could not be checked");
            0
        })
    }

    /// Ends the sessions of agents that have lost their process. Returns whether there were any: whatever was read with
    /// these agents is outdated then.
    pub async fn evict_ended(&self, agents: &[Agent]) -> bool {
        let mut any = false;
        for agent in agents.iter().filter(|agent| agent.ended.is_none()) {
            let Some(pid) = self.dead(&agent.session, agent.process.as_ref()) else {
                continue;
            };
            match self.evict(&agent.session, pid).await {
                Ok(()) => any = true,
                // It also ends by its time to live.
                Err(error) => tracing::debug!(%error, "the session of a dead process cannot be ended"),
            }
        }
        any
    }

    /// Returns the pid of a process that has certainly ended. When that is unknown, the session's time to live decides.
    fn dead(&self, session: &Id, process: Option<&ProcessIdentity>) -> Option<u32> {
        let process = process?;
        let liveness = match process::is_alive(process) {
            // In another container, the pid means nothing here, but the lock file of the session does.
            Liveness::Unknown => sessions::liveness(self.host().namespace(), session),
            known => known,
        };
        (liveness == Liveness::Dead).then_some(process.pid)
    }

    #[boxed]
    pub(crate) async fn evict(&self, session: &Id, pid: u32) -> Result<()> {
        let reason = format!("its process {pid} has ended");
        let audit = Entry::new("system", "eviction", format!("session {session}"), &reason).encode()?;
        let body = EvictAgent {
            session: Some(session.clone()),
            agent: None,
            reason,
            audit,
        };
        match self.run(&Actor::System, body).await {
            Ok(_) => tracing::info!(%session, pid, "a session's process has ended"),
            // The session has ended by itself, or another process has ended it.
            Err(Error::WrongState { .. } | Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
        // Last: without this file, other processes could not tell that the process has ended.
        sessions::forget(self.host().namespace(), session);
        Ok(())
    }
}

async fn evict_blocking(connection: &Connection, blockers: &Blockers) -> Result<usize> {
    let store = connection.store().await?;
    let bound = match blockers {
        Blockers::Holders(paths) => store.bound_holders(paths).await?,
        Blockers::Workers(None) => store.bound_workers(None).await?,
        Blockers::Workers(Some(typed)) => store.bound_workers(Some(&IdPrefix::parse("task", typed)?)).await?,
    };
    let mut evicted = 0;
    for (session, record) in bound {
        if evicted == MOST {
            break;
        }
        if let Some(pid) = connection.dead(&session, record.process.as_ref()) {
            connection.evict(&session, pid).await?;
            evicted += 1;
        }
    }
    Ok(evicted)
}
