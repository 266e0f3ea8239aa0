//! The leader's upkeep: ends the sessions of dead processes, settles what is due, deletes old records, and seals the
//! audit log.

use std::collections::HashMap;
use std::time::Duration;

use agentcoord_core::agent::Tick;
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

/// Pause when more is due than one check settles.
const BREATH: Duration = Duration::from_millis(5);
/// Pause between two steps of a prune.
const PRUNE_PORTION: Duration = Duration::from_millis(50);
/// Ticks in one check.
const TICKS: usize = 16;

/// A session with a watched process; the watch ends when this is dropped.
struct Watched {
    task: JoinHandle<()>,
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Leader<'a> {
    link: &'a Connection,
    watched: HashMap<Id, Watched>,
    ended: mpsc::UnboundedSender<(Id, u32)>,
    /// Serial number of the engine's opening on which wake-ups are subscribed.
    subscribed: Option<u64>,
    /// Time of the next check for outdated records.
    prune_at: Instant,
    /// Time of the next read of all sessions. Each session has deadlines, so a read at each of them would cost the square
    /// of their number.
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
                while let Some((session, pid)) = next {
                    leader.watched.remove(&session);
                    report(link.evict(&session, pid).await);
                    next = ends.try_recv().ok();
                }
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl Leader<'_> {
    /// Watches new sessions, ends those of dead processes, and settles what is due. Returns the pause until the next
    /// check.
    async fn check(&mut self, first: bool) -> Result<Duration> {
        let opened = self.link.opened().await?;
        // Before the sessions are read, because the engine announces those that begin later.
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
        self.watched.retain(|session, _| sessions.contains_key(session));
        let own = own_identity();
        for (session, record) in sessions {
            // The next leader notices the end of this process.
            let Some(process) = record.process.as_ref().filter(|process| **process != own) else {
                continue;
            };
            if self.watched.contains_key(session) {
                continue;
            }
            match process::watch(process) {
                Sight::Watched(end) => self.watch(session, process.pid, end),
                Sight::Ended => report(self.link.evict(session, process.pid).await),
                // For example in another container. Its lock file tells, but has to be checked at intervals.
                Sight::Unseen => {
                    if sessions::liveness(self.link.host().namespace(), session) == Liveness::Dead {
                        report(self.link.evict(session, process.pid).await);
                    }
                }
            }
        }
    }

    fn watch(&mut self, session: &Id, pid: u32, end: End) {
        // If the end cannot be watched, the next check notices it.
        let Ok(ends) = processes::ended(end) else { return };
        let (ended, id) = (self.ended.clone(), session.clone());
        let task = tokio::spawn(async move {
            ends.await;
            drop(ended.send((id, pid)));
        });
        self.watched.insert(session.clone(), Watched { task });
    }

    /// Removes the lock files of processes that ended while there was no leader.
    fn tidy(&self, live: &HashMap<Id, SessionRecord>) {
        let namespace = self.link.host().namespace();
        for session in sessions::locked_sessions(namespace) {
            if !live.contains_key(&session) && sessions::liveness(namespace, &session) == Liveness::Dead {
                sessions::forget(namespace, &session);
            }
        }
    }

    /// Deletes a portion of outdated records when it is time to. Returns the pause until the next portion.
    async fn prune(&mut self) -> Duration {
        if self.prune_at <= Instant::now() {
            let pruned = prune_step(self.link).await;
            let pruned = pruned.inspect_err(|error| tracing::debug!(%error, "old records could not be deleted"));
            let more = pruned.unwrap_or(false);
            self.prune_at = Instant::now() + if more { PRUNE_PORTION } else { PRUNE_INTERVAL };
        }
        self.prune_at.saturating_duration_since(Instant::now())
    }

    async fn settle(&self) -> Result<Duration> {
        let store = self.link.store().await?;
        // Bounded, so that ends of processes are noticed in between.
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

/// Logs a failed eviction; the next check tries again.
fn report(outcome: Result<()>) {
    if let Err(error) = outcome {
        tracing::warn!(%error, "a session could not be ended");
    }
}
