//! `tasks retry` with several tasks.

use serde_json::{Value, json};

use crate::support::terminal::{Repository, Terminal};

fn add_dead_task(agent: &Terminal, tag: &str) -> String {
    let added = agent.data(&["tasks", "add", tag, "--tag", tag, "--max-attempts", "1"]);
    let id = added["task"]["id"].as_str().unwrap();
    agent.data(&["tasks", "claim", id]);
    agent.data(&["tasks", "fail", id, "-m", "outage"]);
    id.to_owned()
}

fn retry(agent: &Terminal, args: &[&str]) -> (i32, Vec<String>) {
    let output = agent.run(&[&["-o", "id", "tasks", "retry"], args].concat());
    (output.exit, output.stdout.lines().map(str::to_owned).collect())
}

#[test]
fn dead_tasks_are_retried_by_id_or_by_tag() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let [a, b, c, d] = ["a", "b", "c", "d"].map(|tag| add_dead_task(&ann, tag));

    assert_eq!(retry(&ann, &[&b, &a, &b]), (0, vec![b, a]));
    assert_eq!(retry(&ann, &["--dead", "--tag", "d", "--tag", "a"]), (0, vec![d]));
    assert_eq!(retry(&ann, &["--dead"]), (0, vec![c.clone()]));
    assert_eq!(ann.run(&["tasks", "retry", "--dead"]).stdout, "no dead tasks\n");

    for misuse in [&[][..], &["--error", ""], &[&c, "--dead"], &[&c, "--tag", "a"]] {
        assert_eq!(retry(&ann, misuse).0, 2, "{misuse:?}");
    }
}

#[test]
fn one_bad_id_fails_the_command() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let [a, b] = ["a", "b"].map(|tag| add_dead_task(&ann, tag));

    assert_eq!(retry(&ann, &[&a, "0123456789"]).0, 3);
    assert_eq!(ann.run(&["tasks", "retry", &a]).stdout, format!("{a}  ready  a\n"));

    let output = ann.run(&["--json", "tasks", "retry", &a, &b]);
    let details = &serde_json::from_str::<Value>(&output.stderr).unwrap()["error"]["details"];
    assert_eq!(output.exit, 5);
    assert_eq!((&details["id"], &details["retried"]), (&json!(a), &json!([b])));
    assert_eq!(ann.data(&["tasks", "show", &b])["task"]["status"], "pending");
}
