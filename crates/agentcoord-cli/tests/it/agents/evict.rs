//! Agents that a person evicts, and agents that expire when their process exits.

use std::io::{BufRead, BufReader};
use std::process::Command;

use rustix::process::Signal;

use crate::support::terminal::{Repository, Running, Terminal};

#[test]
fn only_a_person_can_evict_an_agent() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let mut process = Command::new("sleep").arg("1000").spawn().unwrap();
    ann.data(&["agents", "register", "--watch-pid", &process.id().to_string()]);
    ann.data(&["locks", "acquire", "a"]);
    let refused = ann.run(&["agents", "evict", "ann", "-m", "it hangs"]);
    assert_ne!(refused.exit, 0);
    assert!(refused.stderr.contains("is for people"), "{}", refused.stderr);

    let person = repository.terminal();
    let agent = person.data(&["agents", "evict", "ann", "-m", "it hangs", "--by", "eve"])["agent"].take();
    assert_eq!(agent["state"], "gone");
    assert_eq!(agent["ended_because"], "evicted by human:eve: it hangs");
    assert_eq!(person.data(&["locks"])["items"], serde_json::json!([]));

    let again = person.run(&["agents", "evict", "ann", "-m", "it hangs"]);
    assert_ne!(again.exit, 0, "it's already gone");
    assert_ne!(person.run(&["agents", "evict", "ann"]).exit, 0, "without a reason");

    person.data(&["agents", "evict", "ann", "--kill", "-m", "it outlived its session"]);
    assert!(!process.wait().unwrap().success());
    let audit = person.data(&["audit"]).to_string();
    assert!(audit.contains("it outlived its session"), "{audit}");
}

#[test]
fn shell_agent_expires_when_its_watched_process_exits() {
    let repository = Repository::new();
    let mut process = Command::new("sleep").arg("1000").spawn().unwrap();
    let ann = repository.terminal().agent("ann");
    ann.data(&["agents", "register", "--watch-pid", &process.id().to_string()]);
    ann.data(&["locks", "acquire", "a"]);

    let bob = repository.terminal().agent("bob");
    assert_eq!(bob.run(&["locks", "acquire", "a"]).exit, 4);

    process.kill().unwrap();
    process.wait().unwrap();
    bob.data(&["locks", "acquire", "a"]);

    let refused = ann.run(&["agents", "register", "--watch-pid", &process.id().to_string()]);
    assert_ne!(refused.exit, 0);
    assert!(refused.stderr.contains("watch-pid"), "{}", refused.stderr);
}

#[test]
fn agent_whose_process_has_exited_is_not_shown_as_a_holder() {
    let repository = Repository::new();
    let person = repository.terminal();

    for args in [&["status"][..], &["agents"], &["locks"], &["locks", "show", "a"]] {
        let mut process = Command::new("sleep").arg("1000").spawn().unwrap();
        let ann = person.agent("ann");
        ann.data(&["agents", "register", "--watch-pid", &process.id().to_string()]);
        ann.data(&["locks", "acquire", "a"]);
        assert!(person.run(args).stdout.contains("ann"), "{args:?}");

        process.kill().unwrap();
        process.wait().unwrap();
        let stdout = person.run(args).stdout;
        assert!(!stdout.contains("ann"), "{args:?}: {stdout}");
    }
}

#[test]
fn only_a_person_can_revoke_a_lock() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let bob = repository.terminal().agent("bob");

    let token = ann.data(&["locks", "acquire", "src/"])["token"].take();
    let refused = bob.run(&["locks", "revoke", "src/", "-m", "mine"]);
    assert_eq!(refused.exit, 5, "{}", refused.stderr);

    let person = repository.terminal();
    let revoked = person.data(&["locks", "revoke", "src/", "-m", "it hangs", "--by", "eve"]);
    assert_eq!(revoked["revoked"][0]["token"], token);
    assert_eq!(revoked["revoked"][0]["holder"]["name"], "ann");
    assert_eq!(person.data(&["audit"])["items"][0]["reason"], "it hangs");

    bob.data(&["locks", "acquire", "src/a"]);
    assert_eq!(person.run(&["locks", "revoke", "docs/", "-m", "nobody there"]).exit, 3);
}

