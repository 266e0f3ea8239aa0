//! How `log` and `watch` describe events, and which agent they attribute them to.

use std::io::{BufRead, BufReader};

use serde_json::Value;

use super::fixture::{coding_agent, on_each_backend, read_log, search_log};
use crate::support::terminal::{Repository, Terminal};

/// Returns what `watch` prints from the start of the log, up to the line that contains `last`.
fn watch_until(terminal: &Terminal, options: &[&str], last: &str) -> Vec<String> {
    let mut running = terminal.start(&[&["watch", "--since", "0"], options].concat());
    let lines = BufReader::new(running.child().stdout.take().unwrap()).lines();

    lines
        .map(Result::unwrap)
        .take_while(|line| !line.contains(last))
        .collect()
}

#[test]
fn log_of_an_agent_includes_what_happened_to_it() {
    let repository = Repository::new();
    let person = repository.terminal().variable("LOGNAME", "ada");
    let raven = person.agent("raven");
    let wren = person.agent("wren");
    raven.data(&["locks", "acquire", "a.rs", "b.rs"]);
    raven.data(&["locks", "release", "b.rs"]);
    wren.data(&["locks", "acquire", "c.rs"]);
    wren.run(&["locks", "acquire", "a.rs"]);
    person.data(&["locks", "revoke", "a.rs", "-m", "stuck"]);
    person.data(&["agents", "evict", "raven", "-m", "stuck"]);

    assert_eq!(
        read_log(&person, &["--agent", "raven"]),
        [
            "raven registered (agent)",
            "raven locked a.rs, b.rs",
            "raven released b.rs",
            "wren was blocked on a.rs by raven",
            "human:ada revoked a.rs from raven",
            "human:ada evicted raven",
        ]
    );
    assert_eq!(read_log(&person, &["c.rs", "--agent", "raven"]), [""; 0]);
}

#[test]
fn log_shows_what_a_worker_finished() {
    on_each_backend(|_, person| {
        let add = |title| {
            person
                .run(&["-o", "id", "tasks", "add", title])
                .stdout
                .trim()
                .to_owned()
        };
        let good = add("Good");
        let bad = add("Bad");

        let script = format!("test \"$AGENTCOORD_TASK_ID\" = {good}");
        person
            .agent("wren")
            .run(&["tasks", "work", "--limit", "2", "--", "sh", "-c", &script]);

        assert_eq!(
            search_log(person, &format!("completed {good} Good")).len(),
            1,
            "{:?}",
            read_log(person, &[])
        );
        assert_eq!(
            search_log(person, &format!("failed {bad} Bad")).len(),
            1,
            "{:?}",
            read_log(person, &[])
        );
    });
}

#[test]
fn watch_folds_repeats_for_people_but_not_in_json() {
    let repository = Repository::new();
    let person = repository.terminal();
    person.agent("raven").data(&["locks", "acquire", "a.rs"]);
    for _ in 0..2 {
        person.agent("wren").run(&["locks", "acquire", "a.rs"]);
    }
    person.data(&["tasks", "add", "The end"]);

    let refusals = |options: &[&str]| {
        let mut lines = watch_until(&person, options, "The end");
        lines.retain(|line| line.contains("wren was blocked on a.rs by raven"));
        lines
    };
    assert_eq!(refusals(&[]).len(), 1);
    assert!(refusals(&["--all"])[1].ends_with("(2 times)"));

    let second: Value = serde_json::from_str(&refusals(&["-o", "jsonl"])[1]).unwrap();
    assert_eq!(second["by"], "agent:wren");
    assert_eq!(second["record"]["holder"], "raven");
}

#[test]
fn hostile_text_in_a_refusal_is_escaped() {
    on_each_backend(|repository, person| {
        let coder = coding_agent(repository, person, "one");
        let file = "src/<b>\u{202e}é'.rs";
        let holder = person.agent("human:ada");
        holder.data(&["locks", "acquire", "src/", "-m", "\u{1b}[2J"]);
        coder.edit(file);
        coder.shell("PreToolUse", "rm src/a.rs \u{1b}[2J\necho forged");

        for args in [
            &["log"][..],
            &["log", "src/"],
            &["status"],
            &["agents", "show", &coder.name()],
        ] {
            let output = person.run(args).stdout;
            assert!(output.contains("blocked"), "{args:?}: {output}");
            assert!(
                !output.contains(['\u{1b}', '\u{202e}']) && !output.contains("\necho"),
                "{output}"
            );
        }
    });
}

#[test]
fn activities_are_shown_in_plain_words() {
    let repository = Repository::new();
    let person = repository.terminal();
    let coder = coding_agent(&repository, &person, "one");
    coder.shell("PreToolUse", "ls");
    coder.shell("PermissionRequest", "pwd");

    let name = coder.name();
    assert_eq!(
        search_log(&person, " is "),
        [
            format!("{name} is running ls"),
            format!("{name} is waiting for your answer: pwd")
        ]
    );
    assert!(
        person
            .run(&["agents", "show", &name])
            .stdout
            .contains("waiting for your answer: pwd")
    );
    assert_eq!(person.data(&["agents"])["items"][0]["status"], "asks you: pwd");
}
