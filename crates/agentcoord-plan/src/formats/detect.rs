//! Detects a source's format from its content. A file name says little, and stdin doesn't have one.

use serde_json::{Map, Value};

use super::json::{self, ObjectKind};
use super::trackers::TaskList;
use super::{cursor, gsd, payloads};
use crate::error::PlanError;
use crate::reporter::Reporter;
use crate::source::{Source, text};
use crate::warning::{SkipReason, Warning};

/// What a source contains.
#[derive(Debug)]
pub(crate) enum Content {
    /// One task per line, in AgentCoord's own format. The lines are still in the source.
    JsonLines,
    /// GitHub issues.
    Issues(Vec<Value>),
    /// The tasks of another tracker.
    Tracker(Vec<TaskList>),
    /// Text that may be Markdown.
    Text(String),
}

/// Detects what `source` contains.
///
/// This converts the source where necessary: UTF-16 becomes UTF-8, a code fence is unwrapped, and a JSON array of
/// tasks becomes JSON lines.
pub(crate) fn detect_content(source: &mut Source, reporter: &dyn Reporter) -> Result<Content, PlanError> {
    let head = source.read_head()?;

    if head.starts_with(b"%PDF") {
        return Err(unsupported_format(source, "a binary file"));
    }
    // JSON lines are only ever read as UTF-8.
    if text::is_utf16(&head) || head.contains(&0) {
        let text = source.read_text()?;
        source.replace_content(&text)?;
        return detect_content(source, reporter);
    }

    // The head may end inside a character. Anything invalid is refused when it's really read.
    let head = String::from_utf8_lossy(&head);
    let head = head.trim_start_matches(text::is_blank);

    if head.starts_with("```")
        && let Some(json) = unwrap_fenced_json(&source.read_text()?)
    {
        source.replace_content(json)?;
        return detect_content(source, reporter);
    }

    if looks_like_json_lines(head) {
        detect_json_lines(source, reporter)
    } else if looks_like_json_document(head) {
        detect_json_document(source, reporter)
    } else {
        detect_text(source)
    }
}

/// Extracts the JSON from a text that's a single code block, which is how chat assistants reply.
fn unwrap_fenced_json(text: &str) -> Option<&str> {
    let (_, after_fence) = text.split_once('\n')?;
    let (code, after_block) = after_fence.rsplit_once("```")?;

    let is_json = code.trim_start().starts_with(['{', '[']);
    (is_json && after_block.trim().is_empty()).then_some(code)
}

/// A first line that holds a whole object, or that's longer than the head, is probably one of many.
fn looks_like_json_lines(head: &str) -> bool {
    let first_line = head.split(['\n', '\r']).next().unwrap_or(head);
    head.starts_with('{') && (first_line.trim_end().ends_with('}') || first_line.len() == head.len())
}

fn looks_like_json_document(head: &str) -> bool {
    // Markdown can start with a bracket too, as in `[ ] title` and `[name](address)`.
    let is_array = head
        .strip_prefix('[')
        .map(str::trim_start)
        .is_some_and(|rest| rest.starts_with(['{', '"']) || rest.trim_end() == "]");

    is_array || ["{", "//", "/*"].iter().any(|start| head.starts_with(start))
}

/// Only other tools' formats are read into memory. A file in our own format may have a million lines.
fn detect_json_lines(source: &mut Source, reporter: &dyn Reporter) -> Result<Content, PlanError> {
    let Some(Value::Object(first)) = parse_first_line(source)? else {
        return Ok(Content::JsonLines);
    };

    if is_own_task(&first) {
        Ok(Content::JsonLines)
    } else {
        detect_json_document(source, reporter)
    }
}

impl Source {
    /// Whether the first line is a task in our own format, which is the only one without a size limit.
    pub(crate) fn starts_with_task_line(&mut self) -> Result<bool, PlanError> {
        Ok(matches!(parse_first_line(self)?, Some(Value::Object(first)) if is_own_task(&first)))
    }
}

fn is_own_task(object: &Map<String, Value>) -> bool {
    json::classify_object(object) == ObjectKind::Task && json::find_task_lists(object).is_empty()
}

fn parse_first_line(source: &mut Source) -> Result<Option<Value>, PlanError> {
    let mut lines = source.lines()?;

    while let Some(line) = lines.next_line()? {
        if !line.bytes.trim_ascii().is_empty() {
            let json = String::from_utf8_lossy(line.bytes);
            // If the line is invalid, validation will report it along with any others.
            return Ok(serde_json::from_str(json.trim_matches(text::is_blank)).ok());
        }
    }
    Ok(None)
}

