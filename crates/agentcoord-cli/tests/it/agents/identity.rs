//! The agent or person that a command acts for.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::support::terminal::{Repository, Terminal};

/// Returns a shell inside a Claude Code conversation.
fn conversation(repository: &Repository, id: &str) -> Terminal {
    repository
        .terminal()
        .variable("CLAUDE_CODE_SESSION_ID", id)
        .variable("CLAUDE_CODE_CHILD_SESSION", "1")
}

#[test]
fn coding_agents_conversation_is_identified_automatically() {
    let repository = Repository::new();
    let one = conversation(&repository, "one");
    let two = conversation(&repository, "two");

    let name = one.data(&["me"])["name"].as_str().unwrap().to_owned();
    assert!(name.starts_with("claude-"), "{name}");

    one.data(&["locks", "acquire", "a"]);
    assert_eq!(
        two.run(&["locks", "acquire", "a"]).exit,
        4,
        "the other conversation holds it"
    );
    assert_ne!(two.data(&["me"])["name"], json!(name));

    let me = conversation(&repository, "one").data(&["me"]);
    assert_eq!(
        (&me["name"], &me["locks"]["items"][0]["path"]),
        (&json!(name), &json!("a")),
        "a new shell is the same agent"
    );

    // A conversation never acts as the person at the terminal.
    one.data(&["board", "post", "Hello", "from an agent"]);
    assert_eq!(one.data(&["board"])["items"][0]["posted_by"], format!("agent:{name}"));
}

/// Each coding agent has 32 generated names.
#[test]
fn conversations_with_the_same_generated_name_are_different_agents() {
    let repository = Repository::new();
    let name = |id: u32| conversation(&repository, &id.to_string()).data(&["me"])["name"].to_string();

    let names: std::collections::BTreeSet<String> = (0..33).map(name).collect();
    assert_eq!(names.len(), 33, "{names:?}");
    assert!(
        (0..33).all(|id| names.contains(&name(id))),
        "each conversation keeps its name"
    );
}

/// Some coding agents don't export a session ID.
#[test]
fn conversation_without_a_session_id_is_identified_by_its_process() {
    let repository = Repository::new();
    let program = repository.root().join("opencode");
    std::os::unix::fs::symlink("/bin/sh", &program).unwrap();

    let script = format!("{} --json me; {0} --json me", env!("CARGO_BIN_EXE_agentcoord"));
    let names = || {
        let output = repository
            .terminal()
            .variable("OPENCODE", "1")
            .program(&program)
            .args(["-c", &script])
            .output();
        let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
        let reported = stdout
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["data"]["name"].take());
        reported
            .map(|name| name.as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };

    let one = names();
    let two = names();
    assert!(one[0].starts_with("opencode-") && one[0] == one[1], "{one:?}");
    assert_ne!(one[0], two[0]);
}

#[test]
fn name_belongs_to_one_conversation_until_it_deregisters() {
    let repository = Repository::new();
    let one = conversation(&repository, "one");
    let two = conversation(&repository, "two");

    one.data(&["--as", "reviewer", "locks", "acquire", "a"]);
    for args in [
        &["--as", "reviewer", "locks", "acquire", "b"][..],
        &["agents", "register", "reviewer"],
    ] {
        let output = two.run(args);
        assert!(
            output.exit == 5 && output.stderr.contains("agentcoord --as reviewer-2"),
            "{}",
            output.stderr
        );
    }

    one.data(&["--as", "reviewer", "agents", "deregister"]);
    two.data(&["--as", "reviewer", "locks", "acquire", "b"]);
    assert_eq!(
        two.data(&["agents"])["items"][0]["name"],
        "reviewer",
        "the name was free"
    );
}

