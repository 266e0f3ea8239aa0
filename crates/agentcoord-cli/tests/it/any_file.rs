//! `locks acquire --any`: an agent goes on with the files that are free.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::terminal::{Repository, Terminal};

const ANY: [&str; 3] = ["locks", "acquire", "--any"];

fn any<'a>(words: &[&'a str]) -> Vec<&'a str> {
    [&ANY[..], words].concat()
}

/// Returns the files that an agent holds.
fn held(terminal: &Terminal, agent: &str) -> Vec<String> {
    let locks = terminal.data(&["locks"])["items"].take();
    let locks = locks
        .as_array()
        .unwrap()
        .iter()
        .filter(|lock| lock["holder"]["name"] == agent);
    locks.map(|lock| lock["path"].as_str().unwrap().to_owned()).collect()
}

/// Returns whether an agent waits for this number of files.
fn waits(locks: &Value, agent: &str, files: usize) -> bool {
    let waiters = locks["items"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|lock| lock["waiters"].as_array().unwrap());
    waiters.filter(|waiter| waiter["agent"]["name"] == agent).count() == files
}

#[test]
fn free_files_are_locked_and_the_answer_names_what_is_taken() {
    let repository = Repository::new();
    let (ann, ben) = (repository.terminal().agent("ann"), repository.terminal().agent("ben"));
    ann.data(&["locks", "acquire", "b", "-m", "rotate keys"]);
    let said = ben.run(&any(&["a", "b", "c", "--wait", "1h"]));
    let answer = "locked a, c (new file, expires in 1h)\ntaken b (ann: \"rotate keys\")\n";
    assert_eq!((said.exit, said.stdout.as_str(), said.stderr.as_str()), (0, answer, ""));
    let again = ben.data(&any(&["a", "b", "c"]));
    assert_eq!(again["reacquired"], true, "{again}");
    assert_eq!(
        (&again["conflicts"][0]["path"], &again["conflicts"][0]["holder"]["name"]),
        (&json!("b"), &json!("ann"))
    );
    ben.data(&["locks", "release", "--id", again["id"].as_str().unwrap()]);
    assert_eq!(held(&ann, "ben"), [""; 0]);
}

#[test]
fn without_a_free_file_the_call_fails_and_names_all_holders() {
    let repository = Repository::new();
    let (ann, ben) = (repository.terminal().agent("ann"), repository.terminal().agent("ben"));
    // More than one answer of the engine names.
    let files: Vec<String> = (10..30).map(|number| format!("f{number}")).collect();
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    ann.data(&[&["locks", "acquire"], &files[..]].concat());
    let said = ben.run(&any(&files));
    assert_eq!((said.exit, said.stdout.as_str()), (4, ""));
    assert!(
        files
            .iter()
            .all(|file| said.stderr.contains(&format!("{file} is locked by ann"))),
        "{}",
        said.stderr
    );
    assert!(
        said.stderr.contains("agentcoord locks acquire --any f10 f11"),
        "{}",
        said.stderr
    );
    let late = ben.run(&any(&["f10", "f11", "--wait", "50ms"]));
    assert!(
        late.exit == 4 && late.stderr.contains("timed out waiting for f10, f11"),
        "{}",
        late.stderr
    );
    assert!(waits(&ann.data(&["locks"]), "ben", 0));
}

#[test]
fn first_file_that_is_released_ends_the_wait_for_all() {
    let repository = Repository::new();
    let (ann, ben) = (repository.terminal().agent("ann"), repository.terminal().agent("ben"));
    ann.data(&["locks", "acquire", "a", "b", "c"]);
    let waiting = ben.start(&any(&["a", "b", "c", "--wait", "1h"]));
    ann.until(&["locks"], |locks| waits(locks, "ben", 3));
    ann.data(&["locks", "release", "b"]);
    let said = waiting.finish();
    assert!(
        said.exit == 0 && said.stdout.starts_with("locked b ("),
        "{}{}",
        said.stdout,
        said.stderr
    );
    assert!(waits(&ann.data(&["locks"]), "ben", 0));
    ann.data(&["locks", "release", "--all"]);
    assert_eq!(held(&ann, "ben"), ["b"], "a lock that comes too late is released");
}

#[test]
fn agents_with_crossed_lists_share_what_is_released() {
    let repository = Repository::new();
    let agent = |name| repository.terminal().agent(name);
    let (ann, ben, eve) = (agent("ann"), agent("ben"), agent("eve"));
    ann.data(&["locks", "acquire", "a", "b"]);
    let first = ben.start(&any(&["a", "b", "--wait", "1h"]));
    ann.until(&["locks"], |locks| waits(locks, "ben", 2));
    let second = eve.start(&any(&["b", "a", "--wait", "1h"]));
    ann.until(&["locks"], |locks| waits(locks, "eve", 2));
    ann.data(&["locks", "release", "--all"]);
    for said in [first.finish(), second.finish()] {
        assert_eq!(said.exit, 0, "{}", said.stderr);
    }
    let mut both = [held(&ann, "ben"), held(&ann, "eve")].concat();
    both.sort();
    assert_eq!(both, ["a", "b"]);
    assert!(waits(&ann.data(&["locks"]), "ben", 0) && waits(&ann.data(&["locks"]), "eve", 0));
}

#[test]
fn interrupted_or_killed_wait_leaves_nothing() {
    for is_killed in [false, true] {
        let repository = Repository::new();
        let agent = |name| repository.terminal().agent(name);
        let (ann, ben, eve) = (agent("ann"), agent("ben"), agent("eve"));
        ann.data(&["locks", "acquire", "a", "b"]);
        let waiting = ben.start(&any(&["a", "b", "--wait", "1h"]));
        ann.until(&["locks"], |locks| waits(locks, "ben", 2));
        if is_killed {
            drop(waiting);
        } else {
            waiting.signal(Signal::INT);
            assert_eq!(waiting.finish().exit, 130);
        }
        ann.data(&["locks", "release", "--all"]);
        eve.data(&["locks", "acquire", "a", "b", "--wait", "1h"]);
        assert_eq!(held(&ann, "ben"), [""; 0], "killed: {is_killed}");
    }
}

#[test]
fn one_bad_path_is_refused_and_no_file_is_locked() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for (words, named) in [
        (&[][..], "<PATH>"),
        (&["a", "../outside"], "../outside"),
        (&["a", "no*.match"], "no*.match"),
    ] {
        let said = ann.run(&any(words));
        assert!(
            said.exit == 2 && said.stdout.is_empty() && said.stderr.contains(named),
            "{words:?}: {}",
            said.stderr
        );
    }
    assert_eq!(ann.data(&["locks"])["items"], json!([]));
    assert_eq!(
        ann.data(&["agents", "list", "--all"])["items"],
        json!([]),
        "no agent was registered"
    );
}
