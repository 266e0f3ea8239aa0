//! The leader's upkeep: it evicts the sessions of dead processes, processes deadlines that are due, deletes old
//! records, and seals the audit log.
//!
//! Every container of a service is a leader, so a check that finds nothing to do only reads the state. A leader
//! only reads and hears about the sessions whose processes it can see, so a process's start or exit costs the other
//! machines nothing.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use agentcoord_core::agent::{ProcessIdentity, Tick};
use agentcoord_core::engine::{Channel, LEADER};
use agentcoord_core::ids::{Csn, Id};
use agentcoord_core::op::Actor;
use agentcoord_core::record::State;
use agentcoord_core::{Result, boxed, limits};
use agentcoord_fs::process::{self, Liveness, Sight, own_identity};
use agentcoord_fs::sessions;
use agentcoord_system::processes::{self, End};
use agentcoord_system::spawn::spawn;
use futures_util::future::try_join;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::CHECK_INTERVAL;
use super::history::seal_batch;
use super::pruning::Pruner;
use crate::backend::connection::Connection;
use crate::backend::engine::Opened;
use crate::backend::engine::room::Occasion;

/// The delay when there's more work due than one check can handle.
const BUSY_DELAY: Duration = Duration::from_millis(5);
/// The maximum number of ticks per check.
const MAX_TICKS: usize = 16;
/// How often the sessions on a shared server are listed again, in case an announcement was lost.
const SHARED_REREAD_INTERVAL: Duration = Duration::from_secs(15 * 60);
/// Redis's memory is checked after this many events, and before each prune.
const EVENTS_PER_MEMORY_CHECK: u64 = 256;

/// A process that is being watched, which takes a file descriptor. Dropping this stops the watch.
struct WatchedProcess {
    sessions: HashSet<Id>,
    task: JoinHandle<()>,
}

impl Drop for WatchedProcess {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Leader<'a> {
    connection: &'a Connection,
    own: ProcessIdentity,
    watched: HashMap<ProcessIdentity, WatchedProcess>,
    exits: mpsc::UnboundedSender<ProcessIdentity>,
    /// The serial number of the opened backend on which wake-ups are subscribed.
    subscribed: Option<u64>,
    pruner: Pruner,
    /// When to next list the sessions in this process's scope.
    sessions_at: Instant,
    /// The sessions in that list.
    listed: HashSet<Id>,
    /// The processes that can't be watched, by session.
    polled: HashMap<Id, ProcessIdentity>,
    /// When to next check on those, and on the lock files of other containers' sessions.
    poll_at: Instant,
    /// The newest event when Redis's memory was last checked.
    memory_checked_at: Csn,
}

