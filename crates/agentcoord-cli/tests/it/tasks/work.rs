//! `tasks work`: a command's input, how its exit code settles the task, and what a worker leaves behind.

use std::io::{BufRead, BufReader, Lines};
use std::process::ChildStdout;

use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use rustix::process::{Pid, Signal, test_kill_process};
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Terminal};

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_agentcoord");

/// Adds a task with a single attempt.
pub(crate) fn add(terminal: &Terminal, title: &str) -> String {
    terminal.data(&["tasks", "add", title, "--max-attempts", "1"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

pub(crate) fn show(terminal: &Terminal, id: &str) -> Value {
    terminal.data(&["tasks", "show", id])["task"].take()
}

/// Starts a worker that runs a shell script for each task.
pub(crate) fn work(terminal: &Terminal, flags: &[&str], script: &str) -> Running {
    terminal.start(&[&["tasks", "work"], flags, &["--", "sh", "-c", script]].concat())
}

pub(crate) fn lines(running: &mut Running) -> Lines<BufReader<ChildStdout>> {
    BufReader::new(running.child().stdout.take().unwrap()).lines()
}

/// Waits until a process has exited.
pub(crate) fn until_gone(pid: &str) {
    let pid = Pid::from_raw(pid.trim().parse().unwrap()).unwrap();
    wait::until(&format!("process {pid:?} to exit"), || test_kill_process(pid).is_err());
}

fn check_exit_codes_settle_tasks(terminal: &Terminal) {
    let ids: Vec<String> = ["good", "unlucky", "hopeless", "shot"]
        .iter()
        .map(|title| add(terminal, title))
        .collect();
    // The task's JSON contains random IDs, so a title made of hex digits could match by accident.
    let script = r#"case "$AGENTCOORD_TASK" in
        *good*) echo '{"n":1}';;
        *unlucky*) echo first >&2; echo "no luck" >&2; exit 3;;
        *hopeless*) exit 65;;
        *shot*) kill -9 $$;;
    esac"#;

    let output = work(terminal, &["--json", "--limit", "4", "--result"], script).finish();
    assert_eq!(output.exit, 8, "{}", output.stderr);
    let summary: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(
        summary["data"],
        json!({"completed": 1, "retried": 0, "failed": 3, "released": 0, "lost": 0})
    );

    let tasks: Vec<Value> = ids.iter().map(|id| show(terminal, id)).collect();
    assert_eq!(
        (&tasks[0]["status"], &tasks[0]["result"]),
        (&json!("completed"), &json!({"n": 1}))
    );
    assert_eq!(tasks[1]["error"], "exit code 3: no luck");
    assert_eq!(
        tasks[1]["status"], "dead",
        "the failure is retryable, but no attempts are left"
    );
    assert_eq!(
        (&tasks[2]["status"], &tasks[2]["error"]),
        (&json!("failed"), &json!("exit code 65"))
    );
    assert_eq!(tasks[3]["error"], "ended by signal 9");
    assert!(
        output.stderr.contains("no luck"),
        "a command's stderr is passed through"
    );
}

#[test]
fn exit_code_settles_the_task_on_sqlite() {
    check_exit_codes_settle_tasks(&Repository::new().terminal());
}

#[test]
fn exit_code_settles_the_task_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    check_exit_codes_settle_tasks(&repository.on_redis(&server.url()));
}

#[test]
fn worker_reports_each_failure_and_exits_with_8_after_a_permanent_one() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let add = |title: &str, attempts: &str| {
        let args = ["tasks", "add", title, "--max-attempts", attempts, "--backoff", "100ms"];
        terminal.data(&args)["task"]["id"].as_str().unwrap().to_owned()
    };

    let flaky = add("mends", "3");
    let script = r#"case "$AGENTCOORD_TASK" in *mends*) mkdir tried 2>/dev/null && exit 7;; *) exit 7;; esac; true"#;

    let output = work(&terminal, &["--until-empty"], script).finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert_eq!(
        output.stderr.replace(&format!("{flaky} mends: "), ""),
        "started\nexit code 7 (next attempt in about 0s)\nstarted\ndone\n1 done, 1 retried\n"
    );

    let bad = add("bad one", "2");
    let output = work(&terminal, &["--until-empty", "--quiet"], script).finish();
    assert_eq!(output.exit, 8, "{}", output.stderr);

    let expected =
        ["next attempt in about 0s", "won't be retried"].map(|fate| format!("{bad} bad one: exit code 7 ({fate})\n"));
    assert_eq!(output.stderr, expected.concat());
    assert_eq!(show(&terminal, &bad)["status"], "dead");
}