#[test]
fn terminal_is_warned_when_it_shares_a_name_with_a_conversation() {
    let repository = Repository::new();
    conversation(&repository, "one").data(&["--as", "reviewer", "locks", "acquire", "a"]);

    let output = repository
        .terminal()
        .run(&["--as", "reviewer", "locks", "acquire", "a"]);
    assert!(
        output.exit == 0 && output.stdout.starts_with("already yours: a"),
        "{}{}",
        output.stdout,
        output.stderr
    );
    assert!(
        output
            .stderr
            .contains("another shell is also using the agent name reviewer"),
        "{}",
        output.stderr
    );
}

#[test]
fn reacquired_lock_is_shown_with_its_age_and_reason() {
    let repository = Repository::new();
    let twin = repository.terminal().flag("--as").flag("twin");

    twin.data(&["locks", "acquire", "t.txt", "-m", "from one shell"]);
    let output = twin.run(&["locks", "acquire", "t.txt", "-m", "from another one"]);
    assert!(
        output.stdout.contains("locked just now for \"from one shell\""),
        "{}",
        output.stdout
    );
}

#[test]
fn evicted_agent_sees_the_reason_on_its_next_call() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");

    // Only the release depends on what the agent held, so only that fails.
    for (args, exit) in [(&["locks", "release", "--all"][..], 9), (&["locks", "acquire", "b"], 0)] {
        amber.data(&["locks", "acquire", "a"]);
        let evicted = repository
            .terminal()
            .run(&["agents", "evict", "amber", "-m", "it hangs", "--by", "ada"]);
        assert_eq!(evicted.exit, 0, "{}", evicted.stderr);

        let output = amber.run(args);
        assert!(
            output.stderr.contains("evicted by human:ada: it hangs"),
            "{}",
            output.stderr
        );
        assert_eq!(output.exit, exit, "{args:?}");
    }

    assert_eq!(
        amber.run(&["locks", "acquire", "b"]).stderr,
        "",
        "the notice is shown once"
    );
}

#[test]
fn agent_that_lost_a_lock_sees_the_reason_on_its_next_call() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");

    amber.data(&["locks", "acquire", "a", "b"]);
    let revoked = repository
        .terminal()
        .run(&["locks", "revoke", "a", "-m", "needed", "--by", "ada"]);
    assert_eq!(revoked.exit, 0, "{}", revoked.stderr);

    let output = amber.run(&["locks", "release", "a"]);
    assert!(
        output.stderr.contains("human:ada revoked the lock on a: needed") && output.exit == 9,
        "{}",
        output.stderr
    );

    amber.data(&["locks", "acquire", "short", "--ttl", "1s"]);
    repository.terminal().until(&["locks"], |data| data["total"] == 1);

    // Any write processes expired locks.
    repository.terminal().data(&["tasks", "add", "anything"]);
    assert!(amber.run(&["me"]).stderr.contains("the lock on short has expired"));
    assert_eq!(amber.run(&["me"]).stderr, "", "the notice is shown once");
}

#[test]
fn claim_mentions_the_agents_other_tasks() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");

    for title in ["first", "second"] {
        amber.data(&["tasks", "add", title]);
    }

    assert_eq!(amber.run(&["tasks", "claim"]).stderr, "");
    let stderr = amber.run(&["tasks", "claim"]).stderr;
    assert!(stderr.contains("amber has other claimed tasks: "), "{stderr}");
    assert_eq!(amber.data(&["me"])["tasks"]["items"].as_array().unwrap().len(), 2);
}

#[test]
fn read_only_commands_register_no_agent() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    for args in [
        &["status"][..],
        &["locks"],
        &["locks", "show", "a"],
        &["agents"],
        &["hung"],
        &["config", "show"],
    ] {
        ann.data(args);
    }

    assert_eq!(ann.run(&["locks", "verify", "a", "--token", "1"]).exit, 9);
    assert_eq!(ann.run(&["locks", "release", "--all"]).exit, 3);
    assert_eq!(ann.data(&["agents", "list", "--all"])["items"], json!([]));
}