#[boxed(?Send)]
pub(super) async fn run(connection: &Connection, mut candidacy_count: watch::Receiver<usize>) {
    let (exit_sender, mut exits) = mpsc::unbounded_channel();
    let mut wake_ups = connection.notifications().subscribe(LEADER);
    let own = own_identity();
    let mut new_sessions = connection
        .notifications()
        .subscribe(&Channel::Bound(own.scope()).name());
    let now = Instant::now();
    let mut leader = Leader {
        connection,
        own,
        watched: HashMap::new(),
        exits: exit_sender,
        subscribed: None,
        pruner: Pruner::new(),
        sessions_at: now,
        listed: HashSet::new(),
        polled: HashMap::new(),
        poll_at: now,
        memory_checked_at: Csn(0),
    };

    loop {
        let pause = leader.check().await.unwrap_or_else(|error| {
            tracing::debug!(%error, "the leader's check failed");
            CHECK_INTERVAL
        });
        let pause = pause.min(leader.pruner.prune_if_due(connection).await);

        tokio::select! {
            _ = candidacy_count.wait_for(|n| *n == 0) => return,
            () = new_sessions.changed() => leader.sessions_at = Instant::now(),
            () = wake_ups.changed() => {}
            Some(process) = exits.recv() => {
                leader.evict_sessions(&process).await;
                while let Ok(process) = exits.try_recv() {
                    leader.evict_sessions(&process).await;
                }
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl Leader<'_> {
    /// Watches new sessions, evicts those whose process has died, and processes deadlines that are due. Returns the
    /// delay until the next check.
    async fn check(&mut self) -> Result<Duration> {
        let opened = self.connection.opened().await?;

        // Subscribe before reading the sessions, so that the backend announces any that start later.
        if self.subscribed != Some(opened.serial) {
            let bound = Channel::Bound(self.own.scope());
            try_join(opened.wakes.subscribe(&Channel::Leader), opened.wakes.subscribe(&bound)).await?;
            self.subscribed = Some(opened.serial);
            self.sessions_at = Instant::now();
        }

        let is_poll_due = self.poll_at <= Instant::now();
        if is_poll_due {
            self.poll_at = Instant::now() + CHECK_INTERVAL;
        }
        if self.sessions_at <= Instant::now() {
            self.list_sessions(&opened).await?;
        }
        if is_poll_due {
            self.poll_sessions().await?;
        }

        // Read this last, because an eviction may have left work to do.
        let state = self.connection.store().await?.state().await?;
        self.pruner.observe(&state.counts);

        let has_log_grown = state.csn.0.abs_diff(self.memory_checked_at.0) >= EVENTS_PER_MEMORY_CHECK;
        if has_log_grown || self.pruner.is_about_to_start() {
            self.memory_checked_at = state.csn;
            if opened.make_room(self.connection.host(), Occasion::Routine).await {
                // There may not be room for another minute's worth of outdated records.
                self.pruner.start_now();
            }
        }

        let delay = self.process_deadlines(state).await?;
        Ok(delay.min(self.poll_at.saturating_duration_since(Instant::now())))
    }

    /// Lists the live sessions in this process's scope, and watches their processes.
    async fn list_sessions(&mut self, opened: &Opened) -> Result<()> {
        let sessions: HashMap<_, _> = opened.store.watchable_sessions(&self.own).await?.into_iter().collect();
        self.listed = sessions.keys().cloned().collect();
        self.sessions_at = if opened.serving.is_redis_only() {
            Instant::now() + SHARED_REREAD_INTERVAL
        } else {
            self.poll_at
        };

        self.polled.clear();
        self.watched.retain(|process, watched| {
            // A conversation that's resumed in another terminal takes its session to another process.
            watched
                .sessions
                .retain(|session| sessions.get(session) == Some(process));
            !watched.sessions.is_empty()
        });

        for (session, process) in &sessions {
            // When this process exits, the next leader will notice.
            if *process != self.own {
                self.watch(session, process).await;
            }
        }
        Ok(())
    }

    /// Checks on the processes that can't be watched.
    async fn poll_sessions(&mut self) -> Result<()> {
        let known = self.listed.iter().chain(self.polled.keys()).cloned().collect();
        let unlocked = self.connection.find_unlocked_sessions(&known).await?;

        for (session, process) in std::mem::take(&mut self.polled).into_iter().chain(unlocked) {
            self.watch(&session, &process).await;
        }
        Ok(())
    }

    /// Evicts the sessions of a watched process that has exited.
    async fn evict_sessions(&mut self, process: &ProcessIdentity) {
        let Some(watched) = self.watched.remove(process) else {
            return;
        };
        for session in &watched.sessions {
            self.evict(session, process).await;
        }
    }

    async fn evict(&mut self, session: &Id, process: &ProcessIdentity) {
        let is_over = self
            .connection
            .evict(session, process.pid)
            .await
            .unwrap_or_else(|error| {
                tracing::warn!(%error, "could not evict a session");
                false
            });
        if !is_over {
            self.poll_later(session, process);
        }
    }

    fn poll_later(&mut self, session: &Id, process: &ProcessIdentity) {
        self.polled.insert(session.clone(), process.clone());
    }

    /// Arranges to evict a session when its process exits, or evicts it now if that has happened.
    async fn watch(&mut self, session: &Id, process: &ProcessIdentity) {
        if let Some(watched) = self.watched.get_mut(process) {
            watched.sessions.insert(session.clone());
            return;
        }

        match process::watch(process) {
            Sight::Watched(exit) => self.watch_exit(session, process, exit),
            Sight::Ended => self.evict(session, process).await,
            // It may be in another container. Its lock file shows whether it's alive, but has to be polled.
            Sight::Unseen => match sessions::liveness(self.connection.host().namespace(), session) {
                Liveness::Dead => self.evict(session, process).await,
                Liveness::Alive | Liveness::Unknown => self.poll_later(session, process),
            },
        }
    }

    fn watch_exit(&mut self, session: &Id, process: &ProcessIdentity, exit: End) {
        let Ok(exited) = processes::ended(exit) else {
            return self.poll_later(session, process);
        };

        let exits = self.exits.clone();
        let identity = process.clone();
        let task = spawn(async move {
            exited.await;
            drop(exits.send(identity));
        });

        let sessions = HashSet::from([session.clone()]);
        self.watched.insert(process.clone(), WatchedProcess { sessions, task });
    }

    /// Processes the deadlines that are due, and then seals the audit log. Returns the delay until there's more to do.
    async fn process_deadlines(&self, mut state: State) -> Result<Duration> {
        let store = self.connection.store().await?;

        // The loop is bounded so that process exits are noticed in between.
        for _ in 0..MAX_TICKS {
            if state.next_due > state.clock.now && state.next_calendar > state.clock.wall {
                if state.sealed < state.audit && seal_batch(self.connection).await {
                    return Ok(BUSY_DELAY);
                }

                let until_lease = state.next_due - state.clock.now;
                let until_calendar = state.next_calendar - state.clock.wall;
                return Ok(Duration::from_millis(until_lease.min(until_calendar)).min(CHECK_INTERVAL));
            }

            let tick = Tick {
                most: limits::WORK_PER_STEP as u64,
            };
            let ticked = self.connection.run(&Actor::System, tick).await?;
            match ticked.next_in {
                // The reply only covers the lease clock.
                Some(delay) if state.next_calendar > state.clock.wall => state.next_due = state.clock.now + delay,
                _ => state = store.state().await?,
            }
        }
        Ok(BUSY_DELAY)
    }
}
