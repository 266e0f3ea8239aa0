//! The task queue from the command line: a task's lifecycle, races and imports.

use std::io::Write;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Terminal, Transcript};

fn run_task_lifecycle(repository: &Repository, terminal: &Terminal) -> Transcript {
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    let mut transcript = Transcript::new(repository);

    transcript.run("ann", &ann, &["tasks"]);
    transcript.run("ann", &ann, &["tasks", "claim"]);

    transcript.run(
        "ann",
        &ann,
        &[
            "tasks",
            "add",
            "Rotate keys",
            "--tag",
            "backend",
            "--priority",
            "5",
            "--backoff",
            "0",
        ],
    );
    let first = ann.data(&["tasks"])["items"][0]["id"].as_str().unwrap().to_owned();
    let payload = r#"{"file":"src/a.rs"}"#;
    transcript.run(
        "ann",
        &ann,
        &["tasks", "add", "Tidy up", "--payload", payload, "--requires", "rust"],
    );

    transcript.run("ben", &ben, &["tasks", "claim", "--tag", "frontend"]);
    transcript.run(
        "ben",
        &ben,
        &["tasks", "claim", "--tag", "backend", "--tag", "frontend"],
    );
    transcript.run("ann", &ann, &["tasks", "claim", &first]);
    transcript.run("ann", &ann, &["tasks", "done", &first]);
    transcript.run("ann", &ann, &["tasks", "done", &first, "--json"]);

    transcript.run("ben", &ben, &["tasks", "start", &first]);
    transcript.run(
        "ben",
        &ben,
        &["tasks", "progress", &first, "-m", "halfway", "--percent", "50"],
    );
    transcript.run("ben", &ben, &["tasks", "extend", &first, "3h"]);
    transcript.run("ann", &ann, &["tasks", "--agent", "ben"]);

    transcript.run("ben", &ben, &["tasks", "release", &first]);
    transcript.run("ben", &ben, &["tasks", "claim"]);
    transcript.run("ben", &ben, &["tasks", "fail", &first, "-m", "no access"]);
    transcript.run("ben", &ben, &["tasks", "claim", &first, "--ttl", "10m"]);
    transcript.run("ben", &ben, &["tasks", "done", &first, "--result", r#"{"keys":3}"#]);
    transcript.run("ben", &ben, &["tasks", "done", &first]);

    transcript.run("ann", &ann, &["tasks", "show", &first]);
    transcript.run("ben", &ben, &["tasks", "list", "--status", "pending", "--text", "TIDY"]);
    transcript.run("ben", &ben, &["tasks", "list", "--status", "completed", "-o", "id"]);
    transcript
}

#[test]
fn task_lifecycle_on_sqlite() {
    let repository = Repository::new();
    run_task_lifecycle(&repository, &repository.terminal()).check("life_of_a_task");
}

#[test]
fn task_lifecycle_has_the_same_output_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    run_task_lifecycle(&repository, &terminal).check("life_of_a_task");
}

#[test]
fn only_one_of_many_racing_processes_claims_a_task() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = terminal.data(&["tasks", "add", "One for all"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();

    let names: Vec<String> = (0..6).map(|n| format!("racer-{n}")).collect();
    let racers: Vec<_> = names
        .iter()
        .map(|name| terminal.agent(name).start(&["tasks", "claim", &id]))
        .collect();

    let mut exits: Vec<i32> = racers.into_iter().map(|racer| racer.finish().exit).collect();
    exits.sort_unstable();
    assert_eq!(exits, [0, 4, 4, 4, 4, 4]);
    assert_eq!(terminal.data(&["tasks", "show", &id])["task"]["attempt"], 1);
}

#[test]
fn agents_get_tasks_whose_files_are_free() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    std::fs::create_dir_all(repository.root().join("src")).unwrap();
    std::fs::write(repository.root().join("src/time.rs"), "").unwrap();

    let plan = [
        json!({"title": "parse times", "touches": ["src/time.rs"]}),
        json!({"title": "print times", "touches": ["src/t*.rs"]}),
        json!({"title": "change locked files", "touches": ["docs/"]}),
        json!({"title": "parse numbers", "touches": ["./src/../src/number.rs"]}),
    ];
    let lines: Vec<String> = plan.iter().map(ToString::to_string).collect();
    std::fs::write(repository.root().join("plan.jsonl"), lines.join("\n")).unwrap();
    terminal.data(&["tasks", "import", "plan.jsonl"]);
    terminal.agent("eve").data(&["locks", "acquire", "docs/guide.md"]);

    let claim_as = |name: &str| terminal.agent(name).data(&["tasks", "claim"])["task"].clone();
    assert_eq!(claim_as("ann")["title"], "parse times");

    let second = claim_as("ben");
    assert_eq!(
        (&second["title"], &second["touches"]),
        (&json!("parse numbers"), &json!(["src/number.rs"]))
    );
    assert_eq!(
        claim_as("eve")["title"],
        "change locked files",
        "an agent's own lock doesn't count as a conflict"
    );
    assert_eq!(
        claim_as("cat")["title"],
        "print times",
        "an overlapping task is handed out if there's nothing else"
    );

    let outside = terminal.run(&["tasks", "add", "Elsewhere", "--touches", "../other/file"]);
    assert_eq!(outside.exit, 2, "{}", outside.stderr);
}

#[test]
fn waiting_claim_gets_a_task_that_is_added_later() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");

    let waiting = ann.start(&["--json", "tasks", "claim", "--tag", "backend", "--wait", "30s"]);
    terminal.until(&["agents"], |data| data["items"][0]["waiting_for"] == "a task");

    terminal.data(&["tasks", "add", "Not this one", "--tag", "frontend"]);
    terminal.data(&["tasks", "add", "This one", "--tag", "backend"]);

    let output = waiting.finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);
    let response: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(response["data"]["task"]["title"], "This one");
    assert!(
        response["data"]["task"]["deadline"].is_string(),
        "a claim from the command line has a deadline"
    );
}

