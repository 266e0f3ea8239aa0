//! A hook's lock goes once its file is committed, and not before.

use serde_json::Value;

use crate::support::conversation::{Conversation, told};
use crate::support::scene::{Scene, is_refused};

fn two_agents(scene: &Scene) -> [Conversation; 2] {
    ["holder", "other"].map(|session| scene.agent("claude-code", session, "."))
}

fn commit_as_person(scene: &Scene, directory: &str) {
    scene.git(directory, &["commit", "--quiet", "--all", "--message", "By hand"]);
}

/// Lists one field of each item that a command returns.
fn column(scene: &Scene, command: &[&str], field: &str) -> Vec<String> {
    let data = scene.terminal.data(command);
    let text = |item: &Value| item[field].as_str().unwrap_or_default().to_owned();
    data["items"].as_array().unwrap().iter().map(text).collect()
}

fn count_locks(scene: &Scene) -> usize {
    // Unlike `locks`, this doesn't release anything by itself.
    let agents = scene.terminal.data(&["agents"]);
    let held = |agent: &Value| agent["locks"].as_array().map_or(0, Vec::len);
    agents["items"].as_array().unwrap().iter().map(held).sum()
}

#[test]
fn plain_commit_releases_only_the_files_without_further_changes() {
    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    for file in ["a.rs", "b.rs", "src/a.rs", "new.rs"] {
        holder.write(file, "new\n");
    }
    holder.run("git rm --quiet src/b.rs && git add new.rs b.rs");
    holder.write("b.rs", "newer\n");
    assert!(is_refused(&other.edit("a.rs")));

    holder.run("git add a.rs && git commit --quiet -m Done");

    assert_eq!(count_locks(&scene), 2);
    assert_eq!(column(&scene, &["locks"], "path"), ["b.rs", "src/a.rs"]);
    assert!(told(&other.fire("UserPromptSubmit")).contains("Files you were blocked from editing are now free: a.rs"));
    assert_eq!(other.edit("a.rs"), Value::Null);
}

#[test]
fn commit_by_a_person_frees_the_file_for_whoever_needs_it_next() {
    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    let commit = |file: &str| {
        holder.write(file, "new\n");
        commit_as_person(&scene, ".");
    };

    commit("a.rs");
    assert_eq!(other.shell("PreToolUse", "git switch -c topic"), Value::Null);

    commit("b.rs");
    assert_eq!(other.edit("b.rs"), Value::Null);

    commit("src/a.rs");
    scene.terminal.agent("finch").data(&["locks", "acquire", "src/"]);
}

#[test]
fn wait_for_a_file_ends_when_a_person_commits_it() {
    let scene = Scene::new();
    scene.agent("claude-code", "holder", ".").write("a.rs", "new\n");
    let mut wait = scene
        .terminal
        .agent("finch")
        .start(&["locks", "wait", "a.rs", "--wait", "2m"]);
    wait.read_error_up_to("waiting for");

    commit_as_person(&scene, ".");

    assert_eq!(wait.finish().exit, 0);
}

#[test]
fn file_that_is_about_to_be_edited_stays_locked_until_the_turn_ends() {
    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    holder.write("a.rs", "new\n");
    holder.edit("a.rs");
    holder.edit("b.rs");
    commit_as_person(&scene, ".");

    assert!(is_refused(&other.edit("a.rs")));
    assert!(is_refused(&other.edit("b.rs")));

    holder.fire("Stop");
    assert_eq!(count_locks(&scene), 0);
    assert_eq!(other.edit("a.rs"), Value::Null);
}

#[test]
fn explicit_kept_and_stashed_files_stay_locked() {
    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "holder");

    holder.write("a.rs", "new\n");
    shell.data(&["locks", "acquire", "a.rs"]);
    holder.run("git commit --quiet -am Explicit");

    holder.write("b.rs", "new\n");
    shell.data(&["commit", "--keep", "-m", "Kept"]);

    holder.write("src/a.rs", "new\n");
    holder
        .run("git commit --quiet -am First && echo more | xargs -I{} sh -c 'echo {} >> src/a.rs' && git stash --quiet");

    for file in ["a.rs", "b.rs", "src/a.rs"] {
        assert!(is_refused(&other.edit(file)), "{file}");
    }
}

