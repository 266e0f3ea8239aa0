//! An agent's process and its session end together.

use std::io::{BufRead, BufReader};

use rustix::process::Signal;
use serde_json::json;

use crate::support::terminal::Repository;

#[test]
fn evicting_an_agent_stops_its_process() {
    let repository = Repository::new();
    let person = repository.terminal();

    for args in [
        &["agents", "evict", "worker", "-m", "it hangs"][..],
        &["agents", "evict", "worker", "--kill", "-m", "x"],
    ] {
        let mut running = person.start(&[
            "run",
            "--name",
            "worker",
            "--",
            "sh",
            "-c",
            "echo begun; exec sleep 600",
        ]);
        let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "begun");

        person.data(args);
        assert_eq!(running.finish().exit, 143, "{args:?}");
    }

    assert_eq!(person.data(&["agents"])["items"], json!([]));
}

#[test]
fn run_releases_everything_on_sigterm() {
    let repository = Repository::new();
    // Flags also apply to the command.
    let terminal = repository.bare().flag("--backend").flag("sqlite");
    let binary = env!("CARGO_BIN_EXE_agentcoord");
    let script = format!("{binary} locks acquire src/a.rs && exec sleep 600");

    let mut running = terminal.start(&["run", "--name", "worker", "--", "sh", "-c", &script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    assert!(lines.next().unwrap().unwrap().starts_with("locked src/a.rs"));

    let lock = terminal.data(&["locks"])["items"][0].take();
    assert_eq!(
        lock["holder"]["name"], "worker",
        "a shell under `run` shares its session"
    );
    assert_eq!(terminal.data(&["agents"])["items"].as_array().unwrap().len(), 1);

    running.signal(Signal::TERM);
    assert_eq!(running.finish().exit, 143);
    assert_eq!(terminal.data(&["locks"])["items"], json!([]));
    assert_eq!(terminal.data(&["agents"])["items"], json!([]));
}
