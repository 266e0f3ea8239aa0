//! `tasks work`: how it stops its commands, and what it does with their output.

use std::io::Read;

use agentcoord_testkit::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::support::terminal::{Repository, Running};
use crate::tasks::work::{BINARY, add, lines, show, until_gone, work};

/// A script that prints a line when it's ready, and another when it gets SIGTERM.
const CLEANUP_SCRIPT: &str = "trap 'echo cleaned up; exit 1' TERM; echo $$; while :; do sleep 0.01; done";

#[test]
fn command_that_settles_its_own_task_runs_to_completion_and_is_counted() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for title in ["done", "fail -m broken", "release", "release --delay 1h"] {
        add(&terminal, title);
    }
    // The worker checks on a claim when its lease would have expired.
    let script = format!(
        r#"verb=$(echo "$AGENTCOORD_TASK" | sed 's/.*"title":"\([^"]*\)".*/\1/')
        touch "$AGENTCOORD_TASK_ID.on"; until [ "$(ls *.on | wc -l)" -eq 4 ]; do sleep 0.01; done
        {BINARY} -q tasks $verb $AGENTCOORD_TASK_ID > /dev/null; sleep 3; echo finished; exit 3"#
    );

    let output = work(
        &terminal,
        &["--concurrency", "4", "--limit", "4", "--ttl", "3s"],
        &script,
    )
    .finish();

    assert_eq!(output.stdout, "finished\n".repeat(4), "{}", output.stderr);
    assert!(output.stderr.contains("broken (won't be retried)"), "{}", output.stderr);
    let summary = "1 done, 1 failed, 2 returned to the queue\n";
    assert!(output.stderr.ends_with(summary), "{}", output.stderr);
    assert_eq!(output.exit, 8);
}

#[test]
fn command_can_clean_up_when_its_task_is_cancelled_or_its_session_ends() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    for is_cancelled in [true, false] {
        let id = add(&terminal, "interrupted");
        let mut worker = work(&terminal, &["--limit", "1"], CLEANUP_SCRIPT);
        let mut lines = lines(&mut worker);
        lines.next().unwrap().unwrap();

        if is_cancelled {
            terminal.data(&["tasks", "cancel", &id]);
        } else {
            let agents = terminal.data(&["agents"]);
            terminal.data(&[
                "agents",
                "evict",
                agents["items"][0]["name"].as_str().unwrap(),
                "-m",
                "go",
            ]);
        }

        assert_eq!(lines.next().unwrap().unwrap(), "cleaned up");
        assert_eq!(worker.finish().exit, if is_cancelled { 0 } else { 9 });
    }
}

#[test]
fn background_process_of_a_command_can_clean_up() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "starts a server");
    let script = "(trap 'sleep 0.1; echo cleaned up; exit' TERM; touch on; while :; do sleep 0.01; done) &
        until [ -e on ]; do sleep 0.01; done";

    let output = work(&terminal, &["--until-empty"], script).finish();

    assert_eq!((output.exit, output.stdout.as_str()), (0, "cleaned up\n"));
}

#[test]
fn third_signal_kills_a_command_that_ignores_the_second() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "stubborn");
    let mut worker = work(&terminal, &[], "trap '' TERM; echo $$; exec sleep 600");
    let command = lines(&mut worker).next().unwrap().unwrap();

    for waiting in ["waiting for 1 command to finish", "waiting for 1 command to exit"] {
        worker.signal(Signal::TERM);
        worker.read_error_up_to(waiting);
    }
    worker.signal(Signal::TERM);

    assert_eq!(worker.finish().exit, 143);
    until_gone(&command);
    let task = show(&terminal, &id);
    assert_eq!((&task["status"], &task["attempt"]), (&json!("pending"), &json!(0)));
}

#[test]
fn signal_that_reaches_the_command_before_the_worker_uses_up_no_attempt() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "restarted");
    let mut worker = work(&terminal, &[], "echo $$; exec sleep 600");
    let command = lines(&mut worker).next().unwrap().unwrap();

    kill_process(Pid::from_raw(command.parse().unwrap()).unwrap(), Signal::TERM).unwrap();
    until_gone(&command);
    worker.signal(Signal::TERM);

    assert_eq!(worker.finish().exit, 143);
    let task = show(&terminal, &id);
    assert_eq!((&task["status"], &task["attempt"]), (&json!("pending"), &json!(0)));
}

#[test]
fn worker_under_nohup_and_its_commands_ignore_sighup() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ids = [add(&terminal, "first"), add(&terminal, "second")];
    let script = r#"kill -HUP "$PPID" $$; sleep 0.1"#;

    let mut nohup = terminal.program("nohup");
    nohup.args([BINARY, "tasks", "work", "--until-empty", "--", "sh", "-c", script]);
    let output = Running(nohup.spawn().unwrap()).finish();

    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert_eq!(show(&terminal, &ids[1])["status"], "completed");
}