#[test]
fn files_whose_changes_git_hides_stay_locked() {
    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    holder.write("a.rs", "new\n");
    holder.write("b.rs", "new\n");

    std::fs::write(scene.path(".gitignore"), "/a.rs\n").unwrap();
    scene.git(".", &["rm", "--quiet", "--cached", "a.rs"]);
    commit_as_person(&scene, ".");
    scene.git(".", &["update-index", "--assume-unchanged", "b.rs"]);
    holder.write("b.rs", "newer\n");

    for file in ["a.rs", "b.rs"] {
        assert!(is_refused(&other.edit(file)), "{file}");
    }
}

#[cfg(unix)]
#[test]
fn files_stay_locked_while_their_commit_can_still_be_undone() {
    use std::os::unix::fs::PermissionsExt;

    let scene = Scene::new();
    let [holder, other] = two_agents(&scene);
    let hook = scene.path(".git/hooks/pre-commit");
    std::fs::write(&hook, "#!/bin/sh\necho bad >> b.rs && git add b.rs\n").unwrap();
    std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(0o755)).unwrap();
    holder.write("a.rs", "new\n");
    holder.write("b.rs", "new\n");

    // Listing the locks releases those on committed files.
    let check = format!(
        "if grep -q bad b.rs; then cd '{}' && '{}' locks; false; fi",
        holder.root.display(),
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "holder");
    let said = shell
        .variable("AGENTCOORD_CHECK", &check)
        .run(&["commit", "--try", "-m", "Undone"]);

    assert!(said.stderr.contains("undone"), "{}", said.stderr);
    assert!(is_refused(&other.edit("a.rs")));

    scene.git(
        ".",
        &["commit", "--quiet", "--no-verify", "--all", "--message", "By hand"],
    );
    assert_eq!(other.edit("a.rs"), Value::Null);
}

#[test]
fn locks_shows_the_worktree_until_the_branch_lands() {
    let scene = Scene::new();
    let linked = scene.agent("claude-code", "linked", "../linked");
    linked.write("a.rs", "new\n");
    scene.terminal.agent("finch").data(&["locks", "acquire", "b.rs"]);

    assert_eq!(
        column(&scene, &["locks"], "worktree"),
        [linked.root.to_str().unwrap(), ""]
    );
    let table = scene.terminal.run(&["locks", "-o", "table"]).stdout;
    assert!(table.contains("WORKTREE") && table.contains(" linked "), "{table}");

    commit_as_person(&scene, "../linked");
    scene.land("../linked", &[]);
    assert_eq!(count_locks(&scene), 1);
}

#[test]
fn log_credits_agents_with_their_commits_even_after_a_landing() {
    let scene = Scene::new();
    let agent = scene.agent("claude-code", "agent", "../linked");
    let shell = scene.terminal.clone().directory("../linked");
    let credits = |file: &str| {
        let [authors, commits] = ["by", "commit"].map(|field| column(&scene, &["log", file], field));
        let is_commit = |(_, commit): &(String, String)| !commit.is_empty();
        let mut authors: Vec<String> = authors
            .into_iter()
            .zip(commits)
            .filter(is_commit)
            .map(|row| row.0)
            .collect();
        authors.sort();
        authors
    };

    agent.write("a.rs", "one\n");
    agent.run("git commit --quiet -am Plain");
    agent.write("a.rs", "two\n");
    shell
        .variable("CLAUDE_CODE_SESSION_ID", "agent")
        .data(&["commit", "-m", "Ours"]);

    // The agent's own attempt finds nothing to commit.
    std::fs::write(agent.root.join("a.rs"), "three\n").unwrap();
    commit_as_person(&scene, "../linked");
    agent.run("git commit --quiet -m 'By hand' || true");

    // Since main has moved, the commits land under new ids.
    scene.git(".", &["commit", "--quiet", "--allow-empty", "--message", "Meanwhile"]);
    scene.land("../linked", &[]);
    let name = format!("agent:{}", agent.name());
    assert_eq!(credits("a.rs"), [name.as_str(), name.as_str(), "t", "t"]);

    agent.write("b.rs", "one\n");
    agent.run("git commit --quiet -am Squashed");
    scene.git(".", &["commit", "--quiet", "--allow-empty", "--message", "Meanwhile"]);
    scene.land("../linked", &["--squash"]);
    assert_eq!(credits("b.rs"), [name.as_str(), "t"]);
}

#[test]
fn try_without_changes_does_not_talk_about_committing() {
    let scene = Scene::new();

    let said = scene.terminal.agent("finch").run(&["try"]);

    assert_eq!(said.exit, 3);
    assert!(
        said.stderr.contains("nothing to check") && !said.stderr.contains("commit"),
        "{}",
        said.stderr
    );
}
