//! The demo's agents share files and tasks.

use std::path::Path;

use crate::support::demo::demo_terminal;
use crate::support::terminal::Repository;

#[test]
fn demo_loses_no_edit_when_an_agent_is_killed() {
    let repository = Repository::new();
    // The demo ignores the user's Redis server, even if it's down.
    let terminal = demo_terminal(&repository).variable("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1");

    let data = terminal.data(&["demo", "--agents", "4", "--tasks", "30"]);
    assert!(
        data["checks"]
            .as_array()
            .unwrap()
            .iter()
            .all(|check| check["ok"] == true),
        "{data}"
    );

    let edits = |agent: usize| data["agents"][agent]["edits"].as_u64().unwrap();
    assert_eq!(
        (edits(0), edits(1) + edits(2) + edits(3)),
        (0, 30),
        "the first agent is killed: {data}"
    );

    // Verify the counts against the files.
    let directory = Path::new(data["directory"].as_str().unwrap());
    let files = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let texts = files
        .filter(|path| path.is_file())
        .map(|path| std::fs::read_to_string(path).unwrap());
    let lines: Vec<String> = texts
        .flat_map(|text| text.lines().map(str::to_owned).collect::<Vec<_>>())
        .collect();

    for number in 1..=30 {
        let edit = format!("edit {number} by ");
        assert_eq!(
            lines.iter().filter(|line| line.starts_with(&edit)).count(),
            1,
            "{edit}: {lines:?}"
        );
    }
}
