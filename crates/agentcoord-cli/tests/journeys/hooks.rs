//! Coding agents' hooks lock files, and keep what a command erases.

use serde_json::{Value, json};

use crate::support::conversation::{Conversation, refused, start_two_agents, told};
use crate::support::scene::{Scene, last_word, shown};
use crate::support::terminal::{Repository, configure};
use crate::support::trust::not_trusted;

#[test]
fn person_gets_their_notes_back_after_an_agent_removes_them() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("mkdir notes; echo 'Use UTC everywhere' > notes/design.md; echo 'Ask Ann' > notes/todo.md");

    let response = agent.run("rm -rf notes");
    let id = last_word(shown(&response));
    let name = agent.name();
    assert_eq!(
        shown(&response),
        format!(
            "AgentCoord: uncommitted work in notes/design.md, notes/todo.md was erased by {name} (`rm -rf notes`). To \
             bring it back: agentcoord restore {id}"
        )
    );
    assert!(told(&response).starts_with("Your command has erased uncommitted work that isn't yours: notes/design.md"));
    for command in ["status", "inbox"] {
        let text = scene.terminal.run(&[command]).expect_success();
        assert!(text.contains("erased  uncommitted work in notes/design.md"), "{text}");
    }

    let list = scene.terminal.run(&["restore"]).expect_success();
    assert!(list.contains(id) && list.contains("rm -rf notes"), "{list}");
    let diff = scene.terminal.run(&["restore", id, "--diff"]).expect_success();
    assert!(
        diff.contains("+Use UTC everywhere") && !scene.path("notes").exists(),
        "{diff}"
    );

    let in_src = scene.terminal.clone().directory("src");
    in_src.run(&["restore", id, "../notes/todo.md"]).expect_success();
    assert_eq!(scene.list_losses()[0]["files"], json!(["notes/design.md"]));

    let restored = scene.terminal.run(&["restore", id]).expect_success();
    assert_eq!(scene.sh("cat notes/*"), "Use UTC everywhere\nAsk Ann\n");
    assert!(!scene.terminal.run(&["status"]).stdout.contains("erased"));

    scene.terminal.run(&["restore", last_word(&restored)]).expect_success();
    assert_eq!(scene.sh("ls notes"), "todo.md\n");
    assert!(scene.list_losses().is_empty());
}

#[test]
fn files_stay_locked_after_a_pull_changes_the_settings() {
    let repository = Repository::init();
    let terminal = repository.terminal();
    let [one, two] = start_two_agents(&repository);
    one.write("src/a.rs", "fn one() {}\n");

    repository.write(".agentcoord/approvers", "# ada\n");
    configure(
        &repository.root(),
        "approvers = '.agentcoord/approvers'\nretention = '0s'\n[team]\nprompt = 'Be brief'\n",
    );
    not_trusted(&terminal.run(&["tasks"]));

    assert!(refused(&two.edit("src/a.rs")).contains("src/a.rs is locked by claude-"));
    two.write("src/b.rs", "fn two() {}\n");
    assert!(refused(&one.edit("src/b.rs")).contains("src/b.rs is locked by claude-"));

    terminal.git(&["add", "src/a.rs"]);
    let shell = terminal.variable("CLAUDE_CODE_SESSION_ID", "two");
    shell.run(&["commit", "--check"]).assert_exit(4, "src/a.rs");
}

#[test]
fn subagents_exclude_each_other_and_release_their_locks_when_they_stop() {
    let repository = Repository::new();
    let main = Conversation::new(&repository, "claude-code", "one");
    let first = main.subagent("a1");
    let second = main.subagent("b2");

    assert_eq!(main.edit("src/a.rs"), Value::Null);

    let name = told(&first.fire("SubagentStart")).split(' ').nth(2).unwrap().to_owned();
    assert!(name.starts_with("explore-"), "{name}");
    assert_eq!(
        first.edit("src/a.rs"),
        Value::Null,
        "its parent's lock does not block it"
    );
    assert!(refused(&second.edit("src/a.rs")).contains(&format!("src/a.rs is locked by {name}")));

    assert_eq!(first.fire("SubagentStop"), Value::Null);
    assert_eq!(second.edit("src/a.rs"), Value::Null);

    main.fire("SessionEnd");
    assert_eq!(
        main.terminal.data(&["agents"])["items"],
        json!([]),
        "ending the session deregisters all of them"
    );
}
