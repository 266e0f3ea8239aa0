//! `log`: which agents have changed a file, and in which commits.

use serde_json::json;

use crate::support::conversation::{Conversation, PLACE};
use crate::support::terminal::{Repository, configure};

#[test]
fn log_of_a_file_names_its_agents_and_commits() {
    let repository = Repository::init();
    configure(&repository.root(), "commit.trailer = \"Agent\"\n");
    let person = repository.terminal();
    let finch = repository.terminal().agent("finch");

    let conversation = Conversation::new(&repository, "claude-code", "one");
    conversation.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": "Read the config"}));
    conversation.edit("src/a.rs");
    repository.write("src/a.rs", "fn a() {}\n");
    conversation.edited("src/a.rs");
    conversation.fire("SessionEnd");

    finch.data(&["locks", "acquire", "src/a.rs", "src/b.rs", "-m", "rename"]);
    finch.data(&["commit", "-m", "Rename a", "src/a.rs"]);
    finch.data(&["locks", "acquire", "src/c.rs"]);

    let items = person.data(&["log", "src/a.rs"])["items"].take();
    let mut entries = Vec::new();
    for item in items.as_array().unwrap() {
        entries.push(["by", "what"].map(|field| item[field].as_str().unwrap()));
    }
    let name = format!("agent:{}", conversation.name());
    let mut expected = [
        ["agent:finch", "Rename a"],
        ["agent:finch", "locked: rename"],
        [&name, "started editing"],
    ];

    // Commit times are whole seconds, so the order varies.
    entries.sort_unstable();
    expected.sort_unstable();
    assert_eq!(entries, expected);

    let table = person.run(&["log", "src/a.rs", "--since", "1h"]).stdout;
    assert!(table.lines().nth(1).unwrap().starts_with("20"), "{table}");
    assert_eq!(person.data(&["log", "src/none.rs"])["items"], json!([]));
    let limited = person.data(&["log", "src/", "-n", "2"]);
    assert_eq!(limited["items"].as_array().unwrap().len(), 2);

    let history = person.run(&["log"]).stdout;
    assert!(
        history.contains("locked src/c.rs") && !history.contains("Read the config"),
        "{history}"
    );
    assert!(!history.contains("leases") && !history.contains("agent/"), "{history}");
}

#[test]
fn invalid_trailer_name_is_rejected() {
    let repository = Repository::new();
    let output = repository
        .terminal()
        .variable("AGENTCOORD_COMMIT_TRAILER", "my agent")
        .run(&["status"]);
    output.assert_exit(2, "letters, digits and dashes");
}
