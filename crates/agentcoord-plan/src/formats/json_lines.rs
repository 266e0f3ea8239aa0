//! One line of an import with its task, and the keys of all lines.

use std::path::Path;

use agentcoord::core::op::{Verb, sha256};
use agentcoord::core::task::{Backoff, CreateTasks, NewTask};
use agentcoord::{Error, duration};
use serde::Deserialize;
use serde_json::value::{Number, Value};

use super::bad::Bad;
use super::content::{clean_json, is_blank};
use crate::clock::moment;
use crate::commands::tasks::priority;
use crate::context::Context;
use crate::error::CliError;

/// Keys in one lookup.
const LOOK: usize = 1_000;
/// The prefix of generated keys, for lines without their own.
const MADE: &str = "import/";

/// A line of the file. Numbers may have any size here, so that the error can say what is allowed.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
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
    payload: Option<Value>,
    key: Option<String>,
}

/// Converts a number, if it fits.
fn whole<T: TryFrom<u64>>(field: &'static str, given: &Number, allowed: &str) -> Result<T, String> {
    let text = given.to_string();
    // Tables write 4 as 4.0.
    let number = text.strip_suffix(".0").unwrap_or(&text).parse::<u64>();
    let fits = number.ok().and_then(|number| T::try_from(number).ok());
    fits.ok_or_else(|| Error::invalid(field, given.to_string(), allowed).to_string())
}

/// Converts a number, or a word such as "high".
fn level(given: &Value) -> Result<u8, String> {
    match given {
        Value::Number(number) => whole("priority", number, "1 to 5"),
        Value::String(word) => priority::parse(word).map_err(|why| format!("priority: `{word}`: {why}")),
        other => Err(format!("priority: `{other}` is neither a number nor a word")),
    }
}

/// Converts a number of seconds, or words such as "30m", to milliseconds.
fn span(field: &str, given: &Value) -> Result<u64, String> {
    let seconds = given.as_u64().map(|seconds| seconds.saturating_mul(1_000));
    match (seconds, given) {
        (Some(millis), _) => Ok(millis),
        (None, Value::String(words)) => duration::parse(words)
            .map(duration::millis)
            .map_err(|e| format!("{field}: {e}")),
        (None, other) => Err(format!(
            "{field}: `{other}` is neither a duration such as \"30m\" nor a number of seconds"
        )),
    }
}

/// Parses a line of JSON. The error names the wrong field.
fn read(text: &str) -> Result<Line, String> {
    let mut json = serde_json::Deserializer::from_str(text);
    let line = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let field = error.path().to_string();
        // serde adds a position, but its line number is that within this text: always the first.
        let why = error.inner().to_string();
        let why = why.split(" at line ").next().unwrap_or(&why);
        match (error.inner().is_data(), field.as_str()) {
            (false, _) => format!("not valid JSON: {why}"),
            // The message names the field already, or is about the whole line.
            (true, field) if field == "." || why.contains(&format!("`{field}`")) => why.to_owned(),
            (true, field) => format!("{field}: {why}"),
        }
    })?;
    json.end()
        .map_err(|_| "not valid JSON: more than one value".to_owned())?;
    Ok(line)
}

/// A task, and its dependencies as words. Their ids are known only when all lines are.
pub(super) struct Parsed {
    pub(super) task: NewTask,
    pub(super) depends_on: Vec<String>,
}

