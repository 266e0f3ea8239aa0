//! Cursor's `.plan.md` files, which list their tasks in YAML front matter. The text below that only has details.

use serde_json::{Map, Value};

/// Reads the `todos` list in the front matter as JSON objects, or returns `None` if this isn't a Cursor plan.
///
/// This only understands YAML with one field per line, which is what Cursor writes.
pub(super) fn parse_todos(text: &str) -> Option<Vec<Value>> {
    let (front_matter, _) = text.strip_prefix("---\n")?.split_once("\n---")?;
    let (_, list) = front_matter.split_once("\ntodos:\n")?;

    let mut todos: Vec<Map<String, Value>> = Vec::new();
    for line in list.lines().take_while(|line| line.starts_with([' ', '-'])) {
        let field = line.trim_start();
        if field.starts_with("- ") {
            todos.push(Map::new());
        }

        let (name, value) = field.trim_start_matches("- ").split_once(": ")?;
        todos.last_mut()?.insert(name.to_owned(), unquote(value).into());
    }

    (!todos.is_empty()).then(|| todos.into_iter().map(Value::Object).collect())
}

/// Reads a YAML string. Double quotes work as in JSON, and the only escape within single quotes is `''`.
fn unquote(value: &str) -> String {
    serde_json::from_str(value).unwrap_or_else(|_| value.trim_matches('\'').replace("''", "'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_strings_however_they_are_quoted() {
        for (yaml, value) in [
            ("a b", "a b"),
            ("12", "12"),
            ("'it''s'", "it's"),
            (r#""a: \"b\"""#, "a: \"b\""),
        ] {
            assert_eq!(unquote(yaml), value);
        }
    }
}
