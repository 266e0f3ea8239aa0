//! How paths map to locks, and commands that handle several locks at once.

use std::os::unix::fs::symlink;

use agentcoord_testkit::git::git;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal};

/// Returns a repository with a directory, a file and a link to each, and the terminals of two agents.
fn create_two_agents() -> (Repository, Terminal, Terminal) {
    let repository = Repository::new();
    repository.write("packages/a.rs", "");
    repository.write("AGENTS.md", "");
    symlink("packages", repository.root().join("pkg")).unwrap();
    symlink("AGENTS.md", repository.root().join("CLAUDE.md")).unwrap();

    let [amber, heron] = ["amber", "heron"].map(|name| repository.terminal().flag("--as").flag(name));
    (repository, amber, heron)
}

#[test]
fn directory_without_a_slash_is_locked_with_everything_in_it() {
    let (_repository, amber, heron) = create_two_agents();
    let output = amber.run(&["locks", "acquire", "packages"]);
    assert!(
        output
            .stdout
            .starts_with("locked packages/ (the directory and everything in it"),
        "{}",
        output.stdout
    );

    assert_eq!(heron.run(&["locks", "acquire", "packages/a.rs"]).exit, 4);
    assert_eq!(
        heron.data(&["locks", "show", "packages"])["items"][0]["holder"]["name"],
        "amber"
    );
}

#[test]
fn file_is_one_lock_under_all_its_names() {
    let (_repository, amber, heron) = create_two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "pkg/", "CLAUDE.md"]).exit, 0);
    for name in ["pkg/a.rs", "packages/a.rs", "AGENTS.md"] {
        assert_eq!(heron.run(&["locks", "acquire", name]).exit, 4, "{name}");
    }
}

#[test]
fn file_in_a_submodule_is_one_lock_from_inside_and_from_above() {
    let (repository, amber, heron) = create_two_agents();
    let library = repository.neighbour("library");
    git(&library, &["commit", "--allow-empty", "-m", "first"]);
    repository.git(&[
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        "../library",
        "vendor",
    ]);

    assert_eq!(amber.directory("vendor").run(&["locks", "acquire", "a.rs"]).exit, 0);
    let output = heron.run(&["locks", "acquire", "vendor/a.rs"]);
    output.assert_exit(4, "vendor/a.rs is locked by amber");
}

#[test]
fn each_worktree_has_its_own_index_lock() {
    let (repository, amber, heron) = create_two_agents();
    repository.git(&["commit", "--allow-empty", "-m", "first"]);
    repository.git(&["worktree", "add", "../other"]);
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
fn missing_file_is_reported_as_new() {
    let (_repository, amber, _) = create_two_agents();
    let output = amber
        .run(&["locks", "acquire", "AGENT.md", "AGENTS.md", "@git/index"])
        .stdout;
    let is_new: Vec<bool> = output.lines().map(|line| line.contains("(new file, ")).collect();
    assert_eq!(is_new, [false, true], "{output}");
}

#[test]
fn pattern_shows_the_locks_on_its_files() {
    let (_repository, amber, heron) = create_two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "packages/a.rs"]).exit, 0);
    for args in [
        &["locks", "show", "packages/*.rs"][..],
        &["locks", "show", "AGENTS.md", "pkg"],
    ] {
        assert_eq!(heron.data(args)["items"][0]["path"], "packages/a.rs", "{args:?}");
    }
}

#[test]
fn expired_lock_does_not_prevent_releasing_or_renewing_others() {
    let (_repository, amber, heron) = create_two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "short", "--ttl", "1s"]).exit, 0);
    assert_eq!(amber.run(&["locks", "acquire", "long"]).exit, 0);

    let count_locks = |data: &serde_json::Value| data["items"].as_array().unwrap().len();
    heron.until(&["locks"], |data| count_locks(data) == 1);

    assert_eq!(amber.run(&["locks", "renew", "--all"]).exit, 0);
    let output = amber.run(&["locks", "release", "short", "long"]);
    output.assert_exit(9, "short is not locked");
    assert!(output.stderr.contains("released long"), "{}", output.stderr);

    assert_eq!(count_locks(&heron.data(&["locks"])), 0);
    assert_eq!(amber.run(&["locks", "release", "--all"]).exit, 0);
}

#[test]
fn revoking_one_file_keeps_the_holders_other_locks() {
    let (repository, amber, _) = create_two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "one", "two"]).exit, 0);

    let output = repository
        .terminal()
        .run(&["locks", "revoke", "one", "-m", "needed", "--by", "ada"])
        .expect_success();
    assert!(output.starts_with("revoked one from amber"), "{output}");
    assert_eq!(amber.data(&["locks", "--mine"])["items"][0]["path"], "two");
}

#[test]
fn lock_list_can_be_filtered_by_agent_and_limited() {
    let (_repository, amber, heron) = create_two_agents();
    assert_eq!(amber.run(&["locks", "acquire", "a", "b", "c"]).exit, 0);
    assert_eq!(heron.run(&["locks", "acquire", "d"]).exit, 0);

    assert_eq!(heron.data(&["locks", "--mine"])["total"], 1);
    assert_eq!(heron.data(&["locks", "--agent", "amber", "--limit", "2"])["total"], 3);
    let output = heron.run(&["locks", "--limit", "1"]).stdout;
    assert!(output.contains("1 of 4") && output.lines().count() == 3, "{output}");
    assert_eq!(
        heron.data(&["locks", "--agent", "nobody"]),
        json!({"items": [], "total": 0})
    );
}
