//! The agent or person that a command acts for.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::terminal::{Repository, Terminal};

/// Returns the terminal of a conversation of Claude Code.
fn conversation(repository: &Repository, id: &str) -> Terminal {
    repository
        .terminal()
        .variable("CLAUDE_CODE_SESSION_ID", id)
        .variable("CLAUDE_CODE_CHILD_SESSION", "1")
}

#[test]
fn conversation_of_a_coding_agent_is_an_agent_without_being_told() {
    let repository = Repository::new();
    let (one, two) = (conversation(&repository, "one"), conversation(&repository, "two"));
    let name = one.data(&["me"])["name"].as_str().unwrap().to_owned();
    assert!(name.starts_with("claude-"), "{name}");
    one.data(&["locks", "acquire", "a"]);
    assert_eq!(
        two.run(&["locks", "acquire", "a"]).exit,
        4,
        "the other conversation holds it"
    );
    assert_ne!(two.data(&["me"])["name"], json!(name));
    let mine = conversation(&repository, "one").data(&["me"]);
    assert_eq!(
        (&mine["name"], &mine["locks"]["items"][0]["path"]),
        (&json!(name), &json!("a")),
        "a new shell goes on"
    );
    // A conversation never acts as the person of the terminal.
    one.data(&["board", "post", "Hello", "from an agent"]);
    assert_eq!(one.data(&["board"])["items"][0]["posted_by"], format!("agent:{name}"));
}

/// There are 32 names for the conversations of one program.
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

