//! Finding, rerunning and replacing tasks by a script's own IDs, and cleaning up after them.

use serde_json::{Value, json};

use crate::support::tasks::{run, show};
use crate::support::terminal::Repository;

#[test]
fn json_lines_take_the_same_options() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let import = |lines: &[Value]| {
        let text = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        std::fs::write(repository.root().join("tasks.jsonl"), text).unwrap();
        terminal.run(&["tasks", "import", "tasks.jsonl"])
    };
    let sync = |version: u32| {
        import(&[
            json!({"title": "Sync", "key": "sync", "rerun": true, "payload": version, "cleanup": "sync.cleanup"}),
            json!({"title": "Index", "key": "index", "rerun": true, "depends_on": ["sync"]}),
        ])
    };

    sync(1).expect_success();
    assert!(
        sync(2).stderr.contains("a different task with this key"),
        "it's unfinished"
    );
    run(terminal, "tasks work --until-empty -- true");
    for version in [1, 2] {
        sync(version).expect_success();
        assert_eq!(
            show(terminal, "index")["depends_on"],
            json!([show(terminal, "sync")["id"]])
        );
        assert_eq!(show(terminal, "index")["status"], "blocked");
        run(terminal, "tasks work --until-empty -- true");
    }

    // That takes several requests, which mustn't overtake each other.
    let messages = (0..450).map(|n| json!({"title": n.to_string(), "group": "chat", "group_limit": 1.0}));
    import(&Vec::from_iter(messages)).expect_success();
    let listed = terminal.data(&["tasks", "--group", "chat", "--status", "blocked", "--limit", "500"]);
    let titles = listed["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|task| task["title"].as_str().unwrap());
    assert!(titles.eq((1..450).map(|n| n.to_string())));

    for (line, expected) in [
        (json!({"title": "x", "rerun": true}), "a key"),
        (json!({"title": "x", "rerun": "queue"}), "a key"),
        (json!({"title": "x", "key": "x", "rerun": "later"}), "\"queue\""),
        (json!({"title": "x", "replace": true}), "a group"),
        (json!({"title": "x", "cleanup": "undo"}), "undo.cleanup"),
        (json!({"id": 7, "title": "x", "cleanup": "x.cleanup"}), "`id`"),
        (json!({"id": 7, "title": "x", "payload": {"customer": 7}}), "`id`"),
        (json!({"status": "open", "title": "x", "max_attempts": 9}), "`status`"),
        (json!({"number": 7, "title": "x", "lease": "1h"}), "`number`"),
    ] {
        let refused = import(&[line]);
        assert!(
            refused.exit != 0 && refused.stderr.contains(expected),
            "{}",
            refused.stderr
        );
    }
}

#[test]
fn an_import_names_our_fields_that_it_drops_from_another_tools_export() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let rows = [
        (
            json!([{"id": 1, "title": "a", "key": "SHOP-1", "group": "acme"}]),
            "`group`; `key`",
        ),
        (
            json!([{"id": 2, "title": "b"}, {"title": "c", "payload": 1}]),
            "`payload`",
        ),
        (
            json!([{"id": 3, "title": "d", "subtasks": [{"title": "e", "lease": 60}]}]),
            "`lease`",
        ),
        (json!([{"number": 4, "title": "f", "tags": ["ci"]}]), "`tags`"),
        (json!([{"id": 5, "title": "g", "tags": ["ci"], "group": null}]), ""),
    ];

    for (document, expected) in rows {
        std::fs::write(repository.root().join("tasks.json"), document.to_string()).unwrap();
        let imported = terminal.run(&["tasks", "import", "--dry-run", "tasks.json"]);

        let mut lines = imported.stderr.lines();
        let dropped = lines.find_map(|line| line.split_once("or `status`): "));
        let dropped = dropped.map_or("", |(_, fields)| fields);
        assert_eq!((imported.exit, dropped), (0, expected), "{}", imported.stderr);
    }
}

#[test]
fn an_edit_updates_a_waiting_task_and_is_queued_behind_a_running_one() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let save = |text: &str| {
        run(
            terminal,
            &format!("-o id tasks add --key notes --rerun=queue Index --payload {text}"),
        )
    };
    let import = |lines: Value| {
        std::fs::write(repository.root().join("tasks.json"), lines.to_string()).unwrap();
        terminal.run(&["tasks", "import", "tasks.json"])
    };

    let first = save("one");
    assert_eq!(save("two"), first);
    terminal.agent("heron").run(&["tasks", "claim"]).expect_success();
    assert_ne!(save("three"), first);

    let line = json!({"title": "Index", "key": "notes", "rerun": "queue", "payload": "four"});
    import(json!([line])).expect_success();
    let next = show(terminal, "notes");
    assert_eq!(json!([next["status"], next["payload"]]), json!(["blocked", "four"]));
    assert_eq!(terminal.data(&["tasks", "show", &first])["task"]["payload"], "two");

    terminal
        .agent("heron")
        .run(&["tasks", "fail", &first, "--no-retry", "--reason", "unreadable"])
        .expect_success();
    assert!(run(terminal, &format!("tasks show {first}")).contains("failed, and the task was then cancelled"));

    let refused = import(json!([line, {"title": "Notify", "depends_on": ["notes"]}]));
    assert!(refused.stderr.contains("isn't known in advance"), "{}", refused.stderr);
    // The flag still doesn't take the next word.
    run(terminal, "tasks add --key other --rerun queue");
    assert_eq!(show(terminal, "other")["title"], "queue");
}

#[test]
fn importing_a_stuck_pipeline_again_replaces_every_stage() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let stages = (0..4).map(|stage: u32| {
        let depends_on = Vec::from_iter(stage.checked_sub(1).map(|before| format!("stage/{before}")));
        json!({"title": "Work", "key": format!("stage/{stage}"), "rerun": true, "depends_on": depends_on})
    });
    std::fs::write(
        repository.root().join("tasks.json"),
        Value::from_iter(stages).to_string(),
    )
    .unwrap();

    run(terminal, "tasks import tasks.json");
    run(
        terminal,
        &format!("tasks cancel {}", run(terminal, "-o id tasks find stage/0")),
    );
    run(terminal, "tasks import tasks.json");
    run(terminal, "tasks work --until-empty -- true");
    assert_eq!(show(terminal, "stage/3")["status"], "completed");
}
