//! Tests many processes on one database, some of which are killed with `kill -9`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::agent::Tick;
use agentcoord_core::engine::{Channel, Engine, Wake, Wakes};
use agentcoord_core::lock::{Acquire, ConfirmLock};
use agentcoord_core::op::{Actor, answer};
use agentcoord_core::record::TaskRecord;
use agentcoord_core::table::Table;
use agentcoord_core::task::{Claim, ClaimTask, CompleteTask, CreateTasks};
use agentcoord_fs::{FsWakes, ModeEngine, ModeLock, ModeRow, process};

use crate::fixture::{Agent, EPOCH, NAMESPACE, Store, engine, lock, open, run, tasks};
use crate::peer::{Peer, send_to_parent};

const PEERS: usize = 4;
const INCREMENTS: usize = 25;

/// Role: increments a number in a plain file, under a lock.
pub(crate) fn increment_under_lock(dir: &Path) {
    run(async {
        let namespace = open(dir);
        let (sender, mut woken) = tokio::sync::mpsc::unbounded_channel();
        let sink: Arc<dyn Fn(Wake) + Send + Sync> = Arc::new(move |wake| drop(sender.send(wake)));
        let wakes = FsWakes::new(&namespace, sink);
        let agent = Agent::register(engine(&namespace), "counter").await;
        wakes.subscribe(&Channel::Client(agent.client.clone())).await.unwrap();

        for _ in 0..INCREMENTS {
            let mut acquired = agent.run(lock("counter", None)).await.unwrap();
            let grant = loop {
                match acquired {
                    Acquire::Granted(grant) => break grant,
                    Acquire::Queued { ticket, tick_in } => {
                        let pause = Duration::from_millis(tick_in.unwrap_or(60_000));
                        if tokio::time::timeout(pause, woken.recv()).await.is_err() {
                            let _ticked = agent.run_as(Actor::System, Tick { most: 8 }).await.unwrap();
                        }
                        acquired = agent.run(ConfirmLock { ticket }).await.unwrap();
                    }
                    other => panic!("{other:?}"),
                }
            };

            let file = dir.join("number");
            let number: usize = std::fs::read_to_string(&file).map_or(0, |text| text.parse().unwrap());
            tokio::task::yield_now().await;
            std::fs::write(&file, (number + 1).to_string()).unwrap();
            agent.release(grant.number).await;
        }
    });
}

#[test]
fn lock_serializes_increments_across_processes() {
    let store = Store::new();

    let peers: Vec<_> = (0..PEERS).map(|_| Peer::start("counter", store.dir.path())).collect();
    for peer in peers {
        let _messages = peer.finish();
    }

    let number = std::fs::read_to_string(store.dir.path().join("number")).unwrap();
    assert_eq!(number, (PEERS * INCREMENTS).to_string());
}

/// Role: claims and completes tasks until none is left, and reports each.
pub(crate) fn complete_tasks(dir: &Path) {
    run(async {
        let engine = engine(&open(dir));
        let agent = Agent::register(engine.clone(), "worker").await;

        loop {
            let request = ClaimTask {
                wait: Some(0),
                ..ClaimTask::new(vec![])
            };
            let claim = match agent.run(request).await.unwrap() {
                Claim::Claimed(claim) => claim,
                Claim::Nothing { .. } => return,
                other => panic!("{other:?}"),
            };

            let records = engine
                .fetch(Table::Task, std::slice::from_ref(&claim.key))
                .await
                .unwrap();
            let record: TaskRecord = agentcoord_core::op::decode(records[0].as_ref().unwrap(), "task").unwrap();
            let complete = CompleteTask::new(claim.key.clone(), record.id, claim.token, None);
            let _changed = agent.run(complete).await.unwrap();
            send_to_parent(&claim.key);
        }
    });
}

#[test]
fn each_task_is_claimed_by_exactly_one_process() {
    run(async {
        let store = Store::new();
        let engine = store.engine();
        let boss = Agent::register(engine.clone(), "boss").await;

        let mut created = BTreeSet::new();
        for chunk in 0..3 {
            let request = tasks((0..100).map(|n| format!("task {chunk}/{n}")));
            let items = boss.run(request).await.unwrap().items;
            created.extend(items.into_iter().map(|task| task.key));
        }

        let peers: Vec<_> = (0..PEERS).map(|_| Peer::start("worker", store.dir.path())).collect();
        let done: Vec<String> = peers.into_iter().flat_map(Peer::finish).collect();

        assert_eq!(done.len(), created.len(), "no task was done twice or left");
        assert_eq!(done.into_iter().collect::<BTreeSet<_>>(), created);
        let counts = engine.state().await.unwrap().0.counts;
        assert_eq!((counts.completed, counts.pending), (300, 0));
    });
}

