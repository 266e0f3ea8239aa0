//! What people do about agents at work: write to them, move their tasks, and end them with their processes.

use std::io::{BufRead, BufReader};

use serde_json::json;

use crate::conversation::{Conversation, told};
use crate::terminal::Repository;

#[test]
fn person_moves_a_task_between_agents_and_both_are_told() {
    let repository = Repository::new();
    let person = repository.terminal();
    let (finch, heron) = (person.agent("finch"), person.agent("heron"));
    finch.data(&["agents", "register"]);
    heron.data(&["agents", "register"]);
    let task = person.data(&["tasks", "add", "Fix the login"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    finch.data(&["tasks", "claim", &task]);
    let given = person.data(&["tasks", "assign", &task, "@heron"]);
    assert_eq!(given["task"]["claimed_by"], "heron");
    let said = finch.run(&["me"]).stderr;
    assert!(
        said.contains(&format!("has taken the task {task} from you: Fix the login")),
        "{said}"
    );
    let said = heron.run(&["me"]).stderr;
    assert!(
        said.contains(&format!("has given you the task {task}: Fix the login")),
        "{said}"
    );
    assert_eq!(
        finch.run(&["tasks", "assign", &task, "finch"]).exit,
        5,
        "agents do not take tasks from each other"
    );
    assert_eq!(person.run(&["tasks", "assign", &task, "nemo"]).exit, 3);

    assert_eq!(person.data(&["tasks", "release", &task])["task"]["status"], "pending");
    let again = person.run(&["tasks", "release", &task]);
    assert!(
        again.exit == 5 && again.stderr.contains("pending"),
        "{} {}",
        again.exit,
        again.stderr
    );
    assert_eq!(
        finch.run(&["tasks", "release", &task]).exit,
        9,
        "an agent still needs a claim"
    );
}

#[test]
fn person_writes_to_a_coding_agent_that_reads_it_with_its_next_prompt() {
    let repository = Repository::new();
    let agent = Conversation::new(&repository, "claude-code", "one");
    agent.fire("UserPromptSubmit");
    let long = format!("Use the staging server.\n{}", "It has the new schema. ".repeat(20));
    let person = repository.terminal();
    let posted = person.data(&["agents", "tell", &agent.name(), &long]);
    assert_eq!(posted["thread"]["title"], "Use the staging server.");
    let answer = agent.fire("UserPromptSubmit");
    assert!(told(&answer).contains("Use the staging server."), "{answer}");
    assert_eq!(person.run(&["agents", "tell", "nemo", "hello"]).exit, 3);
}

#[test]
fn evicted_agent_ends_with_its_process() {
    let repository = Repository::new();
    let person = repository.terminal();
    for words in [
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
        person.data(words);
        assert_eq!(running.finish().exit, 143, "{words:?}");
    }
    assert_eq!(person.data(&["agents"])["items"], json!([]));
}

#[test]
fn answer_to_a_question_reaches_the_agent_with_its_next_action_and_at_the_end_of_its_turn() {
    let repository = Repository::new();
    let person = repository.terminal().variable("LOGNAME", "ada");
    let agent = Conversation::new(&repository, "claude-code", "one");
    agent.fire("UserPromptSubmit");
    let shell = person.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    let asked = shell.data(&["board", "post", "Port?", "Which port?", "--to", "@human"]);
    let thread = asked["thread"]["id"].as_str().unwrap();
    // A lock that a person takes in a shell does not make their messages those of an agent.
    person.run(&["locks", "acquire", "NOTES.md"]);
    assert_eq!(person.data(&["board", "reply", thread, "8080"])["author"], "human:ada");
    agent.shell("PreToolUse", "ls");
    let answer = agent.shell("PostToolUse", "ls");
    assert!(
        told(&answer).contains("Message from human:ada (") && told(&answer).contains("8080"),
        "{answer}"
    );
    person.data(&["board", "reply", thread, "or 9090"]);
    let answer = agent.fire("Stop");
    assert!(
        answer["reason"].as_str().unwrap_or_default().contains("or 9090"),
        "{answer}"
    );
    assert_eq!(agent.fire("Stop"), serde_json::Value::Null, "each message is told once");
    let said = person.run(&["agents", "tell", &agent.name(), "go on"]);
    assert!(
        said.stderr
            .contains("has ended its turn and won't see this until its next prompt"),
        "{}",
        said.stderr
    );
}

#[test]
fn process_that_ignores_signals_ends_with_its_agent() {
    let repository = Repository::new();
    let person = repository.terminal();
    // The signal makes it start another process.
    let script = "trap 'sleep 600 & echo $!' TERM; echo $$; while :; do sleep 1; done";
    let mut running = person.start(&["run", "--name", "worker", "--", "sh", "-c", script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    let mut next = || agentcoord::process::identify(lines.next().unwrap().unwrap().parse().unwrap()).unwrap();
    let command = next();
    let evicting = person.start(&["agents", "evict", "worker", "--kill", "-m", "it hangs"]);
    for process in [command, next()] {
        assert!(agentcoord::process::ends_within(
            &process,
            std::time::Duration::from_secs(60)
        ));
    }
    assert_eq!(evicting.finish().exit, 0);
    running.child().wait().unwrap();
}
