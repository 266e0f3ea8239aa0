//! Which commands convert a workspace from an earlier format, and what the rest print. The library's tests cover the
//! conversion itself, and the `rolling-upgrade` stage covers a real earlier release.

use std::path::PathBuf;

use agentcoord::core::ids::Id;
use agentcoord::core::record::SCHEMA;
use agentcoord::internal::notes::Note;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use serde_json::json;

use super::stored::redis_terminal;
use crate::support::releases::{advance_epoch, fixture_dir, restore_state_dir};
use crate::support::terminal::{Repository, Terminal, hook};

fn state_dir(repository: &Repository) -> PathBuf {
    repository.root().join(".git/agentcoord")
}

fn restore_sqlite() -> (Repository, Terminal) {
    let repository = Repository::new();
    restore_state_dir(&fixture_dir("dc82d086", "files").join("state"), &repository);
    advance_epoch(&repository);
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    (repository, terminal)
}

fn read_schema(repository: &Repository) -> u32 {
    let database = rusqlite::Connection::open(state_dir(repository).join("namespaces/shop/agentcoord.db")).unwrap();
    database
        .pragma_query_value(None, "user_version", |row| row.get(0))
        .unwrap()
}

/// Returns the hook's response to an edit of a file that the sample's agent `amber` holds.
fn edit_held_file(repository: &Repository, terminal: &Terminal) -> String {
    let event = json!({
        "session_id": "281e781f",
        "cwd": repository.root(),
        "hook_event_name": "PreToolUse",
        "tool_name": "Write",
        "tool_input": {"file_path": repository.root().join("src/token.rs"), "content": ""},
    });
    hook(terminal, &["hook", "claude-code"], event.to_string().as_bytes()).expect_success()
}

#[test]
fn hook_has_the_workspace_converted_and_then_protects_its_locks() {
    let (repository, terminal) = restore_sqlite();

    // On a busy machine, the hook doesn't wait for the end of the conversion.
    edit_held_file(&repository, &terminal);
    wait::until("the conversion", || read_schema(&repository) == SCHEMA);

    let response = edit_held_file(&repository, &terminal);
    assert!(response.contains("deny") && response.contains("amber"), "{response}");
}

#[test]
fn running_process_is_named_by_commands_and_once_by_hooks() {
    let (repository, terminal) = restore_sqlite();
    // A process holds the lock on its session's file, as it would on a state file.
    let session = Id::random();
    let sessions = state_dir(&repository).join("namespaces/shop/sessions");
    let process = Note::open(&sessions.join(session.as_str())).unwrap();

    for command in [&["status"][..], &["store", "upgrade"], &["tasks", "add", "Index"]] {
        terminal.run(command).assert_exit(5, session.as_str());
    }
    let doctor = terminal.run(&["doctor"]);
    assert!(
        doctor.exit != 0 && doctor.stdout.contains(session.as_str()),
        "{}",
        doctor.stdout
    );

    let warning = edit_held_file(&repository, &terminal);
    assert!(
        warning.contains("isn't protecting your edits") && warning.contains(session.as_str()),
        "{warning}"
    );
    assert_eq!(edit_held_file(&repository, &terminal), "");
    assert_eq!(read_schema(&repository), 1);

    drop(process);
    assert_eq!(terminal.data(&["store", "upgrade"])["converted"], true);
    assert_eq!(read_schema(&repository), SCHEMA);
}

#[test]
fn only_a_persons_upgrade_converts_a_shared_redis() {
    let repository = Repository::new();
    let server = RedisServer::start_from_dump(&fixture_dir("dc82d086", "shared").join("dump.rdb"));
    let terminal = redis_terminal(&repository, &server).variable("AGENTCOORD_BACKEND", "redis");
    let read_number = |field: &str| {
        let script = format!("return tonumber(redis.call('HGET', 'ac:{{shop}}:meta', '{field}'))");
        server.command(&["EVAL", &script, "0"])
    };
    let epoch = read_number("epoch");

    let commands: [&[&str]; 6] = [
        &["status"],
        &["store"],
        &["tasks", "add", "Index"],
        &["store", "use", "sqlite"],
        &["store", "prune"],
        &["log"],
    ];
    for command in commands {
        terminal.run(command).assert_exit(5, "agentcoord store upgrade");
    }
    let warning = edit_held_file(&repository, &terminal);
    assert!(warning.contains("agentcoord store upgrade"), "{warning}");
    let refusal = terminal.agent("wren").run(&["store", "upgrade"]);
    refusal.assert_exit(5, "for people only");
    assert_eq!((read_number("schema"), read_number("epoch")), (":1".to_owned(), epoch));

    for is_first in [true, false] {
        assert_eq!(terminal.data(&["store", "upgrade"])["converted"], is_first);
    }
    assert_eq!(read_number("schema"), format!(":{SCHEMA}"));
}