/// Role: keeps creating tasks, several at a time, and reports each one that's acknowledged.
pub(crate) fn create_tasks(dir: &Path) {
    #[cfg(unix)]
    agentcoord_testkit::disturbance::start(dir, std::process::id().into());

    run(async {
        let engine = engine(&open(dir));
        let agent = Arc::new(Agent::register(engine.clone(), "creator").await);

        loop {
            let requests: Vec<_> = (0..8)
                .map(|n| {
                    let engine = engine.clone();
                    let call = agent.call(agent.session(), tasks([format!("task {n}")]));
                    tokio::spawn(async move { answer::<CreateTasks>(&engine.step(call).await.unwrap()).unwrap() })
                })
                .collect();
            for request in requests {
                send_to_parent(&request.await.unwrap().items[0].key);
            }
        }
    });
}

#[test]
fn killed_processes_neither_lose_acknowledged_writes_nor_block_others() {
    let store = Store::new();
    let mut acknowledged = BTreeSet::new();
    let mut peers: Vec<_> = (0..3).map(|_| Peer::start("creator", store.dir.path())).collect();

    for round in 0..15_usize {
        let peer = &mut peers[round % 3];
        // Vary the number of tasks that are created before the kill.
        for _ in 0..(1 + round * 7 % 23) {
            acknowledged.insert(peer.receive().expect("the creator keeps running"));
        }

        let identity = process::identify(peer.pid()).unwrap();
        assert_eq!(process::is_alive(&identity), process::Liveness::Alive);
        acknowledged.extend(peer.kill());
        assert_eq!(process::is_alive(&identity), process::Liveness::Dead);
        peers[round % 3] = Peer::start("creator", store.dir.path());
    }

    for peer in &mut peers {
        acknowledged.extend(peer.kill());
    }

    run(async {
        let engine = store.engine();
        let agent = Agent::register(engine.clone(), "survivor").await;
        assert!(agent.run(tasks(["after all".to_owned()])).await.is_ok());

        let stored = engine.dump().unwrap();
        let keys: BTreeSet<_> = stored
            .records
            .keys()
            .filter(|(table, _)| *table == Table::Task)
            .map(|(_, key)| key.clone())
            .collect();
        assert!(
            acknowledged.is_subset(&keys),
            "{} acknowledged, {} stored",
            acknowledged.len(),
            keys.len()
        );

        assert_eq!(stored.state.counts.pending as usize, keys.len());
        let csns: Vec<u64> = stored.events.iter().map(|event| event.csn.0).collect();
        assert_eq!(csns, (1..=stored.state.csn.0).collect::<Vec<_>>());

        let ready = stored
            .entries
            .iter()
            .filter(|entry| entry.parts()[..2] == ["ready", ""])
            .count();
        assert_eq!(ready, keys.len());
    });

    let conn = rusqlite::Connection::open(store.file("agentcoord.db")).unwrap();
    let integrity: String = conn
        .pragma_query_value(None, "integrity_check", |row| row.get(0))
        .unwrap();
    assert_eq!(integrity, "ok");
}

/// Role: opens a namespace that may not exist yet, and activates SQLite if no backend has been chosen.
pub(crate) fn initialize_namespace(dir: &Path) {
    let namespace = open(dir);
    let mode = ModeLock::take(&namespace).unwrap();
    if mode.read_row().unwrap().is_none() {
        mode.write(&ModeRow::serving(EPOCH, ModeEngine::Sqlite)).unwrap();
        send_to_parent("initialized");
    }
}

#[test]
fn concurrent_processes_initialize_a_namespace_once() {
    for _ in 0..3 {
        let dir = tempfile::tempdir().unwrap();
        let peers: Vec<_> = (0..6).map(|_| Peer::start("initializer", dir.path())).collect();
        let initialized: Vec<_> = peers.into_iter().flat_map(Peer::finish).collect();
        assert_eq!(initialized, ["initialized"]);
        assert!(open(dir.path()).mode_word().is_some());
    }
}

#[test]
fn initialization_survives_killed_processes() {
    for round in 0..40 {
        let dir = tempfile::tempdir().unwrap();
        let mut peers: Vec<_> = (0..6).map(|_| Peer::start("initializer", dir.path())).collect();
        let database = dir.path().join("namespaces").join(NAMESPACE).join("agentcoord.db");
        // The testkit's pauses would miss the moment.
        let started = std::time::Instant::now();
        while !database.exists() {
            assert!(
                started.elapsed() < agentcoord_testkit::TEST_TIMEOUT,
                "no process created the database"
            );
            std::thread::sleep(Duration::from_micros(50));
        }

        // Creating the database takes a few milliseconds, so each round kills at a different point.
        std::thread::sleep(Duration::from_micros(100 * round));
        peers.drain(..3).for_each(drop);
        peers.into_iter().for_each(|peer| drop(peer.finish()));
    }
}

#[test]
fn liveness_depends_on_start_time_and_boot_id() {
    let own = process::own_identity();
    assert_eq!(process::is_alive(&own), process::Liveness::Alive);

    let reused = agentcoord_core::agent::ProcessIdentity {
        started: own.started + 1,
        ..own.clone()
    };
    assert_eq!(process::is_alive(&reused), process::Liveness::Dead);

    let elsewhere = agentcoord_core::agent::ProcessIdentity {
        boot_id: "another".into(),
        ..own
    };
    assert_eq!(process::is_alive(&elsewhere), process::Liveness::Unknown);
}
