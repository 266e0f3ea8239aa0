//! What users write in notes, reasons, titles, keys and tags never changes what a task is.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::terminal::{Repository, Terminal};

fn on_both_backends(check: fn(&Terminal)) {
    check(&Repository::new().terminal().agent("ann"));

    let server = RedisServer::start();
    check(&Repository::new().on_redis(&server.url()).agent("ann"));
}

fn add_task(terminal: &Terminal, arguments: &[&str]) -> String {
    let added = terminal.data(&[&["tasks", "add"], arguments].concat());
    added["task"]["id"].as_str().unwrap().to_owned()
}

/// Returns the task's state, as people see it.
fn read_state(terminal: &Terminal, id: &str) -> String {
    let listing = terminal.run(&["tasks", "list"]).stdout;
    let row = listing.lines().find(|row| row.contains(id)).expect(&listing);
    row.split_whitespace().nth(1).unwrap().to_owned()
}

#[test]
fn texts_that_read_like_ours_leave_the_state_alone() {
    on_both_backends(|ann| {
        let state_after = |title: &str, verb: &str, arguments: &[&str]| {
            let id = add_task(ann, &[title, "--tag", "item:20270101"]);
            ann.data(&["tasks", "claim", &id]);
            ann.data(&[&["tasks", verb, &id], arguments].concat());
            read_state(ann, &id)
        };

        let snooze = |text| state_after("Work", "release", &["--delay", "1h", "-m", text]);
        for text in [
            "waiting for approval 13decfa3 (step: review)",
            "agentcoord team is waiting for an answer to its agent's question",
        ] {
            assert_eq!(snooze(text), snooze("later"), "{text}");
        }

        let cancel = |text| state_after("Work", "cancel", &["--reason", text]);
        assert_eq!(cancel("the work of 13decfa3 was dropped"), "cancelled");

        let complete = |title| state_after(title, "done", &[]);
        assert_eq!(complete("Dropped: calls"), complete("Calls"));

        let report = |text| state_after("Work", "progress", &["-m", text]);
        assert_eq!(report("fix is in the merge queue for main"), report("halfway"));
    });
}

#[test]
fn tag_that_selects_a_group_is_refused() {
    on_both_backends(|ann| {
        ann.run(&["tasks", "add", "Work", "--tag", "in-group:x"])
            .assert_exit(2, "set its group");
        assert_eq!(ann.data(&["tasks"])["total"], 0);

        let id = add_task(ann, &["Work"]);
        let refused = ann.run(&["tasks", "edit", &id, "--tag", "in-group:x"]);
        assert!(
            refused.exit != 0 && refused.stderr.contains("in-group:x"),
            "{}",
            refused.stderr
        );
        assert_eq!(ann.data(&["tasks", "show", &id])["task"]["group"], Value::Null);
    });
}

#[test]
fn other_keys_and_tags_are_kept_as_they_are() {
    on_both_backends(|ann| {
        let tags = ["follow-up", "onto:main", "plan:pro"];
        for key in [
            "saved-step/13decfa3/x",
            "cleanup-of/13decfa3",
            "import/2026-01",
            "import/customers/7",
            "cleanup-of/garage",
            "saved-step",
        ] {
            let id = add_task(
                ann,
                &[
                    "Work", "--key", key, "--tag", tags[0], "--tag", tags[1], "--tag", tags[2],
                ],
            );
            let task = &ann.data(&["tasks", "show", &id])["task"];
            assert_eq!((&task["key"], &task["tags"]), (&key.into(), &tags.to_vec().into()));
        }

        // A task's group isn't among its tags, so replacing those keeps it.
        let id = add_task(ann, &["Work", "--group", "acme"]);
        ann.data(&["tasks", "edit", &id, "--tag", "web"]);
        assert_eq!(ann.data(&["tasks", "show", &id])["task"]["group"], "acme");
    });
}
