//! A lost database is not silently replaced while an epoch that it served is on record.

use std::path::PathBuf;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::terminal::{Repository, Terminal};

/// Returns the paths of the database, its WAL and the WAL index.
fn database_files(repository: &Repository) -> Vec<PathBuf> {
    let namespaces = std::fs::read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap();
    let dir = namespaces.map(|entry| entry.unwrap().path()).next().unwrap();
    ["", "-wal", "-shm"]
        .iter()
        .map(|suffix| dir.join(format!("agentcoord.db{suffix}")))
        .collect()
}

fn acquire(terminal: &Terminal) -> Value {
    terminal.data(&["locks", "acquire", "a"])["token"].clone()
}

#[test]
fn lost_database_is_an_error_and_tokens_increase_after_recovery() {
    for lose_database in [
        |files: &[PathBuf]| files.iter().for_each(|file| std::fs::remove_file(file).unwrap()),
        |files: &[PathBuf]| files.iter().for_each(|file| drop(std::fs::File::create(file).unwrap())),
        |files: &[PathBuf]| std::fs::remove_file(&files[1]).unwrap(),
    ] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let ann = terminal.agent("ann");
        let ben = terminal.agent("ben");

        let before = acquire(&ann);
        lose_database(&database_files(&repository));

        for args in [&["locks", "acquire", "a"][..], &["tasks"], &["store"], &["status"]] {
            let output = ben.run(args);
            assert!(
                output.exit == 5 && output.stderr.contains("store recover"),
                "{} {}",
                output.exit,
                output.stderr
            );
        }

        assert_eq!(ann.run(&["store", "recover"]).exit, 5, "only a person can recover");

        terminal.data(&["store", "recover"]);
        let after = acquire(&ben);
        assert!(after.as_u64() > before.as_u64(), "{after} {before}");
        assert_eq!(terminal.data(&["audit"])["items"][0]["decision_type"], "engine_restart");
        assert_eq!(terminal.run(&["store", "recover"]).exit, 5, "nothing is lost any more");
    }
}

#[test]
fn state_is_recovered_from_redis_after_the_database_is_lost() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let before = acquire(&terminal.agent("ann"));

    for file in database_files(&repository) {
        std::fs::remove_file(file).unwrap();
    }
    assert_eq!(terminal.run(&["locks"]).exit, 5);

    server.kill9();
    assert_eq!(
        terminal.run(&["store", "recover"]).exit,
        7,
        "the state is in Redis, which is down"
    );

    server.restart();
    terminal.data(&["store", "recover"]);
    assert_eq!(terminal.data(&["locks"])["items"][0]["token"], before);
}
