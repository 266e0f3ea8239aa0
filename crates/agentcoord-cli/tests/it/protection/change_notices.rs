//! Agents are notified when a held file changes despite its lock.

use serde_json::{Value, json};

use crate::hooks::change;
use crate::support::conversation::{PLACE, told};
use crate::support::scene::Scene;

/// What happens to a held file while another agent's command runs.
#[test]
fn every_change_of_a_held_file_is_told() {
    let scene = Scene::without_snapshots();
    let holder = scene.agent("claude-code", "holder", ".");
    let other = scene.agent("claude-code", "other", ".");
    let bash = |event: &str, id: &str, command: &str| {
        other.answer(
            json!({"hook_event_name": event, "cwd": PLACE, "tool_name": "Bash", "tool_use_id": id,
            "tool_input": {"command": command}}),
        )
    };
    let file = scene.path("src/a.rs");
    let tell = |what: &str, answer: &Value| {
        assert!(told(answer).contains("src/a.rs, which claude-"), "{what}: {answer}");
        let heard = holder.shell("PostToolUse", "true");
        assert!(
            told(&heard).contains("src/a.rs, which you hold, was"),
            "{what}: {heard}"
        );
    };
    let hold = || {
        holder.edit("src/a.rs");
        std::fs::write(&file, "held\n").unwrap();
        holder.edited("src/a.rs");
    };
    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    change(&file);
    tell(
        "a command that fails",
        &bash("PostToolUseFailure", "1", "python3 gen.py"),
    );

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    bash("PreToolUse", "2", "python3 gen.py");
    change(&file);
    tell(
        "two at the same time, the second ends first",
        &bash("PostToolUse", "2", "python3 gen.py"),
    );
    assert_eq!(bash("PostToolUse", "3", "never began"), Value::Null);

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    let older = scene.path("older");
    std::fs::write(&older, "older\n").unwrap();
    std::fs::File::options()
        .write(true)
        .open(&older)
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    change(&file);
    std::fs::rename(older, &file).unwrap();
    tell(
        "an older file in its place",
        &bash("PostToolUse", "1", "python3 gen.py"),
    );

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    change(&file);
    std::fs::remove_file(&file).unwrap();
    change(&scene.path("src/another"));
    tell("its end", &bash("PostToolUse", "1", "python3 gen.py"));

    std::fs::write(&file, "").unwrap();
    hold();
    bash("PreToolUse", "1", "python3 gen.py &");
    assert_eq!(bash("PostToolUse", "1", "python3 gen.py &"), Value::Null);
    change(&file);
    tell("a command in the background", &other.edited("src/b.rs"));
}

/// A command changes a file in another checkout than its own, by a name that its text does not show.
#[test]
fn change_in_another_checkout_is_only_reported_to_its_holder() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", "../linked");
    let other = scene.agent("claude-code", "other", ".");
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    assert_eq!(other.shell("PreToolUse", "python3 gen.py"), Value::Null);
    change(&scene.path("../linked/src/a.rs"));
    assert_eq!(other.shell("PostToolUse", "python3 gen.py"), Value::Null);
    assert!(told(&holder.shell("PostToolUse", "true")).contains("src/a.rs, which you hold, was changed"));
    assert_eq!(holder.shell("PostToolUse", "true"), Value::Null, "once");
}

#[test]
fn holder_is_told_before_it_edits_a_file_that_something_has_changed() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", ".");
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    assert_eq!(holder.edit("src/a.rs"), Value::Null);
    holder.edited("src/a.rs");
    change(&scene.path("src/a.rs"));
    let answer = holder.edit("src/a.rs");
    assert!(
        told(&answer).contains("src/a.rs, which you hold, was changed by someone else"),
        "{answer}"
    );
    holder.edited("src/a.rs");
    holder.shell("PreToolUse", "make format");
    change(&scene.path("src/a.rs"));
    holder.shell("PostToolUse", "make format");
    assert_eq!(holder.edit("src/a.rs"), Value::Null, "its own command did it");
}

