//! Text from stdin or a file is UTF-8, or has a byte order mark. Anything else is refused.

use crate::support::terminal::{Repository, run_with_input};

const GREETING: &str = "Привет всем";
const IN_WINDOWS_1251: &[u8] = b"\xcf\xf0\xe8\xe2\xe5\xf2 \xe2\xf1\xe5\xec";

const COMMANDS: [&str; 7] = [
    "agents tell bob -",
    "board post News -",
    "tasks add Greet --description -",
    "tasks add Greet --payload -",
    "tasks add Greet --payload @text",
    "tasks add Greet --payload-text @text",
    "approvals request greet Greet --diff @text",
];

fn encode_utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn text_in_another_encoding_is_refused_and_nothing_is_stored() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("bob").data(&["agents", "register"]);
    let read_log = || terminal.data(&["log", "--all"])["items"].as_array().unwrap().len();
    let events = read_log();

    for bytes in [IN_WINDOWS_1251.to_vec(), encode_utf16(GREETING)] {
        std::fs::write(repository.root().join("text"), &bytes).unwrap();

        for line in COMMANDS.iter().chain(&["tasks import -", "tasks import text"]) {
            let args: Vec<&str> = line.split(' ').collect();
            run_with_input(&mut terminal.command(&args), &bytes).assert_exit(2, "save it as UTF-8");
        }
    }
    assert_eq!(read_log(), events);
}

#[test]
fn text_with_a_byte_order_mark_is_stored_without_it() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let marked = format!("\u{feff}{GREETING}");

    for bytes in [GREETING.into(), marked.clone().into_bytes(), encode_utf16(&marked)] {
        std::fs::write(repository.root().join("text"), &bytes).unwrap();
        let args = Vec::from_iter("-o id tasks add Greet --description - --payload @text".split(' '));
        let id = run_with_input(&mut terminal.command(&args), &bytes).expect_success();

        let shown = terminal.data(&["tasks", "show", id.trim()]).to_string();
        assert_eq!(shown.matches(&format!("\"{GREETING}\"")).count(), 2, "{shown}");
    }
}
