//! What processes do in case there's no leader: evict dead sessions that are blocking a request, process what's due,
//! resolve in-doubt requests, and fail back to Redis.

use std::collections::HashSet;
use std::time::Duration;

use agentcoord_core::agent::{Agent, EvictAgent, ProcessIdentity, Tick};
use agentcoord_core::ids::{Id, IdPrefix};
use agentcoord_core::lock::LockPath;
use agentcoord_core::op::Actor;
use agentcoord_core::record::SessionRecord;
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_fs::process::{self, Liveness, Sight};
use agentcoord_fs::sessions;
use agentcoord_system::processes::{self, Stat};

use super::{Connection, RECHECK_INTERVAL, in_doubt};
use crate::backend::audit_entry::Entry;
use crate::backend::engine::ProcessLifetime;
use crate::backend::failover::failback::timing::{probe_interval, take_leadership_if_due, withdraw_outage_report};

/// How long a killed process gets to exit. It may have a lot of memory to free, or be stuck in a write.
const MAX_EXIT_WAIT: Duration = Duration::from_secs(5);

/// The sessions that can block a request.
#[derive(Clone, Debug)]
pub(crate) enum Blockers {
    /// Holders of any of these paths.
    Holders(Vec<LockPath>),
    /// The worker on this task, or every process on this host that could be one if `None`.
    Workers(Option<String>),
}

#[doc(hidden)]
impl Connection {
    /// Resolves this process's in-doubt requests. It also fails back to Redis if that's due and there's no
    /// leader. Anything that fails is left for the next call.
    ///
    /// [`Connection::open`] does this too, and commands repeat it during long waits.
    pub async fn housekeeping(&self) {
        self.resolve_in_doubt().await;

        if let Err(error) = self.fail_back_if_due().await {
            tracing::debug!(%error, "switching back to Redis failed");
        }
    }

    /// Does this process's share of the failover work, until it's dropped. The leader does the rest.
    #[boxed]
    pub(super) async fn run_failover_duties(self) {
        loop {
            tokio::time::sleep(probe_interval(self.config().return_after)).await;
            if let Err(error) = withdraw_outage_report(self.host()).await {
                tracing::debug!(%error, "could not withdraw this process's outage report, which may delay the switch \
                                         back to Redis");
            }
            self.resolve_in_doubt().await;
        }
    }

    /// Resolves this process's in-doubt requests. Anything that fails is left for the next call.
    #[boxed]
    async fn resolve_in_doubt(&self) {
        if let Err(error) = in_doubt::resolve_own(self).await {
            tracing::debug!(%error, "could not resolve abandoned requests yet");
        }
    }

    #[boxed]
    async fn fail_back_if_due(&self) -> Result<()> {
        let is_program = self.engine().lifetime() == ProcessLifetime::LongRunning;
        if is_program && !self.host().is_writer() {
            return Ok(());
        }

        // Held throughout, so that no other process starts its own failback.
        if let Some(_leadership) = take_leadership_if_due(self.host(), is_program).await? {
            self.fail_back().await?;
        }
        Ok(())
    }

    /// Does the leader's work that could unblock a request: evicts dead processes, and processes all that's due.
    #[boxed]
    pub(super) async fn catch_up(&self, blockers: &Blockers) -> Result<()> {
        loop {
            let evicted = evict_blocking(self, blockers).await?;
            self.process_overdue_work().await?;

            // What one dead process held may be offered to another that was waiting for it.
            if evicted == 0 {
                return Ok(());
            }
        }
    }

    #[boxed]
    pub(crate) async fn process_overdue_work(&self) -> Result<()> {
        while self.store().await?.has_overdue_work().await? {
            let most = limits::WORK_PER_STEP as u64;
            self.run(&Actor::System, Tick { most }).await?;
        }
        Ok(())
    }

    /// Cancels the subtasks that didn't fit in the transaction that cancelled or restarted their parent.
    pub async fn finish_cancelling(&self) {
        if let Err(error) = self.process_overdue_work().await {
            // They're on record, so the next transactions of any process will continue.
            tracing::debug!(%error, "could not cancel the remaining subtasks yet");
        }
    }

    /// Returns whether a wait of this length can leave evictions to the leader. A command may have none, and a short
    /// wait can end before a new leader has looked around.
    pub(crate) fn can_rely_on_leader(&self, wait: Duration) -> bool {
        self.engine().lifetime() != ProcessLifetime::OneShot && wait >= RECHECK_INTERVAL
    }

    /// Evicts the blocking sessions whose process has died. Returns how many it evicted.
    #[boxed]
    pub(crate) async fn evict_dead(&self, blockers: &Blockers) -> usize {
        evict_blocking(self, blockers).await.unwrap_or_else(|error| {
            // They'll still expire when their TTL runs out.
            tracing::debug!(%error, "could not check the owners that are blocking this request");
            0
        })
    }

