//! Uncommitted work keeps its owner without a lock, and git commands don't erase it.

use serde_json::{Value, json};

use super::program::{Program, script};
use crate::support::conversation::{refused, told};
use crate::support::scene::{Scene, is_refused};

fn read(scene: &Scene, file: &str) -> String {
    std::fs::read_to_string(scene.path(file)).unwrap()
}

#[test]
fn only_commands_that_would_lose_a_change_are_refused() {
    let scene = Scene::new();
    let mut author = Program::claude(&scene, "one");
    author
        .run("echo new > a.rs; echo new | tee src/a.rs src/new.rs; git add src; mkdir dir; echo new > dir/new.rs")
        .unwrap();
    author.run("echo new > ../linked/a.rs").unwrap();
    author.clear("cleared");
    let other = scene.agent("claude-code", "two", ".");
    other.write("src/a.rs", "new\nmine\n");

    for (command, lost) in [
        ("git reset --hard", Some("src/a.rs")),
        ("git switch --discard-changes main", Some("a.rs")),
        ("git checkout HEAD -- src", Some("src/a.rs")),
        ("git checkout -- $(cat list)", Some("a.rs")),
        ("git rm -f a.rs", Some("a.rs")),
        ("git clean -fd", Some("dir/new.rs")),
        ("git worktree remove --force ../linked", Some("a.rs")),
        ("git reset && git checkout src", Some("src/a.rs")),
        ("git reset && git clean -f src", Some("src/new.rs")),
        ("git add dir && git reset --hard", Some("dir/new.rs")),
        ("git stash -u && git stash drop", Some("dir/new.rs")),
        ("git stash -u && git clean -fd", None),
        ("git restore --staged .", None),
        ("cd src && git checkout .", None),
        ("git clean -f", None),
        ("git clean -fd -e dir", None),
        ("git switch -c topic", None),
        ("git stash && git reset --hard", None),
        ("git restore src/a.rs b.rs", None),
    ] {
        let response = other.shell("PreToolUse", command);
        match lost {
            Some(file) => assert!(refused(&response).contains(&format!("{file} (claude-")), "{command}"),
            None => assert_eq!(response, Value::Null, "{command}"),
        }
    }

    let mut warned = other.clone();
    warned.terminal = warned.terminal.variable("AGENTCOORD_HOOKS_MODE", "warn");
    assert!(told(&warned.shell("PreToolUse", "git restore a.rs")).contains("still running"));
}

#[test]
fn work_of_an_agent_that_has_exited_can_be_restored() {
    let scene = Scene::new();
    let mut author = Program::claude(&scene, "one");
    author.run("echo new > a.rs; echo new > 'src/ü new.rs'").unwrap();
    author.exit();
    std::fs::write(scene.path("src/a.rs"), "by hand\n").unwrap();

    Program::claude(&scene, "two")
        .run("git reset --hard && git clean -f src")
        .unwrap();
    assert_eq!(read(&scene, "a.rs"), "old\n");

    for id in scene.terminal.run(&["restore", "-o", "id"]).stdout.lines() {
        scene.terminal.data(&["restore", id]);
    }
    assert_eq!(read(&scene, "a.rs") + &read(&scene, "src/ü new.rs"), "new\nnew\n");
    assert_eq!(read(&scene, "src/a.rs"), "by hand\n");
}

#[test]
fn work_keeps_its_owner_through_the_stash() {
    let scene = Scene::new();
    let [mut author, mut other] = ["one", "two"].map(|session| Program::claude(&scene, session));
    author.append("a.rs", "new").unwrap();
    author.run("git stash -m mine").unwrap();
    author.clear("cleared");
    author.run("git stash pop").unwrap();
    author.clear("cleared again");

    for _ in 0..2 {
        other.run("git stash").unwrap();
        other.run("git stash pop").unwrap();
    }
    assert!(other.run("git restore a.rs").unwrap_err().contains("still running"));
}

#[test]
fn agent_is_not_warned_about_a_directory_that_it_removed_itself() {
    let scene = Scene::new();
    let agent = scene.agent("claude-code", "one", ".");
    let command = "git mv src/deep moved";

    agent.shell("PreToolUse", command);
    scene.terminal.run_program("sh", &["-c", command]).expect_success();
    assert_eq!(agent.shell("PostToolUse", command), Value::Null);
    assert_eq!(agent.run("true"), Value::Null);
}

