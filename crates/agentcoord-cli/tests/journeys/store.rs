//! A workspace survives upgrades, outages and the loss of its database.

use std::fs;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::backups::{acquire, back_up, database_files, locked_paths, remove_files};
use crate::support::releases::{RELEASES, advance_epoch, assert_intact, fixture_dir, restore_state_dir, resume_work};
use crate::support::terminal::Repository;

#[test]
fn sqlite_database_of_every_release_opens_intact() {
    for release in RELEASES {
        let repository = Repository::new();
        let fixture = fixture_dir(release, "files");
        restore_state_dir(&fixture.join("state"), &repository);
        advance_epoch(&repository);
        let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
        assert_intact(&terminal, &fixture);
        resume_work(&terminal, release);
    }
}

#[test]
fn one_shot_commands_fail_over_and_back_without_losing_data() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal.variable("AGENTCOORD_RETURN_AFTER", "200ms");
    // Only the command that meets the outage may fail over, or a busy machine could cause one too.
    let ben = terminal.agent("ben");
    let terminal = terminal.variable("AGENTCOORD_DETECTION", "5m");

    let ann = terminal.agent("ann");
    let token = ann.data(&["locks", "acquire", "a"])["token"].clone();
    terminal.data(&["tasks", "add", "First", "--description", "a long text"]);

    server.kill9();
    let output = ben.run(&["locks", "acquire", "a"]);
    assert_eq!(output.exit, 4, "{}", output.stderr);
    assert!(
        output.stderr.starts_with("warning: using SQLite until"),
        "{}",
        output.stderr
    );
    assert_eq!(output.stderr.matches("SQLite").count(), 1, "{}", output.stderr);

    for text in [
        output.stderr,
        terminal.run(&["store"]).stdout,
        terminal.run(&["status"]).stdout,
    ] {
        assert!(text.lines().all(|line| line.matches("redis://").count() <= 1), "{text}");
    }
    assert_eq!(
        terminal.run(&["store"]).stdout.matches("nothing is listening").count(),
        1
    );

    terminal.data(&["tasks", "add", "Second"]);
    let store = terminal.data(&["store"]);
    assert_eq!((&store["engine"], &store["degraded"]), (&json!("sqlite"), &json!(true)));

    server.restart_empty();
    terminal.until(&["store"], |store| store["engine"] == "redis");
    assert_eq!(terminal.data(&["locks"])["items"][0]["token"], token);

    let tasks = terminal.data(&["tasks"]);
    assert_eq!(tasks["items"].as_array().unwrap().len(), 2);
    let first = tasks["items"][0]["id"].as_str().unwrap().to_owned();
    assert_eq!(
        terminal.data(&["tasks", "show", &first])["task"]["description"],
        "a long text"
    );
    assert_eq!(terminal.data(&["store"])["protected"], true);
}

#[test]
fn backup_can_be_restored_even_if_old_database_files_remain() {
    for (removed, runs_before_restore) in [(0..3, false), (0..3, true), (0..1, true)] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let ann = terminal.agent("ann");

        acquire(&ann, "kept");
        let backup = back_up(&repository);
        let lost_token = acquire(&ann, "lost");
        let files = database_files(&repository);
        remove_files(&files[removed.clone()]);

        if runs_before_restore {
            let output = terminal.run(&["locks"]);
            assert!(
                output.exit == 5 && output.stderr.contains("from a backup"),
                "{} {}",
                output.exit,
                output.stderr
            );
            assert!(!files[0].exists(), "a refused command creates no database");
        }

        fs::copy(&backup, &files[0]).unwrap();
        assert_eq!(locked_paths(&terminal), ["kept"], "{removed:?} {runs_before_restore}");
        assert!(
            acquire(&terminal.agent("ben"), "lost") > lost_token,
            "tokens are never reused"
        );

        let database = rusqlite::Connection::open(&files[0]).unwrap();
        let integrity: String = database
            .query_row("PRAGMA integrity_check", [], |row| row.get(0))
            .unwrap();
        assert_eq!(integrity, "ok");

        let journal = database.query_row("PRAGMA journal_mode", [], |row| row.get::<_, String>(0));
        assert_eq!(journal.unwrap(), "wal");
    }
}