/// Some programs export no session id. Their process identifies the conversation.
#[test]
fn process_of_a_coding_agent_is_a_conversation() {
    let repository = Repository::new();
    let program = repository.root().join("opencode");
    std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
    let ask = format!("{} --json me; {0} --json me", env!("CARGO_BIN_EXE_agentcoord"));
    let names = || {
        let output = repository
            .terminal()
            .variable("OPENCODE", "1")
            .program(&program)
            .args(["-c", &ask])
            .output();
        let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
        let answers = stdout
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["data"]["name"].take());
        answers
            .map(|name| name.as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let (one, two) = (names(), names());
    assert!(one[0].starts_with("opencode-") && one[0] == one[1], "{one:?}");
    assert_ne!(one[0], two[0]);
}

#[test]
fn name_belongs_to_one_conversation_as_long_as_its_agent_lives() {
    let repository = Repository::new();
    let (one, two) = (conversation(&repository, "one"), conversation(&repository, "two"));
    one.data(&["--as", "reviewer", "locks", "acquire", "a"]);
    for words in [
        &["--as", "reviewer", "locks", "acquire", "b"][..],
        &["agents", "register", "reviewer"],
    ] {
        let said = two.run(words);
        assert!(
            said.exit == 5 && said.stderr.contains("agentcoord --as reviewer-2"),
            "{}",
            said.stderr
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
fn name_that_a_terminal_shares_with_a_conversation_is_said_to_be_shared() {
    let repository = Repository::new();
    conversation(&repository, "one").data(&["--as", "reviewer", "locks", "acquire", "a"]);
    let said = repository
        .terminal()
        .run(&["--as", "reviewer", "locks", "acquire", "a"]);
    assert!(
        said.exit == 0 && said.stdout.starts_with("already yours: a"),
        "{}{}",
        said.stdout,
        said.stderr
    );
    assert!(
        said.stderr
            .contains("another shell is also using the agent name reviewer"),
        "{}",
        said.stderr
    );
}

#[test]
fn lock_that_a_name_has_already_is_shown_with_its_time_and_reason() {
    let repository = Repository::new();
    let twin = repository.terminal().flag("--as").flag("twin");
    twin.data(&["locks", "acquire", "t.txt", "-m", "from one shell"]);
    let said = twin.run(&["locks", "acquire", "t.txt", "-m", "from another one"]);
    assert!(
        said.stdout.contains("locked just now for \"from one shell\""),
        "{}",
        said.stdout
    );
}

#[test]
fn evicted_agent_is_told_why_by_its_next_call() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");
    for verb in [&["locks", "release", "--all"][..], &["locks", "acquire", "b"]] {
        amber.data(&["locks", "acquire", "a"]);
        let evicted = repository
            .terminal()
            .run(&["agents", "evict", "amber", "-m", "it hangs", "--by", "ada"]);
        assert_eq!(evicted.exit, 0, "{}", evicted.stderr);
        let said = amber.run(verb);
        assert!(
            said.stderr.contains("evicted by human:ada: it hangs"),
            "{}",
            said.stderr
        );
        assert_eq!(
            said.exit,
            if verb[1] == "release" { 9 } else { 0 },
            "it relied on what it held, or not"
        );
    }
    assert_eq!(amber.run(&["locks", "acquire", "b"]).stderr, "", "it is told once");
}

#[test]
fn agent_that_has_lost_a_lock_is_told_why_by_its_next_call() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");
    amber.data(&["locks", "acquire", "a", "b"]);
    let revoked = repository
        .terminal()
        .run(&["locks", "revoke", "a", "-m", "needed", "--by", "ada"]);
    assert_eq!(revoked.exit, 0, "{}", revoked.stderr);
    let said = amber.run(&["locks", "release", "a"]);
    assert!(
        said.stderr.contains("human:ada revoked the lock on a: needed") && said.exit == 9,
        "{}",
        said.stderr
    );
    amber.data(&["locks", "acquire", "short", "--ttl", "1s"]);
    repository.terminal().until(&["locks"], |data| data["total"] == 1);
    // Any change settles what has expired.
    repository.terminal().data(&["tasks", "add", "anything"]);
    assert!(amber.run(&["me"]).stderr.contains("the lock on short has expired"));
    assert_eq!(amber.run(&["me"]).stderr, "", "it is told once");
}

#[test]
fn claim_names_the_tasks_that_the_agent_still_has() {
    let repository = Repository::new();
    let amber = repository.terminal().flag("--as").flag("amber");
    for title in ["first", "second"] {
        amber.data(&["tasks", "add", title]);
    }
    assert_eq!(amber.run(&["tasks", "claim"]).stderr, "");
    assert!(
        amber
            .run(&["tasks", "claim"])
            .stderr
            .contains("amber has other claimed tasks: "),
        "the first task"
    );
    assert_eq!(amber.data(&["me"])["tasks"]["items"].as_array().unwrap().len(), 2);
}

#[test]
fn reading_registers_no_agent() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for words in [
        &["status"][..],
        &["locks"],
        &["locks", "show", "a"],
        &["agents"],
        &["hung"],
        &["config", "show"],
    ] {
        ann.data(words);
    }
    assert_eq!(ann.run(&["locks", "verify", "a", "--token", "1"]).exit, 9);
    assert_eq!(ann.run(&["locks", "release", "--all"]).exit, 3);
    assert_eq!(ann.data(&["agents", "list", "--all"])["items"], json!([]));
}

#[test]
fn agent_that_left_comes_back_under_its_name_with_empty_hands() {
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
fn agent_says_what_it_does() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let words = [
        "agents",
        "register",
        "--role",
        "Engineer",
        "--capability",
        "rust",
        "--working-on",
        "keys",
    ];
    let agent = ann.data(&words)["agent"].take();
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
fn agent_that_is_here_keeps_its_role_and_capabilities() {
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
    assert_eq!(same["agent"]["id"], id, "the same again goes on");
    for asked in [["--role", "Engineer"], ["--capability", "gpu"]] {
        let said = ann.run(&[&["agents", "register", "--working-on", "keys"][..], &asked].concat());
        assert_eq!(said.exit, 5, "{}", said.stderr);
        assert!(
            said.stderr
                .contains("capabilities rust, gpu; to change them, end its session first"),
            "{}",
            said.stderr
        );
        assert!(said.stderr.contains("agents deregister"), "{}", said.stderr);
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
fn person_without_login_variables_has_the_name_of_the_system() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let name = terminal.program("id").arg("-un").output().unwrap().stdout;
    terminal.data(&["board", "post", "Hello"]);
    let expected = format!("human:{}", String::from_utf8(name).unwrap().trim());
    assert_eq!(terminal.data(&["board"])["items"][0]["posted_by"], expected);
}

#[test]
fn two_shells_of_one_terminal_exclude_each_other() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let line = format!(
        "{} locks acquire a.txt >/dev/null 2>&1; echo $?\n",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let mut shells = [0, 4].map(|exit| (terminal.program("sh").stdin(Stdio::piped()).spawn().unwrap(), exit));
    for (shell, exit) in &mut shells {
        shell.stdin.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
        let mut answer = String::new();
        BufReader::new(shell.stdout.take().unwrap())
            .read_line(&mut answer)
            .unwrap();
        assert_eq!(answer, format!("{exit}\n"));
    }
    for (mut shell, _) in shells {
        drop(shell.stdin.take());
        shell.wait().unwrap();
    }
}