#[test]
fn cleared_session_hears_the_decision_that_its_predecessor_asked_for() {
    let scene = Scene::new();
    let mut claude = Program::claude(&scene, "one");
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    let id = shell
        .run(&["approvals", "request", "deploy", "Deploy it", "-o", "id"])
        .stdout;

    claude.clear("cleared");
    scene.terminal.data(&["approve", id.trim()]);
    assert!(told(&claude.fire("UserPromptSubmit")).contains("An earlier conversation asked for it"));
}

#[test]
fn clean_file_is_held_while_claude_reports_a_background_command() {
    let scene = Scene::new();
    let [mut holder, mut other] = ["one", "two"].map(|session| Program::claude(&scene, session));
    holder.run("touch a.rs").unwrap();

    holder.send(
        "Stop",
        json!({"background_tasks": [{"type": "shell", "status": "running"}]}),
    );
    assert!(other.append("a.rs", "new").is_err());
    holder.send("Stop", json!({"background_tasks": []}));
    other.append("a.rs", "new").unwrap();
}

#[test]
fn sessions_in_a_daemon_are_separate_agents_and_doctor_explains_it() {
    let scene = Scene::new();
    scene.terminal.agent("heron").data(&["me"]);
    let mut daemon = Program::codex_daemon(&scene, "one");
    daemon.run("echo new > a.rs").unwrap();
    scene.terminal.data(&["locks", "revoke", "a.rs", "-m", "idle"]);

    daemon.session = "two".to_owned();
    daemon.fire("SessionStart");
    assert!(
        daemon
            .run("git restore a.rs")
            .unwrap_err()
            .contains("run the command themselves")
    );
    assert!(scene.terminal.run(&["doctor"]).stdout.contains("--no-daemon"));
    assert!(!scene.terminal.data(&["agents"]).to_string().contains("%77"));
}

#[test]
fn finished_subagent_leaves_its_changed_files_to_its_parent() {
    let scene = Scene::new();
    let [parent, other] = ["one", "two"].map(|session| scene.agent("claude-code", session, "."));
    let first = parent.subagent("first");
    first.write("a.rs", "new\n");
    first.write("b.rs", "old\n");
    first.fire("SubagentStop");

    assert!(refused(&other.edit("a.rs")).contains(&format!("locked by {}", parent.name())));
    let second = parent.subagent("second");
    assert!(!is_refused(&second.shell("PreToolUse", "git stash")));
    assert!(!is_refused(&second.edit("a.rs")));
    assert!(is_refused(&parent.subagent("third").edit("a.rs")));
    assert!(!is_refused(&other.edit("b.rs")));
}

#[test]
fn script_only_owns_the_files_that_it_has_changed() {
    let scene = Scene::new();
    let [author, other] = ["one", "two"].map(|session| scene.agent("claude-code", session, "."));
    let command = script("a.rs", "'b.rs' 'src/a.rs'");

    author.shell("PreToolUse", &command);
    other.write("b.rs", "theirs\n");
    other.fire("SessionEnd");
    scene.terminal.run_program("sh", &["-c", &command]).expect_success();
    author.shell("PostToolUse", &command);

    assert!(is_refused(&other.edit("a.rs")) && !is_refused(&other.edit("src/a.rs")));
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    shell.data(&["commit", "-m", "Work"]);
    assert_eq!(scene.git(".", &["show", "--format=", "--name-only"]).trim(), "a.rs");
}

#[test]
fn clean_file_is_released_when_the_turn_ends() {
    for (afterward, is_held) in [
        ("git restore a.rs", false),
        ("git stash", true),
        ("git stash -u", true),
        ("git restore a.rs; true &", true),
        ("CLAUDE_CODE_SESSION_ID=one agentcoord commit --keep -m Work", true),
    ] {
        let mut scene = Scene::new();
        scene.terminal = scene.terminal.with_binary_on_path();
        let [holder, other] = ["one", "two"].map(|session| scene.agent("claude-code", session, "."));
        let file = if afterward.ends_with("-u") { "new.rs" } else { "a.rs" };
        holder.write(file, "new\n");
        holder.run(afterward);
        holder.fire("Stop");
        assert_eq!(is_refused(&other.edit(file)), is_held, "{afterward}");
    }
}
