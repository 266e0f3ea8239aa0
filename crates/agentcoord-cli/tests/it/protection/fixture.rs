//! The repository that these tests run in, and how they recognize a refusal.

use std::path::PathBuf;

use serde_json::Value;

use crate::conversation::Conversation;
use crate::terminal::{Repository, Terminal};

/// A repository of git with two worktrees, one of them inside of the first.
pub(crate) struct Scene {
    pub(super) repository: Repository,
    pub(crate) terminal: Terminal,
}

impl Scene {
    pub(crate) fn new() -> Self {
        let repository = Repository::new();
        std::fs::write(
            repository.root().with_file_name("home").join(".gitconfig"),
            "[user]\nname = t\nemail = t@t\n",
        )
        .unwrap();
        let scene = Self {
            terminal: repository.terminal(),
            repository,
        };
        scene.git(".", &["init", "--quiet", "--initial-branch", "main"]);
        for file in ["a.rs", "b.rs", "src/a.rs", "src/b.rs", "src/deep/c.rs"] {
            let path = scene.path(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "old\n").unwrap();
        }
        scene.git(".", &["add", "."]);
        scene.git(".", &["commit", "--quiet", "--message", "start"]);
        scene.git(".", &["worktree", "add", "--quiet", "../linked"]);
        scene.git(".", &["worktree", "add", "--quiet", ".claude/worktrees/nested"]);
        scene
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.repository.root().join(file)
    }

    pub(crate) fn git(&self, directory: &str, words: &[&str]) -> String {
        let output = self
            .terminal
            .clone()
            .directory(directory)
            .program("git")
            .args(words)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "git {words:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Lands the branch of a worktree as a person, with a check that always passes.
    pub(crate) fn land(&self, directory: &str, options: &[&str]) {
        let terminal = self.terminal.clone().directory(directory);
        terminal
            .variable("AGENTCOORD_CHECK", "true")
            .data(&[&["land"], options].concat());
    }

    /// Returns a conversation in a directory of the repository.
    pub(crate) fn agent(&self, program: &'static str, session: &'static str, directory: &str) -> Conversation {
        let root = self.path(directory).canonicalize().unwrap();
        Conversation {
            terminal: self.terminal.clone(),
            root,
            program,
            session,
            subagent: None,
        }
    }
}

/// Returns whether a program's answer refuses the tool.
pub(super) fn is_refused(answer: &Value) -> bool {
    answer["hookSpecificOutput"]["permissionDecision"] == "deny"
        || answer["decision"] == "deny"
        || answer["permission"] == "deny"
        || answer["cancel"] == true
}
