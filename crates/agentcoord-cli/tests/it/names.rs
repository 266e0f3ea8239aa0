//! Names of files: one file is one lock, and several locks are handled together.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::terminal::{Repository, Terminal};

/// Returns a repository with a directory, a file and a link to each, and the terminals of two agents.
fn two_agents() -> (Repository, Terminal, Terminal) {
    let repository = Repository::new();
    let root = repository.root();
    fs::create_dir_all(root.join("packages")).unwrap();
    fs::write(root.join("packages/a.rs"), "").unwrap();
    fs::write(root.join("AGENTS.md"), "").unwrap();
    symlink("packages", root.join("pkg")).unwrap();
    symlink("AGENTS.md", root.join("CLAUDE.md")).unwrap();
    let terminal = repository.terminal();
    let agents = ["amber", "heron"].map(|name| terminal.clone().flag("--as").flag(name));
    let [amber, heron] = agents;
    (repository, amber, heron)
}

#[test]
fn directory_without_a_slash_is_locked_with_everything_in_it() {
    let (_repository, amber, heron) = two_agents();
    let said = amber.run(&["locks", "acquire", "packages"]);
    assert!(
        said.stdout
            .starts_with("locked packages/ (the directory and everything in it"),
        "{}",
        said.stdout
    );
    assert_eq!(heron.run(&["locks", "acquire", "packages/a.rs"]).exit, 4);
    assert_eq!(
        heron.data(&["locks", "show", "packages"])["items"][0]["holder"]["name"],
        "amber"
    );
}

#[test]
fn file_is_one_lock_under_all_its_names() {
    let (_repository, amber, heron) = two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "pkg/", "CLAUDE.md"]).exit, 0);
    for name in ["pkg/a.rs", "packages/a.rs", "AGENTS.md"] {
        assert_eq!(heron.run(&["locks", "acquire", name]).exit, 4, "{name}");
    }
}

/// Runs git in a directory.
fn git(directory: &Path, words: &[&str]) {
    let name = [
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@localhost",
        "-c",
        "protocol.file.allow=always",
    ];
    let output = Command::new("git")
        .args(name)
        .args(words)
        .current_dir(directory)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "git {words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn file_in_a_submodule_is_one_lock_from_inside_and_from_above() {
    let (repository, amber, heron) = two_agents();
    let (root, library) = (repository.root(), repository.root().join("../library"));
    fs::create_dir(&library).unwrap();
    git(&library, &["init", "-q"]);
    git(&library, &["commit", "-q", "--allow-empty", "-m", "first"]);
    git(&root, &["submodule", "add", "-q", "../library", "vendor"]);
    assert_eq!(amber.directory("vendor").run(&["locks", "acquire", "a.rs"]).exit, 0);
    let said = heron.run(&["locks", "acquire", "vendor/a.rs"]);
    assert!(
        said.exit == 4 && said.stderr.contains("vendor/a.rs is locked by amber"),
        "{}",
        said.stderr
    );
}

#[test]
fn each_worktree_has_a_staging_area_of_its_own() {
    let (repository, amber, heron) = two_agents();
    let root = repository.root();
    git(&root, &["commit", "-q", "--allow-empty", "-m", "first"]);
    git(&root, &["worktree", "add", "-q", "../other"]);
    let other = heron.clone().directory("../other");
    assert_eq!(amber.run(&["locks", "acquire", "@git/index", "a.rs"]).exit, 0);
    assert_eq!(other.run(&["locks", "acquire", "@git/index"]).exit, 0);
    assert_eq!(heron.run(&["locks", "acquire", "@git/index"]).exit, 4);
    assert_eq!(
        other.run(&["locks", "acquire", "a.rs"]).exit,
        4,
        "worktrees share the locks on files"
    );
}

#[test]
fn name_of_no_file_is_said_to_be_new() {
    let (_repository, amber, _) = two_agents();
    let said = amber
        .run(&["locks", "acquire", "AGENT.md", "AGENTS.md", "@git/index"])
        .stdout;
    let lines: Vec<bool> = said.lines().map(|line| line.contains("(new file, ")).collect();
    assert_eq!(lines, [false, true], "{said}");
}

#[test]
fn pattern_shows_the_locks_on_its_files() {
    let (_repository, amber, heron) = two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "packages/a.rs"]).exit, 0);
    for words in [
        &["locks", "show", "packages/*.rs"][..],
        &["locks", "show", "AGENTS.md", "pkg"],
    ] {
        assert_eq!(heron.data(words)["items"][0]["path"], "packages/a.rs", "{words:?}");
    }
}

#[test]
fn lock_that_has_ended_keeps_no_other_from_being_released_or_renewed() {
    let (_repository, amber, heron) = two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "short", "--ttl", "1s"]).exit, 0);
    assert_eq!(amber.run(&["locks", "acquire", "long"]).exit, 0);
    let listed = |data: &serde_json::Value| data["items"].as_array().unwrap().len();
    heron.until(&["locks"], |data| listed(data) == 1);
    assert_eq!(amber.run(&["locks", "renew", "--all"]).exit, 0);
    let said = amber.run(&["locks", "release", "short", "long"]);
    assert!(
        said.exit == 9 && said.stderr.contains("short is not locked"),
        "{}",
        said.stderr
    );
    assert!(said.stderr.contains("released long"), "{}", said.stderr);
    assert_eq!(listed(&heron.data(&["locks"])), 0);
    assert_eq!(amber.run(&["locks", "release", "--all"]).exit, 0);
}

#[test]
fn revoked_file_is_the_only_one_that_its_holder_loses() {
    let (repository, amber, _) = two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "one", "two"]).exit, 0);
    let said = repository
        .terminal()
        .run(&["locks", "revoke", "one", "-m", "needed", "--by", "ada"]);
    assert!(
        said.exit == 0 && said.stdout.starts_with("revoked one from amber"),
        "{}{}",
        said.stdout,
        said.stderr
    );
    assert_eq!(amber.data(&["locks", "--mine"])["items"][0]["path"], "two");
}

#[test]
fn list_of_locks_can_be_that_of_one_agent_and_has_a_limit() {
    let (_repository, amber, heron) = two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "a", "b", "c"]).exit, 0);
    assert_eq!(heron.run(&["locks", "acquire", "d"]).exit, 0);
    assert_eq!(heron.data(&["locks", "--mine"])["total"], 1);
    assert_eq!(heron.data(&["locks", "--by", "amber", "--limit", "2"])["total"], 3);
    let said = heron.run(&["locks", "--limit", "1"]).stdout;
    assert!(said.contains("1 of 4") && said.lines().count() == 3, "{said}");
    assert_eq!(
        heron.data(&["locks", "--by", "nobody"]),
        json!({"items": [], "total": 0})
    );
}
