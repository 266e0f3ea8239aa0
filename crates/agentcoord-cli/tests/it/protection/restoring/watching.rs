//! A call is watched until it ends, however that happens.

use serde_json::{Value, json};

use crate::support::conversation::{PLACE, told};
use crate::support::scene::{Scene, last_word, shown};

const WORK: &str = "echo 'fn parse() {}' >> a.rs";

#[test]
fn loss_of_an_interrupted_command_is_found_when_its_turn_ends() {
    for event in ["UserPromptSubmit", "Stop", "SessionEnd"] {
        let scene = Scene::new();
        let agent = scene.claude("one");
        scene.sh(WORK);

        agent.shell("PreToolUse", "git restore . && make");
        scene.sh("git restore .");
        let response = agent.fire(event);
        assert!(
            event == "SessionEnd" || shown(&response).contains("a.rs was erased"),
            "{response}"
        );

        scene.restore_latest();
        assert_eq!(scene.read("a.rs"), "old\nfn parse() {}\n", "{event}");
    }
}

#[test]
fn denied_command_is_not_blamed_for_what_a_person_does() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh(&format!(
        "{WORK}; echo 'Use UTC' > notes.md; echo .env > .git/info/exclude; echo KEY=1 > .env"
    ));

    agent.shell("PreToolUse", "git restore . && rm .env && make");
    scene.sh("echo 'fn print() {}' >> a.rs; echo 'Ask Ann' > notes.md");
    assert_eq!(shown(&agent.fire("UserPromptSubmit")), "");

    scene.sh("echo KEY=2 > .env");
    assert_eq!(scene.list_losses(), [] as [Value; 0]);
    assert!(shown(&agent.run("git restore a.rs")).contains("a.rs was erased"));
}

#[test]
fn command_that_is_moved_to_the_background_is_still_watched() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.terminal.agent("amber").data(&["locks", "acquire", "b.rs"]);
    scene.sh(WORK);

    let command = "make; git restore a.rs";
    agent.shell("PreToolUse", command);
    agent.answer(json!({
        "hook_event_name": "PostToolUse", "cwd": PLACE, "tool_name": "Bash", "tool_input": {"command": command},
        "tool_response": {"backgroundTaskId": "b1"},
    }));
    scene.sh("echo generated >> b.rs");
    assert!(told(&agent.run("uniq a.rs")).contains("b.rs"));

    agent.answer(json!({"hook_event_name": "Stop", "cwd": PLACE, "background_tasks": [{"id": "b1"}]}));
    scene.sh("git restore a.rs");
    assert!(shown(&agent.fire("UserPromptSubmit")).contains("a.rs was erased"));
}

#[test]
fn work_that_vanishes_beside_a_background_command_is_listed_without_an_alarm() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh(WORK);

    agent.run("true; sh -c true &");
    scene.sh("echo generated > a.rs");
    assert_eq!(shown(&agent.run("uniq a.rs")), "");
    assert_eq!(scene.list_losses()[0]["files"], json!(["a.rs"]));
}

#[test]
fn substitution_raises_no_alarm_unless_it_drops_lines() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq -f 'let v%g = 0;' 40 > a.rs; git commit -qam More; echo 'x = foo + foo' >> a.rs");

    assert_eq!(
        agent.run("perl -pi -e 's/foo/total/g; s/^x /result /' a.rs"),
        Value::Null
    );
    assert!(shown(&agent.run("perl -ni -e 'print unless /total/' a.rs")).contains("a.rs was erased"));
}

#[test]
fn notice_says_that_the_copy_is_older_than_a_permission_prompt() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh(WORK);

    agent.shell("PreToolUse", "git reset --hard");
    agent.shell("PermissionRequest", "git reset --hard");
    scene.sh("echo 'fn print() {}' >> a.rs; git reset --hard");
    let response = agent.shell("PostToolUse", "git reset --hard");
    for text in [shown(&response), told(&response)] {
        assert!(text.contains("anything saved since"), "{text}");
    }
}

/// Debian 12's git is one of those that exit at a version which hasn't been downloaded.
#[test]
fn blobless_clone_hides_no_loss() {
    let mut scene = Scene::new();
    scene.sh("git config uploadpack.allowFilter true; git branch earlier; echo newer > a.rs; git commit -qam Newer");
    scene.sh("git clone -q --filter=blob:none \"file://$PWD\" ../blobless");
    scene.terminal = scene
        .terminal
        .variable("PATH", &format!("/usr/bin:{}", std::env::var("PATH").unwrap()));
    let agent = scene.agent("claude-code", "one", "../blobless");
    scene.sh(&format!(
        "cd ../blobless; {WORK}; git config user.name Ada; git config user.email ada@example.com"
    ));

    for command in ["git stash -q", "git stash pop -q"] {
        assert_eq!(agent.run(command), Value::Null, "{command}");
    }
    scene.sh("echo 'Use UTC everywhere' >> ../blobless/a.rs");
    assert!(shown(&agent.run("git checkout -- a.rs")).contains("a.rs was erased"));
}

#[test]
fn persons_commit_that_a_reset_drops_comes_back_from_the_printed_command() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    agent.run("echo new >> b.rs && git commit -qam Try");
    assert_eq!(agent.run("git reset -q --hard HEAD~"), Value::Null);

    scene.sh(&format!("{WORK}; git commit -qam Parse; git branch kept"));
    assert_eq!(agent.run("git reset -q --hard HEAD~"), Value::Null);

    scene.sh("git merge -q kept; git branch -qd kept");
    let response = agent.run("git reset -q --hard HEAD~");
    assert!(told(&response).contains("has dropped commit"), "{response}");
    scene.git(".", &["merge", last_word(shown(&response))]);
    assert_eq!(scene.read("a.rs"), "old\nfn parse() {}\n");
}

#[test]
fn edit_of_chosen_lines_raises_no_alarm_and_can_be_reverted() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo 'Use UTC everywhere' > draft.md");

    agent.write("draft.md", "All times are universal\n");
    assert_eq!(scene.list_losses(), [] as [Value; 0]);
    scene.terminal.data(&["restore", &scene.find_other_call()]);
    assert_eq!(scene.read("draft.md"), "Use UTC everywhere\n");
}

#[test]
fn write_that_drops_a_persons_lines_from_a_long_file_is_a_loss() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq -f 'let v%g = 0;' 40 > a.rs; git commit -qam More");
    let stale = scene.read("a.rs");
    scene.sh("echo '// All times are universal, whatever the server says.' >> a.rs");

    let kept = scene.read("a.rs").replace("v1 ", "first ");
    assert_eq!(agent.overwrite("a.rs", &kept), Some(Value::Null));

    let response = agent.overwrite("a.rs", &stale.replace("v1 ", "first ")).unwrap();
    scene.terminal.data(&["restore", last_word(shown(&response))]);
    assert_eq!(scene.read("a.rs"), kept);
}
