//! What the guard does about shell commands that remove checkouts, or that it can't follow.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use agentcoord_hooks::integrations::{Integration, Response};
use agentcoord_hooks::{Event, response_if_abandoned};
use serde_json::json;

use crate::guard::{Outcome, Repo};

const WORKTREE: &str = ".claude/worktrees/ada";

/// Creates a repository with an ignored worktree inside it, in which Ada holds a file.
fn repo_with_nested_worktree() -> Repo {
    let repo = Repo::new(&[]);
    repo.checkout.write(".gitignore", ".claude/worktrees\n");
    repo.checkout.commit("first");
    repo.checkout.git(&["worktree", "add", WORKTREE]);
    repo.checkout.git(&["worktree", "add", ".claude/worktrees/unused"]);

    assert_eq!(repo.edit("ada", &format!("{WORKTREE}/a.rs")), Outcome::Silent);
    repo
}

#[test]
fn removing_a_directory_affects_the_checkouts_below_it() {
    let repo = repo_with_nested_worktree();

    for command in [
        "rm -rf .claude/worktrees",
        "rm -rf .claude/*",
        "rm -rf ../repo",
        "cd .. && rm -rf \"$PWD\"",
        "mv .claude old",
        "git clean -ffdx",
        "git clean -X --force --force -d",
        "git worktree remove --force .claude/worktrees/ada",
        "git worktree remove -f ada",
    ] {
        repo.run("bob", command).assert_denied("a.rs (claude-");
    }
}

#[test]
fn removals_that_spare_a_checkout_are_allowed() {
    let repo = repo_with_nested_worktree();

    for command in [
        "git clean -fdx",
        "git clean -ffd",
        "git clean -ffdxn",
        "git clean -ffdx src",
        "git worktree remove unused",
        "rm -rf .claude/worktrees/unused",
    ] {
        assert_eq!(repo.run("bob", command), Outcome::Silent, "{command}");
    }
    assert_eq!(repo.run("ada", "rm -rf .claude/worktrees/ada"), Outcome::Silent);
}

#[test]
fn removing_a_directory_affects_other_repositories_below_it() {
    let repo = Repo::new(&[]);
    repo.checkout.git(&["init", "vendor/deep/library"]);
    repo.edit("ada", "vendor/deep/library/a.rs");

    repo.run("bob", "rm -r vendor").assert_denied("a.rs (claude-");
}

#[test]
fn command_that_is_too_complex_gets_a_warning_and_is_still_checked() {
    let repo = Repo::new(&[]);
    let doubling = format!("x=ab; {}", "x=$x$x; ".repeat(40));
    repo.run("bob", &doubling).assert_context("too large or complex");

    repo.edit("ada", "a.rs");

    repo.run("bob", &format!("{doubling} echo > a.rs"))
        .assert_denied("a.rs is locked by");
}

#[test]
fn unknown_targets_get_a_warning_while_others_hold_files() {
    let repo = Repo::new(&[]);
    assert_eq!(repo.run("bob", "rm $(cat list)"), Outcome::Silent);

    repo.edit("ada", "a.rs");

    repo.run("bob", "rm $(cat list)")
        .assert_context("leaves other agents' files alone: a.rs");
    assert_eq!(repo.run("ada", "rm $(cat list)"), Outcome::Silent);
}

#[test]
fn command_is_still_checked_when_git_hangs() {
    let repo = Repo::new(&[]);
    repo.edit("ada", "a.rs");

    // Git blocks when it opens an index that's a named pipe.
    let index = repo.checkout.root().join(".git/index");
    assert!(Command::new("mkfifo").arg(&index).status().expect("mkfifo").success());

    let outcome = repo.run("bob", "git restore '*.md'; echo > a.rs");

    // Opening the other end lets git exit.
    fs::write(&index, "").expect("git is still waiting");
    outcome.assert_denied("locked by");
}

#[test]
fn warn_mode_does_not_claim_that_a_command_was_blocked() {
    let repo = Repo::new(&[("AGENTCOORD_HOOKS_MODE", "warn")]);
    repo.edit("ada", "a.rs");

    let Outcome::Context(warning) = repo.run("bob", "git reset --hard") else {
        panic!("expected a warning")
    };
    assert!(
        warning.contains("allowed to run") && !warning.contains("not run"),
        "{warning}"
    );
}

#[test]
fn abandoned_hook_only_warns_before_a_tool_runs() {
    let respond = |name: &str| {
        let json = json!({
            "hook_event_name": name, "session_id": "ada", "cwd": "/",
            "tool_name": "Bash", "tool_input": {"command": "ls"},
        });
        let claude = Integration::find("claude-code").expect("a known coding agent");
        let event = Event::read(claude, json.to_string().as_bytes()).expect("a valid event");
        response_if_abandoned(&event.expect("an event that hooks handle"))
    };

    assert!(matches!(respond("PreToolUse"), Some(Response::Print(text)) if text.contains("couldn't check")));
    assert_eq!(respond("PostToolUse"), None);
}

#[test]
fn recently_held_file_is_protected_from_commands_during_an_outage() {
    let repo = Repo::new(&[]);
    repo.edit("ada", "a.rs");

    let list = |dir: PathBuf| {
        fs::read_dir(dir)
            .expect("a directory")
            .map(|entry| entry.expect("an entry").path())
    };
    for file in list(repo.checkout.root().join(".git/agentcoord/namespaces")).flat_map(list) {
        if file.to_string_lossy().contains("agentcoord.db") {
            fs::remove_file(file).expect("a part of the database");
        }
    }

    repo.run("bob", "echo > a.rs").assert_denied("a.rs was locked by");
    repo.run("bob", "echo > b.rs").assert_context("isn't protecting");
}
