//! Updating the hooks, allowing our tools, and turning on waking.

use std::fs;

use super::fixture::{RELEASED_HOOKS, assert_says};
use crate::support::terminal::Repository;

const INIT: [&str; 3] = ["init", "--host", "claude-code"];
const LOCAL_SETTINGS: &str = ".claude/settings.local.json";

#[test]
fn doctor_says_how_to_update_released_hooks() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    let init = || terminal.data(&[&INIT[..], &["--yes"]].concat());
    let file = repository.root().join(".claude/settings.json");
    init();
    let current = fs::read_to_string(&file).unwrap();
    fs::write(&file, RELEASED_HOOKS).unwrap();

    let report = terminal.run(&["doctor"]).text();
    for words in ["outdated", "agentcoord init --host claude-code"] {
        assert_says(&report, words);
    }

    init();
    assert_eq!(fs::read_to_string(&file).unwrap(), current);
}

#[test]
fn init_recommends_waking_and_only_a_person_can_accept() {
    let repository = Repository::init();
    let config = repository.root().join(".git/home");
    let terminal = repository
        .terminal()
        .variable("XDG_CONFIG_HOME", config.to_str().unwrap());
    let file = config.join("agentcoord/config.toml");
    let with_wake = [&INIT[..], &["--yes", "--wake"]].concat();
    let remove = || terminal.data(&["init", "--remove", "--yes"]);

    terminal.data(&[&INIT[..], &["--yes"]].concat());
    remove();
    assert_says(&terminal.typing("y\n", &INIT).text(), "Wake idle agents? [y/N]");
    terminal
        .agent("heron")
        .run(&with_wake)
        .assert_exit(5, "for people only");
    assert!(!file.exists());

    for answers in ["y\ny", "w"] {
        remove();
        terminal.typing(answers, &INIT).expect_success();
        assert_eq!(fs::read_to_string(&file).unwrap(), "[hooks]\nwake = \"1h\"\n");
        fs::remove_file(&file).unwrap();
    }

    let own = "# Mine\n[hooks]\n";
    fs::write(&file, own).unwrap();
    terminal.data(&with_wake);
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{own}wake = \"1h\"\n"));
}

#[test]
fn init_and_doctor_say_that_claudes_worktrees_need_the_setup_on_origin() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    let init = || terminal.run(&[&INIT[..], &["--yes"]].concat()).text();
    let publish = || repository.git(&["update-ref", "refs/remotes/origin/main", "HEAD"]);
    repository.write("a.rs", "");
    repository.commit("start");
    publish();

    assert_says(&init(), "push the setup");
    repository.commit("Set up AgentCoord");
    repository.git(&["worktree", "add", "../feature", "origin/main"]);
    assert_says(&terminal.run(&["doctor"]).text(), "worktree.baseRef");

    publish();
    assert!(!terminal.run(&["doctor"]).text().contains("worktree.baseRef"));
}

#[test]
fn allow_rules_stay_out_of_commits_and_leave_nothing_behind() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    let init = || terminal.data(&[&INIT[..], &["--yes"]].concat());
    let remove = || terminal.data(&["init", "--remove", "--yes"]);
    let read = |file: &str| fs::read_to_string(repository.root().join(file)).ok();
    let is_ignored = || !repository.git(&["status", "-suall"]).contains(LOCAL_SETTINGS);
    let excluded = read(".git/info/exclude");

    init();
    assert_says(&read(LOCAL_SETTINGS).unwrap(), "mcp__agentcoord__task_claim");
    assert!(is_ignored());
    assert_eq!(init()["written"], false);
    let removal = terminal.run(&["init", "--remove", "--yes"]).expect_success();
    assert_says(&removal, &format!("remove  {LOCAL_SETTINGS}"));
    assert_says(&removal, "remove from  .git/info/exclude");
    assert_says(
        &terminal.run(&["init", "--remove"]).expect_success(),
        "nothing to remove",
    );
    assert_eq!([read(LOCAL_SETTINGS), read(".git/info/exclude")], [None, excluded]);

    for own in [
        "{\r\n\t\"permissions\": {\"allow\": [\"Bash(ls)\"]}\r\n}",
        "\u{feff}{\"model\": \"opus\"}",
    ] {
        repository.write(LOCAL_SETTINGS, own);
        init();
        assert_says(&read(LOCAL_SETTINGS).unwrap(), "mcp__agentcoord__task_claim");
        remove();
        assert_eq!(read(LOCAL_SETTINGS).unwrap(), own);
        assert!(is_ignored());
    }
}

#[test]
fn setup_is_complete_without_allow_rules_and_doctor_grants_none() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    let file = repository.root().join(LOCAL_SETTINGS);

    for (own, reason) in [
        ("{", "not valid JSON"),
        (r#"{"permissions": {"allow": "Bash"}}"#, "not a list"),
    ] {
        repository.write(LOCAL_SETTINGS, own);
        assert_says(
            &terminal.run(&[&INIT[..], &["--yes"]].concat()).expect_success(),
            reason,
        );
        assert_eq!(fs::read_to_string(&file).unwrap(), own);
    }

    fs::remove_file(&file).unwrap();
    assert_says(&terminal.run(&["doctor", "--fix"]).expect_success(), "the hooks work");
    assert!(!file.exists());
}
