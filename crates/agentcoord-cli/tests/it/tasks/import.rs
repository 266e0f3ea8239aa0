//! `tasks import`: large files, interruptions, and invalid lines.

use std::collections::BTreeSet;
use std::io::Write;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal};

const TASK_COUNT: usize = 20_000;

fn write_plan(repository: &Repository, count: usize) {
    let lines: String = (0..count)
        .map(|n| format!("{{\"title\":\"task {}\",\"priority\":{}}}\n", n % 7, 1 + n % 5))
        .collect();
    std::fs::write(repository.root().join("plan.jsonl"), lines).unwrap();
}

fn assert_killed_import_resumes_without_duplicates(repository: &Repository, terminal: &Terminal) {
    write_plan(repository, TASK_COUNT);

    let import = terminal.start(&["tasks", "import", "plan.jsonl"]);
    terminal.until(&["status"], |data| data["tasks"]["pending"].as_u64() >= Some(500));
    import.signal(Signal::KILL);
    drop(import);

    let before = terminal.data(&["status"])["tasks"]["pending"].as_u64().unwrap() as usize;
    assert!(before < TASK_COUNT, "it was killed too late to show anything");

    let again = terminal.data(&["tasks", "import", "plan.jsonl"]);
    assert_eq!(
        (&again["created"], &again["duplicates"]),
        (&json!(TASK_COUNT - before), &json!(before))
    );

    let ids: BTreeSet<&str> = again["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_str().unwrap())
        .collect();
    assert_eq!(ids.len(), TASK_COUNT);
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], TASK_COUNT);
}

#[test]
fn killed_import_resumes_without_duplicates_on_sqlite() {
    let repository = Repository::new();
    assert_killed_import_resumes_without_duplicates(&repository, &repository.terminal());
}

#[test]
fn killed_import_resumes_without_duplicates_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    assert_killed_import_resumes_without_duplicates(&repository, &terminal);
}

#[test]
fn tasks_with_equal_priority_keep_their_order_in_the_file() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let redis = repository.on_redis(&server.url());

    let lines: String = (0..1_000).map(|n| format!("{{\"title\":\"{n:04}\"}}\n")).collect();
    std::fs::write(repository.root().join("plan.jsonl"), lines).unwrap();
    redis.data(&["tasks", "import", "plan.jsonl"]);

    let page = redis.data(&["tasks", "--limit", "1000"]);
    let titles: Vec<&str> = page["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|task| task["title"].as_str().unwrap())
        .collect();
    assert!(
        titles.len() == 1_000 && titles.is_sorted(),
        "pipelined chunks stay in order"
    );
}

fn assert_dependencies_resolve_by_key(repository: &Repository, terminal: &Terminal) {
    // This takes several requests. The last line depends on the second line and on the one just before it.
    let chores: String = (0..250)
        .map(|n| format!("{{\"title\":\"chore {n}\",\"tags\":[\"chore\"]}}\n"))
        .collect();
    let first =
        "{\"title\":\"design\",\"key\":\"A-1\"}\n{\"title\":\"build\",\"key\":\"beef\",\"depends_on\":[\"A-1\"]}\n";
    let last = "{\"title\":\"check\",\"key\":\"C-3\"}\n{\"title\":\"release\",\"depends_on\":[\"C-3\",\"beef\"]}\n";
    let import = |lines: &str| {
        std::fs::write(repository.root().join("plan.jsonl"), lines).unwrap();
        terminal.data(&["tasks", "import", "plan.jsonl"])
    };

    // Simulate an interrupted import: some of the tasks already exist, and one is completed.
    assert_eq!(import(first)["created"], 2);
    let design = terminal.data(&["tasks", "claim"])["task"].take();
    assert_eq!(design["title"], "design", "the other one waits for it");

    terminal.data(&["tasks", "done", design["id"].as_str().unwrap()]);
    let whole = [first, &chores, last].concat();
    let imported = import(&whole);
    assert_eq!(
        (&imported["created"], &imported["duplicates"]),
        (&json!(252), &json!(2))
    );

    let ids: Vec<&str> = imported["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|id| id.as_str().unwrap())
        .collect();
    let status_and_dependencies = |id: &str| {
        let task = terminal.data(&["tasks", "show", id])["task"].take();
        let ids: BTreeSet<String> = task["depends_on"]
            .as_array()
            .unwrap()
            .iter()
            .map(|id| id.as_str().unwrap().to_owned())
            .collect();
        (task["status"].as_str().unwrap().to_owned(), ids)
    };

    assert_eq!(
        status_and_dependencies(ids[1]),
        ("pending".to_owned(), [ids[0].to_owned()].into())
    );
    assert_eq!(
        status_and_dependencies(ids[253]),
        ("blocked".to_owned(), [ids[1].to_owned(), ids[252].to_owned()].into())
    );

    let again = import(&whole);
    assert_eq!((&again["created"], &again["duplicates"]), (&json!(0), &json!(254)));
}

#[test]
fn dependencies_resolve_by_key_on_sqlite() {
    let repository = Repository::new();
    assert_dependencies_resolve_by_key(&repository, &repository.terminal().agent("ann"));
}

#[test]
fn dependencies_resolve_by_key_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    assert_dependencies_resolve_by_key(&repository, &terminal.agent("ann"));
}

