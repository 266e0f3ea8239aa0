//! Tests wake-ups between processes.

use std::path::Path;
use std::sync::Arc;

use agentcoord_core::engine::{Channel, Wake, Wakes};
use agentcoord_core::lock::{Acquire, ConfirmLock, FileLocks, LockPath};
use agentcoord_core::table::Table;
use agentcoord_fs::FsWakes;
use agentcoord_testkit::TEST_TIMEOUT;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::fixture::{Agent, Store, engine, lock, open, run};
use crate::peer::{Peer, receive_from_parent, send_to_parent};

const ROUNDS: u32 = 20;

/// Role: takes a lock, and then alternately releases it and queues for it again, once per line of input.
pub(crate) fn release_on_command(dir: &Path) {
    run(async {
        let namespace = open(dir);
        let agent = Agent::register(engine(&namespace), "releaser").await;
        let mut acquired = agent.run(lock("a", None)).await.unwrap();

        for _ in 0..ROUNDS {
            let Acquire::Granted(grant) = acquired else {
                panic!("{acquired:?}")
            };
            send_to_parent("held");

            assert_eq!(receive_from_parent(), "release");
            agent.release(grant.number).await;
            send_to_parent("released");

            assert_eq!(receive_from_parent(), "acquire");
            acquired = agent.run(lock("a", None)).await.unwrap();
        }
    });
}

fn new_wakes(store: &Store) -> (FsWakes, UnboundedReceiver<Wake>) {
    let (sender, woken) = tokio::sync::mpsc::unbounded_channel();
    let wakes = FsWakes::new(&store.namespace, Arc::new(move |wake| drop(sender.send(wake))));
    (wakes, woken)
}

async fn next_wake(woken: &mut UnboundedReceiver<Wake>) -> Wake {
    tokio::time::timeout(TEST_TIMEOUT, woken.recv())
        .await
        .expect("a wake-up")
        .unwrap()
}

#[test]
fn waiter_is_woken_by_another_process() {
    run(async {
        let store = Store::new();
        let (wakes, mut woken) = new_wakes(&store);
        let waiter = Agent::register(store.engine(), "waiter").await;
        wakes.subscribe(&Channel::Client(waiter.client.clone())).await.unwrap();
        let mut peer = Peer::start("releaser", store.dir.path());

        for round in 0..ROUNDS {
            if round == ROUNDS / 2 {
                // With a second channel, the thread watches another file.
                wakes.subscribe(&Channel::Inbox("agent:waiter".into())).await.unwrap();
            }

            assert_eq!(peer.receive().as_deref(), Some("held"));
            let Acquire::Queued { ticket, .. } = waiter.run(lock("a", None)).await.unwrap() else {
                panic!("free")
            };

            peer.send("release");
            assert_eq!(next_wake(&mut woken).await, Wake::Topic(ticket.as_str().to_owned()));
            assert_eq!(peer.receive().as_deref(), Some("released"));

            let Acquire::Granted(grant) = waiter.run(ConfirmLock { ticket }).await.unwrap() else {
                panic!("no grant")
            };
            waiter.release(grant.number).await;
            peer.send("acquire");
        }
    });
}

#[test]
fn only_subscribed_channels_are_delivered() {
    run(async {
        let store = Store::new();
        let (wakes, mut woken) = new_wakes(&store);
        let engine = store.engine();
        let holder = Agent::register(engine.clone(), "holder").await;
        let unsubscribed = Agent::register(engine.clone(), "deaf").await;
        let waiter = Agent::register(engine, "waiter").await;

        let channel = Channel::Client(unsubscribed.client.clone());
        wakes.subscribe(&channel).await.unwrap();
        wakes.unsubscribe(&channel).await.unwrap();
        wakes.subscribe(&Channel::Client(waiter.client.clone())).await.unwrap();

        for (agent, path) in [(&unsubscribed, "a"), (&waiter, "b")] {
            let Acquire::Granted(grant) = holder.run(lock(path, None)).await.unwrap() else {
                panic!("not granted")
            };
            let _queued = agent.run(lock(path, None)).await.unwrap();
            holder.release(grant.number).await;
        }

        assert_eq!(
            next_wake(&mut woken).await,
            Wake::Topic(waiter.last_ticket().as_str().to_owned())
        );
    });
}

#[test]
fn waiter_in_the_same_process_is_woken_before_the_transaction_returns() {
    run(async {
        let store = Store::new();
        let (wakes, mut woken) = new_wakes(&store);
        let holder = Agent::register(store.engine(), "holder").await;
        let waiter = Agent::register(store.engine(), "waiter").await;
        let Acquire::Granted(grant) = holder.run(lock("a", None)).await.unwrap() else {
            panic!("not granted")
        };

        wakes.subscribe(&Channel::Client(waiter.client.clone())).await.unwrap();
        let _queued = waiter.run(lock("a", None)).await.unwrap();

        holder.release(grant.number).await;
        assert_eq!(
            woken.try_recv(),
            Ok(Wake::Topic(waiter.last_ticket().as_str().to_owned()))
        );
    });
}

