//! An agent lands its branch through MCP.

use serde_json::json;

use crate::support::mcp::{MCP_COMMAND, Server};
use crate::support::terminal::Repository;

#[test]
fn landing_that_is_not_waited_for_is_reported_by_a_later_call() {
    let repository = Repository::init();
    repository.commit("start");
    repository.git(&["switch", "--create", "work"]);
    repository.write("new", "");
    repository.commit("new");

    let terminal = repository.terminal().variable("AGENTCOORD_CHECK", "true");
    let server = Server::start(&terminal, MCP_COMMAND, 256);

    let queued = server.call("land", &json!({"no_wait": true})).unwrap();
    assert!(queued.starts_with("queued work"), "{queued}");
    for branch in std::fs::read_dir(repository.root().join(".git/agentcoord/land/branches")).unwrap() {
        let worker_lock = std::fs::File::open(branch.unwrap().path().join("worker.lock")).unwrap();
        worker_lock.lock_shared().unwrap();
    }

    let status = || server.call("status", &json!({})).unwrap();
    let replies = [queued, status(), status()].concat();
    assert_eq!(replies.matches("work has landed").count(), 1, "{replies}");
}
