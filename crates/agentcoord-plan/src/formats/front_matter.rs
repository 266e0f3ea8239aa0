//! Reads YAML front matter as JSON in which every scalar is a string.
//!
//! Models write these files, and often leave a `: ` or a ` #` in an unquoted title. A YAML parser would refuse the first
//! and silently cut off the second, so this reads the block structure and takes each value as it's written.

use serde_json::{Map, Value};

use crate::order::MAX_DEPTH;

/// The front matter has something other than mappings, lists and strings.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of the front matter isn't a `name: value` field or a list entry")]
pub(crate) struct FrontMatterError {
    line: usize,
}

/// Splits a text into its front matter and its body, if it has both.
pub(super) fn split(text: &str) -> Option<(&str, &str)> {
    let (opening, rest) = text.trim_start().split_once('\n')?;
    if opening.trim_end() != "---" {
        return None;
    }

    let (front_matter, after_dashes) = rest.split_once("\n---")?;
    let body = after_dashes.split_once('\n').map_or("", |(_, body)| body);
    Some((front_matter, body))
}

/// Parses one top-level field, so that it doesn't matter what the others contain.
pub(super) fn parse_field(front_matter: &str, name: &str) -> Result<Value, FrontMatterError> {
    // Line 1 of the file is the opening `---`.
    let mut lines = (2..).zip(front_matter.lines()).filter_map(Line::new);
    let is_wanted = |line: &Line<'_>| line.indent == 0 && split_field(line.text).is_some_and(|field| field.0 == name);
    let Some(first) = lines.find(is_wanted) else {
        return Ok(Value::Null);
    };

    // The field continues until the next unindented line, unless that line is an entry of its list.
    let rest = lines.take_while(|line| line.indent > 0 || line.list_entry().is_some());
    let mut lines: Vec<_> = [first].into_iter().chain(rest).collect();
    Ok(parse_block(&mut lines, 0)?[name].take())
}

#[derive(Clone, Copy)]
struct Line<'a> {
    number: usize,
    indent: usize,
    text: &'a str,
}

impl<'a> Line<'a> {
    /// Returns `None` for a blank line or a comment.
    fn new((number, line): (usize, &'a str)) -> Option<Self> {
        let text = line.trim();
        let indent = line.len() - line.trim_start().len();

        let is_comment = text == "#" || text.starts_with("# ") || line.starts_with('#');
        (!text.is_empty() && !is_comment).then_some(Self { number, indent, text })
    }

    /// What follows the dash, as if it were on a line of its own.
    fn list_entry(self) -> Option<Self> {
        let rest = self
            .text
            .strip_prefix('-')
            .filter(|rest| rest.is_empty() || rest.starts_with(' '))?;
        let text = rest.trim_start();
        let indent = self.indent + self.text.len() - text.len();
        Some(Self { indent, text, ..self })
    }
}

/// Parses lines that make up one value.
fn parse_block(lines: &mut [Line<'_>], depth: usize) -> Result<Value, FrontMatterError> {
    match lines {
        [] => Ok(Value::Null),
        [first, ..] if depth > MAX_DEPTH => Err(FrontMatterError { line: first.number }),
        // A list entry that starts on the line below its dash.
        [first, rest @ ..] if first.text.is_empty() => parse_block(rest, depth + 1),
        [first, ..] if first.list_entry().is_some() => parse_list(lines, depth),
        [first, ..] if split_field(first.text).is_some() => parse_mapping(lines, depth),
        [first, rest @ ..] => Ok(parse_inline(first.text, rest)),
    }
}

fn parse_list(mut lines: &mut [Line<'_>], depth: usize) -> Result<Value, FrontMatterError> {
    let mut entries = Vec::new();

    while let Some(&first) = lines.first() {
        let length = 1 + lines[1..].iter().take_while(|line| line.indent > first.indent).count();
        let (entry, rest) = lines.split_at_mut(length);

        // Once its dash is removed, the entry can be parsed like any other value.
        entry[0] = first.list_entry().ok_or(FrontMatterError { line: first.number })?;
        entries.push(parse_block(entry, depth + 1)?);
        lines = rest;
    }
    Ok(Value::Array(entries))
}

fn parse_mapping(mut lines: &mut [Line<'_>], depth: usize) -> Result<Value, FrontMatterError> {
    let mut fields = Map::new();

    while let Some((first, rest)) = lines.split_first_mut() {
        let (name, value) = split_field(first.text).ok_or(FrontMatterError { line: first.number })?;

        // A list may be indented as far as its field's name.
        let is_inside = |line: &&Line<'_>| line.indent > first.indent || line.list_entry().is_some();
        let length = rest.iter().take_while(is_inside).count();
        let (inside, rest) = rest.split_at_mut(length);

        let value = match value {
            "" => parse_block(inside, depth + 1)?,
            _ => parse_inline(value, inside),
        };
        fields.insert(name.to_owned(), value);
        lines = rest;
    }
    Ok(Value::Object(fields))
}

fn split_field(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.split_once(':')?;

    let is_name = name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-'));
    (is_name && (value.is_empty() || value.starts_with(' '))).then(|| (name, value.trim_start()))
}

/// Parses a string or a list in brackets, either of which may continue on more lines.
fn parse_inline(first: &str, more: &[Line<'_>]) -> Value {
    // A marker such as `|` or `>-` only announces that the text is on the following lines.
    let is_block_scalar = first.starts_with(['|', '>']) && first.len() <= 3;
    let first = (!is_block_scalar).then_some(first);
    let text = first
        .into_iter()
        .chain(more.iter().map(|line| line.text))
        .collect::<Vec<_>>()
        .join(" ");

    match text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        // `[API] Add a page [P1]` is a title.
        Some(list) if !list.contains(']') && !is_block_scalar => {
            let entries = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
            entries.map(unquote).collect()
        }
        _ if text == "null" || text == "~" => Value::Null,
        _ => unquote(&text).into(),
    }
}

/// Reads a YAML string. Double quotes work as in JSON, and the only escape within single quotes is `''`.
fn unquote(value: &str) -> String {
    serde_json::from_str(value).unwrap_or_else(|_| value.trim_matches('\'').replace("''", "'"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_read_as_they_are_written() {
        let cases = [
            ("a: 1.10", json!("1.10")),
            ("a: 'it''s'", json!("it's")),
            (r#"a: "b: \"c\"""#, json!("b: \"c\"")),
            ("a: Login: fix #12", json!("Login: fix #12")),
            ("a: >-\n  one\n  two\nb: 1", json!("one two")),
            ("a: one\n  two", json!("one two")),
            ("? odd\na: [x, 'y']", json!(["x", "y"])),
            ("a:\n- x\n\n# remark\n- y", json!(["x", "y"])),
            (
                "a:\n  - b: 1\n    c:\n    - x\n  -\n    b: 2",
                json!([{"b": "1", "c": ["x"]}, {"b": "2"}]),
            ),
            ("b: 1", Value::Null),
        ];

        for (yaml, value) in cases {
            assert_eq!(parse_field(yaml, "a").expect(yaml), value, "{yaml}");
        }
        assert_eq!(
            parse_field("a:\n  - b: 1\n    oops", "a").expect_err("no field").line,
            4
        );
    }
}
