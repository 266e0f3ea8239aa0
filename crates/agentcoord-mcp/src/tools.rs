//! Defines each tool's arguments and the commands that it runs. The model reads the arguments' doc comments.
//!
//! Tools are named after the CLI's commands. There are none to approve, revoke or evict, because only people may do so.

mod arguments;
mod tasks;

use rmcp::model::{JsonObject, MetaObject, Tool, ToolAnnotations};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use self::arguments::{Arguments, WAIT, limit_wait};
use self::tasks::{TaskClaim, TaskCreate, TaskList, TaskUpdate, TaskWait};
use crate::command::Command;

/// A tool. The two functions stand in for its [`Arguments`] type, so that all tools fit in one table.
pub(crate) struct Entry {
    pub(crate) name: &'static str,
    kind: Kind,
    build_schema: fn() -> Value,
    build_commands: fn(JsonObject) -> Result<Vec<Command>, String>,
}

/// What a client needs to know before it lets a model call a tool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The tool is read-only.
    Reads,
    /// The tool only changes the workspace, and isn't destructive.
    Writes,
    /// The tool runs the project's check outside the client's sandbox, so clients ask the user first.
    Runs,
}

impl Kind {
    /// Returns the hints for clients. Codex asks before running a tool unless all of them are set.
    fn annotations(self) -> ToolAnnotations {
        let hints = ToolAnnotations::new();

        match self {
            Self::Reads => hints.read_only(true).open_world(false),
            Self::Writes => hints.read_only(false).destructive(false).open_world(false),
            Self::Runs => hints.read_only(false).destructive(true).open_world(true),
        }
    }
}

/// The tools that Claude Code loads up front. The model has to search for the others.
const PRELOADED_TOOLS: [&str; 2] = ["status", "task_claim"];

pub(crate) static TOOLS: [Entry; 15] = [
    entry::<Status>("status", Kind::Reads),
    entry::<AgentUpdate>("agent_update", Kind::Writes),
    entry::<LockAcquire>("lock_acquire", Kind::Writes),
    entry::<LockRelease>("lock_release", Kind::Writes),
    entry::<TaskCreate>("task_create", Kind::Writes),
    entry::<TaskClaim>("task_claim", Kind::Writes),
    entry::<TaskUpdate>("task_update", Kind::Writes),
    entry::<TaskWait>("task_wait", Kind::Reads),
    entry::<TaskList>("task_list", Kind::Reads),
    entry::<BoardPost>("board_post", Kind::Writes),
    entry::<BoardRead>("board_read", Kind::Writes),
    entry::<ApprovalRequest>("approval_request", Kind::Writes),
    entry::<ApprovalWait>("approval_wait", Kind::Writes),
    entry::<DecisionLog>("decision_log", Kind::Writes),
    entry::<Land>("land", Kind::Runs),
];

const fn entry<T: Arguments>(name: &'static str, kind: Kind) -> Entry {
    Entry {
        name,
        kind,
        build_schema: build_schema::<T>,
        build_commands: build_commands::<T>,
    }
}

impl Entry {
    /// Returns the tool with this name.
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        TOOLS.iter().find(|tool| tool.name == name)
    }

    /// Builds the commands for a call with these arguments.
    ///
    /// # Errors
    /// Returns a message that says which argument is invalid and what was expected.
    pub(crate) fn commands(&self, arguments: Option<JsonObject>) -> Result<Vec<Command>, String> {
        (self.build_commands)(arguments.unwrap_or_default())
    }

    /// Builds the tool's definition for `tools/list`.
    pub(crate) fn tool(&self) -> Tool {
        // Every tool's arguments are a struct, so the schema is always an object.
        let mut schema: JsonObject = serde_json::from_value((self.build_schema)()).unwrap_or_default();

        // The struct's doc comment describes the whole tool, so it moves out of the schema.
        let description = match schema.remove("description") {
            Some(Value::String(text)) => text,
            _ => String::new(),
        };

        let tool = Tool::new(self.name, description, schema).with_annotations(self.kind.annotations());
        if !PRELOADED_TOOLS.contains(&self.name) {
            return tool;
        }
        let mut meta = MetaObject::default();
        meta.0.insert("anthropic/alwaysLoad".to_owned(), Value::Bool(true));
        tool.with_meta(meta)
    }
}