#[test]
fn unknown_dependency_is_reported_and_nothing_is_written() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let lines = [
        r#"{"title":"a","depends_on":["later"]}"#,
        r#"{"title":"b","key":"later","depends_on":["later"]}"#,
        r#"{"title":"c","depends_on":["no such","later"]}"#,
        r#"{"title":"d","depends_on":["0123abcd"]}"#,
    ];
    std::fs::write(repository.root().join("plan.jsonl"), lines.join("\n")).unwrap();
    let output = terminal.run(&["tasks", "import", "plan.jsonl"]);
    assert_eq!(output.exit, 2);

    let errors: Vec<&str> = output.stderr.lines().skip(1).map(str::trim).collect();
    let forward_reference = "depends_on: `later` is the key of line 2, which must come earlier";
    let unknown_reference = |key| format!("depends_on: `{key}` is neither the key of an earlier line nor a task ID");
    let expected = [
        format!("line 1: {forward_reference}"),
        format!("line 2: {forward_reference}"),
        format!("line 3: {}", unknown_reference("no such")),
        format!("line 4: {}", unknown_reference("0123abcd")),
    ];
    assert_eq!(errors, expected);
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 0);
}

#[test]
fn bad_line_at_the_end_prevents_the_whole_import() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    write_plan(&repository, 2_000);
    let mut file = std::fs::OpenOptions::new()
        .append(true)
        .open(repository.root().join("plan.jsonl"))
        .unwrap();
    writeln!(file, "{{\"title\":\"\"}}").unwrap();

    let output = terminal.run(&["tasks", "import", "plan.jsonl"]);
    assert_eq!(output.exit, 2);
    assert!(output.stderr.contains("line 2001"), "{}", output.stderr);
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 0);
}

#[test]
fn bad_lines_are_listed_in_order_regardless_of_the_error() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let line = |n: usize| match n {
        3 | 7 => "{\"title\":\"x\",\"key\":\"same\"}\n".to_owned(),
        10.. => "{\"title\":1}\n".to_owned(),
        n => format!("{{\"title\":\"x\",\"key\":\"{n}\"}}\n"),
    };

    std::fs::write(
        repository.root().join("plan.jsonl"),
        (1..=40).map(line).collect::<String>(),
    )
    .unwrap();

    let output = terminal.run(&["--json", "tasks", "import", "plan.jsonl"]);
    let error: serde_json::Value = serde_json::from_str(&output.stderr).unwrap();
    let details = &error["error"]["details"];
    assert_eq!(details["bad"], 32);

    let listed: Vec<u64> = details["lines"]
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| entry["line"].as_u64().unwrap())
        .collect();
    assert_eq!(listed, [&[7][..], &(10..29).collect::<Vec<u64>>()].concat());
    assert_eq!(details["lines"][0]["why"], "key: already used on line 3");
}

#[test]
fn stdin_is_read_once_and_checked_before_anything_is_written() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    for (last, exit, created) in [("{\"title\":\"c\"}", 0, 3), ("{\"title\":}", 2, 3)] {
        let mut child = terminal
            .command(&["tasks", "import", "-"])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let text = format!("{{\"title\":\"a\"}}\n\n{{\"title\":\"b\"}}\n{last}");
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        assert_eq!(child.wait_with_output().unwrap().status.code(), Some(exit));
        assert_eq!(terminal.data(&["status"])["tasks"]["pending"], created);
    }
}

/// Repeating the import would give the task a different start time, which would make it a different task.
#[test]
fn relative_start_time_is_refused() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    std::fs::write(
        repository.root().join("plan.jsonl"),
        "{\"title\":\"x\",\"not_before\":\"2h\"}\n",
    )
    .unwrap();
    let output = terminal.run(&["tasks", "import", "plan.jsonl"]);
    assert_eq!(output.exit, 2);
    assert!(
        output.stderr.contains("not_before: expected a time such as"),
        "{}",
        output.stderr
    );
}

