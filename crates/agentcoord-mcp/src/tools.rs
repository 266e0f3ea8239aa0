//! The tools: for each its arguments, as the model reads them, and the commands that it runs.
//!
//! The names are those of the command line. No tool approves, revokes or evicts: these commands are for people.

mod arguments;
mod tasks;

use rmcp::model::{JsonObject, MetaObject, Tool, ToolAnnotations};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::Deserialize;
use serde_json::Value;

use self::arguments::{Arguments, WAIT, at_most};
use self::tasks::{TaskClaim, TaskCreate, TaskList, TaskUpdate, TaskWait};
use crate::command::Command;

pub(crate) struct Entry {
    pub(crate) name: &'static str,
    kind: Kind,
    describe: fn() -> Value,
    read: fn(JsonObject) -> Result<Vec<Command>, String>,
}

/// What a client needs to know before it lets a model call a tool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// It changes nothing.
    Reads,
    /// It changes only the workspace, and destroys nothing.
    Writes,
    /// It runs the project's check, outside of the client's sandbox. Clients ask their user first.
    Runs,
}

/// Tools that Claude Code shows the model at once; it finds the others by a search.
const FIRST: [&str; 3] = ["status", "lock_acquire", "task_claim"];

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
    entry::<BoardRead>("board_read", Kind::Reads),
    entry::<ApprovalRequest>("approval_request", Kind::Writes),
    entry::<ApprovalWait>("approval_wait", Kind::Reads),
    entry::<DecisionLog>("decision_log", Kind::Writes),
    entry::<Land>("land", Kind::Runs),
];

const fn entry<T: Arguments>(name: &'static str, kind: Kind) -> Entry {
    Entry {
        name,
        kind,
        describe: schema::<T>,
        read: read::<T>,
    }
}

impl Entry {
    /// Returns the tool with this name.
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        TOOLS.iter().find(|tool| tool.name == name)
    }

    /// Returns the commands for some arguments.
    ///
    /// # Errors
    /// Which argument is wrong, and what is allowed.
    pub(crate) fn commands(&self, arguments: Option<JsonObject>) -> Result<Vec<Command>, String> {
        (self.read)(arguments.unwrap_or_default())
    }

    /// Returns the tool as a client lists it.
    pub(crate) fn tool(&self) -> Tool {
        let mut schema = (self.describe)();
        let description = schema.as_object_mut().and_then(|schema| schema.remove("description"));
        let description = description
            .as_ref()
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned();
        let schema: JsonObject = serde_json::from_value(schema).unwrap_or_default();
        // Codex runs a tool without asking only if all of this is said.
        let annotations = match self.kind {
            Kind::Reads => ToolAnnotations::new().read_only(true).open_world(false),
            Kind::Writes => ToolAnnotations::new()
                .read_only(false)
                .destructive(false)
                .open_world(false),
            Kind::Runs => ToolAnnotations::new()
                .read_only(false)
                .destructive(true)
                .open_world(true),
        };
        let tool = Tool::new(self.name, description, schema).with_annotations(annotations);
        if !FIRST.contains(&self.name) {
            return tool;
        }
        let mut meta = MetaObject::default();
        meta.0.insert("anthropic/alwaysLoad".to_owned(), Value::Bool(true));
        tool.with_meta(meta)
    }
}

fn read<T: Arguments>(arguments: JsonObject) -> Result<Vec<Command>, String> {
    let arguments: Result<T, _> = serde_path_to_error::deserialize(Value::Object(arguments));
    arguments
        .map(T::commands)
        .map_err(|error| match error.path().to_string().as_str() {
            "." => error.into_inner().to_string(),
            path => format!("{path}: {}", error.inner()),
        })
}

/// Returns the schema of some arguments, without what a model does not need: each word costs tokens in every conversation.
fn schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.meta_schema = None;
        settings.inline_subschemas = true;
    });
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    shorten(&mut schema);
    schema
}

