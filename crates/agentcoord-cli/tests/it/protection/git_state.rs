//! An agent's commits, stash entries and rebases are protected from other agents while it runs.

use serde_json::Value;

use super::program::Program;
use crate::support::conversation::refused;
use crate::support::scene::Scene;

#[test]
fn commits_of_other_agents_are_not_replaced() {
    let scene = Scene::new();
    let one = scene.agent("claude-code", "one", ".");
    let two = scene.agent("claude-code", "two", ".");
    one.shell("PreToolUse", "git commit -m one");
    scene.git(".", &["commit", "--quiet", "--allow-empty", "--message", "one"]);
    one.shell("PostToolUse", "git commit -m one");
    for command in [
        "git commit --amend -m two",
        "git reset --soft HEAD~1",
        "git reset HEAD^",
        "git reset --hard HEAD^",
    ] {
        let answer = two.shell("PreToolUse", command);
        assert!(
            refused(&answer).contains(&format!("which {} made", one.name())),
            "{command}: {answer}"
        );
        assert_eq!(one.shell("PreToolUse", command), Value::Null, "its own commit");
    }
    assert_eq!(two.shell("PreToolUse", "git reset a.rs"), Value::Null);
}

#[test]
fn entries_of_the_stash_belong_to_the_agent_that_made_them() {
    let scene = Scene::new();
    let one = scene.agent("claude-code", "one", "../linked");
    let two = scene.agent("claude-code", "two", ".claude/worktrees/nested");
    one.edit("src/a.rs");
    std::fs::write(scene.path("../linked/src/a.rs"), "work\n").unwrap();
    one.shell("PreToolUse", "git stash");
    scene.git("../linked", &["stash", "--quiet"]);
    one.shell("PostToolUse", "git stash");
    for command in [
        "git stash pop",
        "git stash drop",
        "git stash clear",
        "git stash apply stash@{0}",
    ] {
        let answer = two.shell("PreToolUse", command);
        assert!(
            refused(&answer).contains(&format!("` would take changes that {} stashed", one.name())),
            "{answer}"
        );
    }
    std::fs::write(scene.path(".claude/worktrees/nested/b.rs"), "work\n").unwrap();
    two.shell("PreToolUse", "git stash");
    scene.git(".claude/worktrees/nested", &["stash", "--quiet"]);
    two.shell("PostToolUse", "git stash");
    assert_eq!(two.shell("PreToolUse", "git stash pop"), Value::Null);
    assert!(refused(&one.shell("PreToolUse", "git stash pop")).contains("Yours is stash@{1}"));
    assert_eq!(one.shell("PreToolUse", "git stash pop stash@{1}"), Value::Null);
}

#[test]
fn rebase_of_another_agent_takes_no_commits() {
    let scene = Scene::new();
    scene.git(".", &["switch", "--quiet", "--create", "topic"]);
    std::fs::write(scene.path("a.rs"), "topic\n").unwrap();
    scene.git(".", &["commit", "--quiet", "--all", "--message", "topic"]);
    scene.git(".", &["switch", "--quiet", "main"]);
    std::fs::write(scene.path("a.rs"), "main\n").unwrap();
    scene.git(".", &["commit", "--quiet", "--all", "--message", "main"]);
    let one = scene.agent("claude-code", "one", ".");
    let two = scene.agent("claude-code", "two", ".");
    one.shell("PreToolUse", "git rebase topic");
    let rebase = scene.terminal.run_program("git", &["rebase", "topic"]);
    assert_ne!(rebase.exit, 0, "it stops at a conflict");
    one.shell("PostToolUse", "git rebase topic");
    let answer = two.shell("PreToolUse", "git add b.rs && git commit -m x");
    assert!(
        refused(&answer).contains(&format!("the rebase that {} has in progress", one.name())),
        "{answer}"
    );
    assert_eq!(one.shell("PreToolUse", "git rebase --continue"), Value::Null);
    scene.git(".", &["rebase", "--abort"]);
    assert_eq!(two.shell("PreToolUse", "git commit -m x"), Value::Null);
}

#[test]
fn next_session_amends_and_pops_what_the_last_one_left() {
    for is_clean_exit in [true, false] {
        let scene = Scene::new();
        let [mut first, mut next] = ["one", "two"].map(|session| Program::claude(&scene, session));
        first.run("echo fix > a.rs; git commit -qam tpyo").unwrap();
        first.run("echo experiment > b.rs; git stash").unwrap();

        let commands = ["git commit --amend -m typo", "git stash pop"];
        for command in commands {
            next.run(command).unwrap_err();
        }

        if is_clean_exit {
            first.fire("SessionEnd");
        }
        first.exit();
        for command in commands {
            next.run(command).unwrap();
        }
    }
}

#[test]
fn exited_agent_does_not_hide_a_running_one() {
    let scene = Scene::new();
    let [mut exited, mut running, mut other] = ["a", "b", "c"].map(|session| Program::claude(&scene, session));
    exited.run("git commit --allow-empty -m one").unwrap();
    running.run("git commit --allow-empty -m two").unwrap();
    running.run("echo new > a.rs; git stash").unwrap();
    exited.run("echo new > b.rs; git stash -- b.rs").unwrap();
    exited.exit();

    assert!(other.run("git reset HEAD~2").unwrap_err().contains("would replace"));
    assert!(other.run("git stash clear").unwrap_err().contains("would take"));
}

#[test]
fn abandoned_merge_belongs_to_whoever_continues_it() {
    let scene = Scene::new();
    let conflict = "git switch -qc topic; echo topic > a.rs; git commit -qam topic; \
                    git switch -q main; echo main > a.rs; git commit -qam main";
    scene.terminal.run_program("sh", &["-ec", conflict]).expect_success();
    let [mut first, mut next, mut third] = ["a", "b", "c"].map(|session| Program::claude(&scene, session));
    first.run("! git merge topic").unwrap();
    first.exit();

    next.run("! git commit --no-edit").unwrap();
    assert!(third.run("git commit -am mine").unwrap_err().contains("in progress"));
    next.append("a.rs", "both").unwrap();
    third.run("git checkout -b mine").unwrap_err();
    next.run("git commit -a --no-edit").unwrap();
}

#[test]
fn stash_entry_can_be_named_by_its_commit() {
    let scene = Scene::new();
    let [mut one, mut two] = ["one", "two"].map(|session| Program::claude(&scene, session));
    one.run("echo one > a.rs; git stash").unwrap();
    two.run("echo two > b.rs; git stash -- b.rs").unwrap();
    let apply = format!("git stash apply {}", scene.git(".", &["rev-parse", "stash@{1}"]).trim());

    assert!(two.run(&apply).unwrap_err().contains("Yours is stash@{0}"));
    one.run(&apply).unwrap();
}
