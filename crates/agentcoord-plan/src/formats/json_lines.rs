//! AgentCoord's own format: one JSON object per line, with the fields of a task.

use std::path::Path;

use std::collections::HashSet;

use agentcoord::core::json::JsonText;
use agentcoord::core::limits;
use agentcoord::core::op::{Verb, sha256};
use agentcoord::core::task::{Backoff, CreateTasks, NewTask, TaskOptions};
use agentcoord_util::duration::{self, DurationError};
use agentcoord_util::priority::{self, PriorityError};
use agentcoord_util::timestamp::{self, TimestampError};
use serde::Deserialize;
use serde_json::value::{Number, Value};

use crate::error::EncodingError;
use crate::generated_key::set_generated_key;
use crate::source::Line;
use crate::source::text::is_blank;

/// The task on one line.
#[derive(Debug)]
pub(crate) struct ParsedLine {
    /// The sealed task, with placeholders for its dependencies.
    pub(crate) task: NewTask,
    /// The keys and ids that it depends on. They can only be resolved once every line has been read.
    pub(crate) references: Vec<String>,
    /// Whether the task's key comes from the line, rather than being generated.
    pub(crate) has_own_key: bool,
}

/// Why a line isn't a valid task.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LineError {
    #[error("{EncodingError}")]
    NotUtf8,

    #[error("not a JSON object")]
    NotAnObject,

    #[error("not valid JSON: {0}")]
    Syntax(String),

    #[error("not valid JSON: more than one value")]
    TrailingValue,

    /// A field is missing, unknown or of the wrong type.
    #[error("{0}")]
    Shape(String),

    #[error("priority: `{0}`: {1}")]
    UnknownPriority(String, PriorityError),

    #[error("priority: `{0}` is neither a number nor a word")]
    PriorityType(Value),

    #[error("{field}: {cause}")]
    Duration { field: &'static str, cause: DurationError },

    #[error("{field}: `{given}` is neither a duration such as \"30m\" nor a number of seconds")]
    DurationType { field: &'static str, given: Value },

    #[error("not_before: {0}")]
    NotBefore(#[from] TimestampError),

    #[error("touches: {0}")]
    Touches(agentcoord::Error),

    #[error(transparent)]
    InvalidTask(agentcoord::Error),
}

/// Numbers may be any size here, so that the error can say what's allowed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct TaskFields {
    title: String,
    description: Option<String>,
    priority: Option<Value>,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    requires: Vec<String>,
    max_attempts: Option<Number>,
    lease: Option<Value>,
    backoff: Option<Value>,
    not_before: Option<String>,
    #[serde(default)]
    touches: Vec<String>,
    #[serde(default)]
    depends_on: Vec<String>,
    payload: Option<JsonText>,
    arguments: Option<JsonText>,
    key: Option<String>,
    rerun: Option<Value>,
    group: Option<String>,
    group_limit: Option<Number>,
    replace: Option<bool>,
    cleanup: Option<String>,
}

/// Parses and validates the task on a line, or returns `None` if the line is blank. Paths are relative to `root`.
pub(crate) fn parse_line(root: &Path, line: Line<'_>) -> Result<Option<ParsedLine>, LineError> {
    let text = str::from_utf8(line.bytes).map_err(|_| LineError::NotUtf8)?;
    let text = text.trim_matches(is_blank);
    if text.is_empty() {
        return Ok(None);
    }
    if !text.starts_with('{') {
        return Err(LineError::NotAnObject);
    }

    let fields = deserialize_fields(text)?;
    let options = build_options(&fields)?;
    let mut task = build_task(root, fields)?;
    let has_own_key = task.key.is_some();
    if (options.rerun || options.queue_rerun) && !has_own_key {
        let given = if options.rerun { "true" } else { "queue" };
        let error = agentcoord::Error::invalid("rerun", given, "a key to be set as well");
        return Err(LineError::InvalidTask(error));
    }
    *task.options_mut() = options;
    if !has_own_key {
        // The key is stored with the task, so its form must not change.
        let hash = sha256(text.as_bytes());
        set_generated_key(&mut task, format_args!("{}/{}", &hash[..32], line.number));
    }

    let mut named = HashSet::new();
    task.depends_on.retain(|reference| named.insert(reference.clone()));
    let references = task.depends_on.clone();

    let task = seal_with_placeholders(task).map_err(LineError::InvalidTask)?;
    Ok(Some(ParsedLine {
        task,
        references,
        has_own_key,
    }))
}

fn deserialize_fields(json: &str) -> Result<TaskFields, LineError> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let fields = serde_path_to_error::deserialize(&mut deserializer).map_err(|error| explain_json_error(&error))?;
    deserializer.end().map_err(|_| LineError::TrailingValue)?;
    Ok(fields)
}

