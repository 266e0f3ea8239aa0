//! Tests of the files as a replica: which events are applied, and which are not.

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

use crate::stage::{Agent, EPOCH, Store, run, tasks};

/// Creates some tasks on an engine in memory, and returns its log and the engine.
async fn log() -> (Vec<Logged>, MemoryEngine) {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let engine = MemoryEngine::new(EPOCH, clock, Box::new(|_| {}));
    let agent = Agent::register(Arc::new(engine.clone()), "ada").await;
    let mut log = Vec::new();
    for number in 0..5 {
        agent.run(tasks([format!("task {number}")])).await.unwrap();
        let known = Csn(log.len() as u64);
        let state = encode_compact(&engine.dump().state).unwrap();
        for event in engine.events(known, 10).await.unwrap() {
            // Between two reads only the state after the last event is known. The first event is the registration.
            let mut then = engine.dump().state;
            then.csn = event.csn;
            let state = if event.csn == engine.dump().state.csn {
                state.clone()
            } else {
                encode_compact(&then).unwrap()
            };
            log.push(Logged {
                csn: event.csn,
                event: encode_compact(&event).unwrap(),
                state,
            });
        }
    }
    (log, engine)
}

fn journaled(epoch: Epoch) -> ModeRow {
    ModeRow {
        replica_complete: true,
        right_to_take_over: true,
        ..ModeRow::serving(epoch, ModeEngine::Redis)
    }
}

/// Returns a store on which Redis serves.
fn store() -> Store {
    let store = Store::without_mode();
    ModeLock::take(&store.namespace)
        .unwrap()
        .write(&journaled(EPOCH))
        .unwrap();
    store
}

#[test]
fn events_applied_in_order_make_the_state_of_their_engine() {
    run(async {
        let (log, engine) = log().await;
        let store = store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();
        assert_eq!(replica.apply(EPOCH, log[..2].to_vec(), HashMap::new()).unwrap(), Csn(2));
        // Events that the replica has are skipped.
        assert_eq!(
            replica.apply(EPOCH, log.clone(), HashMap::new()).unwrap(),
            Csn(log.len() as u64)
        );
        let files = store.engine().dump().unwrap();
        let mut memory = engine.dump();
        memory.records.retain(|(table, _), _| *table != Table::Pulse);
        assert_eq!((files.records, files.entries), (memory.records, memory.entries));
        assert_eq!(files.state, memory.state);
    });
}

#[test]
fn events_of_an_epoch_that_is_over_are_not_applied() {
    run(async {
        let (log, _) = log().await;
        let store = store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();
        let later = Epoch(EPOCH.0 + 2);
        for row in [
            ModeRow {
                phase: Phase::Preparing,
                ..ModeRow::serving(Epoch(EPOCH.0 + 1), ModeEngine::Files)
            },
            ModeRow::serving(Epoch(EPOCH.0 + 1), ModeEngine::Files),
            journaled(later),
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
fn events_behind_a_gap_are_not_applied() {
    run(async {
        let (log, _) = log().await;
        let store = store();
        let mut replica = Replica::open(&store.namespace, Durability::Process).unwrap();
        let error = replica.apply(EPOCH, log[1..].to_vec(), HashMap::new()).unwrap_err();
        assert!(matches!(error, Error::Corrupt { .. }), "{error:?}");
        assert_eq!(store.namespace.csn().unwrap(), Csn(0));
    });
}