#[test]
fn command_that_prompts_on_the_terminal_fails() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "asks");
    let args = [
        "tasks",
        "work",
        "--until-empty",
        "--",
        "sh",
        "-c",
        "read answer < /dev/tty",
    ];

    let (worker, mut screen) = terminal.on_screen((200, 20), &args);

    screen.shows("0 done, 1 failed");
    assert_eq!(worker.finish().exit, 8);
    assert!(show(&terminal, &id)["error"].as_str().unwrap().contains("/dev/tty"));
}

#[test]
fn parallel_output_is_labelled_on_a_terminal() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ids = [add(&terminal, "one"), add(&terminal, "two")];
    let script = "printf hel; sleep 0.1; echo lo; printf unfinished >&2";
    let args = [
        "tasks",
        "work",
        "--until-empty",
        "--concurrency",
        "2",
        "--",
        "sh",
        "-c",
        script,
    ];

    let (_worker, mut screen) = terminal.on_screen((80, 20), &args);

    let text = screen.shows("2 done");
    for id in ids {
        for line in [format!("{id} | hello"), format!("{id} | unfinished")] {
            assert!(
                text.lines().any(|shown| shown == line),
                "{line} is missing from:\n{text}"
            );
        }
    }
}

#[test]
fn piped_output_is_unchanged_even_if_it_is_read_late() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "binary");
    // It's more than one pipe holds, but little enough for the command to exit before any of it is read.
    let bytes: Vec<u8> = (0..=250).cycle().take(100_000).collect();
    std::fs::write(repository.root().join("bytes"), &bytes).unwrap();
    let mut worker = work(&terminal, &["--until-empty", "--concurrency", "2"], "cat bytes");

    // Longer than the worker waits for the output of a command that has exited.
    std::thread::sleep(std::time::Duration::from_millis(1_500));
    let mut received = Vec::new();
    worker
        .child()
        .stdout
        .take()
        .unwrap()
        .read_to_end(&mut received)
        .unwrap();

    assert!(received == bytes, "{} bytes arrived", received.len());
}

#[test]
fn output_counts_as_progress() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "thinks aloud");
    let script = "echo begun; until [ -e go ]; do sleep 0.01; done; while :; do echo thinking; sleep 0.1; done";
    let mut worker = work(&terminal, &[], script);
    let mut lines = lines(&mut worker);
    lines.next().unwrap().unwrap();
    let hung = ["hung", "--threshold", "1500ms"];

    terminal.until(&hung, |data| data["items"] != json!([]));
    std::fs::write(repository.root().join("go"), "").unwrap();
    terminal.until(&hung, |data| data["items"] == json!([]));
}

#[test]
fn failure_reason_comes_from_the_commands_last_output() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let cases = [
        (r"printf '10%%\r\033[31mno space\033[0m\n\n' >&2; echo bye", "no space"),
        (
            r"printf 'error: no such file\n  try this\nnote: that\n' >&2",
            "error: no such file",
        ),
        ("echo '2 tests failed'", "2 tests failed"),
        ("echo starting >&2; sleep 2; echo '3 tests failed'", "3 tests failed"),
    ];

    for (script, reason) in cases {
        let id = add(&terminal, "fails");
        work(&terminal, &["--until-empty"], &format!("{script}; exit 1")).finish();
        assert_eq!(show(&terminal, &id)["error"], format!("exit code 1: {reason}"));
    }
}

#[test]
fn worker_exits_with_8_when_a_task_dies_of_expired_leases() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = add(&terminal, "hangs");

    let output = work(&terminal, &["--until-empty", "--ttl", "100ms"], "exec sleep 600").finish();

    assert_eq!(output.exit, 8, "{}", output.stderr);
    assert_eq!(show(&terminal, &id)["status"], "dead");
}

#[test]
fn worker_until_done_waits_for_a_worker_that_starts_after_it() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let build = add(&terminal, "build");
    terminal.data(&["tasks", "add", "test", "--tag", "test", "--depends-on", &build]);

    let tester = work(&terminal, &["--tag", "test", "--until-done"], "true");
    terminal.until(&["agents"], |data| data["items"] != json!([]));
    work(&terminal, &["--limit", "1"], "true").finish();

    assert!(tester.finish().stderr.ends_with("1 done\n"));
}

