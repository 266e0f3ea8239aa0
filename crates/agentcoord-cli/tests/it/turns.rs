//! Turns: commands of all repositories of a user share the slots of the machine.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::terminal::{Repository, Running, Terminal, hook};

/// The names of slots that a person has, and what a command prints below `locks run`.
const CONFIGURATION: &str = "[machine]\nbuild = 1\nport = 2\n";

/// Returns the terminals of two repositories of one user.
fn two() -> ([Repository; 2], [Terminal; 2]) {
    let repositories = [Repository::new(), Repository::new()];
    let home = repositories[0].neighbour("home");
    std::fs::create_dir_all(home.join("config/agentcoord")).unwrap();
    std::fs::write(home.join("config/agentcoord/config.toml"), CONFIGURATION).unwrap();
    let terminals = [0, 1].map(|at| {
        let terminal = repositories[at].terminal();
        let terminal = terminal.variable("XDG_CONFIG_HOME", home.join("config").to_str().unwrap());
        terminal.variable("XDG_STATE_HOME", home.join("state").to_str().unwrap())
    });
    (repositories, terminals)
}

/// Starts a command that has its turn when this returns. It prints its slot, and runs until its end of input.
fn begun(terminal: &Terminal, name: &str) -> (Running, String) {
    let script = "echo $AGENTCOORD_SLOT; exec sleep 600";
    let mut running = terminal.start(&["locks", "run", name, "--", "sh", "-c", script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    let slot = lines.next().unwrap().unwrap();
    (running, slot)
}

#[test]
fn commands_of_two_repositories_take_turns() {
    let (_repositories, [one, other]) = two();
    let (first, slot) = begun(&one.agent("amber"), "@machine/build");
    assert_eq!(slot, "1");
    let said = other.run(&["locks", "acquire", "@machine/build"]);
    assert!(
        said.exit == 2 && said.stderr.contains("agentcoord locks run @machine/build -- COMMAND"),
        "{}",
        said.stderr
    );
    let late = other.run(&[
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
        late.exit == 75 && late.stderr.contains("amber runs sh ***"),
        "{} {}",
        late.exit,
        late.stderr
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
    let said = next.finish();
    assert_eq!((said.exit, said.stdout.as_str()), (0, "mine\n"), "{}", said.stderr);
}

#[test]
fn slot_belongs_to_the_command_and_not_to_the_process_that_has_started_it() {
    let (_repositories, [one, other]) = two();
    // A command inside of the turn uses the same slot as soon as the keeper knows the command.
    let inner = format!(
        "{} locks run @machine/build --wait 0 -- true",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let script = format!("until {inner}; do :; done 2>/dev/null; echo $$; exec sleep 600 >/dev/null 2>&1");
    let mut first = one.start(&["locks", "run", "@machine/build", "--", "sh", "-c", &script]);
    let mut lines = BufReader::new(first.child().stdout.take().unwrap()).lines();
    let command: i32 = lines.next().unwrap().unwrap().parse().unwrap();
    first.signal(Signal::KILL);
    first.child().wait().unwrap();
    let late = other.run(&["locks", "run", "@machine/build", "--wait", "100ms", "--", "true"]);
    assert_eq!(late.exit, 4, "the command runs on: {}", late.stderr);
    rustix::process::kill_process(rustix::process::Pid::from_raw(command).unwrap(), Signal::KILL).unwrap();
    assert_eq!(other.run(&["locks", "run", "@machine/build", "--", "true"]).exit, 0);
}

#[test]
fn each_command_has_its_own_slot_and_a_checkout_keeps_it() {
    let (_repositories, [one, other]) = two();
    let (first, slot) = begun(&one, "@machine/port");
    let (second, second_slot) = begun(&other, "@machine/port");
    assert_eq!([slot.as_str(), second_slot.as_str()], ["1", "2"]);
    for running in [first, second] {
        running.signal(Signal::TERM);
        running.finish();
    }
    // Both slots are free as soon as both keepers have seen the end of their commands.
    one.until(&["status"], |status| {
        status["machine"].as_array().is_none_or(Vec::is_empty)
    });
    let (running, slot) = begun(&other, "@machine/port");
    assert_eq!(slot, "2", "the checkout had it last");
    running.signal(Signal::TERM);
    running.finish();
}

#[test]
fn person_takes_a_slot_from_a_command_that_goes_on() {
    let (_repositories, [one, other]) = two();
    let (running, _) = begun(&one, "@machine/build");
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
fn command_runs_at_once_where_no_turn_can_be_taken() {
    let (_repositories, [one, _]) = two();
    // The sandbox of a coding agent lets no program write there.
    let sandbox = one.variable("XDG_STATE_HOME", "/dev/null/state");
    let said = sandbox.run(&["locks", "run", "@machine/build", "--", "echo", "ran"]);
    assert_eq!((said.exit, said.stdout.as_str()), (0, "ran\n"), "{}", said.stderr);
    assert!(said.stderr.contains("without a build slot"), "{}", said.stderr);
}

#[test]
fn command_inside_a_turn_uses_the_same_slot() {
    let (_repositories, [one, _]) = two();
    let program = env!("CARGO_BIN_EXE_agentcoord");
    let inner = format!("{program} locks run @machine/build -- sh -c 'echo $AGENTCOORD_SLOT'");
    let said = one.run(&[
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
    assert_eq!((said.exit, said.stdout.as_str()), (0, "1\n"), "{}", said.stderr);
}

#[test]
fn bad_names_and_numbers_of_slots_are_explained() {
    let (repositories, [one, _]) = two();
    let run = |names: &[&str]| one.run(&[&["locks", "run"][..], names, &["--", "true"]].concat());
    for names in [
        &["@machine/"][..],
        &["@machine/a b"],
        &["@machine/a/b"],
        &["@machine/build", "src/a.rs"],
    ] {
        let said = run(names);
        assert!(
            said.exit == 2 && said.stderr.contains("@machine/"),
            "{names:?}: {}",
            said.stderr
        );
    }
    let config = repositories[0].neighbour("home").join("config/agentcoord/config.toml");
    for (number, exit) in [("0", 0), ("10000", 2), ("-1", 2), ("\"two\"", 2)] {
        std::fs::write(&config, format!("[machine]\nbuild = {number}\n")).unwrap();
        let said = run(&["@machine/build"]);
        assert_eq!(said.exit, exit, "{number}: {}", said.stderr);
        assert!(
            exit == 0 || said.stderr.contains("machine.build") && said.stderr.contains("0"),
            "{}",
            said.stderr
        );
    }
}

/// Asks the hook of a coding agent whether a shell command may run, as the entry that `init` writes does. Returns its answer.
fn ask(terminal: &Terminal, session: &str, command: &str) -> String {
    let event = json!({
        "hook_event_name": "PreToolUse", "session_id": session, "cwd": terminal.cwd(),
        "tool_name": "Bash", "tool_input": {"command": command},
    });
    let said = hook(
        terminal,
        &["hook", "claude-code", "shell"],
        event.to_string().as_bytes(),
    );
    assert_eq!((said.exit, said.stderr.as_str()), (0, ""));
    said.stdout
}

#[test]
fn heavy_commands_of_coding_agents_wait_in_the_hook_until_the_one_before_has_ended() {
    let (repositories, [one, other]) = two();
    // A build that runs until its input ends.
    let make = repositories[0].neighbour("bin").join("make");
    std::fs::write(&make, "#!/bin/sh\nread line\n").unwrap();
    std::fs::set_permissions(&make, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    assert_eq!(ask(&one, "first", "make check"), "", "the command stays as it is");
    let mut build = one.program(&make).arg("check").stdin(Stdio::piped()).spawn().unwrap();
    let answer = std::thread::scope(|scope| {
        let waits = scope.spawn(|| ask(&other, "second", "cd src && make check"));
        one.until(&["status"], |status| status["machine"][0]["waiting"] == 1);
        other.until(&["status"], |status| {
            has_agent(status, "waiting_for", "a build slot: make")
        });
        assert!(has_agent(&other.data(&["status"]), "state", "waiting"));
        assert_eq!(ask(&other, "third", "ls"), "", "light commands do not wait");
        assert_eq!(
            other
                .run(&["locks", "run", "@machine/build", "--wait", "0", "--", "true"])
                .exit,
            4
        );
        assert!(!waits.is_finished());
        drop(build.stdin.take());
        build.wait().unwrap();
        waits.join().unwrap()
    });
    assert!(!answer.contains("deny"), "{answer}");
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
fn server_gives_its_slot_up_whatever_it_is_called() {
    let (repositories, [one, other]) = two();
    let make = repositories[0].neighbour("bin").join("make");
    std::fs::write(&make, "#!/bin/sh\nread line\n").unwrap();
    std::fs::set_permissions(&make, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();

    assert_eq!(ask(&one, "first", "make app"), "");
    let mut server = one.program(&make).arg("app").stdin(Stdio::piped()).spawn().unwrap();
    let build = other.run(&["locks", "run", "@machine/build", "--wait", "1m", "--", "true"]);

    assert_eq!(build.exit, 0, "{}", build.stderr);
    assert!(server.try_wait().unwrap().is_none());
    drop(server.stdin.take());
    server.wait().unwrap();
}

#[test]
fn command_that_loses_its_slot_is_killed_on_request() {
    let (_repositories, [one, other]) = two();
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

    let said = running.finish();
    assert_eq!(said.exit, 143, "{}", said.stderr);
    assert!(said.stderr.contains("lost its @machine/build slot"), "{}", said.stderr);
}

#[test]
fn sharing_a_slot_has_no_effect_and_says_so() {
    let (_repositories, [one, _]) = two();

    let said = one.run(&["locks", "run", "@machine/build", "--shared", "--", "true"]);

    assert!(
        said.exit == 0 && said.stderr.contains("machine.build"),
        "{}",
        said.stderr
    );
}

#[test]
fn command_that_ends_at_once_gives_its_slot_back_with_the_event_after_it() {
    let (_repositories, [one, other]) = two();
    assert_eq!(ask(&one, "first", "make"), "");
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
    assert_eq!(
        other
            .run(&["locks", "run", "@machine/build", "--wait", "5s", "--", "true"])
            .exit,
        0
    );
}

#[test]
fn older_entry_without_the_word_never_waits() {
    let (_repositories, [one, other]) = two();
    let (running, _) = begun(&one, "@machine/build");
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
