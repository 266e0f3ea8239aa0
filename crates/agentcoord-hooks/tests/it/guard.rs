//! The edit guard, driven in process by two Claude Code conversations in one repository.

use agentcoord_hooks::integrations::{Integration, Response};
use agentcoord_hooks::{Event, HookOptions, handle_event};
use agentcoord_testkit::git::TestRepository;
use agentcoord_util::environment::Environment;
use serde_json::{Value, json};

/// A new git repository, and hooks that see nothing of the test's own environment.
pub(crate) struct Repo {
    pub(crate) checkout: TestRepository,
    options: HookOptions,
}

/// What a response means to Claude Code.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Silent,
    Context(String),
    Denied(String),
}

impl Repo {
    pub(crate) fn new(variables: &[(&str, &str)]) -> Self {
        let variables = [("AGENTCOORD_BACKEND", "sqlite")].iter().chain(variables).copied();
        Self {
            checkout: TestRepository::init(),
            options: HookOptions::new(Environment::fixed(variables)),
        }
    }

    fn send(&self, session_id: &str, name: &str, mut json: Value) -> Outcome {
        json["hook_event_name"] = json!(name);
        json["session_id"] = json!(session_id);
        json["cwd"] = json!(self.checkout.root());

        let claude = Integration::find("claude-code").expect("a known coding agent");
        let event = Event::read(claude, json.to_string().as_bytes()).expect("a valid event");

        match handle_event(event.expect("an event that hooks handle"), &self.options) {
            None => Outcome::Silent,
            Some(Response::Print(text)) => Outcome::parse(&text),
            Some(response) => panic!("Claude Code expects JSON, not {response:?}"),
        }
    }

    pub(crate) fn edit(&self, session_id: &str, file: &str) -> Outcome {
        let call = json!({"tool_name": "Edit", "tool_input": {"file_path": file}});
        self.send(session_id, "PreToolUse", call)
    }

    pub(crate) fn run(&self, session_id: &str, command: &str) -> Outcome {
        let call = json!({"tool_name": "Bash", "tool_input": {"command": command}});
        self.send(session_id, "PreToolUse", call)
    }
}

impl Outcome {
    fn parse(response: &str) -> Self {
        let response: Value = serde_json::from_str(response).expect("a JSON response");
        let output = &response["hookSpecificOutput"];
        let text = |field: &str| output[field].as_str().expect("a string").to_owned();

        if output["permissionDecision"] == "deny" {
            Self::Denied(text("permissionDecisionReason"))
        } else {
            Self::Context(text("additionalContext"))
        }
    }

    #[track_caller]
    pub(crate) fn assert_denied(&self, expected: &str) {
        assert!(
            matches!(self, Self::Denied(text) if text.contains(expected)),
            "{self:?}"
        );
    }

    #[track_caller]
    pub(crate) fn assert_context(&self, expected: &str) {
        assert!(
            matches!(self, Self::Context(text) if text.contains(expected)),
            "{self:?}"
        );
    }
}

#[test]
fn edit_of_another_conversations_file_is_refused() {
    let repo = Repo::new(&[]);
    assert_eq!(repo.edit("ada", "a.rs"), Outcome::Silent);

    repo.edit("bob", "a.rs").assert_denied("a.rs is locked by claude-");

    assert_eq!(repo.edit("bob", "b.rs"), Outcome::Silent);
    assert_eq!(repo.edit("ada", "a.rs"), Outcome::Silent);
}

#[test]
fn commands_that_would_change_a_locked_file_are_refused() {
    let repo = Repo::new(&[]);
    repo.edit("ada", "a.rs");

    repo.run("bob", "echo x > a.rs").assert_denied("a.rs is locked by");
    repo.run("bob", "git reset --hard").assert_denied("the whole checkout");

    assert_eq!(repo.run("bob", "cat a.rs"), Outcome::Silent);
}

#[test]
fn warn_mode_lets_the_edit_through() {
    let repo = Repo::new(&[("AGENTCOORD_HOOKS_MODE", "warn")]);
    repo.edit("ada", "a.rs");

    repo.edit("bob", "a.rs").assert_context("Your change is allowed anyway");
}

#[test]
fn end_of_a_session_releases_its_locks() {
    let repo = Repo::new(&[]);
    repo.edit("ada", "a.rs");
    repo.edit("bob", "a.rs").assert_denied("a.rs is locked by");

    assert_eq!(repo.send("ada", "SessionEnd", json!({})), Outcome::Silent);

    repo.send("bob", "UserPromptSubmit", json!({"prompt": "continue"}))
        .assert_context("Files you were blocked from editing are now free: a.rs");
    assert_eq!(repo.edit("bob", "a.rs"), Outcome::Silent);
}

#[test]
fn new_session_hears_who_holds_what() {
    let repo = Repo::new(&[]);
    repo.edit("ada", "a.rs");

    repo.send("bob", "SessionStart", json!({}))
        .assert_context("; holds a.rs");
}

#[test]
fn edit_that_names_no_file_passes_with_one_warning() {
    let repo = Repo::new(&[]);

    repo.edit("ada", "").assert_context("isn't protecting your edits");

    assert_eq!(repo.edit("ada", ""), Outcome::Silent);
}
