//! `locks acquire --any`: an agent continues with the files that are free.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Terminal};

fn acquire_any<'a>(args: &[&'a str]) -> Vec<&'a str> {
    [&["locks", "acquire", "--any"], args].concat()
}

fn files_held_by(terminal: &Terminal, agent: &str) -> Vec<String> {
    let locks = terminal.data(&["locks"])["items"].take();
    let locks = locks
        .as_array()
        .unwrap()
        .iter()
        .filter(|lock| lock["holder"]["name"] == agent);
    locks.map(|lock| lock["path"].as_str().unwrap().to_owned()).collect()
}

/// Returns whether an agent is waiting for exactly `count` files.
fn is_waiting_for(locks: &Value, agent: &str, count: usize) -> bool {
    let waiters = locks["items"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|lock| lock["waiters"].as_array().unwrap());
    waiters.filter(|waiter| waiter["agent"]["name"] == agent).count() == count
}

#[test]
fn free_files_are_locked_and_taken_ones_are_listed() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    ann.data(&["locks", "acquire", "b", "-m", "rotate keys"]);
    let output = ben.run(&acquire_any(&["a", "b", "c", "--wait", "1h"]));
    let expected = "locked a, c (new file, expires in 1h)\ntaken b (ann: \"rotate keys\")\n";
    assert_eq!(
        (output.exit, output.stdout.as_str(), output.stderr.as_str()),
        (0, expected, "")
    );

    let again = ben.data(&acquire_any(&["a", "b", "c"]));
    assert_eq!(again["reacquired"], true, "{again}");
    assert_eq!(
        (&again["conflicts"][0]["path"], &again["conflicts"][0]["holder"]["name"]),
        (&json!("b"), &json!("ann"))
    );

    ben.data(&["locks", "release", "--id", again["id"].as_str().unwrap()]);
    assert_eq!(files_held_by(&ann, "ben"), [""; 0]);
}

#[test]
fn call_fails_and_lists_all_holders_if_no_file_is_free() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    // That's more conflicts than the backend reports in one response.
    let files: Vec<String> = (10..30).map(|number| format!("f{number}")).collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    ann.data(&[&["locks", "acquire"], &files[..]].concat());

    let output = ben.run(&acquire_any(&files));
    assert_eq!((output.exit, output.stdout.as_str()), (4, ""));
    assert!(
        files
            .iter()
            .all(|file| output.stderr.contains(&format!("{file} is locked by ann"))),
        "{}",
        output.stderr
    );
    assert!(
        output.stderr.contains("agentcoord locks acquire --any f10 f11"),
        "{}",
        output.stderr
    );

    let timed_out = ben.run(&acquire_any(&["f10", "f11", "--wait", "50ms"]));
    assert!(
        timed_out.exit == 4 && timed_out.stderr.contains("timed out waiting for f10, f11"),
        "{}",
        timed_out.stderr
    );
    assert!(is_waiting_for(&ann.data(&["locks"]), "ben", 0));
}

#[test]
fn wait_ends_as_soon_as_one_file_is_released() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    ann.data(&["locks", "acquire", "a", "b", "c"]);
    let waiting = ben.start(&acquire_any(&["a", "b", "c", "--wait", "1h"]));
    ann.until(&["locks"], |locks| is_waiting_for(locks, "ben", 3));
    ann.data(&["locks", "release", "b"]);

    let output = waiting.finish();
    assert!(
        output.exit == 0 && output.stdout.starts_with("locked b ("),
        "{}{}",
        output.stdout,
        output.stderr
    );
    assert!(is_waiting_for(&ann.data(&["locks"]), "ben", 0));

    ann.data(&["locks", "release", "--all"]);
    assert_eq!(
        files_held_by(&ann, "ben"),
        ["b"],
        "a lock that comes too late is released"
    );
}

#[test]
fn waiters_with_opposite_orders_share_the_released_files() {
    let repository = Repository::new();
    let agent = |name| repository.terminal().agent(name);
    let ann = agent("ann");
    let ben = agent("ben");
    let eve = agent("eve");

    ann.data(&["locks", "acquire", "a", "b"]);
    let first = ben.start(&acquire_any(&["a", "b", "--wait", "1h"]));
    ann.until(&["locks"], |locks| is_waiting_for(locks, "ben", 2));
    let second = eve.start(&acquire_any(&["b", "a", "--wait", "1h"]));
    ann.until(&["locks"], |locks| is_waiting_for(locks, "eve", 2));

    ann.data(&["locks", "release", "--all"]);
    for output in [first.finish(), second.finish()] {
        assert_eq!(output.exit, 0, "{}", output.stderr);
    }

    let mut both = [files_held_by(&ann, "ben"), files_held_by(&ann, "eve")].concat();
    both.sort();
    assert_eq!(both, ["a", "b"]);
    assert!(is_waiting_for(&ann.data(&["locks"]), "ben", 0) && is_waiting_for(&ann.data(&["locks"]), "eve", 0));
}

#[test]
fn interrupted_or_killed_waiter_holds_no_locks() {
    for is_killed in [false, true] {
        let repository = Repository::new();
        let agent = |name| repository.terminal().agent(name);
        let ann = agent("ann");
        let ben = agent("ben");
        let eve = agent("eve");

        ann.data(&["locks", "acquire", "a", "b"]);
        let waiting = ben.start(&acquire_any(&["a", "b", "--wait", "1h"]));
        ann.until(&["locks"], |locks| is_waiting_for(locks, "ben", 2));

        if is_killed {
            drop(waiting);
        } else {
            waiting.signal(Signal::INT);
            assert_eq!(waiting.finish().exit, 130);
        }

        ann.data(&["locks", "release", "--all"]);
        eve.data(&["locks", "acquire", "a", "b", "--wait", "1h"]);
        assert_eq!(files_held_by(&ann, "ben"), [""; 0], "killed: {is_killed}");
    }
}

#[test]
fn one_bad_path_is_refused_and_no_file_is_locked() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    for (args, expected) in [
        (&[][..], "<PATH>"),
        (&["a", "../outside"], "../outside"),
        (&["a", "no*.match"], "no*.match"),
    ] {
        let output = ann.run(&acquire_any(args));
        assert!(
            output.exit == 2 && output.stdout.is_empty() && output.stderr.contains(expected),
            "{args:?}: {}",
            output.stderr
        );
    }

    assert_eq!(ann.data(&["locks"])["items"], json!([]));
    assert_eq!(
        ann.data(&["agents", "list", "--all"])["items"],
        json!([]),
        "no agent was registered"
    );
}
