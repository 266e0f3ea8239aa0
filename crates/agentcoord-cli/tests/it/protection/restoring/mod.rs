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

use super::fixture::{Scene, is_refused};
use crate::conversation::{Conversation, told};
use crate::hooks::PLACE;

impl Scene {
    /// Runs a script as the person.
    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.terminal.run_program("sh", &["-ec", script]).expect_success()
    }

    #[track_caller]
    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap()
    }

    fn claude(&self, session: &'static str) -> Conversation {
        self.agent("claude-code", session, ".")
    }

    fn list_losses(&self) -> Vec<Value> {
        self.terminal.data(&["restore"])["items"].as_array().unwrap().clone()
    }

    /// Returns the ID of the newest loss.
    #[track_caller]
    fn find_loss(&self) -> String {
        self.list_losses()[0]["id"].as_str().unwrap().to_owned()
    }

    /// Returns the ID of the newest call that isn't listed as a loss.
    #[track_caller]
    fn find_other_call(&self) -> String {
        let list = self.terminal.data(&["restore"]);
        list["other_calls"][0]["id"].as_str().unwrap().to_owned()
    }

    /// Commits a submodule at `vendor/lib`, which has `s.rs` and `t.rs`.
    fn add_submodule(&self) {
        self.sh("git init -q ../lib; cd ../lib; echo old | tee s.rs t.rs; git add .; \
                 git -c user.name=Ada -c user.email=ada@example.com commit -qm Start");
        self.sh("git -c protocol.file.allow=always submodule add -q ../lib vendor/lib; git commit -qm Vendor");
    }

    /// Commits `data.csv`, which git stores through a filter.
    fn add_filtered_file(&self) {
        self.sh("git config filter.pack.clean base64; git config filter.pack.smudge 'base64 -d'");
        self.sh("echo '*.csv filter=pack' > .gitattributes; seq -f row%g 50 > data.csv");
        self.sh("git add .gitattributes data.csv; git commit -qm Data");
    }

    #[track_caller]
    fn restore_latest(&self) -> String {
        self.terminal.run(&["restore", &self.find_loss()]).expect_success()
    }
}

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

/// Returns what the coding agent shows to its user.
fn shown(response: &Value) -> &str {
    response["systemMessage"].as_str().unwrap_or_default()
}

/// Returns the last word of a text that ends with a command.
fn last_word(text: &str) -> &str {
    text.split_whitespace().last().unwrap()
}

#[test]
fn journey_person_gets_their_notes_back_after_an_agent_removes_them() {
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
