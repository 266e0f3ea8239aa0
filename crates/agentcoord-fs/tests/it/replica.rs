//! Tests which events SQLite applies when it's a replica.

use std::collections::HashMap;
use std::sync::Arc;

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, Epoch};
use agentcoord_core::memory::MemoryEngine;
use agentcoord_core::op::encode_compact;
use agentcoord_core::replica::Logged;
use agentcoord_core::table::Table;
use agentcoord_core::{Error, time::Clock};
use agentcoord_fs::{Durability, ModeEngine, ModeLock, ModeRow, Phase, Replica, SystemClock};

use crate::fixture::{Agent, EPOCH, Store, run, tasks};

/// Creates some tasks on an in-memory backend, and returns its log along with the backend.
async fn record_log() -> (Vec<Logged>, MemoryEngine) {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let engine = MemoryEngine::new(EPOCH, clock, Box::new(|_| {}));
    let agent = Agent::register(Arc::new(engine.clone()), "ada").await;

    let mut log = Vec::new();
    for number in 0..5 {
        agent.run(tasks([format!("task {number}")])).await.unwrap();
        let known = Csn(log.len() as u64);

        for event in engine.events(known, 10).await.unwrap() {
            // Only the state after the last event is available, so reuse it for the registration's event.
            let mut state = engine.dump().state;
            state.csn = event.csn;
            log.push(Logged {
                csn: event.csn,
                event: encode_compact(&event).unwrap(),
                state: state.encode().unwrap(),
            });
        }
    }
    (log, engine)
}

fn redis_row(epoch: Epoch) -> ModeRow {
    ModeRow {
        replica_complete: true,
        right_to_take_over: true,
        ..ModeRow::serving(epoch, ModeEngine::Redis)
    }
}

/// Returns a store whose active backend is Redis.
fn replica_store() -> Store {
    let store = Store::without_mode();
    ModeLock::take(&store.namespace)
        .unwrap()
        .write(&redis_row(EPOCH))
        .unwrap();
    store
}

#[test]
fn replayed_events_reproduce_the_original_state() {
    run(async {
        let (log, engine) = record_log().await;
        let store = replica_store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();

        assert_eq!(replica.apply(EPOCH, log[..2].to_vec(), HashMap::new()).unwrap(), Csn(2));
        // Events that the replica has are skipped.
        assert_eq!(
            replica.apply(EPOCH, log.clone(), HashMap::new()).unwrap(),
            Csn(log.len() as u64)
        );

        let sqlite = store.engine().dump().unwrap();
        let mut memory = engine.dump();
        memory.records.retain(|(table, _), _| *table != Table::Pulse);
        assert_eq!((sqlite.records, sqlite.entries), (memory.records, memory.entries));
        assert_eq!(sqlite.state, memory.state);
    });
}

#[test]
fn events_from_a_past_epoch_are_not_applied() {
    run(async {
        let (log, _) = record_log().await;
        let store = replica_store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();

        let later = Epoch(EPOCH.0 + 2);
        for row in [
            ModeRow {
                phase: Phase::Preparing,
                ..ModeRow::serving(Epoch(EPOCH.0 + 1), ModeEngine::Sqlite)
            },
            ModeRow::serving(Epoch(EPOCH.0 + 1), ModeEngine::Sqlite),
            redis_row(later),
        ] {
            ModeLock::take(&store.namespace).unwrap().write(&row).unwrap();
            let error = replica.apply(EPOCH, log.clone(), HashMap::new()).unwrap_err();
            assert!(
                matches!(error, Error::Fenced { epoch: EPOCH, .. }),
                "{row:?}: {error:?}"
            );
        }

        assert_eq!(store.namespace.csn().unwrap(), Csn(0));
    });
}

#[test]
fn events_after_a_gap_are_not_applied() {
    run(async {
        let (log, _) = record_log().await;
        let store = replica_store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();

        let error = replica.apply(EPOCH, log[1..].to_vec(), HashMap::new()).unwrap_err();
        assert!(matches!(error, Error::Corrupt { .. }), "{error:?}");
        assert_eq!(store.namespace.csn().unwrap(), Csn(0));
    });
}
