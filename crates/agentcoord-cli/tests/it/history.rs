//! `log`: which agents have changed a file, and in which commits.

use serde_json::json;

use crate::conversation::Conversation;
use crate::hooks::PLACE;
use crate::terminal::{Repository, configure};

#[test]
fn log_of_a_file_names_its_agents_and_commits() {
    let repository = Repository::new();
    configure(&repository.root(), "commit.trailer = \"Agent\"\n");
    for (name, value) in [("user.name", "ada"), ("user.email", "ada@localhost")] {
        assert!(
            repository
                .terminal()
                .program("git")
                .args(["config", name, value])
                .status()
                .unwrap()
                .success()
        );
    }
    let (person, finch) = (repository.terminal(), repository.terminal().agent("finch"));
    let coding = Conversation::new(&repository, "claude-code", "one");
    coding.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": "Read the config"}));
    coding.edit("src/a.rs");
    std::fs::write(repository.root().join("src/a.rs"), "fn a() {}\n").unwrap();
    coding.edited("src/a.rs");
    coding.fire("SessionEnd");
    finch.data(&["locks", "acquire", "src/a.rs", "src/b.rs", "-m", "rename"]);
    finch.data(&["commit", "-m", "Rename a", "src/a.rs"]);
    finch.data(&["locks", "acquire", "src/c.rs"]);

    let items = person.data(&["log", "src/a.rs"])["items"].take();
    let told: Vec<[&str; 2]> = items
        .as_array()
        .unwrap()
        .iter()
        .map(|one| ["by", "what"].map(|field| one[field].as_str().unwrap()))
        .collect();
    let name = format!("agent:{}", coding.name());
    // The times of commits have no milliseconds.
    let (mut told, mut expected) = (
        told,
        vec![
            ["agent:finch", "Rename a"],
            ["agent:finch", "locked: rename"],
            [&name, "started editing"],
        ],
    );
    told.sort_unstable();
    expected.sort_unstable();
    assert_eq!(told, expected);
    let shown = person.run(&["log", "src/a.rs", "--since", "1h"]).stdout;
    assert!(shown.lines().nth(1).unwrap().starts_with("20"), "{shown}");
    assert_eq!(person.data(&["log", "src/none.rs"])["items"], json!([]));
    assert_eq!(
        person.data(&["log", "src/", "-n", "2"])["items"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    let all = person.run(&["history"]).stdout;
    assert!(
        all.contains("locked src/c.rs") && all.contains("Read the config"),
        "{all}"
    );
    assert!(!all.contains("leases") && !all.contains("agent/"), "{all}");
}

#[test]
fn name_of_a_trailer_is_checked() {
    let repository = Repository::new();
    let said = repository
        .terminal()
        .variable("AGENTCOORD_COMMIT_TRAILER", "my agent")
        .run(&["status"]);
    assert!(
        said.exit == 2 && said.stderr.contains("letters, digits and dashes"),
        "{}",
        said.stderr
    );
}
