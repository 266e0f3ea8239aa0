//! Runs commands about tasks, and checks what they say.

use serde_json::Value;

use super::terminal::Terminal;

/// Runs a command line without quotes, and returns its trimmed output.
pub(crate) fn run(terminal: &Terminal, line: &str) -> String {
    let output = terminal.run(&Vec::from_iter(line.split(' '))).expect_success();
    output.trim().to_owned()
}

/// Returns the task that has this key.
pub(crate) fn show(terminal: &Terminal, key: &str) -> Value {
    terminal.data(&["tasks", "find", key])["task"].take()
}

#[track_caller]
pub(crate) fn assert_says(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in:\n{text}");
}