#[test]
fn claim_that_times_out_leaves_the_wait_queue() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let output = ann.run(&["--json", "tasks", "claim", "--wait", "50ms"]);
    assert_eq!(output.exit, 6, "{}", output.stderr);

    let response: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(
        (&response["ok"], &response["data"]["task"]),
        (&json!(true), &json!(null))
    );

    let id = ann.data(&["tasks", "add", "Too late"])["task"]["id"].clone();
    assert_eq!(
        ann.data(&["tasks", "show", id.as_str().unwrap()])["task"]["status"],
        "pending"
    );
}

#[test]
fn token_from_an_earlier_claim_is_stale() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    ann.data(&["tasks", "add", "Twice"]);
    let claim = ann.data(&["tasks", "claim"]);
    let id = claim["task"]["id"].as_str().unwrap().to_owned();
    let token = claim["task"]["token"].to_string();
    ann.data(&["tasks", "release", &id]);
    ann.data(&["tasks", "claim", &id]);

    let output = ann.run(&["tasks", "done", &id, "--token", &token]);
    assert_eq!(output.exit, 9, "{}", output.stderr);
    assert_eq!(ann.data(&["tasks", "show", &id])["task"]["status"], "claimed");
}

#[test]
fn reused_key_returns_the_same_task_or_is_refused_if_it_differs() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let first = terminal.data(&["tasks", "add", "Nightly", "--key", "nightly-1"]);
    let second = terminal.data(&["tasks", "add", "Nightly", "--key", "nightly-1"]);
    assert_eq!(first["task"]["id"], second["task"]["id"]);

    let other = terminal.run(&["tasks", "add", "Weekly", "--key", "nightly-1"]);
    assert_eq!(other.exit, 5, "{}", other.stderr);

    let add_order = |payload| terminal.data(&["tasks", "add", "Order", "--key", "order-7", "--payload", payload]);
    let first = add_order(r#"{"tea": 2, "mug": 1}"#);
    let reordered = add_order(r#"{"mug": 1, "tea": 2}"#);
    assert_eq!(first["task"]["id"], reordered["task"]["id"]);
}

#[test]
fn long_values_can_come_from_stdin_and_files() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    std::fs::write(repository.root().join("payload.json"), r#"{"n":[1,2]}"#).unwrap();
    let args = [
        "--json",
        "tasks",
        "add",
        "Long",
        "--description",
        "-",
        "--payload",
        "@payload.json",
    ];

    let mut child = terminal.command(&args).stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"two\nlines").unwrap();

    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let response: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(response["data"]["task"]["description"], "two\nlines");
    assert_eq!(response["data"]["task"]["payload"], json!({"n": [1, 2]}));
}

