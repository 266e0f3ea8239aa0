//! Copies that a person has deleted stay deleted, and go when the hooks do.

use crate::support::scene::Scene;

#[test]
fn deleted_copy_is_only_made_again_before_a_call_that_would_destroy_the_file() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo my-secret > key");
    agent.run("sh -c true; touch other");
    scene.terminal.data(&["restore", "--delete", "key"]);

    scene.terminal.data(&["restore", "--history", "key"]);
    scene.terminal.run(&["doctor"]);
    agent.run("chmod 600 key; echo more >> key");
    assert!(!scene.has_copy_of("my-secret"));

    agent.run("rm key");
    scene.restore_latest();
    assert_eq!(scene.read("key"), "my-secret\nmore\n");
}

#[test]
fn work_that_follows_the_deletion_of_all_copies_is_saved() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo my-secret > key; echo first > notes.md");
    agent.run("touch other");
    scene.terminal.data(&["restore", "--delete-all"]);

    scene.sh("echo second >> notes.md");
    agent.run("touch another");
    assert!(scene.has_copy_of("second") && !scene.has_copy_of("my-secret"));
}

#[test]
fn removing_the_last_hooks_only_keeps_what_a_call_has_erased() {
    let scene = Scene::new();
    let init = |options: &[&str]| {
        scene
            .terminal
            .run(&[&["init", "--yes"], options].concat())
            .expect_success()
    };
    init(&["--host", "claude-code", "--host", "codex"]);
    scene.sh("echo kept-secret > key; echo removed-secret > old-key; echo 'Use UTC' > notes.md");
    scene.claude("one").run("rm notes.md");
    let id = scene.find_loss();
    scene.sh("rm old-key");
    assert_eq!(scene.list_losses().len(), 2);

    init(&["--remove", "--host", "codex"]);
    init(&["--remove", "--dry-run"]);
    assert!(scene.has_copy_of("kept-secret"));

    let said = init(&["--remove"]);
    assert!(
        said.contains(&format!("restore {id}")) && said.contains("--delete-all"),
        "{said}"
    );
    scene.restore_latest();
    scene.terminal.data(&["restore"]);
    assert_eq!(scene.read("notes.md"), "Use UTC\n");
    assert!(!scene.has_copy_of("secret"));

    scene.claude("two").run("touch other");
    scene.sh("rm key");
    assert_eq!(scene.list_losses()[0]["files"][0], "key");
}

#[test]
fn agent_cannot_delete_the_copies_by_removing_the_hooks() {
    let scene = Scene::new();
    scene.terminal.data(&["init", "--yes", "--host", "claude-code"]);
    scene.sh("echo 'Use UTC' > notes.md");
    scene.claude("one").run("touch other");

    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    assert!(
        shell
            .run(&["init", "--remove", "--yes"])
            .stderr
            .contains("--delete-all")
    );
    assert!(scene.has_copy_of("Use UTC"));
}
