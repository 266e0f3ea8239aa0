//! What a file contains, told by its content: its name says little, and stdin has none.

use serde_json::{Map, Value};

use super::foreign;
use super::source::Source;
use crate::error::CliError;

/// What an import reads.
#[derive(Debug)]
pub(super) enum Content {
    /// One object with the fields of a task on each line.
    Lines,
    /// Issues of GitHub.
    Issues(Vec<Value>),
    /// Tasks of other tools, in lists with names.
    Tracked(Vec<(String, Vec<Value>)>),
    /// Markdown, or text that may be.
    Text(String),
}

/// Returns the content of a source.
///
/// # Errors
/// `INVALID` for a format that an import does not read.
pub(super) fn of(source: &mut Source) -> Result<Content, CliError> {
    let begin = source.begin()?;
    // First, because such text has zero bytes and would be refused as a binary file.
    if foreign::utf_16(&begin) {
        let text = source.whole()?;
        source.replace(foreign::from_utf_16(&text).as_bytes())?;
        return of(source);
    }
    if let Some(format) = foreign::binary(&begin) {
        return Err(foreign::refusal(source.name(), format));
    }
    let begin = String::from_utf8_lossy(&begin);
    let begin = begin.trim_start_matches(is_blank);
    if begin.starts_with("```")
        && let Some(json) = fenced(&String::from_utf8_lossy(&source.whole()?))
    {
        source.replace(json.as_bytes())?;
        return of(source);
    }
    // A list of tasks may begin with `[ ]`, and other Markdown with `[name](address)`.
    let is_array = begin
        .strip_prefix('[')
        .is_some_and(|rest| rest.trim_start().starts_with(['{', '"', ']']));
    let first = begin.split(['\n', '\r']).next().unwrap_or(begin);
    // A first line with a whole object, or one that is longer than what was read, is probably one of many.
    if begin.starts_with('{') && (first.trim_end().ends_with('}') || first.len() == begin.len()) {
        return of_lines(source);
    }
    if is_array || ["{", "//", "/*"].iter().any(|first| begin.starts_with(first)) {
        return of_values(source);
    }
    match String::from_utf8(source.whole()?) {
        Ok(text) => {
            let text = clean(&text);
            let todos = todos(&text).map(|todos| Content::Tracked(vec![(String::new(), todos)]));
            Ok(todos.unwrap_or(Content::Text(text)))
        }
        Err(_) => Err(foreign::refusal(source.name(), "text in another encoding than UTF-8")),
    }
}

/// Returns whether text may begin with a character that says nothing.
pub(super) fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == '\u{feff}'
}

/// Returns the JSON of a code block that is the whole text, as chats answer.
fn fenced(text: &str) -> Option<String> {
    let (_, inner) = text.split_once('\n')?;
    let (inner, rest) = inner.rsplit_once("```")?;
    (inner.trim_start().starts_with(['{', '[']) && rest.trim().is_empty()).then(|| inner.to_owned())
}

/// Returns text with line feeds and plain blanks only.
fn clean(text: &str) -> String {
    let text = text.replace("\r\n", "\n");
    let plain = |c| match c {
        '\r' | '\u{2028}' | '\u{2029}' => Some('\n'),
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some(' '),
        '\u{feff}' | '\u{200b}' | '\u{2060}' | '\u{ad}' => None,
        c => Some(c),
    };
    text.chars().filter_map(plain).collect()
}

/// Returns JSON with plain blanks between its parts. What is written in an editor for text may have others.
pub(super) fn clean_json(text: &str) -> String {
    let (mut is_text, mut is_escaped) = (false, false);
    let plain = |c| {
        if !is_text && c != '\n' && is_blank(c) {
            return ' ';
        }
        is_text ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        c
    };
    text.chars().map(plain).collect()
}

/// Returns the tasks in the head of a plan of Cursor: a list `todos` in YAML, with one field a line. The text below it has
/// the details.
fn todos(text: &str) -> Option<Vec<Value>> {
    let (head, _) = text.strip_prefix("---\n")?.split_once("\n---")?;
    let (_, list) = head.split_once("\ntodos:\n")?;
    let mut todos: Vec<Map<String, Value>> = Vec::new();
    for line in list.lines().take_while(|line| line.starts_with([' ', '-'])) {
        let field = line.trim_start();
        if field.starts_with("- ") {
            todos.push(Map::new());
        }
        let (name, value) = field.trim_start_matches("- ").split_once(": ")?;
        let plain = || value.trim_matches('\'').replace("''", "'");
        // A value in double quotes is read as JSON, and one in single quotes has only `''` as an escape.
        let value = serde_json::from_str(value)
            .ok()
            .filter(Value::is_string)
            .unwrap_or_else(|| plain().into());
        todos.last_mut()?.insert(name.to_owned(), value);
    }
    (!todos.is_empty()).then(|| todos.into_iter().map(Value::Object).collect())
}

