//! Cursor's `.plan.md` files, which list their tasks in YAML front matter. The text below that only has details.

use serde_json::Value;

use super::front_matter::{self, FrontMatterError};

/// Reads the `todos` list in the front matter, or returns `None` if there's no such list.
pub(super) fn parse_todos(text: &str) -> Result<Option<Vec<Value>>, FrontMatterError> {
    let Some((fields, _)) = front_matter::split(text) else {
        return Ok(None);
    };

    Ok(match front_matter::parse_field(fields, "todos")? {
        Value::Array(todos) if !todos.is_empty() => Some(todos),
        _ => None,
    })
}