#[test]
fn commit_only_notifies_the_affected_client() {
    run(async {
        let store = Store::new();
        let [first, second] = ["a", "b"].map(|digit| digit.repeat(32));
        let holder = Agent::register(store.engine(), "holder").await;
        let Acquire::Granted(grant) = holder.run(lock("a", None)).await.unwrap() else {
            panic!("not granted")
        };

        for client in [first, second] {
            let mut waiter = Agent::register(store.engine(), &client).await;
            waiter.client = client.parse().unwrap();

            // Unsubscribe right away, so that the commit treats the client as belonging to another process.
            let (wakes, _) = new_wakes(&store);
            let channel = Channel::Client(waiter.client.clone());
            wakes.subscribe(&channel).await.unwrap();
            wakes.unsubscribe(&channel).await.unwrap();
            let _queued = waiter.run(lock("a", None)).await.unwrap();
        }

        holder.release(grant.number).await;
        let written = ["waiters/aa", "waiters/bb", "wakes"].map(|file| store.file(file).metadata().unwrap().len());
        assert_eq!(written, [1, 0, 1]);
    });
}

#[test]
fn checking_for_dead_holders_does_not_read_waiters() {
    run(async {
        let store = Store::new();
        for name in ["holder", "waiter"] {
            let agent = Agent::register(store.engine(), name).await;
            for path in ["a", "src/"] {
                let _held_or_queued = agent.run(lock(path, None)).await.unwrap();
            }
        }

        let conn = rusqlite::Connection::open(store.file("agentcoord.db")).unwrap();
        conn.execute(&format!("UPDATE {} SET record = x'c1'", Table::LockTicket.name()), [])
            .unwrap();

        let reads = agentcoord_core::store::Store::new(store.engine());
        for path in ["a", "src/", "src/a"].map(|path| LockPath::parse(path).unwrap()) {
            assert!(reads.around(&path).await.is_err(), "the waiter's record is unreadable");
            assert!(reads.bound_holders(&[path]).await.is_ok());
        }
    });
}

#[cfg(unix)]
#[test]
fn waiter_is_woken_despite_a_missing_wake_file_or_a_gap_in_the_log() {
    run(async {
        let store = Store::new();
        let (wakes, mut woken) = new_wakes(&store);
        let waiter = Agent::register(store.engine(), "waiter").await;
        wakes.subscribe(&Channel::Client(waiter.client.clone())).await.unwrap();

        // Removing the file wakes everything, and later wake-ups come from polling. Wine doesn't report the removal.
        std::fs::remove_dir_all(store.file("waiters")).unwrap();
        assert_eq!(next_wake(&mut woken).await, Wake::Everything);

        let mut peer = Peer::start("releaser", store.dir.path());
        assert_eq!(peer.receive().as_deref(), Some("held"));
        let Acquire::Queued { ticket, .. } = waiter.run(lock("a", None)).await.unwrap() else {
            panic!("free")
        };
        peer.send("release");
        assert_eq!(next_wake(&mut woken).await, Wake::Topic(ticket.as_str().to_owned()));

        // Simulate events that were deleted before they were read.
        let conn = rusqlite::Connection::open(store.file("agentcoord.db")).unwrap();
        conn.execute("UPDATE event SET csn = csn + 1000", []).unwrap();
        assert_eq!(next_wake(&mut woken).await, Wake::Everything);
    });
}

#[cfg(unix)]
#[test]
fn waiter_is_woken_without_writing_through_a_symlinked_directory() {
    run(async {
        let store = Store::new();
        let outside = tempfile::tempdir().unwrap();
        let waiter = Agent::register(store.engine(), "waiter").await;
        let file = outside.path().join(&waiter.client.as_str()[..2]);
        std::fs::write(&file, "mine").unwrap();
        std::os::unix::fs::symlink(outside.path(), store.file("waiters")).unwrap();

        let (wakes, mut woken) = new_wakes(&store);
        wakes.subscribe(&Channel::Client(waiter.client.clone())).await.unwrap();
        let mut peer = Peer::start("releaser", store.dir.path());
        assert_eq!(peer.receive().as_deref(), Some("held"));
        let _queued = waiter.run(lock("a", None)).await.unwrap();

        peer.send("release");
        assert_eq!(peer.receive().as_deref(), Some("released"));

        assert_eq!(
            next_wake(&mut woken).await,
            Wake::Topic(waiter.last_ticket().as_str().to_owned())
        );
        assert_eq!(std::fs::read_to_string(file).unwrap(), "mine");
    });
}
