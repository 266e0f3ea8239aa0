//! The leader's upkeep: it evicts the sessions of dead processes, processes deadlines that are due, deletes old
//! records, and seals the audit log.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use agentcoord_core::agent::{ProcessIdentity, Tick};
use agentcoord_core::engine::{Channel, LEADER};
use agentcoord_core::ids::Id;
use agentcoord_core::op::Actor;
use agentcoord_core::record::SessionRecord;
use agentcoord_core::{Result, boxed, limits};
use agentcoord_fs::process::{self, Liveness, Sight, own_identity};
use agentcoord_fs::sessions;
use agentcoord_system::processes::{self, End};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::SAFETY;
use super::history::{PRUNE_INTERVAL, prune_step, seal_batch};
use crate::connection::Connection;

/// The delay when there's more work due than one check can handle.
const BREATH: Duration = Duration::from_millis(5);
/// The delay between the steps of a prune.
const PRUNE_PORTION: Duration = Duration::from_millis(50);
/// The maximum number of ticks per check.
const TICKS: usize = 16;

/// A process that is being watched, which takes a file descriptor. Dropping this stops the watch.
struct Watched {
    sessions: HashSet<Id>,
    task: JoinHandle<()>,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Leader<'a> {
    link: &'a Connection,
    watched: HashMap<ProcessIdentity, Watched>,
    ended: mpsc::UnboundedSender<ProcessIdentity>,
    /// The serial number of the opened backend on which wake-ups are subscribed.
    subscribed: Option<u64>,
    /// When to next check for outdated records.
    prune_at: Instant,
    /// When to next read all the sessions. Every session has deadlines, so reading them all at each deadline would take
    /// quadratic time.
    sessions_at: Instant,
}

#[boxed(?Send)]
pub(super) async fn run(link: &Connection, mut members: watch::Receiver<usize>) {
    let (ended, mut ends) = mpsc::unbounded_channel();
    let notifications = link.notifications().subscribe(LEADER);
    let now = Instant::now();
    let mut leader = Leader {
        link,
        watched: HashMap::new(),
        ended,
        subscribed: None,
        prune_at: now,
        sessions_at: now,
    };
    let mut first = true;
    loop {
        let pause = leader.check(std::mem::take(&mut first)).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "the leader's check failed");
            SAFETY
        });
        let pause = pause.min(leader.prune().await);
        tokio::select! {
            _ = members.wait_for(|n| *n == 0) => return,
            () = notifications.changed() => leader.sessions_at = Instant::now(),
            Some(end) = ends.recv() => {
                let mut next = Some(end);
                while let Some(process) = next {
                    for session in leader.watched.remove(&process).iter().flat_map(|watched| &watched.sessions) {
                        report(link.evict(session, process.pid).await);
                    }
                    next = ends.try_recv().ok();
                }
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl Leader<'_> {
    /// Watches new sessions, evicts those whose process has died, and processes deadlines that are due. Returns the
    /// delay until the next check.
    async fn check(&mut self, first: bool) -> Result<Duration> {
        let opened = self.link.opened().await?;
        // Subscribe before reading the sessions, so that the backend announces any that start later.
        if self.subscribed != Some(opened.serial) {
            opened.wakes.subscribe(&Channel::Leader).await?;
            (self.subscribed, self.sessions_at) = (Some(opened.serial), Instant::now());
        }
        if self.sessions_at <= Instant::now() {
            let sessions = opened.store.bound_sessions().await?.into_iter().collect();
            self.watch_all(&sessions).await;
            self.sessions_at = Instant::now() + SAFETY;
            if first {
                self.tidy(&sessions);
            }
        }
        Ok(self
            .settle()
            .await?
            .min(self.sessions_at.saturating_duration_since(Instant::now())))
    }

    async fn watch_all(&mut self, sessions: &HashMap<Id, SessionRecord>) {
        self.watched.retain(|_, watched| {
            watched.sessions.retain(|session| sessions.contains_key(session));
            !watched.sessions.is_empty()
        });
        let own = own_identity();
        for (session, record) in sessions {
            // When this process exits, the next leader will notice.
            let Some(process) = record.process.as_ref().filter(|process| **process != own) else {
                continue;
            };
            if let Some(watched) = self.watched.get_mut(process) {
                watched.sessions.insert(session.clone());
                continue;
            }
            match process::watch(process) {
                Sight::Watched(end) => self.watch(session, process, end),
                Sight::Ended => report(self.link.evict(session, process.pid).await),
                // It may be in another container. Its lock file shows whether it's alive, but has to be polled.
                Sight::Unseen => {
                    if sessions::liveness(self.link.host().namespace(), session) == Liveness::Dead {
                        report(self.link.evict(session, process.pid).await);
                    }
                }
            }
        }
    }

    fn watch(&mut self, session: &Id, process: &ProcessIdentity, end: End) {
        // If the exit can't be watched for, the next check will notice it.
        let Ok(ends) = processes::ended(end) else { return };
        let (ended, identity) = (self.ended.clone(), process.clone());
        let task = tokio::spawn(async move {
            ends.await;
            drop(ended.send(identity));
        });
        let sessions = HashSet::from([session.clone()]);
        self.watched.insert(process.clone(), Watched { sessions, task });
    }

    /// Removes the lock files of processes that exited while there was no leader.
    fn tidy(&self, live: &HashMap<Id, SessionRecord>) {
        let namespace = self.link.host().namespace();
        for session in sessions::locked_sessions(namespace) {
            if !live.contains_key(&session) && sessions::liveness(namespace, &session) == Liveness::Dead {
                sessions::forget(namespace, &session);
            }
        }
    }

    /// Deletes a batch of outdated records, if that's due. Returns the delay until the next batch.
    async fn prune(&mut self) -> Duration {
        if self.prune_at <= Instant::now() {
            let pruned = prune_step(self.link).await;
            let pruned = pruned.inspect_err(|error| tracing::debug!(%error, "could not delete old records"));
            let more = pruned.unwrap_or(false);
            self.prune_at = Instant::now() + if more { PRUNE_PORTION } else { PRUNE_INTERVAL };
        }
        self.prune_at.saturating_duration_since(Instant::now())
    }

    async fn settle(&self) -> Result<Duration> {
        let store = self.link.store().await?;
        // The loop is bounded so that process exits are noticed in between.
        for _ in 0..TICKS {
            let state = store.state().await?;
            if state.next_due > state.clock.now && state.next_calendar > state.clock.wall {
                if state.sealed < state.audit && seal_batch(self.link).await {
                    return Ok(BREATH);
                }
                let lease = state.next_due - state.clock.now;
                let next = Duration::from_millis(lease.min(state.next_calendar - state.clock.wall));
                return Ok(next.min(SAFETY));
            }
            self.link
                .run(
                    &Actor::System,
                    Tick {
                        most: limits::WORK_PER_STEP as u64,
                    },
                )
                .await?;
        }
        Ok(BREATH)
    }
}

/// Logs a failed eviction. The next check will retry it.
fn report(outcome: Result<()>) {
    if let Err(error) = outcome {
        tracing::warn!(%error, "could not evict a session");
    }
}
