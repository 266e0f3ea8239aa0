//! Commits that complete a task.

use super::fixture::repository;

#[test]
fn commit_ends_the_task_and_answers_with_the_next_one() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    for title in ["One", "Two"] {
        terminal.data(&["tasks", "add", title]);
    }
    std::fs::write(repository.root().join("a.rs"), "changed\n").unwrap();
    ann.data(&["locks", "acquire", "a.rs", "b.rs"]);
    let refused = ann.run(&["commit", "-m", "x", "--done"]);
    refused.assert_exit(3, "no claimed task");
    assert_eq!(
        terminal.git(&["log", "--format=%s"]),
        "start\n",
        "nothing was committed"
    );
    let task = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();
    let said = ann.run(&["commit", "-m", "x", "--done", "--next"]);
    assert!(
        said.exit == 0 && said.stdout.contains("Two"),
        "{}{}",
        said.stdout,
        said.stderr
    );
    assert_eq!(terminal.data(&["tasks", "show", &task])["task"]["status"], "completed");
    assert_eq!(
        terminal.data(&["locks"])["items"],
        serde_json::json!([]),
        "also the file without a change is free"
    );
    std::fs::write(repository.root().join("a.rs"), "again\n").unwrap();
    ann.data(&["locks", "acquire", "a.rs", "b.rs"]);
    let said = ann.run(&["commit", "-m", "y"]);
    assert!(
        said.stdout.contains("still locked (unchanged): b.rs"),
        "{}",
        said.stdout
    );
}

#[test]
fn commit_that_ends_the_task_of_an_issue_can_close_it() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    std::fs::write(
        repository.root().join("issues.json"),
        r#"[{"number":42,"title":"Parse numbers"}]"#,
    )
    .unwrap();
    terminal.data(&["tasks", "import", "issues.json"]);
    terminal.data(&["tasks", "add", "Without an issue"]);
    for (task, expected) in [("#42", "Change a\n\nCloses #42"), ("", "Change a")] {
        let words = ["tasks", "claim", task];
        ann.data(if task.is_empty() { &words[..2] } else { &words });
        ann.data(&["locks", "acquire", "a.rs"]);
        std::fs::write(repository.root().join("a.rs"), expected).unwrap();
        ann.data(&["commit", "-m", "Change a", "--done", "--closes"]);
        assert_eq!(terminal.git(&["log", "-1", "--format=%B"]).trim_end(), expected);
    }
}