fn shorten(schema: &mut Value) {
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
    // Lines of a comment in the code.
    if let Some(Value::String(text)) = object.get_mut("description") {
        *text = text.replace('\n', " ");
    }
    // An optional argument is left out, and not null.
    if let Some(Value::Array(types)) = object.get("type") {
        let first = types.first().cloned().unwrap_or_default();
        object.insert("type".to_owned(), first);
    }
    if let Some(items) = object.get_mut("items") {
        shorten(items);
    }
    if let Some(Value::Object(properties)) = object.get_mut("properties") {
        properties.values_mut().for_each(shorten);
    }
}

/// Shows who works here and on what, which files are locked, and what waits for you. Call it first.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Status {
    /// Only these files: who holds them, and until when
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

/// Tells others what you work on. Announce a long job with busy_for_s, so that you do not count as hung.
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

/// Locks files before you edit them, all or none. If another agent holds one, the answer names it: wait, or do other work.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct LockAcquire {
    /// src/a.rs, docs/ with all below it, or '*.rs'
    paths: Vec<String>,
    /// What you will change; others read it
    intent: String,
    /// Lock those that are free; wait only if none is
    #[serde(default)]
    any: bool,
    /// For reading only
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
        let command = command.seconds("ttl", self.ttl_s).seconds("wait", at_most(self.wait_s));
        vec![command.operands(self.paths)]
    }
}

/// Releases your locks. Do it as soon as your edits are done. Without paths: all of them.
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

/// Tells agents or people what they need to know: a hand-over, a question, a decision. Opens a thread, or replies in one.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BoardPost {
    message: String,
    /// Of a new thread; one line
    title: Option<String>,
    /// Id of the thread to reply in
    thread: Option<String>,
    /// @agent, @role or human:NAME
    #[serde(default)]
    to: Vec<String>,
}

impl Arguments for BoardPost {
    fn commands(self) -> Vec<Command> {
        let (command, first) = match self.thread {
            Some(thread) => (Command::new("board reply"), thread),
            None => (
                Command::new("board post"),
                self.title.unwrap_or_else(|| title(&self.message)),
            ),
        };
        let mut command = command.option("to", self.to).operands([first, "-".to_owned()]);
        command.input = Some(self.message);
        vec![command]
    }
}

/// Reads new messages for you, or a whole thread.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BoardRead {
    thread: Option<String>,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for BoardRead {
    fn commands(self) -> Vec<Command> {
        vec![match self.thread {
            Some(thread) => Command::new("board show").operands([thread]),
            None => Command::new("board read").seconds("wait", at_most(self.wait_s)),
        }]
    }
}

/// Asks people before a risky step, such as a deployment. You cannot approve it yourself. Then call approval_wait.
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
        // People read a diff in colours, and any other payload as it is.
        let is_diff = self
            .payload
            .as_ref()
            .is_some_and(|text| text.starts_with("diff ") || text.starts_with("--- "));
        let command = Command::new("approvals request").input(if is_diff { "diff" } else { "payload" }, self.payload);
        vec![command.operands([self.r#type, self.description])]
    }
}

/// Waits for the decision of people. Pending is normal: call again, or do other work. Go on only when it is approved.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ApprovalWait {
    approval: String,
    /// Up to 50
    wait_s: Option<u32>,
}

impl Arguments for ApprovalWait {
    fn commands(self) -> Vec<Command> {
        // Without a time, the command waits for the decision, and the client would give up the call.
        let wait = at_most(self.wait_s.or(Some(0)));
        vec![
            Command::new("approvals wait")
                .seconds("timeout", wait)
                .operands([self.approval]),
        ]
    }
}

/// Writes a decision and its reason to the audit log, for those who come later.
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

/// Brings the commits of your worktree's branch onto main, after the project's check has passed there. Call it again to go on.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Land {
    /// As one commit
    #[serde(default)]
    squash: bool,
    /// Then claim the next task
    #[serde(default)]
    next: bool,
}

impl Arguments for Land {
    fn commands(self) -> Vec<Command> {
        // A landing goes on without its command, so the model can call the tool again.
        vec![
            Command::new("land")
                .switch("squash", self.squash)
                .switch("next", self.next)
                .seconds("wait", Some(WAIT)),
        ]
    }
}

/// Returns the first line of a message as the title of its thread.
fn title(message: &str) -> String {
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

        let release = words(json!({"task": "a1", "action": "release", "note": "not mine"}));
        assert_eq!(release, ["tasks", "release", "--", "a1"]);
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
