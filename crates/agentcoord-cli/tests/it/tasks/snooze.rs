//! Staying within a provider's rate limits by snoozing tasks and sharing slots.

use std::io::{BufRead, BufReader};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Terminal};

fn add_task_with_one_attempt(terminal: &Terminal) -> String {
    let added = terminal.data(&["tasks", "add", "Summarize", "--max-attempts", "1"]);
    added["task"]["id"].as_str().unwrap().to_owned()
}

/// Starts a command that prints its permit's number, and then holds the permit until `locks run` exits.
fn start_holder(terminal: &Terminal, name: &str) -> Running {
    let script = "echo $AGENTCOORD_PERMIT; while kill -0 $PPID 2>/dev/null; do sleep 0.05; done";
    let args = ["locks", "run", "@gpu", "--slots", "2", "--", "sh", "-c", script];
    terminal.agent(name).start(&args)
}

fn read_permit(holder: &mut Running) -> String {
    let mut lines = BufReader::new(holder.child().stdout.take().unwrap()).lines();
    lines.next().unwrap().unwrap()
}

#[test]
fn release_with_a_delay_snoozes_the_task() {
    let repository = Repository::new();
    let amber = repository.terminal().agent("amber");
    let id = add_task_with_one_attempt(&amber);
    amber.data(&["tasks", "claim"]);

    let by_a_person = repository.terminal().run(&["tasks", "release", &id, "--delay", "1h"]);
    assert_ne!(by_a_person.exit, 0, "a delay is never ignored");
    assert_eq!(amber.run(&["tasks", "release", &id, "--delay", "-1s"]).exit, 2);
    amber.data(&["tasks", "release", &id, "--delay", "1h", "-m", "rate limited"]);

    let task = amber.data(&["tasks", "show", &id])["task"].take();
    assert_eq!(task["status"], "scheduled");
    assert!(task.to_string().contains("rate limited"), "{task}");
    assert_eq!(amber.run(&["tasks", "claim"]).exit, 6);
    assert!(amber.run(&["log"]).stdout.contains("Summarize: rate limited"));
}

#[test]
fn worker_snoozes_on_an_exit_code_and_waits_for_the_task_to_come_back() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add_task_with_one_attempt(&terminal);

    let script = "echo >> calls; test $(wc -l < calls) -gt 2 || exit 75";
    let flags = ["--json", "--result", "--until-empty", "--snooze", "75=20ms"];
    let output = terminal.run(&[&["tasks", "work"], &flags[..], &["--", "sh", "-c", script]].concat());

    assert_eq!(output.exit, 0, "{}", output.stderr);
    assert_eq!(
        serde_json::from_str::<Value>(&output.stdout).unwrap()["data"],
        json!({"completed": 1, "retried": 0, "failed": 0, "released": 2, "lost": 0})
    );
}

#[test]
fn invalid_limits_are_refused_before_anything_runs() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    for (line, hint) in [
        ("tasks work --snooze 75", "such as 75=5m"),
        ("tasks work --snooze 0=5m", "from 1 to 255"),
        ("tasks work --snooze 65=5m", "both fatal and a snooze"),
        ("tasks work --snooze 75=5m --snooze 75=1m", "twice"),
        ("locks run @gpu --slots 65", "from 1 to 64"),
        ("locks run src/a.rs --slots 2", "exactly one @name"),
        ("locks run @gpu @disk --slots 2", "exactly one @name"),
        ("locks run @machine/build --slots 2", "whole machine"),
    ] {
        let args: Vec<&str> = line.split(' ').chain(["--", "echo", "ran"]).collect();
        let output = terminal.run(&args);

        assert_eq!((output.exit, output.stdout.as_str()), (2, ""), "{line}");
        assert!(output.stderr.contains(hint), "{line}: {}", output.stderr);
    }
}

#[test]
fn slots_limit_commands_and_a_killed_one_frees_its_slot() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut amber = start_holder(&terminal, "amber");
    assert_eq!(read_permit(&mut amber), "1");
    let mut heron = start_holder(&terminal, "heron");
    assert_eq!(read_permit(&mut heron), "2");

    let refused = terminal.run(&["locks", "run", "@gpu", "--slots", "2", "--wait", "0", "--", "true"]);
    assert_eq!(refused.exit, 4);
    assert!(refused.stderr.contains("in use by amber, heron"), "{}", refused.stderr);

    let mut waiter = start_holder(&terminal, "raven");
    heron.signal(Signal::KILL);
    heron.wait();
    assert_eq!(read_permit(&mut waiter), "2");

    for holder in [amber, waiter] {
        holder.signal(Signal::TERM);
        assert_eq!(holder.finish().exit, 143);
    }
    assert_eq!(terminal.data(&["locks"])["items"], json!([]));
}