    /// Evicts the agents whose process has died. Returns whether there were any, in which case anything that was read
    /// along with these agents is out of date.
    pub async fn evict_ended(&self, agents: &[Agent]) -> bool {
        let mut has_evicted = false;

        for agent in agents.iter().filter(|agent| agent.ended.is_none()) {
            let Some(pid) = self.pid_if_dead(&agent.session, agent.process.as_ref()) else {
                continue;
            };
            match self.evict(&agent.session, pid).await {
                Ok(is_over) => has_evicted |= is_over,
                // It will still expire when its TTL runs out.
                Err(error) => tracing::debug!(%error, "could not evict a dead process's session"),
            }
        }
        has_evicted
    }

    /// Finds the live sessions, apart from the `known` ones, whose lock file is no longer locked. That's the only trace
    /// of a process that died in another container, or before a reboot. If there are none, nothing is read.
    ///
    /// It also removes the unlocked files of sessions that have ended.
    #[boxed]
    pub(crate) async fn find_unlocked_sessions(&self, known: &HashSet<Id>) -> Result<Vec<(Id, ProcessIdentity)>> {
        let namespace = self.host().namespace();
        let is_unlocked = |session: &Id| sessions::liveness(namespace, session) == Liveness::Dead;

        let mut unlocked = sessions::locked_sessions(namespace);
        unlocked.retain(|session| !known.contains(session) && is_unlocked(session));
        if unlocked.is_empty() {
            return Ok(Vec::new());
        }

        let keys = unlocked.iter().map(Id::to_string).collect();
        let live = extract_processes(self.store().await?.read_bound_sessions(keys).await?);
        for session in &unlocked {
            // Check again, because a process that's starting creates its file just before it locks it.
            if !live.iter().any(|(other, _)| other == session) && is_unlocked(session) {
                sessions::remove_lock_file(namespace, session);
            }
        }
        Ok(live)
    }

    /// Returns the process's PID if it has definitely exited. If that can't be determined, the session is left to its
    /// TTL.
    fn pid_if_dead(&self, session: &Id, process: Option<&ProcessIdentity>) -> Option<u32> {
        let process = process?;
        let liveness = match process::is_alive(process) {
            // A PID from another container means nothing here, but the session's lock file does.
            Liveness::Unknown => sessions::liveness(self.host().namespace(), session),
            known => known,
        };
        (liveness == Liveness::Dead).then_some(process.pid)
    }

    /// Ends the session of a process that has exited. Returns `false` if it continues, because its heir may be running.
    #[boxed]
    pub(crate) async fn evict(&self, session: &Id, pid: u32) -> Result<bool> {
        if let Some(heir) = sessions::find_heir(self.host().namespace(), session) {
            wait_if_dying(&heir).await;
            if process::is_alive(&heir) != Liveness::Dead {
                return Ok(false);
            }
        }

        let reason = format!("its process {pid} has ended");
        let audit = Entry::new("system", "eviction", format!("session {session}"), &reason).encode()?;
        let body = EvictAgent {
            session: Some(session.clone()),
            agent: None,
            reason,
            audit,
        };

        match self.run(&Actor::System, body).await {
            Ok(_) => tracing::info!(%session, pid, "evicted a session whose process has exited"),
            // The session is already over, or another process evicted it first.
            Err(Error::WrongState { .. } | Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }

        // Do this last, because other processes need the file to tell that the process has exited.
        sessions::remove_lock_file(self.host().namespace(), session);
        Ok(true)
    }
}

async fn evict_blocking(connection: &Connection, blockers: &Blockers) -> Result<usize> {
    let store = connection.store().await?;
    let blocking_sessions = match blockers {
        Blockers::Holders(paths) => extract_processes(store.bound_holders(paths).await?),
        Blockers::Workers(Some(id)) => {
            extract_processes(store.bound_workers(Some(&IdPrefix::parse("task", id)?)).await?)
        }
        Blockers::Workers(None) => {
            let mut local = store.watchable_sessions(&process::own_identity()).await?;
            let watchable = local.iter().map(|(session, _)| session.clone()).collect();
            local.extend(connection.find_unlocked_sessions(&watchable).await?);
            local
        }
    };

    let mut evicted = 0;
    for (session, process) in blocking_sessions {
        wait_if_dying(&process).await;
        if let Some(pid) = connection.pid_if_dead(&session, Some(&process))
            && connection.evict(&session, pid).await?
        {
            evicted += 1;
        }
    }
    Ok(evicted)
}

fn extract_processes(sessions: Vec<(Id, SessionRecord)>) -> Vec<(Id, ProcessIdentity)> {
    let with_process = |(session, record): (Id, SessionRecord)| Some((session, record.process?));
    sessions.into_iter().filter_map(with_process).collect()
}

/// `kill -9` returns before its victim is gone, and the program may be started again at once.
async fn wait_if_dying(process: &ProcessIdentity) {
    if Stat::read(process.pid).is_some_and(|stat| stat.is_dying)
        && let Sight::Watched(end) = process::watch(process)
        && let Ok(exited) = processes::ended(end)
    {
        // If it's still there afterwards, it counts as alive.
        drop(tokio::time::timeout(MAX_EXIT_WAIT, exited).await);
    }
}
