//! Whatever an agent erases can be brought back.

mod deleting;
mod doomed;
mod histories;
mod limits;
mod reporting;
mod reverting;
mod watching;
mod writing;

use serde_json::{Value, json};

use crate::support::conversation::{Conversation, PLACE};
use crate::support::scene::is_refused;

impl Conversation {
    /// Replaces a file with the Write tool, unless that's refused. Returns the response to the second event.
    fn overwrite(&self, file: &str, text: &str) -> Option<Value> {
        let input = json!({"file_path": format!("{PLACE}/{file}")});
        if is_refused(&self.tool("PreToolUse", "Write", input.clone())) {
            return None;
        }

        let path = self.root.join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
        Some(self.tool("PostToolUse", "Write", input))
    }

    /// Runs a command that may fail, unless it's refused. Returns the response to the second event.
    fn try_run(&self, command: &str) -> Option<Value> {
        if is_refused(&self.shell("PreToolUse", command)) {
            return None;
        }
        self.terminal.run_program("sh", &["-c", command]);
        Some(self.shell("PostToolUse", command))
    }
}