/// Parses a call's arguments and builds its commands. An error starts with the argument at fault, if there is one.
fn build_commands<T: Arguments>(arguments: JsonObject) -> Result<Vec<Command>, String> {
    let arguments: Result<T, _> = serde_path_to_error::deserialize(Value::Object(arguments));
    arguments
        .map(T::commands)
        .map_err(|error| match error.path().to_string().as_str() {
            // The path is a dot if the problem is with the arguments as a whole, as when one is missing.
            "." => error.into_inner().to_string(),
            path => format!("{path}: {}", error.inner()),
        })
}

/// Builds the schema for a tool's arguments. It omits whatever a model doesn't need, because every word costs tokens in
/// every conversation.
fn build_schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.meta_schema = None;
        settings.inline_subschemas = true;
    });
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    trim_schema(&mut schema);
    schema
}

fn trim_schema(schema: &mut Value) {
    let Some(object) = schema.as_object_mut() else { return };
    for key in [
        "title",
        "format",
        "minimum",
        "maximum",
        "default",
        "additionalProperties",
    ] {
        object.remove(key);
    }
    // Join the lines of the doc comment.
    if let Some(Value::String(text)) = object.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    // Optional arguments should be omitted rather than null, so `["string", "null"]` becomes `"string"`.
    if let Some(Value::Array(types)) = object.get("type") {
        let first = types.first().cloned().unwrap_or_default();
        object.insert("type".to_owned(), first);
    }
    if let Some(items) = object.get_mut("items") {
        trim_schema(items);
    }
    if let Some(Value::Object(properties)) = object.get_mut("properties") {
        properties.values_mut().for_each(trim_schema);
    }
}

/// Shows who is working on what, which files are locked, and what's waiting for you. Call this first.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Status {
    /// Show only who holds these files, and until when
    #[serde(default)]
    paths: Vec<String>,
}

impl Arguments for Status {
    fn commands(self) -> Vec<Command> {
        if self.paths.is_empty() {
            vec![Command::new("me"), Command::new("status")]
        } else {
            vec![Command::new("locks show").operands(self.paths)]
        }
    }
}

/// Tells others what you're working on. Set busy_for_s before a long job so you aren't reported as hung.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct AgentUpdate {
    working_on: Option<String>,
    busy_for_s: Option<u32>,
}

impl Arguments for AgentUpdate {
    fn commands(self) -> Vec<Command> {
        vec![
            Command::new("agents update")
                .option("working-on", self.working_on)
                .seconds("busy-for", self.busy_for_s),
        ]
    }
}

/// Locks files (all or none) in every worktree. Not needed for edits if hooks lock your files: see `status`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LockAcquire {
    /// Files, directories or globs: src/a.rs, docs/, '*.rs'
    paths: Vec<String>,
    /// What you'll change (shown to others)
    intent: String,
    /// Lock whichever are free; wait only if none are
    #[serde(default)]
    any: bool,
    /// Take a read lock
    #[serde(default)]
    shared: bool,
    ttl_s: Option<u32>,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for LockAcquire {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("locks acquire").option("intent", Some(self.intent));
        let command = command.switch("any", self.any).switch("shared", self.shared);
        let command = command
            .seconds("ttl", self.ttl_s)
            .seconds("wait", limit_wait(self.wait_s));
        vec![command.operands(self.paths)]
    }
}

/// Releases locks that you took, or hands a file over. Omit paths for all but the hooks' locks on uncommitted files.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LockRelease {
    #[serde(default)]
    paths: Vec<String>,
}

impl Arguments for LockRelease {
    fn commands(self) -> Vec<Command> {
        let command = Command::new("locks release");
        vec![if self.paths.is_empty() {
            command.switch("all", true)
        } else {
            command.operands(self.paths)
        }]
    }
}