/// Handles JSON that's read into memory: a sequence of objects, an array of them, or an object with lists of them.
fn detect_json_document(source: &mut Source, reporter: &dyn Reporter) -> Result<Content, PlanError> {
    let json = source.read_text()?;
    let file = source.name().to_owned();
    let invalid = |cause| PlanError::InvalidJson {
        file: file.clone(),
        cause,
    };
    let values = json::parse_values(&json).map_err(invalid)?;

    if let Some(warning) = Warning::skipped(SkipReason::OtherList, json::name_ignored_lists(&values)) {
        reporter.warn(&warning);
    }

    let lists = json::group_into_lists(values);
    if lists.is_empty() {
        return Err(unsupported_format(source, "a JSON object without a list of tasks"));
    }

    let kind = json::classify_lists(&lists);
    if let Some(warning) = Warning::skipped(SkipReason::OwnField, json::name_dropped_fields(&lists, kind)) {
        reporter.warn(&warning);
    }

    match kind {
        ObjectKind::TrackerTask => Ok(Content::Tracker(lists)),
        ObjectKind::Issue => Ok(Content::Issues(
            lists.into_iter().flat_map(|list| list.entries).collect(),
        )),
        ObjectKind::Task => {
            drop(lists);
            source.replace_content(&payloads::to_json_lines(&json).map_err(invalid)?)?;
            Ok(Content::JsonLines)
        }
    }
}

fn detect_text(source: &mut Source) -> Result<Content, PlanError> {
    let text = text::normalize_text(&source.read_text()?);

    let todos = cursor::parse_todos(&text).map_err(|error| PlanError::InvalidTrackerEntry {
        file: source.name().to_owned(),
        reason: error.to_string(),
    })?;
    Ok(match todos.or_else(|| gsd::parse_tasks(&text)) {
        Some(entries) => Content::Tracker(vec![TaskList::unnamed(entries)]),
        None => Content::Text(text),
    })
}

fn unsupported_format(source: &Source, format: &'static str) -> PlanError {
    PlanError::UnsupportedFormat {
        file: source.name().to_owned(),
        format,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Notes;

    fn detect(bytes: &[u8]) -> &'static str {
        let mut source = Source::from_reader("file", bytes).expect("a source");
        match detect_content(&mut source, &Notes::default()) {
            Ok(Content::JsonLines) => "lines",
            Ok(Content::Issues(_)) => "issues",
            Ok(Content::Tracker(_)) => "tracker",
            Ok(Content::Text(_)) => "text",
            Err(PlanError::UnsupportedFormat { format, .. }) => format,
            Err(PlanError::NotText { .. }) => "not text",
            Err(error) => panic!("{error}"),
        }
    }

    #[test]
    fn the_content_determines_the_format() {
        let cases: &[(&[u8], &str)] = &[
            (b"- [ ] a", "text"),
            (b"[x] a", "text"),
            (b"[ ] a", "text"),
            (b"[ ]\n", "lines"),
            (b"[name](address)", "text"),
            (b"\xff\xfe-\0 \0a\0", "text"),
            (b"{\"title\": \"a\"}\n{\"title\": \"b\"}", "lines"),
            (b"\xef\xbb\xbf{\"title\": \"a\"}\r\n", "lines"),
            (b"[\"a\", \"b\"]", "lines"),
            (b"// Tasks\n[{\"title\": \"a\"},]", "lines"),
            (b"```json\n[{\"title\": \"a\"}]\n```\n", "lines"),
            (b"[{\"number\": 1, \"title\": \"a\"}]", "issues"),
            (b"{\"id\": \"bd-1\", \"title\": \"a\"}\n", "tracker"),
            (b"{\"main\": {\"tasks\": [{\"id\": 1, \"title\": \"a\"}]}}", "tracker"),
            (b"---\nname: x\ntodos:\n  - id: a\n    content: b\n---\n", "tracker"),
            (b"{\n\"name\": \"x\"\n}", "a JSON object without a list of tasks"),
            (b"%PDF-1.7", "a binary file"),
            (b"a\0b", "not text"),
            (b"gr\xf6\xdfe", "not text"),
        ];

        for (bytes, format) in cases {
            assert_eq!(detect(bytes), *format, "{}", bytes.escape_ascii());
        }
    }
}