#[test]
fn deregistered_agent_returns_with_its_name_but_no_locks() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    ann.data(&["locks", "acquire", "a"]);
    assert_eq!(ann.data(&["agents", "deregister"])["agent"]["state"], "gone");
    assert_eq!(ann.data(&["locks"])["items"], json!([]));
    assert_eq!(
        ann.run(&["locks", "release", "--all"]).exit,
        9,
        "it holds nothing any more"
    );

    ann.data(&["locks", "acquire", "b"]);
    assert_eq!(ann.data(&["agents"])["items"][0]["name"], "ann");
}

#[test]
fn agent_can_describe_its_role_and_work() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let args = [
        "agents",
        "register",
        "--role",
        "Engineer",
        "--capability",
        "rust",
        "--working-on",
        "keys",
    ];
    let agent = ann.data(&args)["agent"].take();
    assert_eq!(
        (&agent["role"], &agent["capabilities"]),
        (&json!("Engineer"), &json!(["rust"]))
    );

    let agent = ann.data(&["agents", "update", "--status", "compiling", "--busy-for", "10m"])["agent"].take();
    assert_eq!(
        (&agent["state"], &agent["working_on"], &agent["status"]),
        (&json!("busy"), &json!("keys"), &json!("compiling"))
    );
    assert_eq!(ann.data(&["agents", "heartbeat"])["ttl_s"], 3_600);
    assert_eq!(ann.data(&["agents", "show", "ann"])["agent"]["id"], agent["id"]);
}

#[test]
fn registered_agent_cannot_change_its_role_or_capabilities() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let id = ann.data(&["agents", "register", "--capability", "rust", "--capability", "gpu"])["agent"]["id"].take();
    let same = ann.data(&[
        "agents",
        "register",
        "--role",
        "agent",
        "--capability",
        "gpu",
        "--capability",
        "rust",
    ]);
    assert_eq!(same["agent"]["id"], id, "an identical registration keeps the agent");

    for change in [["--role", "Engineer"], ["--capability", "gpu"]] {
        let output = ann.run(&[&["agents", "register", "--working-on", "keys"][..], &change].concat());
        assert_eq!(output.exit, 5, "{}", output.stderr);
        assert!(
            output
                .stderr
                .contains("capabilities rust, gpu; to change them, end its session first"),
            "{}",
            output.stderr
        );
        assert!(output.stderr.contains("agents deregister"), "{}", output.stderr);
    }

    assert_eq!(
        ann.data(&["agents", "show", "ann"])["agent"]["working_on"],
        json!(null),
        "nothing was written"
    );

    ann.data(&["agents", "deregister"]);
    let agent = ann.data(&["agents", "register", "--role", "Engineer", "--capability", "gpu"])["agent"].take();
    assert_eq!(
        (&agent["role"], &agent["capabilities"]),
        (&json!("Engineer"), &json!(["gpu"]))
    );
}

#[test]
fn person_without_login_variables_gets_the_system_user_name() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let name = terminal.program("id").arg("-un").output().unwrap().stdout;
    terminal.data(&["board", "post", "Hello"]);
    let expected = format!("human:{}", String::from_utf8(name).unwrap().trim());
    assert_eq!(terminal.data(&["board"])["items"][0]["posted_by"], expected);
}

#[test]
fn two_shells_in_one_terminal_exclude_each_other() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let line = format!(
        "{} locks acquire a.txt >/dev/null 2>&1; echo $?\n",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let mut shells = [0, 4].map(|exit| (terminal.program("sh").stdin(Stdio::piped()).spawn().unwrap(), exit));

    for (shell, exit) in &mut shells {
        shell.stdin.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
        let mut printed = String::new();
        BufReader::new(shell.stdout.take().unwrap())
            .read_line(&mut printed)
            .unwrap();
        assert_eq!(printed, format!("{exit}\n"));
    }

    for (mut shell, _) in shells {
        drop(shell.stdin.take());
        shell.wait().unwrap();
    }
}
