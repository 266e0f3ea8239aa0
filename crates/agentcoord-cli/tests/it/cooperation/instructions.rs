//! Explicit locks and the hooks' locks don't get in each other's way.

use serde_json::{Value, json};

use super::fixture::{Server, assert_says, shell_of, start_claude};
use crate::support::conversation::{refused, told};
use crate::support::scene::Scene;

#[test]
fn only_an_agent_without_hooks_is_told_to_lock_files() {
    let scene = Scene::new();
    let claude = scene.agent("claude-code", "one", ".");
    let mut server = Server::start(&claude);
    let order = "lock files before you edit";

    assert!(!server.introduction.contains(order) && !server.introduction.contains("Call before editing"));
    assert_says(&server.call("status", &json!({})).unwrap(), order);

    let briefing = told(&claude.fire("SessionStart")).to_owned();
    let status = server.call("status", &json!({})).unwrap();
    for text in [briefing, status, scene.terminal.run(&["help", "agents"]).stdout] {
        assert!(text.contains("so don't lock") && !text.contains(order), "{text}");
    }
}

#[test]
fn releasing_everything_keeps_uncommitted_files_locked() {
    let scene = Scene::new();
    let [one, two] = ["one", "two"].map(|session| start_claude(&scene, session));
    shell_of(&one).data(&["locks", "acquire", "a.rs", "src/a.rs"]);
    one.run("echo new > a.rs; echo new > untracked.rs; echo old > b.rs");

    let output = shell_of(&one).run(&["locks", "release", "--all"]).expect_success();

    assert_says(
        &output,
        "released b.rs\nreleased src/a.rs\nkept the hooks' lock on a.rs",
    );
    assert_says(&output, "kept the hooks' lock on untracked.rs");
    refused(&two.shell("PreToolUse", "git checkout a.rs"));
    assert_eq!(two.edit("b.rs"), Value::Null);
    assert_eq!(
        scene.agent("claude-code", "three", "../linked").edit("a.rs"),
        Value::Null
    );
}

#[test]
fn naming_a_file_drops_its_explicit_lock_and_then_hands_it_over() {
    let scene = Scene::new();
    let [one, two] = ["one", "two"].map(|session| start_claude(&scene, session));
    one.write("a.rs", "new");
    shell_of(&one).data(&["locks", "acquire", "a.rs"]);
    let release = || shell_of(&one).data(&["locks", "release", "a.rs"]);

    assert_eq!(release()["kept"], json!(["a.rs"]));
    refused(&two.edit("a.rs"));

    assert_eq!(release(), json!({"released": ["a.rs"], "kept": []}));
    assert_eq!(two.edit("a.rs"), Value::Null);
}

#[test]
fn file_with_two_locks_is_listed_once() {
    let scene = Scene::new();
    let [one, two] = ["one", "two"].map(|session| start_claude(&scene, session));
    one.write("a.rs", "new");
    shell_of(&one).data(&["locks", "acquire", "a.rs", "-m", "rotate the keys"]);

    for text in [
        scene.terminal.run(&["locks"]).stdout,
        scene.terminal.data(&["agents"]).to_string(),
        shell_of(&one).run(&["me"]).stdout,
        one.fire("SessionStart").to_string(),
        two.fire("SessionStart").to_string(),
        two.shell("PreToolUse", "git reset --hard").to_string(),
    ] {
        assert_eq!(text.matches("a.rs").count(), 1, "{text}");
    }
    for refusal in [
        two.edit("a.rs").to_string(),
        shell_of(&two).run(&["locks", "acquire", "a.rs"]).text(),
    ] {
        assert_eq!(refusal.matches("is locked by").count(), 1, "{refusal}");
        assert_says(&refusal, "rotate the keys");
    }
}

#[test]
fn nobody_is_blamed_for_an_edit_in_another_worktree() {
    let scene = Scene::new();
    let bystander = start_claude(&scene, "one");
    let author = scene.agent("claude-code", "two", "../linked");

    bystander.shell("PreToolUse", "sh test.sh");
    author.run("echo new > a.rs");

    assert_eq!(bystander.shell("PostToolUse", "sh test.sh"), Value::Null);
    assert_eq!(author.fire("UserPromptSubmit"), Value::Null);
}