/// Starts a command that holds `src/`, and revokes the lock while the command runs.
fn start_and_revoke(terminal: &Terminal, options: &[&str]) -> Running {
    let command = ["--", "sh", "-c", "echo locked; exec sleep 600"];
    let args = [&["locks", "run", "src/"], options, &command].concat();
    let mut running = terminal.agent("ann").start(&args);

    let mut line = String::new();
    BufReader::new(running.child().stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_eq!(line, "locked\n");

    terminal.data(&["locks", "revoke", "src/", "-m", "it hangs", "--by", "eve"]);
    running
}

#[test]
fn command_is_stopped_when_its_lock_is_revoked() {
    let repository = Repository::new();
    let output = start_and_revoke(&repository.terminal(), &[]).finish();

    assert_eq!(output.exit, 143, "{}", output.stderr);
    assert_eq!(
        output.stderr.matches("warning: the lock on src/ was lost").count(),
        1,
        "{}",
        output.stderr
    );
}

/// Kills a `locks run` that holds `src/` and `docs/`. Its command runs until the file `done` exists.
fn kill_locks_run(terminal: &Terminal) -> impl Iterator<Item = String> + use<> {
    let script = "trap 'echo forwarded' USR1; trap 'echo stopped; exit' TERM; echo locked
        until [ -e done ] || [ ! -e .git ]; do sleep 0.1; done; echo finished";
    let mut running = terminal.start(&["locks", "run", "src/", "docs/", "--", "sh", "-c", script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);

    assert_eq!(lines.next().unwrap(), "locked");
    // Signals are only forwarded once the command is being guarded.
    running.signal(Signal::USR1);
    assert_eq!(lines.next().unwrap(), "forwarded");
    running.signal(Signal::KILL);
    running.wait();
    lines
}

#[test]
fn command_keeps_its_lock_until_it_exits_if_locks_run_is_killed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let lines = kill_locks_run(&terminal);

    let heartbeat = terminal.data(&["agents"])["items"][0]["last_heartbeat"].take();
    terminal.until(&["agents"], |data| {
        data["items"][0]["last_heartbeat"].as_str() > heartbeat.as_str()
    });
    let bob = terminal.agent("bob");
    assert_eq!(bob.run(&["locks", "run", "src/", "--wait", "1s", "--", "true"]).exit, 4);

    repository.write("done", "");
    assert_eq!(Vec::from_iter(lines), ["finished"]);
    bob.data(&["locks", "acquire", "src/", "--wait", "1m"]);
}

#[test]
fn command_is_stopped_when_its_lock_is_revoked_after_locks_run_was_killed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let lines = kill_locks_run(&terminal);

    terminal.data(&["locks", "revoke", "src/", "-m", "it hangs", "--by", "eve"]);
    assert_eq!(Vec::from_iter(lines), ["stopped"]);
}

#[test]
fn on_loss_kill_stops_the_command_when_locks_run_itself_is_killed() {
    let repository = Repository::new();
    let script = "trap 'echo forwarded' USR1; trap 'echo ignored' TERM; echo locked
        for second in $(seq 90); do sleep 1; done; echo survived";
    let args = ["locks", "run", "src/", "--on-loss", "kill", "--", "sh", "-c", script];
    let mut running = repository.terminal().start(&args);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);

    assert_eq!(lines.next().unwrap(), "locked");
    // Signals are only forwarded once the command is being guarded.
    running.signal(Signal::USR1);
    assert_eq!(lines.next().unwrap(), "forwarded");
    running.signal(Signal::KILL);

    assert_eq!(Vec::from_iter(lines), ["ignored"]);
}

#[test]
fn on_loss_warn_lets_the_command_continue_when_its_lock_is_revoked() {
    let repository = Repository::new();
    let mut running = start_and_revoke(&repository.terminal(), &["--on-loss", "warn"]);

    let mut lines = BufReader::new(running.child().stderr.take().unwrap()).lines();
    let warning = lines.next().unwrap().unwrap();
    assert!(warning.starts_with("warning: the lock on src/ was lost"), "{warning}");

    running.signal(Signal::TERM);
    assert_eq!(running.finish().exit, 143, "it was still running");
    assert_eq!(lines.count(), 0, "the warning is printed once");
}
