//! Agents that a person evicts, and agents that end with their process.

use std::io::{BufRead, BufReader};
use std::process::Command;

use rustix::process::Signal;

use crate::terminal::{Repository, Running, Terminal};

#[test]
fn person_evicts_an_agent_and_an_agents_shell_may_not() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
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
    assert_ne!(again.exit, 0, "it has ended already");
    assert_ne!(person.run(&["agents", "evict", "ann"]).exit, 0, "without a reason");
}

#[test]
fn shell_agent_ends_with_its_host_process() {
    let repository = Repository::new();
    let mut host = Command::new("sleep").arg("1000").spawn().unwrap();
    let ann = repository.terminal().agent("ann");
    ann.data(&["agents", "register", "--watch-pid", &host.id().to_string()]);
    ann.data(&["locks", "acquire", "a"]);
    let bob = repository.terminal().agent("bob");
    assert_eq!(bob.run(&["locks", "acquire", "a"]).exit, 4);
    host.kill().unwrap();
    host.wait().unwrap();
    bob.data(&["locks", "acquire", "a"]);
    let refused = ann.run(&["agents", "register", "--watch-pid", &host.id().to_string()]);
    assert_ne!(refused.exit, 0);
    assert!(refused.stderr.contains("watch-pid"), "{}", refused.stderr);
}

#[test]
fn agent_whose_process_has_ended_is_not_shown_as_a_holder() {
    let repository = Repository::new();
    let person = repository.terminal();
    for words in [&["status"][..], &["agents"], &["locks"], &["locks", "show", "a"]] {
        let mut host = Command::new("sleep").arg("1000").spawn().unwrap();
        let ann = person.agent("ann");
        ann.data(&["agents", "register", "--watch-pid", &host.id().to_string()]);
        ann.data(&["locks", "acquire", "a"]);
        assert!(person.run(words).stdout.contains("ann"), "{words:?}");
        host.kill().unwrap();
        host.wait().unwrap();
        let said = person.run(words).stdout;
        assert!(!said.contains("ann"), "{words:?}: {said}");
    }
}

#[test]
fn person_revokes_a_lock_and_an_agents_shell_may_not() {
    let repository = Repository::new();
    let (ann, bob) = (repository.terminal().agent("ann"), repository.terminal().agent("bob"));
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
fn revoked(terminal: &Terminal, options: &[&str]) -> Running {
    let words = ["locks", "run", "src/"].iter().chain(options);
    let words: Vec<&str> = words
        .chain(&["--", "sh", "-c", "echo locked; exec sleep 600"])
        .copied()
        .collect();
    let mut running = terminal.agent("ann").start(&words);
    let mut line = String::new();
    BufReader::new(running.child().stdout.take().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_eq!(line, "locked\n");
    terminal.data(&["locks", "revoke", "src/", "-m", "it hangs", "--by", "eve"]);
    running
}

#[test]
fn command_that_must_not_outlive_its_lock_is_ended_when_a_person_revokes_it() {
    let repository = Repository::new();
    let said = revoked(&repository.terminal(), &["--on-loss", "kill"]).finish();
    assert_eq!(said.exit, 143, "{}", said.stderr);
    assert_eq!(
        said.stderr.matches("warning: the lock on src/ was lost").count(),
        1,
        "{}",
        said.stderr
    );
}

#[test]
fn command_goes_on_without_its_lock_and_a_warning_tells_at_once() {
    let repository = Repository::new();
    let mut running = revoked(&repository.terminal(), &[]);
    let mut lines = BufReader::new(running.child().stderr.take().unwrap()).lines();
    let warning = lines.next().unwrap().unwrap();
    assert!(warning.starts_with("warning: the lock on src/ was lost"), "{warning}");
    running.signal(Signal::TERM);
    assert_eq!(running.finish().exit, 143, "it has run until now");
    assert_eq!(lines.count(), 0, "it is told once");
}