#[test]
fn holder_is_told_of_a_change_however_long_ago_its_own_edit_was() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", ".");
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    // As if the edit was hours ago, and other work has renewed the lock since.
    for note in std::fs::read_dir(scene.path(".git/agentcoord/hooks")).unwrap() {
        let path = note.unwrap().path();
        let mut known: Value = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        known["files"]
            .as_object_mut()
            .unwrap()
            .values_mut()
            .for_each(|touch| touch["at"] = json!(1));
        std::fs::write(&path, known.to_string()).unwrap();
    }
    assert_eq!(holder.shell("PostToolUse", "true"), Value::Null);
    holder.edit("src/b.rs");
    holder.edited("src/b.rs");
    change(&scene.path("src/a.rs"));
    let answer = holder.shell("PostToolUse", "true");
    assert!(
        told(&answer).contains("src/a.rs, which you hold, was changed by someone else"),
        "{answer}"
    );
}

#[test]
fn holder_is_told_once_each_time_its_file_is_deleted() {
    let scene = Scene::without_snapshots();
    let [holder, other] = ["holder", "other"].map(|session| scene.agent("claude-code", session, "."));
    let delete = || std::fs::remove_file(scene.path("src/a.rs")).unwrap();
    let assert_told = |answer: Value| {
        assert!(
            told(&answer).contains("src/a.rs, which you hold, was removed"),
            "{answer}"
        );
    };

    holder.write("src/a.rs", "new\n");
    delete();
    assert_told(holder.edited("b.rs"));
    assert_eq!(holder.edited("b.rs"), Value::Null);

    holder.write("src/a.rs", "new\n");
    delete();
    assert_told(holder.edit("src/a.rs"));

    // The holder's own command could have done it too, so only the other agent's hook can tell it.
    for _ in 0..2 {
        holder.write("src/a.rs", "new\n");
        holder.shell("PreToolUse", "sleep 5");
        other.shell("PreToolUse", "python3 clean.py");
        delete();
        assert_eq!(holder.shell("PostToolUse", "sleep 5"), Value::Null);
        assert!(told(&other.shell("PostToolUse", "python3 clean.py")).contains("was removed"));
        assert_told(holder.fire("UserPromptSubmit"));
    }
}

#[test]
fn holder_is_told_when_an_explicitly_locked_file_or_a_whole_worktree_is_deleted() {
    let scene = Scene::new();
    let [holder, other] = ["holder", "other"].map(|session| scene.agent("claude-code", session, "."));
    holder.write(".claude/worktrees/nested/a.rs", "new\n");
    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "holder");
    shell.data(&["locks", "acquire", "src/b.rs", "src/planned.rs"]);

    other.shell("PreToolUse", "python3 clean.py");
    std::fs::remove_dir_all(scene.path(".claude/worktrees")).unwrap();
    std::fs::remove_file(scene.path("src/b.rs")).unwrap();

    for answer in [
        other.shell("PostToolUse", "python3 clean.py"),
        holder.fire("UserPromptSubmit"),
    ] {
        let text = told(&answer);
        assert!(
            text.matches("nested/a.rs").count() == 1 && text.contains("src/b.rs, which"),
            "{answer}"
        );
        assert!(!text.contains("planned"), "{answer}");
    }
}

#[test]
fn agent_is_not_blamed_for_what_a_landing_has_changed() {
    let scene = Scene::new();
    let [holder, sleeper] = ["holder", "sleeper"].map(|session| scene.agent("claude-code", session, "."));
    let lander = scene.agent("claude-code", "lander", "../linked");
    std::fs::write(scene.path("b.rs"), "main\n").unwrap();
    scene.git(".", &["commit", "--quiet", "--all", "--message", "On main"]);
    std::fs::write(lander.root.join("a.rs"), "branch\n").unwrap();
    scene.git(
        "../linked",
        &["commit", "--quiet", "--all", "--message", "On the branch"],
    );

    holder.write("src/a.rs", "held\n");

    // The landing brings each side's file to the other, where a running command keeps it locked.
    holder.shell("PreToolUse", "sleep 9; rm a.rs");
    lander.shell("PreToolUse", "sleep 9; rm b.rs");
    sleeper.shell("PreToolUse", "sleep 5");
    scene.land("../linked", &[]);
    change(&scene.path("src/a.rs"));

    let answer = sleeper.shell("PostToolUse", "sleep 5");
    assert!(
        told(&answer).starts_with("src/a.rs, which") && told(&answer).lines().count() == 1,
        "{answer}"
    );
}