/// Sends agents or people a message, such as a handoff, question or decision. Starts a thread or replies to one.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BoardPost {
    message: String,
    /// One-line title for a new thread
    title: Option<String>,
    /// ID of the thread to reply to
    thread: Option<String>,
    /// @agent, @role or human:NAME
    #[serde(default)]
    to: Vec<String>,
}

impl Arguments for BoardPost {
    fn commands(self) -> Vec<Command> {
        let (command, thread_or_title, message) = match (self.thread, self.title) {
            // A reply has no title, so that becomes its first line.
            (Some(thread), Some(title)) if !title.is_empty() => {
                ("board reply", thread, format!("{title}\n\n{}", self.message))
            }
            (Some(thread), _) => ("board reply", thread, self.message),
            (None, Some(title)) => ("board post", title, self.message),
            (None, None) => ("board post", derive_title(&self.message), self.message),
        };

        // A dash makes the command read the message from stdin.
        let mut command = Command::new(command)
            .option("to", self.to)
            .operands([thread_or_title, "-".to_owned()]);
        command.input = Some(message);
        vec![command]
    }
}

/// Reads your unread messages, or a whole thread. With wait_s, waits for a new message first.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BoardRead {
    thread: Option<String>,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for BoardRead {
    fn commands(self) -> Vec<Command> {
        let wait = limit_wait(self.wait_s);
        vec![match self.thread {
            Some(thread) => Command::new("board show").seconds("wait", wait).operands([thread]),
            None => Command::new("board read").seconds("wait", wait),
        }]
    }
}

/// Asks a person to approve a risky step, such as a deployment. You can't approve it yourself.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ApprovalRequest {
    /// deploy, migration, deletion ...
    r#type: String,
    /// What and why
    description: String,
    /// The exact command or diff
    payload: Option<String>,
}

