//! Spreads a JSON value over several lines, in a way that Prettier leaves as it is.

use jsonc_parser::ast::Value;
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

/// Puts each property on a line of its own, and each element of a list of objects. Other lists are short enough for one.
///
/// `line_break` leads to the level of the value itself, and `indent` is one more level.
pub(super) fn lay_out(json: &str, line_break: &str, indent: &str) -> String {
    let parsed = parse_to_ast(json, &CollectOptions::default(), &ParseOptions::default());
    match parsed.ok().and_then(|parsed| parsed.value) {
        Some(value) => write_value(&value, json, line_break, indent),
        // The layout only matters to formatters.
        None => json.to_owned(),
    }
}

fn write_value(value: &Value<'_>, json: &str, line_break: &str, indent: &str) -> String {
    let inner_break = format!("{line_break}{indent}");
    let write_child = |child: &Value<'_>| write_value(child, json, &inner_break, indent);

    let (open, children, close): (_, Vec<String>, _) = match value {
        Value::Object(object) if !object.properties.is_empty() => {
            let properties = object.properties.iter();
            let lines = properties.map(|one| format!("{}: {}", one.name.text(json), write_child(&one.value)));
            ('{', lines.collect(), '}')
        }
        Value::Array(array) if array.elements.iter().any(|element| element.as_object().is_some()) => {
            ('[', array.elements.iter().map(write_child).collect(), ']')
        }
        _ => return value.text(json).to_owned(),
    };

    let children = children.join(&format!(",{inner_break}"));
    format!("{open}{inner_break}{children}{line_break}{close}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_expanded_and_lists_of_words_are_not() {
        let json = r#"[{ "args": ["a", "b"], "hooks": [{ "command": "echo \"{\"" }] }]"#;
        let expected = r#"[
  {
    "args": ["a", "b"],
    "hooks": [
      {
        "command": "echo \"{\""
      }
    ]
  }
]"#;

        assert_eq!(lay_out(json, "\n", "  "), expected);
    }
}
