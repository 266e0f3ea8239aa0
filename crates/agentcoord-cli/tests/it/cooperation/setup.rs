//! Updating the hooks, and turning on waking.

use std::fs;

use super::fixture::{RELEASED_HOOKS, assert_says};
use crate::terminal::Repository;

const INIT: [&str; 3] = ["init", "--host", "claude-code"];

#[test]
fn released_hooks_pass_doctor_which_says_how_to_update_them() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    let init = || terminal.data(&[&INIT[..], &["--yes"]].concat());
    let file = repository.root().join(".claude/settings.json");
    init();
    let current = fs::read_to_string(&file).unwrap();
    fs::write(&file, RELEASED_HOOKS).unwrap();

    let report = terminal.run(&["doctor"]).expect_success();
    for words in ["the hooks work", "are outdated", "agentcoord init --host claude-code"] {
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

    assert_says(&terminal.typing("y", &INIT).text(), "Recommended: answer w");
    terminal
        .agent("heron")
        .run(&with_wake)
        .assert_exit(5, "for people only");
    assert!(!file.exists());

    terminal.typing("w", &INIT).expect_success();
    assert_eq!(fs::read_to_string(&file).unwrap(), "[hooks]\nwake = \"1h\"\n");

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
