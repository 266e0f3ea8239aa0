//! The repository that these tests run in, and how they recognize a refusal.

use std::path::PathBuf;

use serde_json::Value;

use super::conversation::Conversation;
use super::terminal::{Repository, Terminal};

/// A repository with two linked worktrees, one of which is inside the main checkout.
pub(crate) struct Scene {
    pub(crate) repository: Repository,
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
    pub(crate) fn without_snapshots() -> Self {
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
pub(crate) fn is_refused(response: &Value) -> bool {
    response["hookSpecificOutput"]["permissionDecision"] == "deny"
        || response["decision"] == "deny"
        || response["permission"] == "deny"
        || response["cancel"] == true
}

impl Scene {
    /// Runs a script as the person.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        self.terminal.run_program("sh", &["-ec", script]).expect_success()
    }

    #[track_caller]
    pub(crate) fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap()
    }

    pub(crate) fn claude(&self, session: &'static str) -> Conversation {
        self.agent("claude-code", session, ".")
    }

    pub(crate) fn list_losses(&self) -> Vec<Value> {
        self.terminal.data(&["restore"])["items"].as_array().unwrap().clone()
    }

    /// Returns the ID of the newest loss.
    #[track_caller]
    pub(crate) fn find_loss(&self) -> String {
        self.list_losses()[0]["id"].as_str().unwrap().to_owned()
    }

    /// Returns the ID of the newest call that isn't listed as a loss.
    #[track_caller]
    pub(crate) fn find_other_call(&self) -> String {
        let list = self.terminal.data(&["restore"]);
        list["other_calls"][0]["id"].as_str().unwrap().to_owned()
    }

    /// Commits a submodule at `vendor/lib`, which has `s.rs` and `t.rs`.
    pub(crate) fn add_submodule(&self) {
        self.sh("git init -q ../lib; cd ../lib; echo old | tee s.rs t.rs; git add .; \
                 git -c user.name=Ada -c user.email=ada@example.com commit -qm Start");
        self.sh("git -c protocol.file.allow=always submodule add -q ../lib vendor/lib; git commit -qm Vendor");
    }

    /// Commits `data.csv`, which git stores through a filter.
    pub(crate) fn add_filtered_file(&self) {
        self.sh("git config filter.pack.clean base64; git config filter.pack.smudge 'base64 -d'");
        self.sh("echo '*.csv filter=pack' > .gitattributes; seq -f row%g 50 > data.csv");
        self.sh("git add .gitattributes data.csv; git commit -qm Data");
    }

    #[track_caller]
    pub(crate) fn restore_latest(&self) -> String {
        self.terminal.run(&["restore", &self.find_loss()]).expect_success()
    }
}

/// Returns what the coding agent shows to its user.
pub(crate) fn shown(response: &Value) -> &str {
    response["systemMessage"].as_str().unwrap_or_default()
}

/// Returns the last word of a text that ends with a command.
pub(crate) fn last_word(text: &str) -> &str {
    text.split_whitespace().last().unwrap()
}
