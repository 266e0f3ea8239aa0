//! A copied repository is a new workspace; a moved one keeps its workspace.

use std::path::Path;
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::terminal::Repository;

fn copy_directory(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").args([from, to]).status().unwrap();
    assert!(status.success());
}

#[test]
fn copied_repository_shares_no_state_with_the_original() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let original = terminal.clone().variable("AGENTCOORD_DETECTION", "400ms");
    let destination = repository.root().with_file_name("copy");

    original.data(&["tasks", "add", "one"]);
    original.agent("ann").data(&["locks", "acquire", "held"]);
    copy_directory(&repository.root(), &destination);
    let copied = original.clone().directory(&destination);

    let output = copied.run(&["status"]);
    assert!(
        output.exit == 0 && output.stderr.contains("is a copy of"),
        "{} {}",
        output.exit,
        output.stderr
    );
    assert_eq!(copied.run(&["status"]).stderr, "", "the notice is printed once");
    assert_eq!(copied.data(&["agents"])["items"], json!([]));

    for terminal in [&original, &copied] {
        assert_eq!(terminal.data(&["store"])["protected"], true);
    }

    let held = copied.agent("bob").data(&["locks", "acquire", "held"]);
    assert_eq!(held["locks"][0]["path"], "held", "{held}");

    server.kill9();
    original.agent("kim").data(&["tasks", "claim"]);
    assert_eq!(
        copied.agent("kim").run(&["tasks", "claim"]).exit,
        6,
        "the task is claimed once"
    );
}

#[test]
fn copy_cannot_join_the_originals_private_namespace() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal.variable("AGENTCOORD_BACKEND", "fallback");
    let original = terminal.variable("AGENTCOORD_NAMESPACE", "shop");
    let destination = repository.root().with_file_name("copy");

    original.data(&["tasks", "add", "one"]);
    copy_directory(&repository.root(), &destination);
    let refused = original.clone().directory(&destination).run(&["tasks"]);
    assert!(
        refused.exit == 5 && refused.stderr.contains("another state directory"),
        "{}",
        refused.stderr
    );
    assert_eq!(original.data(&["tasks"])["items"].as_array().unwrap().len(), 1);
}

#[test]
fn moved_repository_keeps_its_state() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let token = terminal.agent("ann").data(&["locks", "acquire", "a"])["token"].clone();
    let destination = repository.root().with_file_name("moved");
    std::fs::rename(repository.root(), &destination).unwrap();
    let moved = terminal.clone().directory(&destination);
    assert_eq!(moved.data(&["locks"])["items"][0]["token"], token);

    // As if moved to another disk: the inodes are new, and the original is gone.
    let other_disk = repository.root().with_file_name("further");
    copy_directory(&destination, &other_disk);
    std::fs::remove_dir_all(&destination).unwrap();
    assert_eq!(
        terminal.directory(&other_disk).data(&["locks"])["items"][0]["token"],
        token
    );
}
