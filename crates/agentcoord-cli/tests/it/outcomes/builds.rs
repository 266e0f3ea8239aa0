//! Checks, builds and waits for a build slot are recorded in the repository's workspace.

use serde_json::{Value, json};

use super::fixture::{coding_agent, read_log, search_log};
use crate::support::scene::Scene;
use crate::support::terminal::{Repository, hook};

#[test]
fn checks_are_logged_without_their_locks_and_sessions() {
    let scene = Scene::new();
    let person = scene.terminal.clone().variable("LOGNAME", "ada");
    std::fs::write(scene.path("a.rs"), "new\n").unwrap();

    let failing = person.agent("ann").variable("AGENTCOORD_CHECK", "false");
    assert_eq!(failing.run(&["try", "a.rs"]).exit, 1);
    let passing = person.clone().variable("AGENTCOORD_CHECK", "true");
    passing.data(&["commit", "--try", "-m", "New", "a.rs"]);

    let mut log = read_log(&person, &[]);
    // On an overloaded machine, even a free slot takes a while.
    log.retain(|entry| !entry.contains("for a build slot"));
    assert_eq!(
        log[..2],
        ["ann registered (agent)", "ann check failed: `false` (exit code 1)"]
    );
    assert!(
        log.len() == 3 && log[2].starts_with("human:ada check passed in "),
        "{log:?}"
    );

    let all = read_log(&person, &["--all"]);
    for hidden in ["ann released @check", "ann ended its session", "git locked @git/index"] {
        assert!(all.iter().any(|entry| entry == hidden), "{all:?}");
    }
}

#[test]
fn builds_and_waits_are_recorded_under_their_agents() {
    let repository = Repository::new();
    let config = repository.root().with_file_name("home").join(".config/agentcoord");
    std::fs::create_dir_all(&config).unwrap();
    std::fs::write(config.join("config.toml"), "[machine]\nbuild = 1\n").unwrap();
    let person = repository.terminal();
    let coder = coding_agent(&repository, &person, "one");

    let event = json!({
        "hook_event_name": "PreToolUse", "session_id": "one", "cwd": person.cwd(),
        "tool_name": "Bash", "tool_input": {"command": "make"},
    });
    hook(&person, &["hook", "claude-code", "shell"], event.to_string().as_bytes());
    let mut waiter = person
        .agent("wren")
        .start(&["locks", "run", "@machine/build", "--", "true"]);
    waiter.read_error_up_to("waiting for @machine/build");
    coder.shell("PostToolUse", "make");
    assert_eq!(waiter.finish().exit, 0);

    let is_build = |entry: &Value| {
        entry["what"]
            .as_str()
            .unwrap()
            .starts_with("ran `make` in a build slot")
    };
    person.until(&["log", "--agent", &coder.name()], |log| {
        log["items"].as_array().unwrap().iter().any(is_build)
    });
    let log = search_log(&person, "wren ");
    assert!(
        log.len() == 2 && log[0].ends_with("for a build slot to run `true`"),
        "{log:?}"
    );
    assert!(log[1].starts_with("wren ran `true` in a build slot"), "{log:?}");
}

#[test]
fn build_creates_no_workspace() {
    let repository = Repository::new();
    let count_git_files = || std::fs::read_dir(repository.root().join(".git")).unwrap().count();
    let before = count_git_files();

    let output = repository
        .terminal()
        .run(&["locks", "run", "@machine/build", "--", "true"]);

    assert_eq!((output.exit, count_git_files()), (0, before), "{}", output.stderr);
}
