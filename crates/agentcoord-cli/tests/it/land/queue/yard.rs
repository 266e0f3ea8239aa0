//! The worktrees that these tests land branches from.

use std::path::PathBuf;

use serde_json::{Value, json};

use crate::support::scene::Scene;
use crate::support::terminal::{Said, Terminal};

pub(super) const LAND: [&str; 1] = ["land"];

/// Worktrees with branches that land. The check notes each state that it sees, and fails on a file with the word "bad".
pub(super) struct Yard {
    pub(super) scene: Scene,
    pub(super) runs: PathBuf,
}

impl Yard {
    pub(super) fn new() -> Self {
        let scene = Scene::new();
        let runs = scene.path("../runs");
        Self { scene, runs }
    }

    /// Returns an agent in a worktree of its own, with a branch of its name.
    pub(super) fn agent(&self, name: &str) -> Terminal {
        let dir = format!("../{name}");
        self.scene
            .git(".", &["worktree", "add", "--quiet", "-b", name, &dir, "main"]);
        let check = format!(
            "git rev-parse HEAD >> '{}'; ! grep -r bad --include='*.rs' .",
            self.runs.display()
        );
        self.scene
            .terminal
            .agent(name)
            .directory(dir)
            .variable("AGENTCOORD_CHECK", &check)
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        std::fs::write(self.scene.path(file), text).unwrap();
    }

    pub(super) fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.scene.path(file)).unwrap()
    }

    /// Commits a file in the worktree of an agent.
    pub(super) fn commit(&self, agent: &str, file: &str, text: &str) {
        let dir = format!("../{agent}");
        self.write(&format!("{dir}/{file}"), text);
        self.scene.git(&dir, &["add", "."]);
        self.scene.git(
            &dir,
            &["commit", "--quiet", "--message", &format!("{agent} changes {file}")],
        );
    }

    pub(super) fn main(&self) -> String {
        self.scene.git(".", &["log", "--first-parent", "--format=%s", "main"])
    }

    /// Returns how many states were checked.
    pub(super) fn checks(&self) -> usize {
        std::fs::read_to_string(&self.runs).unwrap_or_default().lines().count()
    }
}

pub(super) fn assert_said(said: &Said, exit: i32, texts: &[&str]) {
    let all = said.text();
    assert_eq!(said.exit, exit, "{all}");
    texts
        .iter()
        .for_each(|text| assert!(all.contains(text), "`{text}` is missing: {all}"));
}

/// Waits until a branch is in the queue.
pub(super) fn queued(terminal: &Terminal, branch: &str) {
    let intent = json!(format!("land {branch}"));
    let has = |locks: &Value| {
        let locks = locks["items"].as_array().unwrap().iter();
        locks
            .flat_map(|lock| lock["waiters"].as_array().unwrap().iter().chain([lock]))
            .any(|one| one["intent"] == intent)
    };
    terminal.until(&["locks"], has);
}