/// What an object is, told by its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A task with the fields of this import.
    Own,
    Issue,
    Tracked,
}

fn kind(object: &Map<String, Value>) -> Kind {
    let has = |names: &[&str]| names.iter().any(|name| object.contains_key(*name));
    match object {
        _ if has(&["number"]) || (has(&["body", "labels"]) && !has(&["id", "status"])) => Kind::Issue,
        _ if super::tracked::title(object).is_some() && has(&["id", "status", "content", "subject"]) => Kind::Tracked,
        _ => Kind::Own,
    }
}

/// Returns the content of a file with a whole object in its first line.
fn of_lines(source: &mut Source) -> Result<Content, CliError> {
    let mut lines = source.lines()?;
    let mut first = None;
    while let Some((_, line)) = lines.next()? {
        if !line.trim_ascii().is_empty() {
            first = serde_json::from_str(&clean_json(&String::from_utf8_lossy(line))).ok();
            break;
        }
    }
    match first {
        // Only foreign tasks are read as a whole. A file of our own may have a million lines.
        Some(Value::Object(first)) if kind(&first) != Kind::Own || !lists(&first).is_empty() => of_values(source),
        _ => Ok(Content::Lines),
    }
}

/// Returns the content of JSON that is read as a whole: objects one after the other, an array of them, or an object that has
/// lists of them.
fn of_values(source: &mut Source) -> Result<Content, CliError> {
    let text = clean_json(&String::from_utf8_lossy(&source.whole()?));
    let values = serde_json::Deserializer::from_str(&text)
        .into_iter()
        .collect::<Result<Vec<Value>, _>>();
    // One value may have comments and commas at the end, as in files that people write.
    let loose = || jsonc_parser::parse_to_serde_value(&text, &jsonc_parser::ParseOptions::default());
    let values = values.or_else(|error| loose().map(|value| vec![value]).map_err(|_| error));
    let name = source.name().to_owned();
    let mut values =
        values.map_err(|e| CliError::invalid(format!("{name}: not valid JSON: {e}; nothing was written")))?;
    let groups = match values.as_mut_slice() {
        [Value::Array(items)] => vec![(String::new(), std::mem::take(items))],
        // An object with a title is a task itself, whatever lists it has.
        [Value::Object(object)] if !object.contains_key("title") => lists(object),
        _ => vec![(String::new(), values)],
    };
    if groups.is_empty() {
        return Err(foreign::refusal(&name, "a JSON object without a list of tasks"));
    }
    let mut kinds = groups
        .iter()
        .flat_map(|(_, items)| items)
        .map(|item| item.as_object().map(kind));
    match kinds.find(|kind| *kind != Some(Kind::Own)) {
        Some(Some(Kind::Tracked)) => return Ok(Content::Tracked(groups)),
        Some(Some(Kind::Issue)) => {
            return Ok(Content::Issues(
                groups.into_iter().flat_map(|(_, items)| items).collect(),
            ));
        }
        _ => {}
    }
    let line = |item| match item {
        Value::String(title) => serde_json::json!({ "title": title }).to_string() + "\n",
        item => item.to_string() + "\n",
    };
    source.replace(
        groups
            .into_iter()
            .flat_map(|(_, items)| items)
            .map(line)
            .collect::<String>()
            .as_bytes(),
    )?;
    Ok(Content::Lines)
}

/// Returns the lists of tasks in an object, each with the name of the object that has it.
fn lists(object: &Map<String, Value>) -> Vec<(String, Vec<Value>)> {
    let is_task = |item: &Value| {
        item.as_object()
            .is_some_and(|item| super::tracked::title(item).is_some())
    };
    let list = |object: &Map<String, Value>| {
        let mut lists = object.values().filter_map(Value::as_array);
        lists.find(|items| items.iter().any(is_task)).cloned()
    };
    if let Some(items) = list(object) {
        return vec![(String::new(), items)];
    }
    let inner = object
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), list(value.as_object()?)?)));
    inner.collect()
}
