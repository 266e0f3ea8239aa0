//! A newer task replaces an older one.

use serde_json::{Value, json};

use crate::support::tasks::{run, show};
use crate::support::terminal::Repository;

#[test]
fn newest_push_wins_once_the_older_one_is_cleaned_up() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let push = |commit: &str| {
        let options = "--tag review --group pr/7 --replace --rerun --cleanup review.cleanup";
        run(
            terminal,
            &format!("-o id tasks add Review {options} --key {commit} --payload {commit}"),
        )
    };

    let [old, new] = [push("old"), push("new")];
    assert_eq!(push("new"), new);
    assert_eq!(run(terminal, "-o id tasks find new"), new);
    assert_eq!(
        terminal.run(&["tasks", "find", "newer"]).exit,
        terminal.run(&["tasks", "show", "00000000"]).exit
    );

    // The new review waits, and a coding agent isn't given the cleanup.
    let cleanup = run(terminal, "-o id tasks --tag review.cleanup");
    assert_eq!(
        terminal.data(&["tasks", "show", &new])["task"]["behind"],
        json!([cleanup])
    );
    assert_eq!(terminal.agent("heron").run(&["tasks", "claim"]).exit, 6);

    run(
        terminal,
        "tasks work --tag review.cleanup --until-empty -- tee cleanup.json",
    );
    let given = std::fs::read_to_string(terminal.cwd().join("cleanup.json")).unwrap();
    let given: Value = serde_json::from_str(&given).unwrap();
    assert_eq!(json!([given["cleanup_of"], given["payload"]]), json!([old, "old"]));
    assert!(
        given["description"]
            .as_str()
            .unwrap()
            .ends_with(&format!("replaced by task {new}"))
    );

    run(terminal, "tasks work --until-empty -- true");
    assert_eq!(show(terminal, "new")["status"], "completed");
    assert_ne!(push("new"), new);
}
