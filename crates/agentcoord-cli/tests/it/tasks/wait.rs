//! `tasks wait`, and the results of a task's dependencies.

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Terminal};

fn add_task(terminal: &Terminal, args: &[&str]) -> String {
    let added = terminal.data(&[&["tasks", "add"], args].concat());
    added["task"]["id"].as_str().unwrap().to_owned()
}

fn complete_task(agent: &Terminal, id: &str, result: &str) {
    agent.data(&["tasks", "claim", id]);
    agent.data(&["tasks", "done", id, "--result", result]);
}

#[test]
fn first_incomplete_task_determines_the_exit_code() {
    let repository = Repository::new();
    let person = repository.terminal();
    let ann = person.agent("ann");
    let [done, open, cancelled] = ["done", "open", "cancelled"].map(|title| add_task(&ann, &[title]));
    let failed = add_task(&ann, &["failed", "--max-attempts", "1"]);
    let blocked = add_task(&ann, &["blocked", "--depends-on", &cancelled]);
    complete_task(&ann, &done, r#"{"n": 1}"#);
    ann.data(&["tasks", "claim", &failed]);
    ann.data(&["tasks", "fail", &failed, "-m", "no luck"]);
    ann.data(&["tasks", "cancel", &cancelled]);

    let wait = |args: &[&str]| person.run(&[&["tasks", "wait"], args].concat());
    for (args, exit) in [
        (&[&*done, &done][..], 0),
        (&[&done, &cancelled, &failed], 11),
        (&[&failed, &cancelled], 8),
        (&[&blocked], 8),
        (&[&open, &failed, "--timeout", "10ms"], 6),
        (&[&open, "--any", "--timeout", "0"], 6),
        (&[&open, "0123456789"], 3),
        (&[&open, "#7"], 3),
        (&[&open, "no id"], 2),
        (&[], 2),
    ] {
        assert_eq!(wait(args).exit, exit, "{args:?}");
    }

    let first = wait(&[&open, &done, "--any", "-o", "id"]);
    assert_eq!((first.exit, first.stdout.trim()), (0, &*done));
    assert_eq!(
        wait(&[&done, &failed]).stdout,
        format!("{done}  done  done\n  {{\"n\":1}}\n{failed}  failed  failed\n  no luck\n")
    );
    let output: Value = serde_json::from_str(&wait(&[&done, &blocked, "--json"]).stdout).unwrap();
    assert_eq!(output["data"]["items"][0]["result"], json!({"n": 1}));
    assert_eq!(output["data"]["items"][1]["dependency"], json!(cancelled));
}

#[test]
fn wait_needs_no_agent_and_survives_a_failover() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let ann = terminal.agent("ann");
    let id = add_task(&ann, &["slow"]);

    let mut waits = ["ben", "cat"].map(|name| terminal.agent(name).start(&["tasks", "wait", &id]));
    for wait in &mut waits {
        wait.read_error_up_to("waiting for 1 task");
    }
    let [interrupted, remaining] = waits;
    interrupted.signal(Signal::INT);
    assert_eq!(interrupted.finish().exit, 130);
    assert_eq!(terminal.data(&["agents"])["items"].as_array().unwrap().len(), 1);

    server.kill9();
    complete_task(&ann, &id, "at last");
    let output = remaining.finish();
    assert_eq!(
        (output.exit, output.stdout),
        (0, format!("{id}  done  slow\n  at last\n"))
    );
}

#[test]
fn join_task_comes_with_the_results_of_its_dependencies() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let [short, long] = ["short", "long"].map(|title| add_task(&ann, &[title]));
    let join = add_task(
        &ann,
        &["join", "--depends-on", &long, "--depends-on", &short, "--payload", "7"],
    );
    let essay = "é".repeat(60_000);
    complete_task(&ann, &short, "[1]");
    complete_task(&ann, &long, &essay);

    let results_in = |task: &Value| {
        let outcomes = task["dependency_results"].as_array().unwrap();
        Value::from_iter(outcomes.iter().map(|outcome| outcome["result"].clone()))
    };
    let expected = json!([essay, [1]]);
    assert_eq!(results_in(&ann.data(&["tasks", "show", &join])["task"]), expected);

    let claimed = ann.run(&["tasks", "claim"]).stdout;
    assert!(claimed.contains(&format!("  {short}  done  short\n    [1]\n")));
    assert!(claimed.contains("[truncated to 19997 of 60000 characters"));
    ann.data(&["tasks", "release", &join]);

    let script = r#"cat > stdin.json; printf %s "$AGENTCOORD_TASK" > variable.json"#;
    assert_eq!(
        ann.run(&["tasks", "work", "--until-empty", "--", "sh", "-c", script])
            .exit,
        0
    );
    let read = |name| serde_json::from_slice::<Value>(&std::fs::read(repository.root().join(name)).unwrap()).unwrap();
    assert_eq!(results_in(&read("stdin.json")), expected);
    assert_eq!(read("variable.json")["payload"], 7);
}

/// Checks that a wait ends when the task's third worker is killed, although no other process is left to notice.
fn check_wait_notices_dead_workers(person: &Terminal) {
    let id = add_task(&person.agent("ann"), &["doomed"]);
    // The command exits once the worker has stopped reading its output.
    let script = "echo ready-to-die >&2; while echo >&2; do sleep 0.1; done";
    let start_worker = || {
        let mut worker = person.start(&["tasks", "work", "--", "sh", "-c", script]);
        worker.read_error_up_to("ready-to-die");
        worker
    };
    let kill = |mut worker: Running| {
        worker.signal(Signal::KILL);
        worker.wait();
    };

    for _ in 0..2 {
        kill(start_worker());
        let polled = person.run(&["tasks", "wait", &id, "--timeout", "0"]);
        assert!(polled.stdout.contains("(pending)"), "{}", polled.stdout);
    }

    let worker = start_worker();
    let mut wait = person.start(&["tasks", "wait", &id, "--timeout", "20s"]);
    wait.read_error_up_to("waiting for 1 task");
    kill(worker);
    assert_eq!(wait.finish().exit, 8);
}

#[test]
fn wait_notices_dead_workers_on_sqlite() {
    check_wait_notices_dead_workers(&Repository::new().terminal());
}

#[test]
fn wait_notices_dead_workers_on_redis() {
    let server = RedisServer::start();
    check_wait_notices_dead_workers(&Repository::new().on_redis(&server.url()));
}