#[test]
fn key_conflict_is_detected_before_anything_is_written() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let line = |title: &str, key: &str| format!("{{\"title\":\"{title}\",\"key\":\"{key}\"}}\n");
    let import = |lines: &str| {
        std::fs::write(repository.root().join("plan.jsonl"), lines).unwrap();
        terminal.run(&["tasks", "import", "plan.jsonl"])
    };

    assert_eq!(import(&[line("first", "a"), line("second", "b")].concat()).exit, 0);

    let new_lines: String = (0..1_200).map(|n| line("new", &n.to_string())).collect();
    let output = import(
        &[
            line("other", "a"),
            new_lines.clone(),
            line("second", "b"),
            line("other still", "b"),
        ]
        .concat(),
    );
    assert_eq!(output.exit, 2);

    for (number, error) in [
        (1, "key: a different task with this key already exists"),
        (1203, "key: already used on line 1202"),
    ] {
        assert!(
            output.stderr.contains(&format!("line {number}: {error}")),
            "{}",
            output.stderr
        );
    }

    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 2);
    assert_eq!(
        import(&[new_lines, line("second", "b")].concat()).exit,
        0,
        "an identical task doesn't conflict"
    );
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 1_202);
}

#[test]
fn reordered_payload_repeats_its_task() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let write = |payload: &str, last_line: &str| {
        let pack = format!(r#"{{"title":"pack","key":"pack","payload":{payload}}}"#);
        let ship = format!(r#"{{"title":"ship","key":"ship","depends_on":["pack"],"payload":{payload}}}"#);
        std::fs::write(
            repository.root().join("plan.jsonl"),
            format!("{pack}\n{ship}\n{last_line}"),
        )
        .unwrap();
    };
    write(r#"{"tea":2,"mug":1}"#, "");
    terminal.data(&["tasks", "import", "plan.jsonl"]);

    write(r#"{"mug":1,"tea":2}"#, r#"{"title":"bill","depends_on":["ship"]}"#);
    for arguments in [
        &["tasks", "import", "plan.jsonl", "--dry-run"][..],
        &["tasks", "import", "plan.jsonl"],
    ] {
        let report = terminal.data(arguments);
        assert_eq!(
            (&report["created"], &report["duplicates"]),
            (&json!(1), &json!(2)),
            "{report}"
        );
    }

    write(r#"{"mug":1,"tea":3}"#, "");
    let output = terminal.run(&["tasks", "import", "plan.jsonl"]);
    assert!(
        output.stderr.contains("line 2: key: a different task"),
        "{}",
        output.stderr
    );
}

#[test]
fn invalid_value_is_reported_with_its_field_and_the_allowed_values() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let not_a_duration = "is neither a duration such as \"30m\" nor a number of seconds";
    let cases = [
        (
            r#"{"title":1}"#,
            "title: invalid type: integer `1`, expected a string".to_owned(),
        ),
        (r#"{"priority":2}"#, "missing field `title`".to_owned()),
        (
            r#"{"title":"x","priority":300}"#,
            "invalid priority `300`: expected 1 to 5".to_owned(),
        ),
        (
            r#"{"title":"x","priority":1.5}"#,
            "invalid priority `1.5`: expected 1 to 5".to_owned(),
        ),
        (
            r#"{"title":"x","max_attempts":-1}"#,
            "invalid max_attempts `-1`: expected 1 to 1000".to_owned(),
        ),
        (
            r#"{"title":"x","tags":["a",2]}"#,
            "tags[1]: invalid type: integer `2`, expected a string".to_owned(),
        ),
        (r#"{"title":"x","lease":-1}"#, format!("lease: `-1` {not_a_duration}")),
        (
            r#"{"title":"x","backoff":["1s"]}"#,
            format!("backoff: `[\"1s\"]` {not_a_duration}"),
        ),
        (
            r#"{"title":"x"} {"title":"y"}"#,
            "not valid JSON: more than one value".to_owned(),
        ),
    ];
    let lines: Vec<&str> = cases.iter().map(|(line, _)| *line).collect();
    std::fs::write(repository.root().join("plan.jsonl"), lines.join("\n")).unwrap();

    let output = terminal.run(&["--json", "tasks", "import", "plan.jsonl"]);
    let error: serde_json::Value = serde_json::from_str(&output.stderr).unwrap();
    let errors = error["error"]["details"]["lines"].as_array().unwrap();
    for ((line, expected), reported) in cases.iter().zip(errors) {
        assert_eq!(reported["why"], *expected, "{line}");
    }

    assert_eq!(errors.len(), cases.len());
}