impl Arguments for ApprovalRequest {
    fn commands(self) -> Vec<Command> {
        // Diffs are shown to people in color, and any other payload as plain text.
        let option = match &self.payload {
            Some(text) if text.starts_with("diff ") || text.starts_with("--- ") => "diff",
            Some(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => "payload",
            // A command may start like JSON, as `[ -f x ] && rm x` does.
            _ => "payload-text",
        };
        let command = Command::new("approvals request").input(option, self.payload);
        vec![command.operands([self.r#type, self.description])]
    }
}

/// Waits for a person's decision. If it's still pending, call again or do other work. Proceed only once it's approved.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ApprovalWait {
    approval: String,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for ApprovalWait {
    fn commands(self) -> Vec<Command> {
        // Without a timeout, the command would block until there's a decision, and the client would abandon the call.
        let wait = limit_wait(self.wait_s.or(Some(0)));
        vec![
            Command::new("approvals wait")
                .seconds("wait", wait)
                .operands([self.approval]),
        ]
    }
}

/// Records a decision and the reason for it in the audit log, for future reference.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DecisionLog {
    /// architecture, deployment ...
    r#type: String,
    context: String,
    reason: String,
}

impl Arguments for DecisionLog {
    fn commands(self) -> Vec<Command> {
        vec![Command::new("audit log").operands([self.r#type, self.context, self.reason])]
    }
}

/// Merges your worktree's branch into main if the result passes the project's check. Call again to keep waiting.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Land {
    /// Squash into one commit
    #[serde(default)]
    squash: bool,
    /// Claim the next task afterward
    #[serde(default)]
    next: bool,
    /// Just queue it
    #[serde(default)]
    no_wait: bool,
}

impl Arguments for Land {
    fn commands(self) -> Vec<Command> {
        // A landing continues in the background after the command returns, so the model can call the tool again.
        vec![
            Command::new("land")
                .switch("squash", self.squash)
                .switch("next", self.next)
                .switch("no-wait", self.no_wait)
                .seconds("wait", (!self.no_wait).then_some(WAIT)),
        ]
    }
}

/// Derives a thread title from the first line of a message.
fn derive_title(message: &str) -> String {
    message
        .trim()
        .lines()
        .next()
        .unwrap_or_default()
        .chars()
        .take(80)
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn commands(tool: &str, arguments: Value) -> Result<Vec<Command>, String> {
        Entry::named(tool)
            .expect("a tool")
            .commands(arguments.as_object().cloned())
    }

    #[test]
    fn values_cannot_become_options() {
        let mut found = commands(
            "lock_acquire",
            json!({"paths": ["--all"], "intent": "--x", "wait_s": 90}),
        )
        .expect("valid");
        let words = found.pop().expect("a command").words;
        assert_eq!(words, ["locks", "acquire", "--intent=--x", "--wait=50s", "--", "--all"]);
    }

    #[test]
    fn release_with_a_delay_snoozes_with_the_note_as_its_reason() {
        let words = |arguments| commands("task_update", arguments).expect("valid").remove(0).words;

        let snooze = words(json!({"task": "a1", "action": "release", "delay_s": 30, "note": "429"}));
        assert_eq!(snooze, ["tasks", "release", "--reason=429", "--delay=30s", "--", "a1"]);
    }

    /// Lists two values for an argument, or all of them if there's a fixed set.
    fn sample_values(schema: &Value) -> Vec<Value> {
        if let Some(words) = schema["enum"].as_array() {
            return words.clone();
        }
        match schema["type"].as_str() {
            Some("string") => vec![json!("one"), json!("two")],
            Some("integer") => vec![json!(1), json!(2)],
            Some("boolean") => vec![json!(true), json!(false)],
            Some("array") => vec![json!(["one"]), json!(["two"])],
            other => panic!("no samples for {other:?}"),
        }
    }

    #[test]
    fn every_argument_makes_a_difference_in_every_combination() {
        for tool in &TOOLS {
            let schema = (tool.build_schema)();
            let properties = schema["properties"].as_object().expect("arguments");

            let mut calls = vec![json!({})];
            for (name, property) in properties {
                for mut call in calls.clone() {
                    for value in sample_values(property) {
                        call[name] = value;
                        calls.push(call.clone());
                    }
                }
            }
            calls.retain(|call| commands(tool.name, call.clone()).is_ok());
            assert!(!calls.is_empty(), "{}", tool.name);

            for call in calls {
                for (name, value) in call.as_object().expect("an object") {
                    let mut changed = call.clone();
                    changed[name] = sample_values(&properties[name])
                        .into_iter()
                        .find(|other| other != value)
                        .into();

                    let is_used = commands(tool.name, changed) != commands(tool.name, call.clone());
                    assert!(is_used, "{} ignores `{name}` in {call}", tool.name);
                }
            }
        }
    }

    #[test]
    fn waiting_for_tasks_ends_before_the_client_gives_up() {
        let words = |arguments| commands("task_wait", arguments).expect("valid").remove(0).words;

        assert_eq!(
            words(json!({"tasks": ["a1"]})),
            ["tasks", "wait", "--timeout=50s", "--", "a1"]
        );
        assert_eq!(
            words(json!({"tasks": ["a1", "b2"], "any": true, "wait_s": 600})),
            ["tasks", "wait", "--any", "--timeout=50s", "--", "a1", "b2"]
        );
    }

    #[test]
    fn wrong_arguments_are_refused_by_name() {
        for (arguments, expected) in [
            (
                json!({"paths": "a.rs", "intent": "x"}),
                "paths: invalid type: string \"a.rs\", expected a sequence",
            ),
            (json!({"paths": []}), "missing field `intent`"),
            (
                json!({"path": []}),
                "unknown field `path`, expected one of `paths`, `intent`",
            ),
            (
                json!({"paths": [], "intent": "x", "wait_s": -1}),
                "wait_s: invalid value: integer `-1`",
            ),
        ] {
            let error = commands("lock_acquire", arguments).expect_err("refused");
            assert!(error.contains(expected), "{error}");
        }
    }

    /// A token is about four bytes. Every conversation pays for the list.
    #[test]
    fn list_of_tools_costs_few_tokens() {
        let cost = |tool: Tool| {
            let description = tool.description.unwrap_or_default();
            tool.name.len() + description.len() + Value::Object((*tool.input_schema).clone()).to_string().len()
        };
        let bytes: usize = TOOLS.iter().map(|entry| cost(entry.tool())).sum();
        assert!(bytes <= 4 * 1_600, "{} tokens", bytes / 4);
    }
}
