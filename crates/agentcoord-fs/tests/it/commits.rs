//! Tests of group commits: one request or the whole commit fails.

use std::fs::File;

use agentcoord_core::engine::Engine;
use agentcoord_core::table::Table;
use agentcoord_core::{Disposition, Error};
use agentcoord_system::locks::{self, LockFile};
use rusqlite::Connection;

use crate::stage::{Agent, Store, engine, open, run, tasks};

/// Makes every step fail, in the middle of its writes, that stores a text with `poison` in it.
fn poison(store: &Store, how: &str) {
    let sql = format!(
        "CREATE TRIGGER poison BEFORE INSERT ON event WHEN instr(NEW.event, CAST('poison' AS BLOB)) > 0 \
         BEGIN SELECT RAISE({how}, 'poisoned'); END"
    );
    Connection::open(store.file("agentcoord.db"))
        .unwrap()
        .execute_batch(&sql)
        .unwrap();
}

/// Sends requests that are committed together: the turnstile is locked until all of them wait.
async fn together(store: &Store, titles: &[String]) -> (Vec<Result<(), Error>>, Vec<String>) {
    let engine = store.engine();
    let agent = Agent::register(engine.clone(), "ada").await;
    let shut = LockFile::open(|| File::open(store.file("writer.lock"))).unwrap();
    locks::lock(&shut).unwrap();
    let steps: Vec<_> = titles
        .iter()
        .map(|title| {
            let (engine, call) = (engine.clone(), agent.call(agent.session(), tasks([title.clone()])));
            tokio::spawn(async move { engine.step(call).await.map(|_| ()) })
        })
        .collect();
    tokio::task::yield_now().await;
    drop(shut);
    let mut results = Vec::new();
    for step in steps {
        results.push(step.await.unwrap());
    }
    let stored = engine.dump().unwrap();
    let found = stored.events.iter().filter(|e| e.verb == "task/create");
    let found = found.map(|e| format!("{:?}", e.images)).collect();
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
        "and records and index"
    );
    (results, found)
}

#[test]
fn other_requests_of_a_commit_succeed_when_one_fails() {
    run(async {
        let store = Store::new();
        poison(&store, "ABORT");
        // The first request of a commit is undone in another way than the later ones.
        let titles: Vec<_> = (0..64)
            .map(|n| {
                if n % 8 == 0 {
                    format!("poison {n}")
                } else {
                    format!("good {n}")
                }
            })
            .collect();
        let (results, stored) = together(&store, &titles).await;
        for (title, result) in titles.iter().zip(&results) {
            assert_eq!(result.is_ok(), title.starts_with("good"), "{title}: {result:?}");
        }
        assert_eq!(stored.len(), 56);
        assert!(
            Agent::register(store.engine(), "bob")
                .await
                .run(tasks(["after".into()]))
                .await
                .is_ok()
        );
    });
}

#[test]
fn commit_that_sqlite_rolls_back_is_reported_as_not_happened() {
    run(async {
        let store = Store::new();
        poison(&store, "ROLLBACK");
        let titles: Vec<_> = (0..32)
            .map(|n| {
                if n == 20 {
                    "poison".to_owned()
                } else {
                    format!("good {n}")
                }
            })
            .collect();
        let (results, stored) = together(&store, &titles).await;
        // Requests of earlier or later commits succeed; the answers must match what is stored.
        assert!(results[20].is_err());
        let succeeded = results.iter().filter(|r| r.is_ok()).count();
        assert_eq!(stored.len(), succeeded);
        for error in results
            .iter()
            .enumerate()
            .filter(|(n, _)| *n != 20)
            .filter_map(|(_, r)| r.as_ref().err())
        {
            assert_eq!(error.disposition(), Disposition::Unavailable, "{error:?}");
        }
    });
}

#[test]
fn direct_step_that_fails_leaves_nothing_behind() {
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
fn log_that_each_command_leaves_to_the_next_stays_short() {
    run(async {
        let Store { dir, namespace } = Store::new();
        let log = namespace.directory().join("agentcoord.db-wal");
        drop(namespace);
        for n in 0..100 {
            let namespace = open(dir.path());
            Agent::register(engine(&namespace), &format!("agent-{n}")).await;
        }
        let bytes = log.metadata().map_or(0, |meta| meta.len());
        assert!(bytes < 1 << 20, "{bytes} bytes");
    });
}

#[test]
fn engines_that_end_after_one_step_leave_no_long_log() {
    run(async {
        let store = Store::new();
        let agent = Agent::register(store.engine(), "ada").await;
        for n in 0..400 {
            let _answer = store
                .engine()
                .step(agent.call(agent.session(), tasks([n.to_string()])))
                .await
                .unwrap();
        }
        let log = std::fs::metadata(store.file("agentcoord.db-wal")).unwrap().len();
        assert!(
            log < 1_500 * 4_096,
            "the log is written back after 1,000 pages: {log} bytes"
        );
    });
}
