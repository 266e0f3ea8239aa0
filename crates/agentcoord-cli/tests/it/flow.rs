//! What an agent reads on its way from one task to the next: no call more than necessary, and no wait without a reason.

use crate::terminal::{Repository, Terminal};

fn with_tasks(titles: &[&str]) -> (Repository, Terminal) {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for title in titles {
        terminal.data(&["tasks", "add", title]);
    }
    (repository, terminal)
}

fn claim(agent: &Terminal) -> String {
    agent.data(&["tasks", "claim"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

#[test]
fn end_of_a_task_answers_with_the_next_one() {
    let (_repository, terminal) = with_tasks(&["One", "Two"]);
    let ann = terminal.agent("ann");
    let next = ann.run(&["tasks", "done", &claim(&ann), "--next"]);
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
fn answer_without_a_task_says_what_is_left() {
    let (_repository, terminal) = with_tasks(&["One"]);
    let (ann, ben) = (terminal.agent("ann"), terminal.agent("ben"));
    let one = claim(&ann);
    let left = ben.run(&["tasks", "claim"]);
    assert!(
        left.exit == 6 && left.stdout.contains(&format!("ann is working on {one}")),
        "{}",
        left.stdout
    );
    terminal.data(&["tasks", "add", "For others", "--tag", "docs"]);
    assert!(
        ben.run(&["tasks", "claim", "--tag", "backend"])
            .stdout
            .contains("ann is working on"),
        "ann's task may come back"
    );
    ann.data(&["tasks", "done", &one]);
    let left = ben.run(&["tasks", "claim", "--tag", "backend"]);
    assert!(
        left.stdout
            .contains("1 task ready, but nothing matches your tags and capabilities"),
        "{}",
        left.stdout
    );
}

#[test]
fn wait_for_a_task_ends_when_none_can_come() {
    let (_repository, terminal) = with_tasks(&["One"]);
    let (ann, ben) = (terminal.agent("ann"), terminal.agent("ben"));
    let one = claim(&ann);
    let waiting = ben.start(&["tasks", "claim", "--wait", "1h", "--until-empty"]);
    terminal.until(&["agents"], |agents| agents.to_string().contains("ben"));
    ann.data(&["tasks", "done", &one]);
    let said = waiting.finish();
    assert!(
        said.exit == 6 && said.stdout.contains("1 task done, none left"),
        "{}{}",
        said.stdout,
        said.stderr
    );
}

#[test]
fn wait_for_a_file_names_only_what_blocks_it_and_what_changed_meanwhile() {
    let (_repository, terminal) = with_tasks(&[]);
    let (ann, ben) = (terminal.agent("ann"), terminal.agent("ben"));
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
fn next_answer_mentions_new_messages_once_and_an_urgent_one_in_full() {
    let (_repository, terminal) = with_tasks(&[]);
    let (ann, ben) = (terminal.agent("ann"), terminal.agent("ben"));
    ann.data(&["locks", "acquire", "a"]);
    ben.data(&["board", "post", "Later", "read this later", "--to", "@ann"]);
    let told = ann.run(&["locks", "acquire", "b"]).stderr;
    assert!(
        told.contains("1 new message: agentcoord board read") && !told.contains("read this later"),
        "{told}"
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
    let told = ann.run(&["locks", "release", "--all"]).stderr;
    assert!(
        told.contains(r#"message from agent:ben: "stop at once""#) && told.contains("1 new message:"),
        "{told}"
    );
    ben.data(&["board", "post", "More", "one more", "--to", "@ann"]);
    ann.data(&["board", "read"]);
    assert_eq!(ann.run(&["locks", "acquire", "a"]).stderr, "", "it has read them");
}

/// A shell that nothing names gets a name with its first call that needs one, and keeps it.
#[test]
fn shell_has_a_name_of_its_own() {
    let repository = Repository::new();
    let program = |name: &str| {
        let file = repository.root().join(".git").join(name);
        std::os::unix::fs::symlink("/bin/sh", &file).unwrap();
        let call = format!(
            "{0} locks acquire {name} >/dev/null; sh -c '{0} -o id me'; {0} -o id me",
            env!("CARGO_BIN_EXE_agentcoord")
        );
        let output = repository
            .terminal()
            .program(file)
            .args(["-c", &call])
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let (one, two) = (program("one"), program("two"));
    let names: Vec<&str> = one.lines().collect();
    assert!(
        names.len() == 2 && names[0] == names[1] && names[0].starts_with("agent-"),
        "{one}"
    );
    assert_ne!(one, two);
}

#[test]
fn table_is_whole_where_no_terminal_limits_it() {
    let title = "A title that is much longer than a line of a terminal. ".repeat(3);
    let (_repository, mut terminal) = with_tasks(&[title.trim()]);
    terminal = terminal.variable("COLUMNS", "");
    assert!(terminal.run(&["tasks"]).stdout.contains(title.trim()));
}

#[test]
fn until_empty_never_gives_up_on_a_task_that_can_be_claimed() {
    // The claim races with the check for an empty queue, so one attempt would prove little.
    let (_repository, terminal) = with_tasks(&["a task"; 10]);

    for number in 0..10 {
        let agent = terminal.agent(&format!("agent-{number}"));
        let claimed = agent.data(&["tasks", "claim", "--until-empty", "--wait", "1h"]);
        agent.data(&["tasks", "complete", claimed["task"]["id"].as_str().unwrap()]);
    }
}
