//! Stored tasks keep the paths they touch and their links to GitHub issues, on every backend.
//!
//! The listings in [`super::stored`] show that these fields can still be read. These tests show that they still take effect.

use std::fs;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use super::stored::redis_terminal;
use crate::support::releases::{advance_epoch, fixture_dir, restore_state_dir};
use crate::support::terminal::{Repository, Terminal};

/// The first and the last release with these fields.
const RELEASES: [&str; 2] = ["45eb191e", "dc82d086"];

/// Runs a test on each stored workspace: SQLite, a shared Redis, and Redis with SQLite as its fallback.
fn on_every_backend(test: impl Fn(&Terminal)) {
    for release in RELEASES {
        on_every_backend_of(release, &test);
    }
}

fn on_every_backend_of(release: &str, test: &impl Fn(&Terminal)) {
    let repository = Repository::new();
    restore_state_dir(&fixture_dir(release, "files").join("state"), &repository);
    advance_epoch(&repository);
    test(&repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop"));

    let repository = Repository::new();
    let server = RedisServer::start_from_dump(&fixture_dir(release, "shared").join("dump.rdb"));
    let terminal = redis_terminal(&repository, &server).variable("AGENTCOORD_BACKEND", "redis");
    terminal.data(&["store", "upgrade"]);
    test(&terminal);

    let repository = Repository::new();
    restore_state_dir(&fixture_dir(release, "fallback").join("state"), &repository);
    let server = RedisServer::start_from_dump(&fixture_dir(release, "fallback").join("dump.rdb"));
    test(&redis_terminal(&repository, &server));
}

/// Returns an issue as `gh issue list --json` prints it.
fn issue(number: u32, title: &str, state: &str) -> Value {
    let url = format!("https://github.com/ann/shop/issues/{number}");
    json!({"number": number, "title": title, "body": "", "labels": [], "state": state, "url": url})
}

#[test]
fn a_claim_skips_stored_tasks_whose_paths_are_busy() {
    on_every_backend(|terminal| {
        // Two older tasks are pending. One touches a locked file, and the other overlaps with a claimed task.
        let claimed = terminal.agent("wren").data(&["tasks", "claim", "--tag", "paths"]);

        assert_eq!(claimed["task"]["title"], "Index the products");
    });
}

#[test]
fn stored_tasks_still_follow_their_issues() {
    on_every_backend(|terminal| {
        let task_for = |issue: &str| terminal.data(&["tasks", "show", issue])["task"].take();
        let before = task_for("#42");
        assert_eq!(before["title"], "Parse numbers");
        assert_eq!(task_for("#9")["status"], "cancelled");

        let renamed = issue(42, "Parse all numbers", "OPEN");
        let reopened = issue(9, "Parse dates", "OPEN");
        let closed = issue(7, "Parse times", "CLOSED");
        fs::write(
            terminal.cwd().join("issues.json"),
            json!([renamed, reopened, closed]).to_string(),
        )
        .unwrap();
        let imported = terminal.data(&["tasks", "import", "issues.json"]);

        assert_eq!(imported["created"], 0, "{imported}");
        let after = task_for("#42");
        assert_eq!(after["id"], before["id"]);
        assert_eq!(after["title"], "Parse all numbers");
        assert_eq!(task_for("#9")["status"], "pending");
        assert_eq!(task_for("#7")["status"], "cancelled");
    });
}
