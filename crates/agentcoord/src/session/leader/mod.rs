//! The leader, one elected process per host and namespace. It evicts the sessions of dead processes, processes
//! deadlines that are due, seals the audit log, keeps the replica up to date, and fails back to Redis.
//!
//! Every process that has a session or waits for tasks has a thread waiting for the leader lock. When the leader dies,
//! the kernel hands the lock to the next one. The leader makes no decisions itself: it reports which processes have
//! exited, and the backend applies its rules.

mod failover;
mod history;
mod pruning;
mod retention;
mod upkeep;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use agentcoord_fs::sessions::LeaderLock;
use agentcoord_system::fork::PerProcess;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::backend::connection::{Connection, LEADER_INTERVAL, WeakUpkeep};

/// The interval of the checks that cover for lost wake-ups, and the delay after a failure.
const CHECK_INTERVAL: Duration = LEADER_INTERVAL;

/// Locks the number of candidacies in this process, by leader file. Each entry has one candidate thread.
fn lock_candidacies() -> MutexGuard<'static, BTreeMap<PathBuf, watch::Sender<usize>>> {
    static CANDIDACIES: PerProcess<Mutex<BTreeMap<PathBuf, watch::Sender<usize>>>> = PerProcess::new();
    CANDIDACIES.get_or_init(Mutex::default).lock()
}

/// A session's entry in the election. A process gives up the leader lock when it has no candidacies left.
#[derive(Debug)]
pub(crate) struct Candidacy {
    file: PathBuf,
}

impl Drop for Candidacy {
    fn drop(&mut self) {
        if let Some(candidacy_count) = lock_candidacies().get(&self.file) {
            // The leader only has to wake up if there are none left.
            candidacy_count.send_if_modified(|n| {
                *n -= 1;
                *n == 0
            });
        }
    }
}

/// Makes this process a candidate. All candidacies for a namespace share one thread.
///
/// Returns `None` if that thread can't be started. That's safe, because another process may be the leader, and every
/// session has a TTL.
pub(crate) fn join(connection: &Connection) -> Option<Candidacy> {
    retention::record_raised_limits(connection);

    let file = LeaderLock::path(connection.host().namespace()).to_owned();
    let candidacy = register(file, |count| {
        let heartbeats = connection.weak_upkeep();
        let connection = connection.with_new_client();
        std::thread::Builder::new()
            .name("agentcoord-leader".into())
            .spawn(move || run_candidate(&connection, &heartbeats, &count))
            .map(drop)
    });
    candidacy
        .inspect_err(|error| tracing::warn!(%error, "could not start the leader thread"))
        .ok()
}

/// Adds a candidacy. The first one starts the thread, which watches the number of candidacies.
fn register(
    file: PathBuf,
    start: impl FnOnce(watch::Receiver<usize>) -> std::io::Result<()>,
) -> std::io::Result<Candidacy> {
    let mut candidacies = lock_candidacies();
    if let Some(candidacy_count) = candidacies.get(&file) {
        candidacy_count.send_if_modified(|n| {
            *n += 1;
            false
        });
        return Ok(Candidacy { file });
    }

    let (sender, receiver) = watch::channel(1);
    // An entry without a thread would stop later sessions from starting one.
    start(receiver)?;
    candidacies.insert(file.clone(), sender);
    Ok(Candidacy { file })
}

/// Waits for the leader lock and leads, repeating for as long as this process has a session.
fn run_candidate(connection: &Connection, heartbeats: &WeakUpkeep, candidacy_count: &watch::Receiver<usize>) {
    let namespace = connection.host().namespace();

    loop {
        let leadership = LeaderLock::take(namespace)
            .inspect_err(|error| tracing::warn!(%error, "could not take the leader lock"))
            .ok();

        // The work runs on this thread, but its sockets belong to the heartbeats' runtime. That way the two share a
        // connection to Redis, and slow work here delays no heartbeat.
        if leadership.is_some()
            && let Ok((thread, upkeep)) = connection.share_upkeep(heartbeats)
        {
            // These run concurrently, so that a long copy doesn't delay evicting a dead process's session.
            let replica = connection.sibling();
            let failover = connection.sibling();

            thread.runtime.block_on(async {
                tokio::select! {
                    () = upkeep::run(&upkeep, candidacy_count.clone()) => {}
                    () = failover::replicate(&replica) => {}
                    () = failover::run(&failover) => {}
                }
            });
        } else {
            std::thread::sleep(CHECK_INTERVAL);
        }
        drop(leadership);

        // Hold the lock for both steps, so that a session joining now either keeps this thread or starts a new one.
        let mut candidacies = lock_candidacies();
        if *candidacy_count.borrow() == 0 {
            candidacies.remove(LeaderLock::path(namespace));
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_that_cannot_be_started_leaves_no_candidacy() {
        let file = PathBuf::from("test-leader.lock");
        assert!(register(file.clone(), |_| Err(std::io::ErrorKind::WouldBlock.into())).is_err());

        let mut count = None;
        let start = |candidacy_count| {
            count = Some(candidacy_count);
            Ok(())
        };
        let candidacy = register(file.clone(), start).expect("starting the thread succeeds");
        let count = count.expect("the second candidacy starts the thread");
        assert_eq!(*count.borrow(), 1);

        drop(candidacy);
        assert_eq!(*count.borrow(), 0);
        lock_candidacies().remove(&file);
    }
}
