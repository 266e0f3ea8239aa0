//! Tasks imported from GitHub issues.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Terminal};

/// What `gh issue list --state all --json number,title,body,labels,state,url` prints: one line, the newest issue first.
const ISSUE_LIST: &str = concat!(
    r#"[{"body":"Fails on \"1,000\" & <b>.\r\n\r\n- [ ] a test","labels":[{"id":"LA_kwDOA1b2c3M","name":"bug","#,
    r#""description":"Something isn't working","color":"d73a4a"},{"id":"LA_kwDOA1b2c4M","name":"⚠️ urgent","#,
    r#""description":"","color":"b60205"}],"number":42,"state":"OPEN","title":"Parse numbers","#,
    r#""url":"https://github.com/ann/shop/issues/42"},{"body":"","labels":[],"number":9,"state":"CLOSED","#,
    r#""title":"Old","url":"https://github.com/ann/shop/issues/9"},{"body":"","labels":[],"number":7,"#,
    r#""state":"OPEN","title":"Parse times","url":"https://github.com/ann/shop/issues/7"}]"#,
    "\n"
);

/// Applies `change` to the issue list, imports it, and returns the counts.
fn import(repository: &Repository, terminal: &Terminal, change: impl Fn(&mut Value)) -> Value {
    let mut issues: Value = serde_json::from_str(ISSUE_LIST).unwrap();
    change(&mut issues);
    std::fs::write(repository.root().join("issues.json"), issues.to_string()).unwrap();

    let mut response = terminal.data(&["tasks", "import", "issues.json"]);
    response.as_object_mut().unwrap().remove("items");
    response
}

fn counts(created: u32, updated: u32, closed: u32, duplicates: u32) -> Value {
    json!({"created": created, "updated": updated, "closed": closed, "duplicates": duplicates})
}

fn assert_each_issue_becomes_one_task(repository: &Repository, terminal: &Terminal) {
    std::fs::write(repository.root().join("issues.json"), ISSUE_LIST).unwrap();
    let output = terminal.run(&["tasks", "import", "issues.json"]);
    assert_eq!(
        (output.exit, output.stdout.as_str()),
        (0, "2 tasks created\n"),
        "{}",
        output.stderr
    );

    let first = terminal.data(&["tasks", "show", "#42"])["task"].clone();
    assert_eq!(
        (&first["issue"], &first["tags"]),
        (&json!(42), &json!(["bug", "⚠️ urgent"]))
    );
    assert_eq!(first["description"], "Fails on \"1,000\" & <b>.\n\n- [ ] a test");
    assert_eq!(import(repository, terminal, |_| {}), counts(0, 0, 0, 2));

    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    assert_eq!(
        ann.data(&["tasks", "claim"])["task"]["issue"],
        7,
        "the oldest issue comes first"
    );

    ann.data(&["tasks", "claim", "#42"]);
    let taken = ben.run(&["tasks", "claim", "#42"]);
    assert_eq!(taken.exit, 4);
    assert!(taken.stderr.contains("ann"), "{}", taken.stderr);

    let rename = |issues: &mut Value| {
        issues[0]["title"] = json!("Parse all numbers");
        issues[0]["body"] = json!("Also 1e3.");
    };
    assert_eq!(import(repository, terminal, rename), counts(0, 1, 0, 1));
    let task = terminal.data(&["tasks", "show", "#42"])["task"].clone();
    assert_eq!((&task["id"], &task["claimed_by"]), (&first["id"], &json!("ann")));
    assert_eq!(
        (&task["title"], &task["description"]),
        (&json!("Parse all numbers"), &json!("Also 1e3."))
    );
}

#[test]
fn each_issue_becomes_one_task_on_sqlite() {
    let repository = Repository::new();
    assert_each_issue_becomes_one_task(&repository, &repository.terminal());
}

#[test]
fn each_issue_becomes_one_task_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    assert_each_issue_becomes_one_task(&repository, &repository.on_redis(&server.url()));
}

