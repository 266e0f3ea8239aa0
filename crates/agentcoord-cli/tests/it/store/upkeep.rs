//! Pruning and sealing in a workspace that has no leader.

use agentcoord::backend::{Config, Connection, ProcessLifetime};
use agentcoord::internal::Workspace;
use serde_json::{Value, json};

use crate::support::conversation::Conversation;
use crate::support::http::Server;
use crate::support::terminal::{Repository, Terminal, hook};

/// Leaves a completed task and an unsealed vote behind, and returns a terminal that keeps no history.
fn leave_work_for_upkeep(repository: &Repository) -> Terminal {
    let person = repository.terminal();
    let task = person.data(&["tasks", "add", "Old"])["task"]["id"].take();
    person.data(&["tasks", "done", task.as_str().unwrap()]);

    let request = person
        .agent("ada")
        .run(&["-o", "id", "approvals", "request", "deploy", "now"]);
    person.data(&["approve", request.stdout.trim()]);

    assert_eq!(upkeep_counts(&person.data(&["status"])), (1, 0));
    person.variable("AGENTCOORD_RETAINED", "0")
}

/// Counts the completed tasks and the sealed audit entries.
fn upkeep_counts(status: &Value) -> (u64, u64) {
    let number = |value: &Value| value.as_u64().unwrap();
    (
        number(&status["tasks"]["completed"]),
        number(&status["audit"]["sealed"]),
    )
}

#[test]
fn hooks_prune_and_seal_but_not_before_an_edit() {
    let repository = Repository::new();
    let mut conversation = Conversation::new(&repository, "claude-code", "one");
    conversation.terminal = leave_work_for_upkeep(&repository);

    conversation.edit("src/a.rs");
    assert_eq!(upkeep_counts(&repository.terminal().data(&["status"])), (1, 0));

    conversation.edited("src/a.rs");
    assert_eq!(upkeep_counts(&repository.terminal().data(&["status"])), (0, 1));
}

#[tokio::test]
async fn library_keeps_what_a_command_was_configured_to_keep() {
    let repository = Repository::new();
    leave_work_for_upkeep(&repository);
    let terminal = repository.terminal().variable("AGENTCOORD_RETAINED", "5");
    terminal.data(&["status"]);

    let workspace = Workspace::discover(&repository.root(), None).unwrap();
    let mut config = Config::new(workspace.root, workspace.state_dir);
    config.retention.keep = 0;
    Connection::open(config, ProcessLifetime::OneShot)
        .await
        .unwrap()
        .upkeep()
        .await;

    assert_eq!(upkeep_counts(&terminal.data(&["status"])), (1, 1));
}

#[test]
fn hook_that_sees_one_setting_keeps_the_recorded_value_of_the_other() {
    let repository = Repository::new();
    let mut conversation = Conversation::new(&repository, "claude-code", "one");
    leave_work_for_upkeep(&repository);

    let terminal = repository.terminal().variable("AGENTCOORD_RETAINED", "50000");
    terminal.data(&["status"]);
    conversation.terminal = repository.terminal().variable("AGENTCOORD_RETENTION", "30d");
    conversation.edit("src/a.rs");

    let state_dir = Workspace::discover(&repository.root(), None).unwrap().state_dir;
    let namespace = std::fs::read_dir(state_dir.join("namespaces")).unwrap().next();
    let recorded = std::fs::read_to_string(namespace.unwrap().unwrap().path().join("retention")).unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(&recorded).unwrap(),
        json!({"keep": 50_000, "older_than": 30 * 86_400_000_u64})
    );
}

#[test]
fn mcp_server_prunes_and_seals() {
    let repository = Repository::new();
    let terminal = leave_work_for_upkeep(&repository);

    let messages = [
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-06-18",
            "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}}),
        json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
        json!({"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {"name": "status", "arguments": {}}}),
    ];
    let input = messages.map(|message| format!("{message}\n")).concat();
    hook(&terminal, &["--as", "amber", "mcp"], input.as_bytes());

    assert_eq!(upkeep_counts(&terminal.data(&["status"])), (0, 1));
}

#[test]
fn dashboard_prunes_and_seals() {
    let repository = Repository::new();
    let terminal = leave_work_for_upkeep(&repository);

    let _dashboard = Server::start(&terminal, &[]);

    terminal.until(&["status"], |status| upkeep_counts(status) == (0, 1));
}
