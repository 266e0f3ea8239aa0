//! Turns a JSON document in AgentCoord's own format into JSON lines, without changing the tasks' payloads.
//!
//! The tasks are found by searching a [`Value`], which rounds numbers. To protect a payload, it's first replaced with a
//! string that holds its JSON, so `{"n": 1.10}` becomes `"{\"n\":1.10}"`. The string is unwrapped when the line is
//! written.

use jsonc_parser::ast::Value as Node;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};
use serde::de::Error as _;
use serde_json::value::RawValue;
use serde_json::{Deserializer, Error, Value, json};

use super::json::group_into_lists;

/// How the `payload` and `arguments` fields of a task are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Payloads {
    /// As a string that holds its JSON.
    Quoted,
    /// As it is. This applies inside a payload, where an object with a title isn't a task.
    Plain,
}

/// Writes each of the document's tasks on a line.
pub(super) fn to_json_lines(json: &str) -> serde_json::Result<String> {
    let strict: serde_json::Result<Vec<&RawValue>> = Deserializer::from_str(json).into_iter().collect();
    // Anything but strict JSON is a single value, with comments or trailing commas.
    let documents = strict.map_or_else(|_| vec![json], |values| values.into_iter().map(RawValue::get).collect());

    let mut values = Vec::new();
    for document in documents {
        let parsed = parse_to_ast(document, &CollectOptions::default(), &ParseOptions::default());
        if let Some(node) = parsed.map_err(Error::custom)?.value {
            values.push(serde_json::from_str(&to_strict_json(&node, Payloads::Quoted))?);
        }
    }

    let entries = group_into_lists(values).into_iter().flat_map(|list| list.entries);
    Ok(entries.map(|entry| to_json_line(entry) + "\n").collect())
}

/// Writes a value without comments or trailing commas, keeping the digits of its numbers.
fn to_strict_json(node: &Node<'_>, payloads: Payloads) -> String {
    match node {
        Node::Object(object) => {
            let is_task = payloads == Payloads::Quoted && object.get("title").is_some();
            join_fields(object.properties.iter().map(|field| match field.name.as_str() {
                name @ ("payload" | "arguments") if is_task => {
                    (name, json!(to_strict_json(&field.value, Payloads::Plain)).to_string())
                }
                name => (name, to_strict_json(&field.value, payloads)),
            }))
        }
        Node::Array(array) => {
            let elements = array.elements.iter().map(|node| to_strict_json(node, payloads));
            format!("[{}]", Vec::from_iter(elements).join(","))
        }
        Node::NumberLit(number) if serde_json::from_str::<&RawValue>(number.value).is_ok() => number.value.to_owned(),
        // JSON has no other way to write a number such as `0x10`.
        Node::NumberLit(number) => {
            let value = jsonc_parser::parse_to_serde_value::<Value>(number.value, &ParseOptions::default());
            value.map_or_else(|_| number.value.to_owned(), |value| value.to_string())
        }
        Node::StringLit(string) => json!(string.value).to_string(),
        Node::BooleanLit(boolean) => boolean.value.to_string(),
        Node::NullKeyword(_) => "null".to_owned(),
    }
}

/// A task's idempotency key is derived from its line, so the form of the line must not change.
fn to_json_line(entry: Value) -> String {
    match entry {
        // A bare string stands for a task with that title.
        Value::String(title) => json!({ "title": title }).to_string(),
        Value::Object(task) if task.contains_key("title") => {
            join_fields(task.iter().map(|(name, value)| match value {
                Value::String(payload) if name == "payload" || name == "arguments" => (name.as_str(), payload.clone()),
                value => (name.as_str(), value.to_string()),
            }))
        }
        entry => entry.to_string(),
    }
}

/// Builds a JSON object from names and JSON values.
fn join_fields<'a>(fields: impl Iterator<Item = (&'a str, String)>) -> String {
    let fields = fields.map(|(name, json)| format!("{}:{json}", json!(name)));
    format!("{{{}}}", Vec::from_iter(fields).join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_kept_in_every_kind_of_document() {
        let task = r#"{"title": "a", "payload": {"z": 3.10, "title": "b", "payload": ["1"]}}"#;
        let line = r#"{"payload":{"z":3.10,"title":"b","payload":["1"]},"title":"a"}"#.to_owned() + "\n";

        let documents = [
            format!("[{task}, {task}]"),
            format!("{task} {task}"),
            format!("// A comment\n{{payload: [{task}, {task},]}}"),
        ];
        for document in documents {
            assert_eq!(to_json_lines(&document).expect("valid"), line.repeat(2));
        }
    }
}