/// Parses the task of a line; none for an empty one. `root` is that of the worktree.
pub(super) fn parse(root: &Path, number: usize, bytes: &[u8]) -> Result<Option<Parsed>, String> {
    let text = std::str::from_utf8(bytes)
        .map_err(|_| "not UTF-8".to_owned())?
        .trim_matches(is_blank);
    if text.is_empty() {
        return Ok(None);
    }
    if !text.starts_with('{') {
        return Err("not a JSON object".to_owned());
    }
    let mut line = if text.is_ascii() {
        read(text)
    } else {
        read(&clean_json(text))
    }?;
    line.depends_on.sort();
    line.depends_on.dedup();
    let mut task = NewTask::titled(line.title);
    task.description = line.description;
    if let Some(priority) = &line.priority {
        task.priority = level(priority)?;
    }
    task.tags = line.tags;
    task.requires = line.requires;
    let touches = agentcoord::lock_paths(root, root, &line.touches).map_err(|e| format!("touches: {e}"))?;
    task.touches = touches.iter().map(ToString::to_string).collect();
    if let Some(attempts) = &line.max_attempts {
        task.max_attempts = whole("max_attempts", attempts, "1 to 1000")?;
    }
    task.lease = line.lease.map(|lease| span("lease", &lease)).transpose()?;
    task.backoff = line
        .backoff
        .map(|pause| span("backoff", &pause).map(Backoff::from_pause))
        .transpose()?;
    let start = line
        .not_before
        .map(|text| moment::exact(&text).map_err(|e| format!("not_before: {e}")));
    task.not_before = start.transpose()?.map(|at| at.0);
    task.depends_on.clone_from(&line.depends_on);
    task.payload = line.payload.filter(|v| !v.is_null()).map(|v| v.to_string());
    let made = || format!("{MADE}{}/{number}", &sha256(text.as_bytes())[..32]);
    task.key = Some(line.key.unwrap_or_else(made));
    // The digest covers the words, because the ids differ between imports.
    let mut sealed = CreateTasks::new(vec![task]);
    for task in &mut sealed.tasks {
        // Only the number of dependencies can be checked here.
        task.depends_on.fill(task.id.as_str().to_owned());
    }
    sealed.validate().map_err(|e| e.to_string())?;
    Ok(sealed.tasks.pop().map(|task| Parsed {
        task,
        depends_on: line.depends_on,
    }))
}

/// The keys of all lines. Repeated keys, and keys that belong to another task already, are found before anything is
/// written. For each key, only a digest and a line number stay in memory.
#[derive(Debug, Default)]
pub(super) struct Keys {
    seen: Vec<([u8; 16], u32)>,
    /// Keys that have not been looked up yet, each with its line and the digest of its content.
    unknown: Vec<(usize, String, String)>,
}

impl Keys {
    pub(super) fn note(&mut self, line: usize, task: &NewTask) {
        // A generated key contains the line's number, so it is never repeated.
        let Some(key) = task.key.as_ref().filter(|key| !key.starts_with(MADE)) else {
            return;
        };
        self.seen.push((digest(key), u32::try_from(line).unwrap_or(u32::MAX)));
        self.unknown.push((line, key.clone(), task.digest.clone()));
    }

    pub(super) fn are_many(&self) -> bool {
        self.unknown.len() >= LOOK
    }

    /// Looks up the keys since the last lookup. Notes the lines with the key of a task that has other content.
    pub(super) async fn look_up(&mut self, context: &Context, bad: &mut Bad) -> Result<(), CliError> {
        if self.unknown.is_empty() {
            return Ok(());
        }
        let unknown = std::mem::take(&mut self.unknown);
        let keys: Vec<&str> = unknown.iter().map(|(_, key, _)| key.as_str()).collect();
        let known = context.store().await?.task_keys(&keys).await?;
        for ((line, _, digest), known) in unknown.into_iter().zip(known) {
            if known.is_some_and(|known| known.digest != digest) {
                bad.note(line, "key: a task with this key and other content exists".to_owned());
            }
        }
        Ok(())
    }

    /// Sorts the keys, once all lines are read.
    pub(super) fn sort(&mut self) {
        self.seen.sort_unstable();
    }

    /// Returns the lines with the key of an earlier one, and the first line that has it.
    pub(super) fn repeated(&self) -> impl Iterator<Item = (usize, usize)> {
        // The keys are sorted with their lines, so equal ones are neighbours, and the earliest line comes first.
        let by_key = self.seen.chunk_by(|(one, _), (other, _)| one == other);
        by_key.flat_map(|same| {
            same[1..]
                .iter()
                .map(move |(_, line)| (*line as usize, same[0].1 as usize))
        })
    }

    /// Returns the first line that has a key.
    pub(super) fn line_of(&self, key: &str) -> Option<usize> {
        let digest = digest(key);
        let at = self.seen.partition_point(|(other, _)| *other < digest);
        self.seen
            .get(at)
            .filter(|(other, _)| *other == digest)
            .map(|(_, line)| *line as usize)
    }
}

fn digest(key: &str) -> [u8; 16] {
    u128::from_str_radix(&sha256(key.as_bytes())[..32], 16)
        .unwrap_or_default()
        .to_be_bytes()
}
