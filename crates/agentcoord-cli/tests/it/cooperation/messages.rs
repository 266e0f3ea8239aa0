//! Messages and decisions reach an agent while it's working.

use serde_json::{Value, json};

use super::fixture::{assert_says, post, prompt, read_a_file, request_approval, shell_of, start_claude};
use crate::support::conversation::PLACE;
use crate::support::scene::Scene;
use crate::support::terminal::Terminal;

fn count_unread(reader: &Terminal) -> usize {
    reader.data(&["board", "read", "--peek"])["items"]
        .as_array()
        .unwrap()
        .len()
}

#[test]
fn direct_message_arrives_once_after_a_tool_or_before_the_turn_ends() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let name = claude.name();
    let heron = scene.terminal.agent("heron");

    let receipt = post(&heron, &name, "I've renamed \"total\"");
    // A command only counts the message.
    shell_of(&claude).run(&["me"]);
    let text = read_a_file(&claude);
    assert_says(&text, "Message from agent:heron, not from your user");
    assert_says(&text, r#""I've renamed \"total\"""#);
    assert_says(&receipt, "after its next tool call");
    assert_eq!(read_a_file(&claude), "");

    heron.data(&["board", "post", "Don't deploy", "until Friday", "--to", &name]);
    assert_says(&read_a_file(&claude), r#"titled "Don't deploy": "until Friday""#);

    for is_extended in [false, true] {
        post(&heron, &name, "One more thing");
        let stop = json!({"hook_event_name": "Stop", "cwd": PLACE, "stop_hook_active": is_extended});
        assert_says(&claude.answer(stop)["reason"].to_string(), "One more thing");
    }
    assert_eq!(claude.fire("Stop"), Value::Null);
    assert_eq!(count_unread(&shell_of(&claude)), 0);
}

#[test]
fn subagent_hears_a_message_before_it_ends() {
    let scene = Scene::new();
    let subagent = start_claude(&scene, "one").subagent("abc");
    subagent.fire("SubagentStart");

    post(&scene.terminal, "explore-ba78", "Skip the tests");

    assert_says(&subagent.fire("SubagentStop")["reason"].to_string(), "Skip the tests");
    assert_eq!(subagent.fire("SubagentStop"), Value::Null);
}

#[test]
fn persons_message_arrives_whole_and_one_that_was_cut_stays_unread() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let long = format!("{}Do NOT deploy until Monday", "Some context. ".repeat(40));

    post(&scene.terminal, &claude.name(), &long);
    assert_says(&prompt(&claude, "Go on"), &long);
    assert_eq!(count_unread(&shell_of(&claude)), 0);

    post(&scene.terminal.agent("heron"), &claude.name(), &long);
    assert_says(&prompt(&claude, "Go on"), "Read the rest with `agentcoord board read`");
    assert_eq!(prompt(&claude, "Go on"), "");
    assert_eq!(count_unread(&shell_of(&claude)), 1);
}

#[test]
fn direct_message_overtakes_broadcasts_which_stay_unread() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let heron = scene.terminal.agent("heron");
    for _ in 0..11 {
        post(&heron, "role:agent", "For everyone");
    }
    post(&heron, &claude.name(), "For you");

    let text = read_a_file(&claude);
    assert!(text.contains("For you") && !text.contains("For everyone"), "{text}");

    let text = prompt(&claude, "Go on") + &prompt(&claude, "Go on");
    assert_eq!(text.matches("Message from").count(), 11, "{text}");
    assert_eq!(count_unread(&shell_of(&claude)), 0);
}

#[test]
fn message_stays_unread_until_a_response_reaches_the_model() {
    let scene = Scene::new();
    let mut opencode = scene.agent("opencode", "one", ".");
    opencode.terminal = opencode.terminal.variable("AGENTCOORD_AGENT", "wren");
    opencode.fire("SessionStart");
    post(&scene.terminal, "wren", "Use port 8080");

    opencode.fire("UserPromptSubmit");
    opencode.fire("Stop");

    assert_eq!(count_unread(&opencode.terminal), 1);
    assert_says(&read_a_file(&opencode), "Use port 8080");
}

#[test]
fn copilot_gets_its_text_at_the_top_level() {
    let scene = Scene::new();
    let event = json!({"hook_event_name": "SessionStart", "cwd": PLACE, "timestamp": "now"});

    let response = scene.agent("claude-code", "one", ".").answer(event);

    assert_says(&response["additionalContext"].to_string(), "You are copilot-");
}

#[test]
fn decision_is_announced_once_without_using_up_the_approval() {
    let scene = Scene::new();
    let claude = start_claude(&scene, "one");
    let [approved, rejected, awaited] = [(); 3].map(|()| request_approval(&claude).0);
    assert_eq!(read_a_file(&claude), "");

    scene.terminal.data(&["approve", &approved, "--by", "ada"]);
    assert_says(&read_a_file(&claude), "approved by human:ada");
    shell_of(&claude).data(&["approvals", "wait", &approved]);

    scene.terminal.data(&["reject", &rejected, "-m", "not on a Friday"]);
    assert_says(&claude.fire("Stop")["reason"].to_string(), "not on a Friday");

    scene.terminal.data(&["approve", &awaited]);
    shell_of(&claude).data(&["approvals", "wait", &awaited]);
    assert_eq!(read_a_file(&claude), "");
}