#[test]
fn import_reports_bad_lines_and_writes_nothing() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut lines = vec![
        r#"{"title":"good"}"#.to_owned(),
        String::new(),
        r#"{"title":""}"#.to_owned(),
        r#"{"titel":"slip"}"#.to_owned(),
        "no json".to_owned(),
        r#"{"title": x}"#.to_owned(),
        r#"{"title":"x","priority":6}"#.to_owned(),
        r#"{"title":"x","lease":"-5m"}"#.to_owned(),
        r#"{"title":"x","key":"same"}"#.to_owned(),
        r#"{"title":"x","key":"same"}"#.to_owned(),
        r#"["title"]"#.to_owned(),
    ];

    lines.extend((0..20).map(|n| format!(r#"{{"title":"x","tags":["{}"]}}"#, "t".repeat(200 + n))));
    std::fs::write(repository.root().join("tasks.jsonl"), lines.join("\n")).unwrap();
    let mut transcript = Transcript::new(&repository);

    let output = transcript.run("ann", &terminal, &["tasks", "import", "tasks.jsonl"]);
    assert_eq!(output.exit, 2);

    let output = terminal.run(&["--json", "tasks", "import", "tasks.jsonl"]);
    let error: Value = serde_json::from_str(&output.stderr).unwrap();
    assert_eq!(error["error"]["details"]["bad"], 28);
    assert_eq!(error["error"]["details"]["lines"].as_array().unwrap().len(), 20);

    transcript.run("ann", &terminal, &["tasks", "import", "nowhere.jsonl"]);
    transcript.check("import_of_bad_lines");
    assert_eq!(terminal.data(&["tasks"])["items"], json!([]));
}

#[test]
fn import_resumes_without_creating_duplicates() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let lines: Vec<String> = (0..250)
        .map(|n| format!(r#"{{"title":"task {}","tags":["t"]}}"#, n % 7))
        .collect();
    let file = repository.root().join("tasks.jsonl");

    // As if the first import had been interrupted after a chunk.
    std::fs::write(&file, lines[..100].join("\n")).unwrap();
    assert_eq!(terminal.data(&["tasks", "import", "tasks.jsonl"])["created"], 100);

    std::fs::write(&file, lines.join("\n")).unwrap();
    let second = terminal.data(&["tasks", "import", "tasks.jsonl"]);
    assert_eq!((&second["created"], &second["duplicates"]), (&json!(150), &json!(100)));

    let third = terminal.data(&["tasks", "import", "tasks.jsonl"]);
    assert_eq!((&third["created"], &third["duplicates"]), (&json!(0), &json!(250)));
    assert_eq!(second["items"], third["items"]);
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 250);
}

#[test]
fn pagination_leaves_no_gaps() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let lines: Vec<String> = (0..25).map(|n| format!(r#"{{"title":"task {n:02}"}}"#)).collect();
    std::fs::write(repository.root().join("tasks.jsonl"), lines.join("\n")).unwrap();
    terminal.data(&["tasks", "import", "tasks.jsonl"]);
    let mut titles: Vec<String> = Vec::new();
    let mut cursor: Option<String> = None;

    loop {
        let mut args = vec!["tasks", "--limit", "10"];
        args.extend(cursor.as_deref().into_iter().flat_map(|cursor| ["--cursor", cursor]));

        let page = terminal.data(&args);
        assert_eq!(page["total"], 25, "each page includes the total");
        assert!(
            page["cursor"].as_str().is_none_or(|cursor| cursor.len() < 40),
            "{}",
            page["cursor"]
        );

        titles.extend(
            page["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|task| task["title"].as_str().unwrap().to_owned()),
        );
        cursor = page["cursor"].as_str().map(str::to_owned);
        if cursor.is_none() {
            break;
        }
    }

    let expected: Vec<String> = (0..25).map(|n| format!("task {n:02}")).collect();
    assert_eq!(titles, expected);

    for (filter, total) in [
        (["--text", "task 1"], 10),
        (["--status", "pending"], 25),
        (["--tag", "none"], 0),
    ] {
        assert_eq!(
            terminal.data(&[&["tasks", "--limit", "1"][..], &filter].concat())["total"],
            total,
            "{filter:?}"
        );
    }

    let stdout = terminal.run(&["tasks", "--limit", "1"]).stdout;
    assert!(stdout.contains("1 of 25   next page: --cursor "), "{stdout}");
}

#[test]
fn task_is_found_by_a_unique_prefix_of_its_id() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    // With 17 IDs and 16 hex digits, at least two IDs start with the same digit.
    let ids: Vec<String> = (0..17)
        .map(|n| {
            ann.data(&["tasks", "add", &format!("task {n}")])["task"]["id"]
                .as_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    let unique_prefix = |id: &str| {
        let is_unique = |end: &usize| ids.iter().filter(|other| other.starts_with(&id[..*end])).count() == 1;
        id[..(1..=8).find(is_unique).unwrap()].to_owned()
    };

    assert_eq!(
        ann.data(&["tasks", "claim", &unique_prefix(&ids[3])])["task"]["id"],
        ids[3]
    );
    assert_eq!(
        ann.data(&["tasks", "done", &unique_prefix(&ids[3])])["task"]["id"],
        ids[3]
    );
    assert_eq!(
        ann.data(&["tasks", "show", &unique_prefix(&ids[3])])["task"]["status"],
        "completed"
    );

    let ambiguous = ids
        .iter()
        .find(|id| ids.iter().filter(|other| other[..1] == id[..1]).count() > 1)
        .unwrap();
    let output = ann.run(&["tasks", "show", &ambiguous[..1]]);
    assert!(
        output.exit == 2 && output.stderr.contains("is ambiguous"),
        "{}",
        output.stderr
    );
}

#[test]
fn everyday_words_are_accepted_for_priority_status_and_result() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let task = ann.data(&["tasks", "add", "Tidy up", "--tag", "docs", "--priority", "high"])["task"].take();
    assert_eq!(task["priority"], 5);

    let output = ann.run(&["tasks", "claim", "docs"]);
    assert!(
        output.exit == 2 && output.stderr.contains("agentcoord tasks claim --tag docs"),
        "{}",
        output.stderr
    );

    ann.data(&["tasks", "claim", "--tag", "docs"]);
    let id = task["id"].as_str().unwrap();
    ann.data(&["tasks", "done", id, "--result", "Fixed, see notes"]);
    assert_eq!(ann.data(&["tasks", "show", id])["task"]["result"], "Fixed, see notes");
    assert_eq!(ann.data(&["tasks", "--status", "done"])["items"][0]["id"], id);
}

#[test]
fn bad_task_input_is_refused_and_nothing_is_written() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let mut transcript = Transcript::new(&repository);

    let calls: [&[&str]; 21] = [
        &["tasks", "add", ""],
        &["tasks", "add", "x", "--priority", "0"],
        &["tasks", "add", "x", "--priority", "6"],
        &["tasks", "add", "x", "--priority", "-1"],
        &["tasks", "add", "x", "--tag", ""],
        &["tasks", "add", "x", "--ttl", "-5"],
        &["tasks", "add", "x", "--ttl", "0"],
        &["tasks", "add", "x", "--max-attempts", "0"],
        &["tasks", "add", "x", "--backoff", "-1s"],
        &["tasks", "add", "x", "--not-before", "some day"],
        &["tasks", "add", "x", "--depends-on", "zz"],
        &["tasks", "add", "x", "--depends-on", "0123abcd"],
        &["tasks", "add", "x", "--payload", "{no json"],
        &["tasks", "add", "x", "--payload", "@nowhere"],
        &["tasks", "claim", "--wait", "-1"],
        &["tasks", "claim", "zz"],
        &["tasks", "list", "--status", "doing"],
        &["tasks", "list", "--limit", "0"],
        &["tasks", "list", "--cursor", "zz"],
        &["tasks", "show", "0123abcd"],
        &["tasks", "done", "0123abcd", "--result", "{"],
    ];
    for call in calls {
        let output = transcript.run("ann", &ann, call);
        assert!(
            output.exit == 2 || output.exit == 3,
            "{call:?} exits with {}",
            output.exit
        );
        assert_eq!(output.stdout, "", "{call:?}");
    }

    let huge = "x".repeat(2_000);
    assert_eq!(ann.run(&["tasks", "add", &huge]).exit, 2);
    assert_eq!(ann.data(&["tasks"])["items"], json!([]));
    transcript.check("bad_task_input");
}

#[test]
fn edit_preserves_a_concurrent_change() {
    let repository = Repository::new();
    let person = repository.terminal();
    let id = person.data(&["tasks", "add", "Old", "--tag", "db"])["task"]["id"].take();
    let id = id.as_str().unwrap();

    // This is more than a pipe holds, so once it's written, the command has read the task and is reading its input.
    let description = "x".repeat(200_000);
    let mut command = person.command(&["tasks", "edit", id, "--description", "-"]);
    let mut slow = Running(command.stdin(Stdio::piped()).spawn().unwrap());
    let mut input = slow.child().stdin.take().unwrap();
    input.write_all(description.as_bytes()).unwrap();

    person.data(&["tasks", "edit", id, "--title", "New"]);
    person.data(&["tasks", "edit", id, "--priority", "5"]);
    drop(input);
    assert_eq!(slow.finish().exit, 0);

    let task = person.data(&["tasks", "show", id])["task"].take();
    assert_eq!(
        (task["title"].as_str(), task["priority"].as_u64()),
        (Some("New"), Some(5))
    );
    assert_eq!(task["tags"][0], "db");
    assert_eq!(task["description"], description);
}

#[test]
fn log_names_the_task_that_was_changed_and_not_its_dependents() {
    let repository = Repository::new();
    let person = repository.terminal();

    // On SQLite, an event's records are in the order of their random ids, so one dependent might come second by luck.
    let id = person.data(&["tasks", "add", "Schema"])["task"]["id"].take();
    let id = id.as_str().unwrap();
    for _ in 0..12 {
        person.data(&["tasks", "add", "Dependent", "--depends-on", id]);
    }
    for verb in ["cancel", "retry", "done"] {
        person.data(&["tasks", verb, id]);
    }

    let log = person.run(&["log"]).stdout;
    for verb in ["cancelled", "retried", "completed"] {
        assert!(log.contains(&format!("{verb} {id} Schema")), "{log}");
    }
}

#[test]
fn table_lists_active_tasks_first_on_pages_of_any_size() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for title in ["job-a", "job-b", "job-c", "job-d"] {
        ann.data(&["tasks", "add", title]);
    }
    ann.data(&["tasks", "claim"]);
    repository.terminal().agent("ben").data(&["tasks", "claim"]);

    for limit in ["1", "2", "3", "50"] {
        let mut titles = Vec::new();
        let mut page = ann.run(&["tasks", "--limit", limit]).stdout;
        loop {
            titles.extend(
                page.split_whitespace()
                    .filter(|word| word.starts_with("job-"))
                    .map(str::to_owned),
            );
            let Some((_, cursor)) = page.split_once("--cursor") else {
                break;
            };
            page = ann.run(&["tasks", "--limit", limit, "--cursor", cursor.trim()]).stdout;
        }

        assert_eq!(titles, ["job-a", "job-b", "job-c", "job-d"], "pages of {limit}");
    }
    assert_eq!(
        ann.data(&["tasks"])["items"][0]["title"],
        "job-c",
        "JSON has the backend's order"
    );
}
