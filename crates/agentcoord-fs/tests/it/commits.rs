//! Tests group commits, in which either one request or the whole commit fails.

use std::fs::File;

use agentcoord_core::engine::Engine;
use agentcoord_core::table::Table;
use agentcoord_core::{Disposition, Error};
use agentcoord_system::locks::{self, LockFile};
use rusqlite::Connection;

use crate::fixture::{Agent, Store, engine, open, run, tasks};

/// Makes any transaction whose event contains `poison` fail partway through its writes.
fn poison(store: &Store, resolution: &str) {
    let sql = format!(
        "CREATE TRIGGER poison BEFORE INSERT ON event WHEN instr(NEW.event, CAST('poison' AS BLOB)) > 0 \
         BEGIN SELECT RAISE({resolution}, 'poisoned'); END"
    );
    Connection::open(store.file("agentcoord.db"))
        .unwrap()
        .execute_batch(&sql)
        .unwrap();
}

/// Creates tasks in a single commit, by holding the write lock until all the requests are queued.
async fn create_in_one_commit(store: &Store, titles: &[String]) -> (Vec<Result<(), Error>>, Vec<String>) {
    let engine = store.engine();
    let agent = Agent::register(engine.clone(), "ada").await;

    let write_lock = LockFile::open(|| File::open(store.file("writer.lock"))).unwrap();
    locks::lock(&write_lock).unwrap();
    let requests: Vec<_> = titles
        .iter()
        .map(|title| {
            let engine = engine.clone();
            let call = agent.call(agent.session(), tasks([title.clone()]));
            tokio::spawn(async move { engine.step(call).await.map(|_| ()) })
        })
        .collect();
    tokio::task::yield_now().await;
    drop(write_lock);

    let mut results = Vec::new();
    for request in requests {
        results.push(request.await.unwrap());
    }

    let stored = engine.dump().unwrap();
    let found = stored.events.iter().filter(|event| event.verb == "task/create");
    let found = found.map(|event| format!("{:?}", event.images)).collect();

    assert_eq!(
        stored.state.counts.pending as usize,
        stored.events.len() - 1,
        "counters and events agree"
    );

    let records = stored.records.keys().filter(|(table, _)| *table == Table::Task).count();
    let entries = stored
        .entries
        .iter()
        .filter(|entry| entry.parts()[0] == "ready")
        .count();
    assert_eq!(
        (records, entries),
        (stored.events.len() - 1, stored.events.len() - 1),
        "records, index and events agree"
    );
    (results, found)
}

#[test]
fn failed_request_does_not_affect_the_rest_of_its_commit() {
    run(async {
        let store = Store::new();
        poison(&store, "ABORT");

        // A commit's first request is undone differently from the later ones.
        let kind = |n| if n % 8 == 0 { "poison" } else { "good" };
        let titles: Vec<_> = (0..64).map(|n| format!("{} {n}", kind(n))).collect();
        let (results, stored) = create_in_one_commit(&store, &titles).await;

        for (title, result) in titles.iter().zip(&results) {
            assert_eq!(result.is_ok(), title.starts_with("good"), "{title}: {result:?}");
        }
        assert_eq!(stored.len(), 56);

        let bob = Agent::register(store.engine(), "bob").await;
        assert!(bob.run(tasks(["after".into()])).await.is_ok());
    });
}

#[test]
fn rolled_back_commit_is_reported_as_unavailable() {
    run(async {
        let store = Store::new();
        poison(&store, "ROLLBACK");

        let mut titles: Vec<_> = (0..32).map(|n| format!("good {n}")).collect();
        titles[20] = "poison".to_owned();
        let (results, stored) = create_in_one_commit(&store, &titles).await;

        // Requests in earlier or later commits succeed, and the responses must match what's stored.
        assert!(results[20].is_err());
        let succeeded = results.iter().filter(|result| result.is_ok()).count();
        assert_eq!(stored.len(), succeeded);

        let others = results[..20].iter().chain(&results[21..]);
        for error in others.filter_map(|result| result.as_ref().err()) {
            assert_eq!(error.disposition(), Disposition::Unavailable, "{error:?}");
        }
    });
}

#[test]
fn failed_transaction_leaves_no_changes() {
    run(async {
        let store = Store::new();
        poison(&store, "ABORT");
        let engine = store.engine();
        let agent = Agent::register(engine.clone(), "ada").await;

        let before = engine.dump().unwrap();
        assert!(agent.run(tasks(["poison".to_owned()])).await.is_err());

        let after = engine.dump().unwrap();
        assert_eq!(before.records, after.records);
        assert_eq!((before.entries, before.state), (after.entries, after.state));
    });
}

#[test]
fn log_stays_short_across_one_shot_commands() {
    run(async {
        let Store { dir, namespace } = Store::new();
        let log = namespace.directory().join("agentcoord.db-wal");
        drop(namespace);

        for n in 0..100 {
            let namespace = open(dir.path());
            Agent::register(engine(&namespace), &format!("agent-{n}")).await;

            // Closing the database may delete the log, so it's measured before that.
            let bytes = log.metadata().unwrap().len();
            assert!((1..1 << 20).contains(&bytes), "{bytes} bytes after command {n}");
        }
    });
}

#[test]
fn short_lived_backends_checkpoint_the_log() {
    run(async {
        let store = Store::new();
        let agent = Agent::register(store.engine(), "ada").await;

        for n in 0..400 {
            let call = agent.call(agent.session(), tasks([n.to_string()]));
            let _response = store.engine().step(call).await.unwrap();
        }

        let log = std::fs::metadata(store.file("agentcoord.db-wal")).unwrap().len();
        assert!(
            log < 1_500 * 4_096,
            "the log is checkpointed after 1,000 pages: {log} bytes"
        );
    });
}

#[test]
fn overlapping_callers_lose_nothing_and_keep_the_log_short() {
    let store = Store::new();
    let engine = store.engine();

    std::thread::scope(|scope| {
        for caller in 0..8 {
            let engine = engine.clone();
            scope.spawn(move || {
                run(async {
                    let agent = Agent::register(engine, &format!("agent-{caller}")).await;
                    for n in 0..100 {
                        agent.run(tasks([n.to_string()])).await.unwrap();
                    }
                });
            });
        }
    });

    assert_eq!(engine.dump().unwrap().state.counts.pending, 800);
    let log = std::fs::metadata(store.file("agentcoord.db-wal")).unwrap().len();
    assert!(log < 1_500 * 4_096, "{log} bytes");
}
