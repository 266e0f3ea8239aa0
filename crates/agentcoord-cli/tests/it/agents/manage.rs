//! How people intervene: messaging agents, reassigning their tasks, and evicting them.

use std::io::{BufRead, BufReader};

use crate::support::conversation::{Conversation, told};
use crate::support::terminal::Repository;

#[test]
fn reassigning_a_task_notifies_both_agents() {
    let repository = Repository::new();
    let person = repository.terminal();
    let finch = person.agent("finch");
    let heron = person.agent("heron");

    finch.data(&["agents", "register"]);
    heron.data(&["agents", "register"]);
    let task = person.data(&["tasks", "add", "Fix the login"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    finch.data(&["tasks", "claim", &task]);

    let assigned = person.data(&["tasks", "assign", &task, "@heron"]);
    assert_eq!(assigned["task"]["claimed_by"], "heron");

    let stderr = finch.run(&["me"]).stderr;
    assert!(
        stderr.contains(&format!("has taken the task {task} from you: Fix the login")),
        "{stderr}"
    );

    let stderr = heron.run(&["me"]).stderr;
    assert!(
        stderr.contains(&format!("has given you the task {task}: Fix the login")),
        "{stderr}"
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
fn coding_agent_gets_a_persons_message_with_its_next_prompt() {
    let repository = Repository::new();
    let agent = Conversation::new(&repository, "claude-code", "one");

    agent.fire("UserPromptSubmit");
    let long_message = format!("Use the staging server.\n{}", "It has the new schema. ".repeat(20));
    let person = repository.terminal();
    let posted = person.data(&["agents", "tell", &agent.name(), &long_message]);
    assert_eq!(posted["thread"]["title"], "Use the staging server.");

    let response = agent.fire("UserPromptSubmit");
    assert!(told(&response).contains("Use the staging server."), "{response}");
    assert_eq!(person.run(&["agents", "tell", "nemo", "hello"]).exit, 3);
}

#[test]
fn reply_reaches_the_agent_after_its_next_tool_call_or_at_the_end_of_its_turn() {
    let repository = Repository::new();
    let person = repository.terminal().variable("LOGNAME", "ada");
    let agent = Conversation::new(&repository, "claude-code", "one");

    agent.fire("UserPromptSubmit");
    let shell = person.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    let posted = shell.data(&["board", "post", "Port?", "Which port?", "--to", "@human"]);
    let thread = posted["thread"]["id"].as_str().unwrap();

    // Taking a lock in a shell doesn't turn a person into an agent.
    person.run(&["locks", "acquire", "NOTES.md"]);
    assert_eq!(person.data(&["board", "reply", thread, "8080"])["author"], "human:ada");

    agent.shell("PreToolUse", "ls");
    let response = agent.shell("PostToolUse", "ls");
    assert!(
        told(&response).contains("Message from human:ada (") && told(&response).contains("8080"),
        "{response}"
    );

    person.data(&["board", "reply", thread, "or 9090"]);
    let response = agent.fire("Stop");
    assert!(
        response["reason"].as_str().unwrap_or_default().contains("or 9090"),
        "{response}"
    );
    assert_eq!(
        agent.fire("Stop"),
        serde_json::Value::Null,
        "each message is delivered once"
    );

    let output = person.run(&["agents", "tell", &agent.name(), "go on"]);
    assert!(
        output
            .stderr
            .contains("has ended its turn and won't see this until its next prompt"),
        "{}",
        output.stderr
    );
}

#[test]
fn evict_kills_processes_that_ignore_sigterm() {
    let repository = Repository::new();
    let person = repository.terminal();

    // The signal makes it start another process.
    let script = "trap 'sleep 600 & echo $!' TERM; echo $$; while :; do sleep 1; done";
    let mut running = person.start(&["run", "--name", "worker", "--", "sh", "-c", script]);
    let mut lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
    let mut next_process =
        || agentcoord::internal::process::identify(lines.next().unwrap().unwrap().parse().unwrap()).unwrap();
    let command = next_process();

    let evicting = person.start(&["agents", "evict", "worker", "--kill", "-m", "it hangs"]);

    for process in [command, next_process()] {
        assert!(agentcoord::internal::process::ends_within(
            &process,
            std::time::Duration::from_secs(60)
        ));
    }

    assert_eq!(evicting.finish().exit, 0);
    running.wait();
}
