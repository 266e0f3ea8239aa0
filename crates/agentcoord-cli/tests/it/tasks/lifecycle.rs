//! A task's lifecycle on the command line: failures, retries, dependencies, cancellation and redrives.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal, Transcript};

fn task_id(terminal: &Terminal, args: &[&str]) -> String {
    terminal.data(args)["task"]["id"].as_str().unwrap().to_owned()
}

fn run_retry_scenario(repository: &Repository, terminal: &Terminal) -> Transcript {
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    let mut transcript = Transcript::new(repository);

    let first = task_id(
        &ann,
        &["tasks", "add", "Build", "--backoff", "0", "--max-attempts", "2"],
    );
    transcript.run("ann", &ann, &["tasks", "add", "Ship", "--depends-on", &first]);
    let second = ann.data(&["tasks", "--status", "blocked"])["items"][0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    transcript.run("ben", &ben, &["tasks", "claim", &second]);
    transcript.run("ben", &ben, &["tasks", "retry", &second]);

    ben.data(&["tasks", "claim"]);
    transcript.run("ben", &ben, &["tasks", "fail", &first, "-m", "no compiler"]);
    ben.data(&["tasks", "claim"]);
    transcript.run("ben", &ben, &["tasks", "fail", &first, "-m", "still no compiler"]);

    transcript.run("ann", &ann, &["tasks"]);
    transcript.run("ann", &ann, &["tasks", "show", &first]);
    transcript.run("ann", &ann, &["tasks", "show", &second]);
    transcript.run("ann", &ann, &["audit"]);

    transcript.run("ann", &ann, &["tasks", "retry", &first]);
    ben.data(&["tasks", "claim"]);
    transcript.run("ann", &ann, &["tasks", "cancel", &first, "-m", "not today"]);
    transcript.run("ann", &ann, &["tasks", "cancel", &first]);
    transcript.run("ben", &ben, &["tasks", "done", &first]);

    ann.data(&["tasks", "retry", &first]);
    ben.data(&["tasks", "claim"]);
    transcript.run("ben", &ben, &["tasks", "done", &first]);
    transcript.run("ben", &ben, &["tasks", "show", &second]);
    transcript.run("ben", &ben, &["tasks", "retry", &first]);
    transcript
}

#[test]
fn task_is_retried_and_redriven_on_sqlite() {
    let repository = Repository::new();
    run_retry_scenario(&repository, &repository.terminal()).check("second_chances");
}

#[test]
fn task_is_retried_and_redriven_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    run_retry_scenario(&repository, &terminal).check("second_chances");
}

#[test]
fn scheduled_task_cannot_be_claimed_before_its_start_time() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let task = ann.data(&["tasks", "add", "Soon", "--not-before", "300ms"]);
    assert_eq!(
        ann.data(&["tasks", "claim", "--wait", "30s"])["task"]["id"],
        task["task"]["id"]
    );

    let task = ann.data(&["tasks", "add", "In 2100", "--not-before", "2100-01-01T00:00:00Z"]);
    assert_eq!(task["task"]["status"], "scheduled");
    assert_eq!(task["task"]["not_before"], "2100-01-01T00:00:00.000Z");
    assert_eq!(
        ann.data(&["tasks", "add", "Now", "--not-before", "2000-01-01T00:00:00Z"])["task"]["status"],
        "pending"
    );
}

#[test]
fn failed_task_is_offered_to_a_waiting_claim_after_its_backoff() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let patient = task_id(&ann, &["tasks", "add", "Patient", "--backoff", "1h"]);
    ann.data(&["tasks", "claim"]);
    let failed = ann.data(&["tasks", "fail", &patient, "-m", "no luck"]);
    assert_eq!(failed["task"]["status"], "scheduled");
    assert!(failed["task"]["retry_at"].is_string());

    let id = task_id(&ann, &["tasks", "add", "Fragile", "--backoff", "100ms"]);
    ann.data(&["tasks", "claim"]);
    ann.data(&["tasks", "fail", &id, "-m", "no luck"]);
    assert_eq!(ann.data(&["tasks", "claim", "--wait", "30s"])["task"]["attempt"], 2);
}

#[test]
fn import_accepts_backoffs_start_times_and_dependencies() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let first = task_id(&terminal, &["tasks", "add", "First"]);
    let lines = [
        json!({"title": "after", "depends_on": [first]}),
        json!({"title": "later", "not_before": "2100-01-01T00:00:00Z"}),
        json!({"title": "patient", "backoff": "5m"}),
    ];
    let text = lines.map(|line| line.to_string()).join("\n");
    std::fs::write(repository.root().join("tasks.jsonl"), text).unwrap();
    assert_eq!(terminal.data(&["tasks", "import", "tasks.jsonl"])["created"], 3);

    let counts = terminal.data(&["status"])["tasks"].clone();
    assert_eq!(
        (&counts["blocked"], &counts["scheduled"], &counts["pending"]),
        (&json!(1), &json!(1), &json!(2))
    );

    std::fs::write(
        repository.root().join("bad.jsonl"),
        r#"{"title":"x","not_before":"soon"}"#,
    )
    .unwrap();
    let output = terminal.run(&["tasks", "import", "bad.jsonl"]);
    assert_eq!(output.exit, 2);
    assert!(output.stderr.contains("not_before"), "{}", output.stderr);

    let lines = [
        json!({"title": "fine"}),
        json!({"title": "x", "depends_on": ["0123abcd"]}),
    ]
    .map(|line| line.to_string());
    std::fs::write(repository.root().join("bad.jsonl"), lines.join("\n")).unwrap();
    let output = terminal.run(&["tasks", "import", "bad.jsonl"]);
    assert_eq!(output.exit, 2);
    assert!(
        output.stderr.contains("line 2: depends_on: `0123abcd` is neither"),
        "{}",
        output.stderr
    );
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 2, "nothing was written");
}

#[test]
fn payload_is_limited_to_one_mebibyte_and_result_to_eight() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    for (name, bytes) in [("fits", 1 << 20), ("large", (1 << 20) + 1), ("huge", (8 << 20) + 1)] {
        std::fs::write(repository.root().join(name), format!("\"{}\"", "x".repeat(bytes - 2))).unwrap();
    }

    let id = task_id(&ann, &["tasks", "add", "Large", "--payload", "@fits"]);
    let output = ann.run(&["tasks", "add", "Too large", "--payload", "@large"]);
    assert_eq!(output.exit, 2);
    assert!(output.stderr.contains("payload") && output.stderr.contains("1048576"));

    ann.data(&["tasks", "claim"]);
    let output = ann.run(&["tasks", "done", &id, "--result", "@huge"]);
    assert_eq!(output.exit, 2);
    assert!(output.stderr.contains("result") && output.stderr.contains("8388608"));

    let done = ann.data(&["tasks", "done", &id, "--result", "@large"]);
    assert_eq!(done["task"]["result"].as_str().unwrap().len(), (1 << 20) - 1);
}
