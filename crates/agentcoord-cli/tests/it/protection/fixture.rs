//! The repository that these tests run in, and how they recognize a refusal.

use std::path::PathBuf;

use serde_json::Value;

use crate::conversation::Conversation;
use crate::terminal::{Repository, Terminal};

/// A repository with two linked worktrees, one of which is inside the main checkout.
pub(crate) struct Scene {
    pub(super) repository: Repository,
    pub(crate) terminal: Terminal,
}

impl Scene {
    pub(crate) fn new() -> Self {
        let repository = Repository::init();
        for file in ["a.rs", "b.rs", "src/a.rs", "src/b.rs", "src/deep/c.rs"] {
            repository.write(file, "old\n");
        }
        repository.commit("start");
        repository.git(&["worktree", "add", "../linked"]);
        repository.git(&["worktree", "add", ".claude/worktrees/nested"]);

        Self {
            terminal: repository.terminal(),
            repository,
        }
    }

    /// Returns a scene in which no change counts as a loss, which would be reported instead of the change itself.
    pub(super) fn without_snapshots() -> Self {
        let mut scene = Self::new();
        scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_SNAPSHOTS", "off");
        scene
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.repository.root().join(file)
    }

    #[track_caller]
    pub(crate) fn git(&self, directory: &str, args: &[&str]) -> String {
        self.terminal.clone().directory(directory).git(args)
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

/// Returns whether a hook's response refuses the tool.
pub(super) fn is_refused(response: &Value) -> bool {
    response["hookSpecificOutput"]["permissionDecision"] == "deny"
        || response["decision"] == "deny"
        || response["permission"] == "deny"
        || response["cancel"] == true
}
