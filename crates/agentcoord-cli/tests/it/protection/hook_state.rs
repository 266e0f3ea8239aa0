//! What hooks remember about a conversation doesn't outlast its use.

use std::fs::File;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::hooks::change;
use crate::support::conversation::{Conversation, told};
use crate::support::scene::{Scene, is_refused};

fn status(scene: &Scene, agent: &Conversation) -> Value {
    let name = agent.name();
    let agents = scene.terminal.data(&["agents"]);
    let agents = agents["items"].as_array().unwrap();
    agents.iter().find(|agent| agent["name"] == name).unwrap()["status"].clone()
}

fn state_files(scene: &Scene) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(scene.path(".git/agentcoord/hooks")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn command_that_never_finishes_does_not_keep_its_agent_busy() {
    let scene = Scene::new();
    let [holder, agent] = ["holder", "agent"].map(|session| scene.agent("claude-code", session, "."));
    holder.edit("a.rs");
    agent.run("true");
    let working = status(&scene, &agent);

    assert!(is_refused(&agent.shell("PreToolUse", "rm a.rs")));
    agent.run("true");
    assert_eq!(status(&scene, &agent), working, "after a refusal");

    agent.shell("PreToolUse", "sleep 1000");
    assert_ne!(status(&scene, &agent), working);
    agent.fire("UserPromptSubmit");
    agent.run("true");
    assert_eq!(status(&scene, &agent), working, "after an interruption");
}

#[test]
fn background_command_is_not_blamed_after_its_turn() {
    let scene = Scene::new();
    let [holder, agent] = ["holder", "agent"].map(|session| scene.agent("claude-code", session, "."));
    holder.write("a.rs", "new\n");
    agent.run("true &");
    agent.fire("Stop");

    change(&scene.path("a.rs"));

    assert_eq!(agent.edited("b.rs"), Value::Null);
}

#[test]
fn state_of_ended_conversations_is_deleted_and_uncommitted_work_is_not_forgotten() {
    let scene = Scene::new();
    let shell = |session| scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", session);
    let [ended, live] = ["ended", "live"].map(|session| scene.agent("claude-code", session, "."));
    ended.edit("a.rs");
    shell("ended").data(&["agents", "deregister"]);
    live.write("b.rs", "new\n");

    let pruned = scene.terminal.data(&["store", "prune", "--older-than", "0"]);
    assert_eq!(pruned["conversations"], json!(1));

    let [old]: [PathBuf; 1] = state_files(&scene).try_into().unwrap();
    File::options()
        .write(true)
        .open(&old)
        .unwrap()
        .set_modified(UNIX_EPOCH)
        .unwrap();
    scene.agent("claude-code", "new", ".").fire("SessionStart");
    assert!(!old.exists());

    assert_eq!(shell("live").data(&["commit", "-m", "Done"])["files"], json!(["b.rs"]));
}

/// A hook that opened any of the other conversations' state files would wait for our lock on it, and time out.
#[test]
fn hook_after_a_command_reads_no_state_but_its_own_and_the_holders() {
    let scene = Scene::without_snapshots();
    scene.agent("claude-code", "earlier", ".").write("b.rs", "new\n");
    let [earlier]: [PathBuf; 1] = state_files(&scene).try_into().unwrap();
    let earlier = File::options().write(true).open(earlier).unwrap();
    earlier.lock().unwrap();

    let [holder, agent] = ["holder", "agent"].map(|session| scene.agent("claude-code", session, "."));
    agent.shell("PreToolUse", "python3 gen.py");
    holder.write("a.rs", "new\n");
    holder.write("src/a.rs", "new\n");
    std::fs::remove_file(scene.path("src/a.rs")).unwrap();
    let answer = agent.shell("PostToolUse", "python3 gen.py");

    assert!(told(&answer).contains("src/a.rs, which claude-"), "{answer}");
}
