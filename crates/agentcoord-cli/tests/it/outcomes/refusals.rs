//! Every kind of refusal is recorded, and recording doesn't get in the way.

use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use super::fixture::{coding_agent, on_each_backend, read_log, search_log};
use crate::secrets::files_containing;
use crate::support::conversation::refused;
use crate::support::scene::Scene;
use crate::support::terminal::Repository;

#[test]
fn repeated_refusals_fold_into_one_entry() {
    on_each_backend(|repository, person| {
        let raven = person.agent("raven");
        let coder = coding_agent(repository, person, "one");
        raven.data(&["locks", "acquire", "src/"]);

        for file in ["src/a.rs", "src/a.rs", "src/b.rs", "src/a.rs", "src/a.rs"] {
            refused(&coder.edit(file));
            raven.data(&["tasks", "add", "Something in between"]);
        }

        let name = coder.name();
        let on_a = format!("{name} was blocked on src/a.rs by raven (4 times)");
        let on_b = format!("{name} was blocked on src/b.rs by raven");
        assert_eq!(search_log(person, "blocked"), [on_b, on_a.clone()]);
        assert_eq!(read_log(person, &["src/a.rs"]), ["raven locked", &on_a]);
        assert_eq!(
            read_log(person, &["src/a.rs", "--agent", &name, "--since", "1h"]),
            [on_a]
        );
    });
}

#[test]
fn agent_in_a_retry_loop_takes_one_entry() {
    let repository = Repository::new();
    let person = repository.terminal();
    person.agent("raven").data(&["locks", "acquire", "a.rs"]);

    for _ in 0..21 {
        assert_eq!(person.agent("wren").run(&["locks", "acquire", "a.rs"]).exit, 4);
    }

    assert_eq!(
        search_log(&person, "blocked"),
        ["wren was blocked on a.rs by raven (20+ times)"]
    );
}

#[test]
fn refused_commands_are_recorded_without_their_secrets() {
    let scene = Scene::new();
    let ann = scene.agent("claude-code", "one", ".");
    let bob = scene.agent("claude-code", "two", ".");
    std::fs::write(scene.path("b.rs"), "stashed\n").unwrap();
    ann.run("git stash");
    ann.write("a.rs", "new\n");

    for command in ["git stash pop", "git reset --hard", "KEY=hunter2hunter2 rm a.rs"] {
        refused(&bob.shell("PreToolUse", command));
    }

    let entries = search_log(&scene.terminal, "was blocked from running `");
    let ann = ann.name();
    let bob = bob.name();
    assert_eq!(entries.len(), 3, "{entries:?}");
    for (entry, command) in entries.iter().zip(["git stash", "git reset", "KEY=*** rm"]) {
        assert!(
            entry.starts_with(&bob) && entry.contains(command) && entry.ends_with(&ann),
            "{entry}"
        );
    }
    assert!(files_containing(&scene.path("."), "hunter2").is_empty());
}

#[test]
fn commands_record_refusals_under_whoever_ran_them() {
    let scene = Scene::new();
    let person = scene.terminal.clone().variable("LOGNAME", "ada");
    person.agent("raven").data(&["locks", "acquire", "a.rs"]);
    std::fs::write(scene.path("a.rs"), "new\n").unwrap();
    scene.git(".", &["add", "a.rs"]);

    for (terminal, args) in [
        (
            person.agent("ann"),
            &["locks", "run", "a.rs", "--wait", "0", "--", "true"][..],
        ),
        (person.agent("ben"), &["locks", "acquire", "a.rs", "--wait", "50ms"]),
        (person.agent("cat"), &["commit", "-m", "Mine", "a.rs"]),
        (person.clone(), &["commit", "--check"]),
    ] {
        assert_eq!(terminal.run(args).exit, 4, "{args:?}");
    }

    assert_eq!(
        search_log(&person, "blocked"),
        [
            "ann was blocked on a.rs by raven",
            "ben was blocked on a.rs by raven",
            "cat was blocked from running `agentcoord commit` on a.rs by raven",
            "human:ada was blocked from running `git commit` on a.rs by raven",
        ]
    );
    assert_eq!(
        search_log(&person, "registered").len(),
        3,
        "only raven, ann and ben asked for locks"
    );
}

#[test]
fn only_refusals_are_recorded_and_they_apply_even_if_recording_hangs() {
    let repository = Repository::new();
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let person = repository.on_redis(&proxy.url());
    let coder = coding_agent(&repository, &person, "one");
    person.agent("raven").data(&["locks", "acquire", "b.rs"]);
    assert_eq!(coder.edit("first.rs"), Value::Null);
    proxy.hold_requests(Requests::containing("/refused"));

    proxy.answer_in_rounds();
    let before = proxy.round_trips();
    assert_eq!(coder.edit("a.rs"), Value::Null);
    // These connect, find the agent, take the lock, and look for the file in other checkouts.
    let round_trips = proxy.round_trips() - before;
    assert!(round_trips <= 8, "{round_trips}");
    assert_eq!(proxy.held(), 0);

    assert!(refused(&coder.edit("b.rs")).starts_with("b.rs is locked by raven"));
    assert_eq!(person.agent("wren").run(&["locks", "acquire", "b.rs"]).exit, 4);
    assert_eq!(proxy.held(), 2);
}