#[test]
fn worker_that_runs_out_of_tasks_reports_those_that_can_never_start() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let build = add(&terminal, "build");
    terminal.data(&["tasks", "add", "test", "--tag", "test", "--depends-on", &build]);
    work(&terminal, &["--limit", "1"], "exit 65").finish();
    let notice = format!("1 task can't start, because {} didn't complete", &build[..8]);

    for (tag, flag) in [
        ("test", "--until-done"),
        ("test", "--until-empty"),
        ("docs", "--until-done"),
    ] {
        let output = work(&terminal, &["--tag", tag, flag], "true").finish();

        assert_eq!(output.exit, 0, "{}", output.stderr);
        assert_eq!(output.stderr.contains(&notice), tag == "test", "{}", output.stderr);
    }
}

#[test]
fn command_that_outlasts_its_claim_neither_overlaps_with_nor_settles_the_next_attempt() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["tasks", "add", "twice"]);
    let script = format!(
        r#"if ! mkdir first 2> /dev/null; then echo second; exit; fi
        {BINARY} tasks release $AGENTCOORD_TASK_ID > /dev/null
        until {BINARY} --json tasks show $AGENTCOORD_TASK_ID | grep -q '"status":"claimed"'; do sleep 0.01; done
        {BINARY} tasks fail $AGENTCOORD_TASK_ID --no-retry -m stale > /dev/null 2>&1; echo "first: $?""#
    );

    let output = work(&terminal, &["--until-empty", "--concurrency", "2"], &script).finish();

    assert_eq!(
        (output.exit, output.stdout.as_str()),
        (0, "first: 9\nsecond\n"),
        "{}",
        output.stderr
    );
}

#[test]
fn worker_continues_after_a_task_is_pruned_under_its_command() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "one");
    add(&terminal, "two");
    let script = format!("{BINARY} tasks done $AGENTCOORD_TASK_ID >&2; echo ran; until [ -e go ]; do sleep 0.01; done");
    let mut worker = work(&terminal, &["--until-empty"], &script);
    let mut lines = lines(&mut worker);
    lines.next().unwrap().unwrap();

    wait::until("a task to be pruned", || {
        terminal.data(&["store", "prune", "--older-than", "0s"]);
        terminal.data(&["tasks", "list"])["total"] != 2
    });
    std::fs::write(repository.root().join("go"), "").unwrap();

    assert_eq!(lines.next().unwrap().unwrap(), "ran");
    assert!(worker.wait().success());
}

#[test]
fn worker_exits_with_8_when_it_finds_that_a_task_has_lost_its_last_worker() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "poison");
    for _ in 0..3 {
        let mut killed = work(&terminal, &[], "kill -9 $PPID");
        killed.wait();
    }

    let output = work(&terminal, &["--until-done"], "true").finish();

    assert_eq!(output.exit, 8, "{}", output.stderr);
    assert!(
        output.stderr.contains("poison: dead after losing 3 workers"),
        "{}",
        output.stderr
    );
}

#[test]
fn detached_process_can_keep_writing_after_the_worker_has_exited() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add(&terminal, "starts a server");
    let server = "import os, time\nos.setsid()\nopen('on', 'w')\nwhile not os.path.exists('go'): time.sleep(0.01)\nprint('alive')";
    let script = format!(r#"python3 -c "{server}" 2> /dev/null & until [ -e on ]; do sleep 0.01; done"#);
    let mut worker = work(&terminal, &["--until-empty"], &script);

    assert!(worker.wait().success());
    std::fs::write(repository.root().join("go"), "").unwrap();

    assert_eq!(lines(&mut worker).next().unwrap().unwrap(), "alive");
}

#[test]
fn worker_stops_without_failing_tasks_if_its_stdout_is_closed_or_stalled() {
    for is_closed in [true, false] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let id = add(&terminal, "talks");
        let mut worker = work(&terminal, &[], "exec yes");
        let mut output = lines(&mut worker);
        output.next().unwrap().unwrap();

        if is_closed {
            drop(output);
        } else {
            worker.signal(Signal::TERM);
            worker.read_error_up_to("waiting for 1 command to finish");
            worker.signal(Signal::TERM);
        }

        let code = worker.wait().code();
        assert_eq!(code, Some(if is_closed { 141 } else { 143 }));
        assert_eq!(show(&terminal, &id)["status"], "pending");
    }
}

#[test]
fn worker_raises_the_limit_on_open_files_for_its_commands() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let script = r#"for n in $(seq 20); do "$0" tasks add $n; done; ulimit -S -n 64
        exec "$0" tasks work --until-empty --concurrency 20 -- sh -c '
            touch $AGENTCOORD_TASK_ID.on; until [ "$(ls *.on | wc -l)" -eq 20 ]; do sleep 0.1; done'"#;

    let output = Running(terminal.program("sh").args(["-c", script, BINARY]).spawn().unwrap()).finish();

    assert!(output.stderr.ends_with("20 done\n"), "{}", output.stderr);
}