#[test]
fn closing_an_issue_cancels_its_task_unless_it_is_claimed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    import(&repository, &terminal, |_| {});

    let status = |number: &str| terminal.data(&["tasks", "show", number])["task"]["status"].clone();
    let close_all = |issues: &mut Value| {
        for issue in issues.as_array_mut().unwrap() {
            issue["state"] = json!("CLOSED");
        }
    };

    ann.data(&["tasks", "claim", "#42"]);
    assert_eq!(import(&repository, &terminal, close_all), counts(0, 1, 1, 0));
    assert_eq!((status("#7"), status("#42")), (json!("cancelled"), json!("claimed")));

    let again = terminal.run(&["tasks", "import", "issues.json"]);
    assert!(
        again.stderr.contains("#42 is closed, but ann is working on it"),
        "{}",
        again.stderr
    );

    ann.data(&["tasks", "release", "#42"]);
    assert_eq!(import(&repository, &terminal, close_all), counts(0, 0, 1, 1));
    assert_eq!(
        import(&repository, &terminal, |_| {}),
        counts(0, 2, 0, 0),
        "both issues were reopened"
    );
    assert_eq!((status("#7"), status("#42")), (json!("pending"), json!("pending")));

    ann.data(&["tasks", "claim", "#42"]);
    ann.data(&["tasks", "done", "#42"]);
    terminal.data(&["tasks", "cancel", "#7"]);
    assert_eq!(import(&repository, &terminal, |_| {}), counts(0, 0, 0, 2));
    assert_eq!(
        status("#7"),
        "cancelled",
        "it was cancelled by a person, not by closing its issue"
    );

    import(&repository, &terminal, close_all);
    std::fs::write(repository.root().join("issues.json"), ISSUE_LIST).unwrap();
    let reopened = terminal.run(&["tasks", "import", "issues.json"]);
    assert!(
        reopened.stderr.contains("#42 was reopened, but its task"),
        "{}",
        reopened.stderr
    );
    assert_eq!(status("#42"), "completed");
}

#[test]
fn invalid_issues_are_reported_and_nothing_is_written() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    import(&repository, &terminal, |_| {});
    let assert_refused = |change: &dyn Fn(&mut Value), expected: &str| {
        let mut issues: Value = serde_json::from_str(ISSUE_LIST).unwrap();
        issues[2]["title"] = json!("Changed");
        change(&mut issues);
        std::fs::write(repository.root().join("issues.json"), issues.to_string()).unwrap();
        let output = terminal.run(&["tasks", "import", "issues.json"]);
        assert_eq!(output.exit, 2, "{}", output.stderr);
        assert!(output.stderr.contains(expected), "{}", output.stderr);
        assert_eq!(terminal.data(&["tasks", "show", "#7"])["task"]["title"], "Parse times");
    };

    let wrong_repository = "issue 42: url: this issue is in github.com/ben/shop, but task";
    assert_refused(
        &|issues| issues[0]["url"] = json!("https://github.com/ben/shop/issues/42"),
        wrong_repository,
    );
    assert_refused(
        &|issues| issues[0]["number"] = json!(7),
        "issue 7: number: another issue has the same number",
    );
    assert_refused(
        &|issues| issues[0]["state"] = json!("MERGED"),
        "issue 42: state: `MERGED` is neither OPEN nor CLOSED",
    );
    assert_refused(&|issues| issues[0]["title"] = json!(" "), "issue 42: invalid title");
    assert_refused(&|issues| issues[0]["number"] = json!("42"), "[0].number: invalid type");

    std::fs::write(repository.root().join("cut.json"), &ISSUE_LIST[..200]).unwrap();
    let output = terminal.run(&["tasks", "import", "cut.json"]);
    assert_eq!(output.exit, 2, "{}", output.stderr);

    for (reference, expected) in [
        ("#43", "no task was imported from issue #43"),
        ("#x", "an issue number, such as #42"),
    ] {
        let output = terminal.run(&["tasks", "claim", reference]);
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
}
