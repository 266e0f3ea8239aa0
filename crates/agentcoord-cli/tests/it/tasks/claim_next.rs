//! An agent moves from one task to the next without extra calls or needless waiting.

use crate::support::terminal::{Repository, Terminal};

fn repository_with_tasks(titles: &[&str]) -> (Repository, Terminal) {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for title in titles {
        terminal.data(&["tasks", "add", title]);
    }
    (repository, terminal)
}

fn claim_task(agent: &Terminal) -> String {
    agent.data(&["tasks", "claim"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn repeating_done_does_not_complete_the_next_task() {
    let (_repository, terminal) = repository_with_tasks(&["One", "Two", "Three"]);
    let ann = terminal.agent("ann");
    claim_task(&ann);
    let second = ann.data(&["tasks", "done", "--next"])["next"]["task"]["id"].take();
    let second = second.as_str().unwrap();

    let repeated = ann.run(&["tasks", "done", "--next"]);
    assert_eq!(repeated.exit, 2);
    assert!(
        repeated.stderr.contains(&format!("tasks done {second}")),
        "{}",
        repeated.stderr
    );
    ann.data(&["tasks", "done", second]);

    claim_task(&ann);
    assert_eq!(ann.data(&["tasks", "done"])["task"]["title"], "Three");
}

#[test]
fn done_with_next_returns_the_next_task() {
    let (_repository, terminal) = repository_with_tasks(&["One", "Two"]);
    let ann = terminal.agent("ann");

    let next = ann.run(&["tasks", "done", &claim_task(&ann), "--next"]);
    assert!(
        next.exit == 0 && next.stdout.contains("One") && next.stdout.contains("Two"),
        "{}",
        next.stdout
    );

    let second = ann.data(&["tasks", "--mine", "--status", "claimed"])["items"][0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let last = ann.run(&["tasks", "done", &second, "--next"]);
    assert!(
        last.exit == 0 && last.stdout.contains("2 tasks done, none left"),
        "{}",
        last.stdout
    );
}

#[test]
fn failed_claim_reports_the_remaining_tasks() {
    let (_repository, terminal) = repository_with_tasks(&["One"]);
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    let id = claim_task(&ann);
    let output = ben.run(&["tasks", "claim"]);
    assert!(
        output.exit == 6 && output.stdout.contains(&format!("ann is working on {id}")),
        "{}",
        output.stdout
    );

    terminal.data(&["tasks", "add", "For others", "--tag", "docs"]);
    assert!(
        ben.run(&["tasks", "claim", "--tag", "backend"])
            .stdout
            .contains("ann is working on"),
        "ann's task may come back"
    );

    ann.data(&["tasks", "done", &id]);
    let output = ben.run(&["tasks", "claim", "--tag", "backend"]);
    assert!(
        output
            .stdout
            .contains("1 task ready, but nothing matches your tags and capabilities"),
        "{}",
        output.stdout
    );
}

#[test]
fn until_empty_stops_waiting_when_the_last_task_is_done() {
    let (_repository, terminal) = repository_with_tasks(&["One"]);
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    let id = claim_task(&ann);
    let waiting = ben.start(&["tasks", "claim", "--wait", "1h", "--until-empty"]);
    terminal.until(&["agents"], |agents| agents.to_string().contains("ben"));
    ann.data(&["tasks", "done", &id]);

    let output = waiting.finish();
    assert!(
        output.exit == 6 && output.stdout.contains("1 task done, none left"),
        "{}{}",
        output.stdout,
        output.stderr
    );
}

#[test]
fn lock_wait_reports_only_the_files_that_block_it() {
    let (_repository, terminal) = repository_with_tasks(&[]);
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    ann.data(&["locks", "acquire", "src/a.rs", "-m", "rotate keys"]);
    let refused = ben.run(&["locks", "acquire", "src/a.rs", "src/b.rs", "--wait", "1100ms"]);
    assert_eq!(refused.exit, 4);
    assert!(
        refused
            .stderr
            .contains("waiting for src/a.rs (ann: \"rotate keys\"), for up to"),
        "{}",
        refused.stderr
    );
}

#[test]
fn next_command_mentions_new_messages_once_and_quotes_urgent_ones() {
    let (_repository, terminal) = repository_with_tasks(&[]);
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    ann.data(&["locks", "acquire", "a"]);
    ben.data(&["board", "post", "Later", "read this later", "--to", "@ann"]);
    let stderr = ann.run(&["locks", "acquire", "b"]).stderr;
    assert!(
        stderr.contains("1 new message: agentcoord board read") && !stderr.contains("read this later"),
        "{stderr}"
    );
    assert_eq!(ann.run(&["locks", "acquire", "c"]).stderr, "");

    ben.data(&[
        "board",
        "post",
        "Now",
        "stop at once",
        "--to",
        "@ann",
        "--priority",
        "high",
    ]);
    let stderr = ann.run(&["locks", "release", "--all"]).stderr;
    assert!(
        stderr.contains(r#"message from agent:ben: "stop at once""#) && stderr.contains("1 new message:"),
        "{stderr}"
    );

    ben.data(&["board", "post", "More", "one more", "--to", "@ann"]);
    ann.data(&["board", "read"]);
    assert_eq!(ann.run(&["locks", "acquire", "a"]).stderr, "", "it has read them");
}

/// An unnamed shell gets a name on the first call that needs one, and keeps it.
#[test]
fn each_shell_gets_its_own_name() {
    let repository = Repository::new();
    let names_in_shell = |name: &str| {
        let shell = repository.root().join(".git").join(name);
        std::os::unix::fs::symlink("/bin/sh", &shell).unwrap();
        let script = format!(
            "{0} locks acquire {name} >/dev/null; sh -c '{0} -o id me'; {0} -o id me",
            env!("CARGO_BIN_EXE_agentcoord")
        );
        let output = repository
            .terminal()
            .program(shell)
            .args(["-c", &script])
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };

    let one = names_in_shell("one");
    let two = names_in_shell("two");
    let names: Vec<&str> = one.lines().collect();
    assert!(
        names.len() == 2 && names[0] == names[1] && names[0].starts_with("agent-"),
        "{one}"
    );
    assert_ne!(one, two);
}

#[test]
fn table_is_not_truncated_without_a_terminal_width() {
    let title = "A title that is much longer than a line of a terminal. ".repeat(3);
    let (_repository, terminal) = repository_with_tasks(&[title.trim()]);
    let terminal = terminal.variable("COLUMNS", "");
    assert!(terminal.run(&["tasks"]).stdout.contains(title.trim()));
}

#[test]
fn until_empty_never_gives_up_on_a_task_that_can_be_claimed() {
    // The claim races with the check for an empty queue, so one attempt would prove little.
    let (_repository, terminal) = repository_with_tasks(&["a task"; 10]);

    for number in 0..10 {
        let agent = terminal.agent(&format!("agent-{number}"));
        let claimed = agent.data(&["tasks", "claim", "--until-empty", "--wait", "1h"]);
        agent.data(&["tasks", "done", claimed["task"]["id"].as_str().unwrap()]);
    }
}
