//! Tests files that are deleted or replaced while a process has them open, which Windows doesn't allow.

use std::fs;
use std::sync::Arc;

use agentcoord_core::Error;
use agentcoord_core::agent::Deregister;
use agentcoord_core::engine::{Channel, Engine, Wakes};
use agentcoord_fs::{FsWakes, ModeLock, StateDir, purge};

use crate::fixture::{Agent, NAMESPACE, Store, lock, run, tasks};

#[tokio::test]
async fn transactions_fail_after_a_purge() {
    let store = Store::new();
    let state_dir = StateDir::open(store.dir.path()).unwrap();
    assert_eq!(state_dir.namespaces().unwrap(), [NAMESPACE]);

    let engine = store.engine();
    let ann = Agent::register(engine.clone(), "ann").await;
    ann.run(Deregister { reason: None }).await.unwrap();

    // The first backend has already written, and the second hasn't.
    for engine in [engine, store.engine()] {
        if store.namespace.directory().exists() {
            purge(&ModeLock::take(&store.namespace).unwrap(), true).unwrap();
        }
        let error = engine.step(ann.call(ann.session(), lock("a", None))).await.unwrap_err();
        assert!(matches!(&error, Error::Backend { .. }), "{error:?}");
        assert!(engine.state().await.is_err());
    }

    let wakes = FsWakes::new(&store.namespace, Arc::new(drop));
    assert!(wakes.subscribe(&Channel::Client(ann.client)).await.is_err());
    assert!(!store.namespace.directory().exists());
    assert_eq!(store.namespace.mode_word(), None);
    assert!(ModeLock::take(&store.namespace).is_err());
    assert_eq!(state_dir.namespaces().unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn live_session_prevents_a_purge_and_the_next_purge_deletes_leftovers() {
    let store = Store::new();
    let namespaces = store.dir.path().join("namespaces");
    fs::create_dir_all(namespaces.join(".purged-left/sessions")).unwrap();
    let ann = Agent::register(store.engine(), "ann").await;

    let mode = ModeLock::take(&store.namespace).unwrap();
    let error = purge(&mode, true).unwrap_err();
    assert!(
        matches!(
            error,
            Error::Refused {
                policy: "sessions_live",
                ..
            }
        ),
        "{error:?}"
    );
    let _granted = ann.run(lock("a", None)).await.unwrap();

    // If SQLite isn't the active backend, its sessions don't count.
    purge(&mode, false).unwrap();
    assert_eq!(fs::read_dir(namespaces).unwrap().count(), 0);
}

#[test]
fn replaced_database_is_noticed_by_the_next_call() {
    run(async {
        let store = Store::new();
        let engine = store.engine();
        let agent = Agent::register(engine.clone(), "ada").await;

        let database = store.file("agentcoord.db");
        std::fs::rename(&database, store.file("moved.db")).unwrap();
        std::fs::copy(store.file("moved.db"), &database).unwrap();

        let write = agent.run(tasks(["lost".to_owned()])).await.unwrap_err();
        let read = engine.state().await.unwrap_err();
        for error in [write, read] {
            assert!(matches!(error, agentcoord_core::Error::Backend { .. }), "{error:?}");
        }
    });
}

#[test]
fn removed_directory_is_noticed_by_the_next_transaction() {
    run(async {
        let store = Store::new();
        let engine = store.engine();
        let agent = Agent::register(engine.clone(), "ada").await;

        std::fs::remove_dir_all(store.dir.path().join("namespaces")).unwrap();
        let error = agent.run(tasks(["lost".to_owned()])).await.unwrap_err();
        assert!(matches!(error, agentcoord_core::Error::Backend { .. }), "{error:?}");
        assert_eq!(store.namespace.mode_word(), None);
        assert!(store.namespace.mode_row().is_err());
    });
}