#[test]
fn command_gets_the_whole_task_on_stdin_and_a_size_limited_variable() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let payload = format!("\"{}\"", "x".repeat(1_000_000));
    std::fs::write(repository.root().join("payload.json"), &payload).unwrap();
    terminal.data(&["tasks", "add", "large", "--payload", "@payload.json"]);
    let small = add(&terminal, "small");
    let script = r#"cat > "stdin-$AGENTCOORD_TASK_ID"; printf %s "$AGENTCOORD_TASK" > "variable-$AGENTCOORD_TASK_ID"
        echo "$AGENTCOORD_FENCING_TOKEN""#;

    let output = work(&terminal, &["--until-empty"], script).finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert!(output.stderr.contains("2 done"), "{}", output.stderr);

    let read = |name: String| -> Value {
        serde_json::from_str(&std::fs::read_to_string(repository.root().join(name)).unwrap()).unwrap()
    };

    for task in terminal.data(&["tasks"])["items"].as_array().unwrap() {
        let id = task["id"].as_str().unwrap();
        let stdin = read(format!("stdin-{id}"));

        let variable = read(format!("variable-{id}"));
        assert_eq!(stdin["id"], *id);
        assert_eq!(variable["title"], task["title"]);
        assert!(
            output.stdout.contains(&stdin["token"].to_string()),
            "the fence is the claim's token"
        );

        if id == small {
            assert_eq!(stdin, variable);
        } else {
            assert_eq!(stdin["payload"].as_str().unwrap().len(), 1_000_000);
            assert_eq!(variable["payload"], Value::Null);
        }
    }
}

#[test]
fn command_runs_in_the_session_that_claimed_its_task() {
    let repository = Repository::new();

    for terminal in [repository.terminal(), repository.terminal().agent("ann")] {
        let id = add(&terminal, "talk about it");
        let script = format!("{BINARY} -q tasks progress $AGENTCOORD_TASK_ID -m halfway --percent 50 && exit 65");

        let output = work(&terminal, &["--until-empty"], &script).finish();
        assert_eq!(output.exit, 8, "{}", output.stderr);

        let task = show(&terminal, &id);
        assert_eq!(
            (&task["note"], &task["status"]),
            (&json!("halfway"), &json!("failed")),
            "{}",
            output.stderr
        );
    }

    assert_eq!(
        repository.terminal().data(&["agents"])["items"]
            .as_array()
            .unwrap()
            .len(),
        1,
        "only ann is left"
    );
}

#[test]
fn worker_command_can_update_its_task_under_a_lock() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let id = add(&ann, "half done");
    let script = format!("{BINARY} tasks progress $AGENTCOORD_TASK_ID -m halfway && exit 65");
    let args = [
        "locks",
        "run",
        "src/a.rs",
        "--",
        BINARY,
        "tasks",
        "work",
        "--until-empty",
        "--",
        "sh",
        "-c",
        &script,
    ];

    let output = ann.run(&args);
    assert_eq!(output.exit, 8, "{}", output.stderr);
    assert!(!output.stderr.contains("warning"), "{}", output.stderr);

    let task = show(&ann, &id);
    assert_eq!(
        (&task["note"], &task["status"]),
        (&json!("halfway"), &json!("failed")),
        "{}",
        output.stderr
    );
}

#[test]
fn capability_flag_is_refused_for_a_named_agent_without_registering_it() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let output = work(&ann, &["--capability", "gpu"], "true").finish();
    assert!(
        output.exit == 2 && output.stderr.contains("agents register --capability"),
        "{}",
        output.stderr
    );
    assert_eq!(ann.data(&["agents", "list", "--all"])["items"], json!([]));
}

#[test]
fn first_signal_finishes_running_tasks_and_stops_claiming() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let first = add(&terminal, "first");
    let second = add(&terminal, "second");
    let script = "echo begun; while [ ! -e go ]; do sleep 0.01; done";

    let mut worker = work(&terminal, &[], script);
    assert_eq!(lines(&mut worker).next().unwrap().unwrap(), "begun");

    worker.signal(Signal::TERM);
    // The worker is still running, so the task is still claimed.
    assert_eq!(show(&terminal, &first)["status"], "claimed");

    std::fs::write(repository.root().join("go"), "").unwrap();
    let output = worker.finish();
    assert_eq!(output.exit, 143, "{}", output.stderr);
    assert_eq!(show(&terminal, &first)["status"], "completed");
    assert_eq!(show(&terminal, &second)["status"], "pending");
}

#[test]
fn second_signal_is_forwarded_to_commands_and_releases_their_tasks() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let ids = [add(&terminal, "one"), add(&terminal, "two")];
    let script = "trap 'echo told; exit 1' INT TERM; echo begun; while :; do sleep 0.01; done";
    let mut worker = work(&terminal, &["--concurrency", "2"], script);
    let mut lines = lines(&mut worker);

    let mut next = || lines.next().unwrap().unwrap();
    assert_eq!((next(), next()), ("begun".to_owned(), "begun".to_owned()));

    // The system chooses the order of two signals that are sent at once.
    worker.signal(Signal::TERM);
    worker.signal(Signal::INT);
    assert_eq!((next(), next()), ("told".to_owned(), "told".to_owned()));

    let output = worker.finish();
    assert!([130, 143].contains(&output.exit), "{}: {}", output.exit, output.stderr);

    for id in ids {
        let task = show(&terminal, &id);
        assert_eq!((&task["status"], &task["attempt"]), (&json!("pending"), &json!(0)));
    }

    assert_eq!(terminal.data(&["agents"])["items"], json!([]));
}

