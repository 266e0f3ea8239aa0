//! A copied repository is a new workspace; a moved one keeps its workspace.

use std::path::Path;
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::terminal::Repository;

fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn copied_repository_shares_no_state_with_the_original() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let original = terminal.clone().variable("AGENTCOORD_DETECTION", "400ms");
    let there = repository.root().with_file_name("copy");
    original.data(&["tasks", "add", "one"]);
    original.agent("ann").data(&["locks", "acquire", "held"]);
    copy(&repository.root(), &there);
    let copied = original.clone().directory(&there);
    let said = copied.run(&["status"]);
    assert!(
        said.exit == 0 && said.stderr.contains("is a copy of"),
        "{} {}",
        said.exit,
        said.stderr
    );
    assert_eq!(copied.run(&["status"]).stderr, "", "it is said once");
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
fn copy_does_not_join_the_namespace_that_the_original_names() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let original = terminal.variable("AGENTCOORD_NAMESPACE", "shop");
    let there = repository.root().with_file_name("copy");
    original.data(&["tasks", "add", "one"]);
    copy(&repository.root(), &there);
    let refused = original.clone().directory(&there).run(&["tasks"]);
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
    let there = repository.root().with_file_name("moved");
    std::fs::rename(repository.root(), &there).unwrap();
    let moved = terminal.clone().directory(&there);
    assert_eq!(moved.data(&["locks"])["items"][0]["token"], token);
    // As if moved to another disk: the inodes are new, and the original is gone.
    let further = repository.root().with_file_name("further");
    copy(&there, &further);
    std::fs::remove_dir_all(&there).unwrap();
    assert_eq!(
        terminal.directory(&further).data(&["locks"])["items"][0]["token"],
        token
    );
}
