//! The build queue: commands in all of a user's repositories share the machine's slots.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use agentcoord_testkit::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Terminal, hook};

/// The user's config, which sets the number of slots of each kind.
const USER_CONFIG: &str = "[machine]\nbuild = 1\nport = 2\n";

/// Creates two repositories that belong to the same user, with a terminal in each.
fn two_repositories() -> ([Repository; 2], [Terminal; 2]) {
    let repositories = [Repository::new(), Repository::new()];
    let home = repositories[0].neighbour("home");
    std::fs::create_dir_all(home.join("config/agentcoord")).unwrap();
    std::fs::write(home.join("config/agentcoord/config.toml"), USER_CONFIG).unwrap();

    let terminals = [0, 1].map(|index| {
        let terminal = repositories[index].terminal();
        let terminal = terminal.variable("XDG_CONFIG_HOME", home.join("config").to_str().unwrap());
        terminal.variable("XDG_STATE_HOME", home.join("state").to_str().unwrap())
    });
    (repositories, terminals)
}

/// Starts a long-running command, waits until it has a slot, and returns the slot's number too.
fn start_in_slot(terminal: &Terminal, name: &str) -> (Running, String) {
    let script = "echo $AGENTCOORD_SLOT; exec sleep 600";
    let mut running = terminal.start(&["locks", "run", name, "--", "sh", "-c", script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    let slot = lines.next().unwrap().unwrap();
    (running, slot)
}

#[test]
fn two_repositories_share_the_build_queue() {
    let (_repositories, [one, other]) = two_repositories();
    let (first, slot) = start_in_slot(&one.agent("amber"), "@machine/build");
    assert_eq!(slot, "1");

    let output = other.run(&["locks", "acquire", "@machine/build"]);
    assert!(
        output.exit == 2 && output.stderr.contains("agentcoord locks run @machine/build -- COMMAND"),
        "{}",
        output.stderr
    );

    let timed_out = other.run(&[
        "locks",
        "run",
        "@machine/build",
        "--wait",
        "100ms",
        "-E",
        "75",
        "--",
        "true",
    ]);
    assert!(
        timed_out.exit == 75 && timed_out.stderr.contains("amber runs sh ***"),
        "{} {}",
        timed_out.exit,
        timed_out.stderr
    );

    let next = other.start(&["locks", "run", "@machine/build", "--", "echo", "mine"]);
    other.until(&["status"], |status| status["machine"][0]["waiting"] == 1);
    let status = one.run(&["status"]).stdout;
    assert!(
        status.contains("machine @machine/build 1 of 1 used, 1 waiting: \"amber runs sh ***\""),
        "{status}"
    );

    first.signal(Signal::TERM);
    first.finish();
    let output = next.finish();
    assert_eq!(
        (output.exit, output.stdout.as_str()),
        (0, "mine\n"),
        "{}",
        output.stderr
    );
}

#[test]
fn slot_belongs_to_the_command_not_its_parent_process() {
    let (_repositories, [one, other]) = two_repositories();
    // A nested command shares the slot once the keeper knows about the outer command.
    let inner = format!(
        "{} locks run @machine/build --wait 0 -- true",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let script = format!("until {inner}; do sleep 0.05; done 2>/dev/null; echo $$; exec sleep 600 >/dev/null 2>&1");

    let mut first = one.start(&["locks", "run", "@machine/build", "--", "sh", "-c", &script]);
    let mut lines = BufReader::new(first.child().stdout.take().unwrap()).lines();
    let pid: i32 = lines.next().unwrap().unwrap().parse().unwrap();

    first.signal(Signal::KILL);
    first.wait();
    let timed_out = other.run(&["locks", "run", "@machine/build", "--wait", "100ms", "--", "true"]);
    assert_eq!(timed_out.exit, 4, "the command is still running: {}", timed_out.stderr);

    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    assert_eq!(other.run(&["locks", "run", "@machine/build", "--", "true"]).exit, 0);
}

#[test]
fn each_command_gets_its_own_slot_and_a_checkout_reuses_its_last_one() {
    let (_repositories, [one, other]) = two_repositories();
    let (first, slot) = start_in_slot(&one, "@machine/port");
    let (second, second_slot) = start_in_slot(&other, "@machine/port");
    assert_eq!([slot.as_str(), second_slot.as_str()], ["1", "2"]);

    for running in [first, second] {
        running.signal(Signal::TERM);
        running.finish();
    }

    // Both slots are free once both keepers have seen their commands exit.
    one.until(&["status"], |status| {
        status["machine"].as_array().is_none_or(Vec::is_empty)
    });
    let (running, slot) = start_in_slot(&other, "@machine/port");
    assert_eq!(slot, "2", "the checkout had it last");

    running.signal(Signal::TERM);
    running.finish();
}

#[test]
fn person_can_revoke_the_slot_of_a_running_command() {
    let (_repositories, [one, other]) = two_repositories();
    let (running, _) = start_in_slot(&one, "@machine/build");

    let revoked = other.data(&["locks", "revoke", "@machine/build/1", "-m", "it hangs"]);
    assert_eq!(revoked["revoked"][0]["paths"][0], "@machine/build/1");
    assert_eq!(
        other
            .run(&["locks", "run", "@machine/build", "--wait", "10s", "--", "true"])
            .exit,
        0
    );

    running.signal(Signal::TERM);
    running.finish();
}

#[test]
fn command_runs_immediately_if_the_build_queue_is_unavailable() {
    let (_repositories, [one, _]) = two_repositories();
    // Simulate a coding agent's sandbox, where the state directory isn't writable.
    let sandbox = one.variable("XDG_STATE_HOME", "/dev/null/state");
    let output = sandbox.run(&["locks", "run", "@machine/build", "--", "echo", "ran"]);
    assert_eq!((output.exit, output.stdout.as_str()), (0, "ran\n"), "{}", output.stderr);
    assert!(output.stderr.contains("without a build slot"), "{}", output.stderr);
}

#[test]
fn nested_command_uses_the_same_slot() {
    let (_repositories, [one, _]) = two_repositories();
    let program = env!("CARGO_BIN_EXE_agentcoord");
    let inner = format!("{program} locks run @machine/build -- sh -c 'echo $AGENTCOORD_SLOT'");
    let output = one.run(&[
        "locks",
        "run",
        "@machine/build",
        "--wait",
        "1m",
        "--",
        "sh",
        "-c",
        &inner,
    ]);
    assert_eq!((output.exit, output.stdout.as_str()), (0, "1\n"), "{}", output.stderr);
}

#[test]
fn invalid_slot_names_and_counts_are_explained() {
    let (repositories, [one, _]) = two_repositories();
    let run = |names: &[&str]| one.run(&[&["locks", "run"][..], names, &["--", "true"]].concat());

    for names in [
        &["@machine/"][..],
        &["@machine/a b"],
        &["@machine/a/b"],
        &["@machine/build", "src/a.rs"],
    ] {
        let output = run(names);
        assert!(
            output.exit == 2 && output.stderr.contains("@machine/"),
            "{names:?}: {}",
            output.stderr
        );
    }

    let config = repositories[0].neighbour("home").join("config/agentcoord/config.toml");

    for (number, exit) in [("0", 0), ("10000", 2), ("-1", 2), ("\"two\"", 2)] {
        std::fs::write(&config, format!("[machine]\nbuild = {number}\n")).unwrap();
        let output = run(&["@machine/build"]);
        assert_eq!(output.exit, exit, "{number}: {}", output.stderr);
        assert!(
            exit == 0 || output.stderr.contains("machine.build") && output.stderr.contains("0"),
            "{}",
            output.stderr
        );
    }
}

/// Writes a `make` that runs until its stdin is closed.
fn write_fake_make(repository: &Repository) -> PathBuf {
    let make = repository.neighbour("bin").join("make");
    std::fs::write(&make, "#!/bin/sh\nread line\n").unwrap();
    std::fs::set_permissions(&make, PermissionsExt::from_mode(0o755)).unwrap();
    make
}

/// Calls the shell hook that `init` installs, as if `command` were about to run, and returns its output.
fn call_shell_hook(terminal: &Terminal, session: &str, command: &str) -> String {
    let event = json!({
        "hook_event_name": "PreToolUse", "session_id": session, "cwd": terminal.cwd(),
        "tool_name": "Bash", "tool_input": {"command": command},
    });
    let output = hook(
        terminal,
        &["hook", "claude-code", "shell"],
        event.to_string().as_bytes(),
    );
    assert_eq!((output.exit, output.stderr.as_str()), (0, ""));

    output.stdout
}

#[test]
fn heavy_command_waits_in_the_hook_until_the_previous_one_exits() {
    let (repositories, [one, other]) = two_repositories();
    let make = write_fake_make(&repositories[0]);

    assert_eq!(
        call_shell_hook(&one, "first", "make check"),
        "",
        "the command isn't rewritten"
    );
    let mut build = one.program(&make).arg("check").stdin(Stdio::piped()).spawn().unwrap();

    let response = std::thread::scope(|scope| {
        let waiter = scope.spawn(|| call_shell_hook(&other, "second", "cd src && make check"));
        one.until(&["status"], |status| status["machine"][0]["waiting"] == 1);
        other.until(&["status"], |status| {
            has_agent(status, "waiting_for", "a build slot: make")
        });
        assert!(has_agent(&other.data(&["status"]), "state", "waiting"));

        assert_eq!(call_shell_hook(&other, "third", "ls"), "", "light commands do not wait");
        assert_eq!(
            other
                .run(&["locks", "run", "@machine/build", "--wait", "0", "--", "true"])
                .exit,
            4
        );
        assert!(!waiter.is_finished());

        drop(build.stdin.take());
        build.wait().unwrap();
        waiter.join().unwrap()
    });

    assert!(!response.contains("deny"), "{response}");
    assert!(!has_agent(&other.data(&["status"]), "state", "waiting"));
}

fn has_agent(status: &Value, field: &str, value: &str) -> bool {
    status["agents"]
        .as_array()
        .unwrap()
        .iter()
        .any(|agent| agent[field] == value)
}

#[test]
fn server_gives_up_its_slot_whatever_its_name() {
    let (repositories, [one, other]) = two_repositories();
    let make = write_fake_make(&repositories[0]);

    assert_eq!(call_shell_hook(&one, "first", "make app"), "");
    let mut server = one.program(&make).arg("app").stdin(Stdio::piped()).spawn().unwrap();
    let build = other.run(&["locks", "run", "@machine/build", "--wait", "1m", "--", "true"]);

    assert_eq!(build.exit, 0, "{}", build.stderr);
    assert!(server.try_wait().unwrap().is_none());
    drop(server.stdin.take());
    server.wait().unwrap();
}

#[test]
fn command_that_loses_its_slot_is_killed_on_request() {
    let (_repositories, [one, other]) = two_repositories();
    let running = one.start(&[
        "locks",
        "run",
        "@machine/build",
        "--on-loss",
        "kill",
        "--",
        "sleep",
        "600",
    ]);
    other.until(&["status"], |status| status["machine"][0]["running"][0].is_object());

    other.data(&["locks", "revoke", "@machine/build/1", "-m", "it hangs"]);

    let output = running.finish();
    assert_eq!(output.exit, 143, "{}", output.stderr);
    assert!(
        output.stderr.contains("lost its @machine/build slot"),
        "{}",
        output.stderr
    );
}

#[test]
fn sharing_a_slot_has_no_effect_and_says_so() {
    let (_repositories, [one, _]) = two_repositories();

    let output = one.run(&["locks", "run", "@machine/build", "--shared", "--", "true"]);

    assert!(
        output.exit == 0 && output.stderr.contains("machine.build"),
        "{}",
        output.stderr
    );
}

#[test]
fn quick_command_releases_its_slot_on_post_tool_use() {
    let (repositories, [one, other]) = two_repositories();
    let registry = repositories[0].neighbour("home").join("state/agentcoord/machine/turns");
    let read_keepers = || std::fs::read_to_string(&registry).unwrap_or_default();

    assert_eq!(call_shell_hook(&one, "first", "make"), "");
    wait::until("the keeper to watch for the command", || {
        read_keepers().contains("make")
    });
    assert_eq!(
        other
            .run(&["locks", "run", "@machine/build", "--wait", "0", "--", "true"])
            .exit,
        4
    );

    let event = json!({
        "hook_event_name": "PostToolUse", "session_id": "first", "cwd": one.cwd(),
        "tool_name": "Bash", "tool_input": {"command": "make"},
    });
    assert_eq!(
        hook(&one, &["hook", "claude-code"], event.to_string().as_bytes()).exit,
        0
    );

    // Without the event, the keeper would soon lend out the slot, but it would stay for longer than this waits.
    wait::until("the keeper to exit", || read_keepers().trim() == "[]");
    assert_eq!(
        other
            .run(&["locks", "run", "@machine/build", "--wait", "0", "--", "true"])
            .exit,
        0
    );
}

#[test]
fn older_hook_entry_without_the_shell_argument_never_waits() {
    let (_repositories, [one, other]) = two_repositories();
    let (running, _) = start_in_slot(&one, "@machine/build");

    let event = json!({
        "hook_event_name": "PreToolUse", "session_id": "old", "cwd": other.cwd(),
        "tool_name": "Bash", "tool_input": {"command": "make"},
    });
    assert_eq!(
        hook(&other, &["hook", "claude-code"], event.to_string().as_bytes()).stdout,
        ""
    );

    running.signal(Signal::TERM);
    running.finish();
}