#[test]
fn expired_claim_kills_the_command_and_its_children() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "hangs");
    let script = "sleep 600 & echo $!; echo $$; wait";
    let mut worker = work(&terminal, &["--ttl", "300ms", "--limit", "1"], script);

    // On a very busy machine, the lease can expire before the script has printed both.
    let pids: Vec<String> = lines(&mut worker).take(2).map(Result::unwrap).collect();
    let output = worker.finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert!(output.stderr.contains("1 lost"), "{}", output.stderr);

    pids.iter().for_each(|pid| until_gone(pid));
    assert_eq!(show(&terminal, &id)["crashes"], 1);
}

#[test]
fn killed_workers_task_is_retried_and_its_processes_are_killed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "survives");

    let mut doomed = work(&terminal, &[], "trap '' TERM; sleep 600 & echo $!; echo $$; wait");
    let pids: Vec<String> = lines(&mut doomed).take(2).map(Result::unwrap).collect();

    let other = work(&terminal, &["--limit", "1", "--result"], "echo rescued");
    doomed.signal(Signal::KILL);
    let output = other.finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);

    let task = show(&terminal, &id);
    assert_eq!(
        (&task["status"], &task["result"]),
        (&json!("completed"), &json!("rescued"))
    );
    assert_eq!((&task["attempt"], &task["crashes"]), (&json!(1), &json!(1)));
    pids.iter().for_each(|pid| until_gone(pid));
}

#[test]
fn command_that_cannot_start_uses_up_no_attempt() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "waits for better times");
    std::fs::write(repository.root().join("plain"), "no program").unwrap();

    for (program, code) in [("no-such-command", 127), ("./plain", 126)] {
        let output = terminal.run(&["tasks", "work", "--", program]);
        assert_eq!(output.exit, code, "{}", output.stderr);
        assert!(output.stderr.contains("could not start"), "{}", output.stderr);
    }

    let task = show(&terminal, &id);
    assert_eq!((&task["status"], &task["attempt"]), (&json!("pending"), &json!(0)));
}

#[test]
fn result_is_stored_as_it_was_printed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let cases = [
        ("--result", "echo '[1,2]'", "[1,2]"),
        ("--result", "echo plain words", r#""plain words""#),
        ("--result", "true", "null"),
        ("--result", "echo 3.10", "3.10"),
        ("--result", r"printf 'caf\351'", "\"caf\u{fffd}\""),
        ("--result-text", "echo ' 8214e07'", r#"" 8214e07""#),
    ];
    for (flag, script, result) in cases {
        let id = add(&terminal, script);
        assert_eq!(work(&terminal, &["--until-empty", flag], script).finish().exit, 0);
        let shown = terminal.run(&["--json", "tasks", "show", &id]).stdout;
        assert!(shown.contains(&format!("\"result\":{result},")), "{shown}");
    }
}

#[test]
fn long_result_is_stored_whole_or_fails_the_task() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let id = add(&terminal, "a lot");
    let script = r"head -c 2000000 /dev/zero | tr '\0' x";
    assert_eq!(work(&terminal, &["--until-empty", "--result"], script).finish().exit, 0);
    assert_eq!(show(&terminal, &id)["result"].as_str().unwrap().len(), 2_000_000);

    // The first is only too long once it has been escaped, and the second only with its whitespace.
    for script in [
        "head -c 1500000 /dev/zero",
        r"head -c 9000000 /dev/zero | tr '\0' ' '; echo end",
    ] {
        let id = add(&terminal, "too much");
        assert_ne!(work(&terminal, &["--until-empty", "--result"], script).finish().exit, 0);

        let task = show(&terminal, &id);
        assert_eq!((&task["status"], &task["attempt"]), (&json!("failed"), &json!(1)));
        assert!(task["error"].as_str().unwrap().contains("at most 8 MiB"), "{task}");
    }
}

#[test]
fn broken_command_does_not_fail_the_whole_queue() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for _ in 0..12 {
        terminal.data(&["tasks", "add", "Build"]);
    }

    let mut worker = work(&terminal, &["--until-empty"], "test -e fixed");
    worker.read_error_up_to("will pause before each task");
    std::fs::write(repository.root().join("fixed"), "").unwrap();

    let output = worker.finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert!(output.stderr.contains("12 done"), "{}", output.stderr);
}

#[test]
fn failures_in_a_few_groups_cause_no_pause() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for group in ["a", "b", "c", "d"].repeat(3) {
        terminal.data(&["tasks", "add", "Build", "--group", group, "--max-attempts", "1"]);
    }

    let output = work(&terminal, &["--until-empty"], "false").finish();
    assert!(output.stderr.contains("12 failed"), "{}", output.stderr);
    assert!(!output.stderr.contains("pause"), "{}", output.stderr);
}
