//! An MCP call acts where its caller is, as its caller, and with all of its arguments.

use serde_json::json;

use super::fixture::{Server, assert_says, post, shell_of, start_claude};
use crate::support::conversation::Conversation;
use crate::support::scene::Scene;

/// Puts the person on a draft branch, and commits an agent's work in the linked worktree.
fn prepare_branches() -> Scene {
    let mut scene = Scene::new();
    scene.terminal = scene.terminal.variable("AGENTCOORD_CHECK", "true");
    scene.git(".", &["worktree", "remove", ".claude/worktrees/nested"]);
    scene.git(".", &["switch", "--create", "draft"]);

    for (directory, text) in [(".", "draft"), ("../linked", "work")] {
        std::fs::write(scene.path(directory).join("a.rs"), text).unwrap();
        scene.git(directory, &["commit", "--all", "--message", text]);
    }
    scene
}

fn enter_worktree(scene: &Scene, agent: &Conversation) -> Conversation {
    let moved = Conversation {
        root: scene.path("../linked/src").canonicalize().unwrap(),
        terminal: agent.terminal.clone().directory("../linked/src"),
        ..agent.clone()
    };
    moved.run("true");
    moved
}

#[test]
fn land_follows_a_session_into_its_worktree() {
    let scene = prepare_branches();
    let claude = start_claude(&scene, "one");
    let mut server = Server::start(&claude);
    server.call("status", &json!({})).unwrap();
    enter_worktree(&scene, &claude);

    server.call("land", &json!({})).unwrap();

    assert_eq!(scene.git(".", &["show", "main:a.rs"]), "work");
    assert_says(
        &scene.terminal.run(&["agents", "show", &claude.name()]).stdout,
        "linked",
    );
    // Paths are relative to the root, wherever the agent's shell is.
    assert_says(
        &server
            .call("lock_acquire", &json!({"paths": ["b.rs"], "intent": "x"}))
            .unwrap(),
        "locked b.rs",
    );

    scene.git(".", &["worktree", "remove", "../linked"]);
    assert_says(&server.call("land", &json!({})).unwrap_err(), "nothing was landed");
}

#[test]
fn land_needs_to_know_its_caller_if_agents_are_in_different_checkouts() {
    let scene = prepare_branches();
    let claude = start_claude(&scene, "one");
    let mut server = Server::start(&claude);
    let subagent = enter_worktree(&scene, &claude.subagent("helper"));

    assert_says(
        &server.call("land", &json!({})).unwrap_err(),
        "could not tell which checkout",
    );

    server.call_as(&subagent, "land", &json!({})).unwrap();
    assert_eq!(scene.git(".", &["show", "main:a.rs"]), "work");
}

#[test]
fn land_is_refused_if_its_caller_has_worked_in_a_worktree_without_entering_it() {
    let scene = prepare_branches();
    let claude = start_claude(&scene, "one");
    let mut server = Server::start(&claude);
    claude.run("cd ../linked && echo more > a.rs && git commit -qam more");

    assert_says(
        &server.call_as(&claude, "land", &json!({})).unwrap_err(),
        "nothing was landed",
    );

    server
        .call_as(&enter_worktree(&scene, &claude), "land", &json!({}))
        .unwrap();
    assert_says(&scene.git(".", &["show", "main:a.rs"]), "more");
}

#[test]
fn subagents_call_tools_as_themselves() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let mut server = Server::start(&claude);
    let [first, second] = ["first", "second"].map(|id| claude.subagent(id));
    let request = json!({"paths": ["a.rs"], "intent": "mine"});

    first.write("a.rs", "new");
    server.call_as(&first, "lock_acquire", &request).unwrap();

    assert_says(
        &server.call_as(&second, "lock_release", &json!({})).unwrap(),
        "nothing to release",
    );
    assert_says(
        &server.call_as(&second, "lock_acquire", &request).unwrap_err(),
        "locked by explore-",
    );
    assert_says(
        &server.call_as(&claude, "status", &json!({})).unwrap(),
        "you are claude-",
    );
}

#[test]
fn every_task_update_keeps_both_of_its_texts() {
    let scene = Scene::new();
    let mut server = Server::start(&start_claude(&scene, "one"));
    let result = format!("[x] tests pass {}", "é".repeat(agentcoord::core::limits::NOTE_BYTES));

    for action in ["progress", "done", "fail", "release"] {
        let id = scene.terminal.run(&["tasks", "add", action, "-o", "id"]).stdout;
        let id = id.trim();
        server.call("task_claim", &json!({"task": id})).unwrap();

        let update = json!({"task": id, "action": action, "note": "only the deploy is left", "result": result});
        server.call("task_update", &update).unwrap();

        let task = scene.terminal.run(&["tasks", "show", id]).stdout;
        assert_says(&task, "only the deploy is left");
        assert_says(&task, "[x] tests pass");
    }
}

#[test]
fn reading_a_thread_waits_for_a_new_message_in_it() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let mut server = Server::start(&claude);
    let heron = scene.terminal.agent("heron");
    let posted = server.call("board_post", &json!({"message": "Which port?"})).unwrap();
    let thread = posted.split(' ').next().unwrap();
    let mut read = |seconds| {
        server
            .call("board_read", &json!({"thread": thread, "wait_s": seconds}))
            .unwrap()
    };
    assert_says(&read(0), "no new messages");

    let waiting = shell_of(&claude).start(&["board", "show", thread, "--wait", "1h"]);
    heron.data(&["board", "reply", thread, "8080"]);
    assert_says(&waiting.finish().expect_success(), "8080");
    assert_says(&read(0), "no new messages");

    post(&heron, &claude.name(), "Something else");
    heron.data(&["board", "reply", thread, "Or 8081"]);
    assert!(read(50).ends_with("Or 8081\n"));
    assert_says(&shell_of(&claude).run(&["board", "read"]).stdout, "Something else");
}
