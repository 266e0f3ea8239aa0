//! Agents that edit the same file in two worktrees get a warning if their lines conflict.

use agentcoord_testkit::wait;
use serde_json::Value;

use crate::support::conversation::{Conversation, told};
use crate::support::scene::Scene;

const TEXT: &str = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";

/// Submits prompts until the hook has something to tell the agent, and returns that.
fn wait_for_warning(agent: &Conversation) -> String {
    wait::until_ok("a warning", || match agent.fire("UserPromptSubmit") {
        Value::Null => Err("no response"),
        response => Ok(told(&response).to_owned()),
    })
}

#[test]
fn agents_in_two_worktrees_are_warned_only_about_conflicting_lines() {
    let scene = Scene::new();
    for file in ["a.rs", "b.rs"] {
        std::fs::write(scene.path(file), TEXT).unwrap();
    }
    scene.git(".", &["commit", "--quiet", "--all", "--message", "more lines"]);
    scene.git("../linked", &["merge", "--quiet", "main"]);

    let one = scene.agent("claude-code", "one", ".");
    let two = scene.agent("claude-code", "two", "../linked");
    one.terminal
        .agent(&one.name())
        .data(&["agents", "update", "--working-on", "key rotation"]);

    let change = |agent: &Conversation, file: &str, from: &str, to: &str| {
        assert_eq!(agent.edit(file), Value::Null, "the edit is allowed silently");
        std::fs::write(agent.root.join(file), TEXT.replace(from, to)).unwrap();
    };

    change(&one, "a.rs", "3\n4\n", "one\none\n");
    change(&one, "b.rs", "1\n", "one\n");
    std::fs::write(scene.path(".git/info/exclude"), "*.log\n").unwrap();
    for agent in [&one, &two] {
        change(agent, "own.log", "1\n", agent.session);
    }

    change(&two, "b.rs", "9\n", "two\n");
    change(&two, "a.rs", "3\n4\n", "new\n3\ntwo\n");

    let objects = || scene.git(".", &["count-objects", "-v"]);
    let status_before = scene.git("../linked", &["status", "--porcelain"]);
    let objects_before = objects();
    assert_eq!(two.edited("a.rs"), Value::Null);

    let names = [one.name(), two.name()];
    let warnings = [wait_for_warning(&one), wait_for_warning(&two)];
    let expected = format!(
        "a.rs:3-4 conflicts with a change by {} in another checkout. Coordinate with",
        names[1]
    );
    assert!(
        warnings[0].starts_with(&expected) && !warnings[0].contains("b.rs"),
        "{}",
        warnings[0]
    );

    let expected = format!(
        "a.rs:3-5 conflicts with a change by {} (\"key rotation\") in another checkout.",
        names[0]
    );
    assert!(
        warnings[1].starts_with(&expected) && !warnings[1].contains("b.rs"),
        "{}",
        warnings[1]
    );
    assert_eq!(
        (scene.git("../linked", &["status", "--porcelain"]), objects()),
        (status_before, objects_before),
        "nothing changes"
    );
}

#[test]
fn conflict_with_a_teams_worktree_is_only_told_to_the_agent_outside() {
    let scene = Scene::new();
    agentcoord_caller::mark_team_worktree(&scene.path("../linked")).unwrap();
    // Worktrees are warned in the order of their paths, so the team's would come first.
    let member = scene.agent("claude-code", "member", "../linked");
    let outsider = scene.agent("claude-code", "outsider", ".");

    member.write("a.rs", "member\n");
    outsider.write("a.rs", "outsider\n");

    assert!(wait_for_warning(&outsider).contains("conflicts with a change by"));
    assert_eq!(member.fire("UserPromptSubmit"), Value::Null);
}

#[test]
fn committed_change_conflicts_until_it_lands_unless_land_would_merge_it() {
    let scene = Scene::new();
    let changelog = |entry: &str| format!("# Changelog\n\n- Start the project\n{entry}");
    std::fs::write(scene.path("CHANGELOG.md"), changelog("")).unwrap();
    scene.git(".", &["add", "CHANGELOG.md"]);
    scene.git(".", &["commit", "--quiet", "--message", "Add a changelog"]);
    for worktree in ["../linked", ".claude/worktrees/nested"] {
        scene.git(worktree, &["merge", "--quiet", "main"]);
    }
    let one = scene.agent("claude-code", "one", "../linked");
    let two = scene.agent("claude-code", "two", ".claude/worktrees/nested");

    one.write("a.rs", "landed\n");
    one.run("git commit --quiet -am Landed");
    scene.land("../linked", &[]);
    one.write("b.rs", "committed\n");
    one.write("CHANGELOG.md", &changelog("- Add search\n"));
    one.run("git commit --quiet -am Committed");
    assert_eq!(scene.terminal.data(&["locks"])["total"], 0);

    // One trial merge covers all three files, and leaves its warnings in the order of their paths.
    for (file, text) in [
        ("CHANGELOG.md", changelog("- Fix the login\n")),
        ("a.rs", "two\n".to_owned()),
    ] {
        assert_eq!(two.edit(file), Value::Null);
        std::fs::write(two.root.join(file), text).unwrap();
    }
    assert_eq!(two.edit("b.rs"), Value::Null);
    std::fs::write(two.root.join("b.rs"), "two\n").unwrap();
    two.edited("b.rs");

    for text in [wait_for_warning(&one), wait_for_warning(&two)] {
        assert!(
            text.starts_with("b.rs:1 conflicts") && text.lines().count() == 1,
            "{text}"
        );
    }
}