/// Rewords serde's error so that it names the field.
fn explain_json_error(error: &serde_path_to_error::Error<serde_json::Error>) -> LineError {
    // serde appends a position, but it only ever sees one line, so the line number would be misleading.
    let message = error.inner().to_string();
    let message = message.split(" at line ").next().unwrap_or(&message);

    if !error.inner().is_data() {
        return LineError::Syntax(message.to_owned());
    }

    let field = error.path().to_string();
    let is_about_whole_line = field == ".";
    if is_about_whole_line || message.contains(&format!("`{field}`")) {
        LineError::Shape(message.to_owned())
    } else {
        LineError::Shape(format!("{field}: {message}"))
    }
}

fn build_options(fields: &TaskFields) -> Result<TaskOptions, LineError> {
    let mut options = TaskOptions::default();
    match &fields.rerun {
        None => {}
        Some(Value::Bool(rerun)) => options.rerun = *rerun,
        Some(word) if word == "queue" => options.queue_rerun = true,
        Some(other) => {
            let error = agentcoord::Error::invalid("rerun", other.to_string(), r#"true, false or "queue""#);
            return Err(LineError::InvalidTask(error));
        }
    }
    options.replace = fields.replace.unwrap_or(false);
    options.group.clone_from(&fields.group);
    options.cleanup.clone_from(&fields.cleanup);

    if let Some(limit) = &fields.group_limit {
        let allowed = format!("1 to {}", limits::GROUP_LIMIT);
        options.group_limit = Some(parse_integer("group_limit", limit, &allowed)?);
    }
    Ok(options)
}

fn build_task(root: &Path, fields: TaskFields) -> Result<NewTask, LineError> {
    let mut task = NewTask::titled(fields.title);
    task.description = fields.description;
    task.tags = fields.tags;
    task.requires = fields.requires;
    task.depends_on = fields.depends_on;
    task.payload = fields.payload.map(|payload| payload.to_string());
    task.arguments = fields.arguments.map(|arguments| arguments.to_string());
    task.key = fields.key;

    if let Some(priority) = fields.priority {
        task.priority = parse_priority(priority)?;
    }

    let touches = agentcoord::internal::lock_paths(root, root, &fields.touches).map_err(LineError::Touches)?;
    task.touches = touches.iter().map(ToString::to_string).collect();

    if let Some(max_attempts) = fields.max_attempts {
        task.max_attempts = Some(parse_integer("max_attempts", &max_attempts, "1 to 1000")?);
    }
    if let Some(lease) = fields.lease {
        task.lease = Some(parse_millis("lease", lease)?);
    }
    if let Some(backoff) = fields.backoff {
        task.backoff = Some(Backoff::from_pause(parse_millis("backoff", backoff)?));
    }
    if let Some(not_before) = fields.not_before {
        task.not_before = Some(timestamp::parse(&not_before)?);
    }
    Ok(task)
}

/// Seals the task with its references as written, because the ids that they resolve to differ between imports and
/// mustn't affect the digest. Placeholders then stand in for them, so only their number is validated.
fn seal_with_placeholders(task: NewTask) -> agentcoord::Result<NewTask> {
    let placeholder = task.id.as_str().to_owned();

    let mut request = CreateTasks::new(vec![task]);
    request.tasks[0].depends_on.fill(placeholder);
    request.validate()?;
    Ok(request.tasks.remove(0))
}

/// Accepts a number, or a word such as "high".
fn parse_priority(given: Value) -> Result<u8, LineError> {
    match given {
        Value::Number(number) => parse_integer("priority", &number, "1 to 5"),
        Value::String(word) => priority::parse(&word).map_err(|cause| LineError::UnknownPriority(word, cause)),
        other => Err(LineError::PriorityType(other)),
    }
}

/// Accepts a whole number that fits in `T`. The range in `allowed` is only quoted here, and enforced by validation.
fn parse_integer<T: TryFrom<u64>>(field: &'static str, given: &Number, allowed: &str) -> Result<T, LineError> {
    let text = given.to_string();
    // Spreadsheets export 4 as 4.0.
    let digits = text.strip_suffix(".0").unwrap_or(&text);

    let integer = digits.parse::<u64>().ok().and_then(|integer| T::try_from(integer).ok());
    integer.ok_or_else(|| LineError::InvalidTask(agentcoord::Error::invalid(field, text, allowed)))
}

/// Accepts a number of seconds, or a duration such as "30m".
fn parse_millis(field: &'static str, given: Value) -> Result<u64, LineError> {
    if let Some(seconds) = given.as_u64() {
        return Ok(seconds.saturating_mul(1_000));
    }

    let Some(text) = given.as_str() else {
        return Err(LineError::DurationType { field, given });
    };
    duration::parse(text)
        .map(duration::millis)
        .map_err(|cause| LineError::Duration { field, cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Option<ParsedLine>, LineError> {
        let root = tempfile::tempdir().expect("a directory");
        let bytes = text.as_bytes();
        parse_line(root.path(), Line { number: 3, bytes })
    }

    #[test]
    fn fields_are_read_as_people_write_them() {
        let text = r#"{"title": "a", "priority": "high", "max_attempts": 4.0, "lease": "2m", "payload": null,
            "not_before": "1970-01-01T00:00:01Z", "depends_on": ["z", "y", "z"], "key": "k"}"#;

        let ParsedLine { task, references, .. } = parse(text).expect("valid").expect("a task");
        assert_eq!(task.priority, 5);
        assert_eq!(task.max_attempts, Some(4));
        assert_eq!(task.lease, Some(120_000));
        assert_eq!(task.payload, None);
        assert_eq!(task.not_before, Some(1_000));
        assert_eq!(task.key.as_deref(), Some("k"));
        assert_eq!(references, ["z", "y"]);
    }

    #[test]
    fn generated_keys_match_those_of_released_versions() {
        let line = parse("\u{feff}{\"title\":\"a\"} ").expect("valid").expect("a task");
        assert_eq!(
            line.task.key.as_deref(),
            Some("import/c66a6f9e3a6339f6c80c5fb40a9c15c1/3")
        );
    }

    #[test]
    fn errors_name_the_field() {
        let cases = [
            ("[]", "not a JSON object"),
            ("{", "not valid JSON: EOF while parsing an object"),
            (r#"{"title": "a"} {}"#, "not valid JSON: more than one value"),
            ("{}", "missing field `title`"),
            (r#"{"title": 1}"#, "title: invalid type: integer `1`, expected a string"),
            (
                r#"{"title": "a", "priority": true}"#,
                "priority: `true` is neither a number nor a word",
            ),
            (
                r#"{"title": "a", "lease": "-1s"}"#,
                "lease: a duration cannot be negative",
            ),
        ];

        for (text, message) in cases {
            assert_eq!(parse(text).expect_err(text).to_string(), message);
        }
    }
}
