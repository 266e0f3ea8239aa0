//! Adds values to a JSON file and removes them, in the syntax tree of `jsonc-parser`.
//!
//! The library lays a new value out in the file's style. But its edits also tidy the surroundings: `insert` drops blank
//! lines and rewraps `{ "a": 1 }`, and `remove` takes comments with it. So we print the one array or object that has
//! changed from its original nodes.

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstArray, CstContainerNode, CstInputValue, CstNode, CstObject, CstObjectProp, CstRootNode};

use crate::install::error::ConfigError;

/// The place of a value: the property `key` of the top-level object `section`.
#[derive(Clone, Copy)]
pub(super) struct KeyPath {
    pub(super) section: &'static str,
    pub(super) key: &'static str,
}

impl KeyPath {
    pub(super) fn find_property(self, root: &CstObject) -> Option<CstObjectProp> {
        root.object_value(self.section)?.get(self.key)
    }

    pub(super) fn find_list(self, root: &CstObject) -> Option<CstArray> {
        self.find_property(root)?.array_value()
    }
}

pub(super) fn parse_root(text: &str) -> Result<CstObject, ConfigError> {
    if text.starts_with('\u{feff}') {
        return Err(ConfigError::ByteOrderMark);
    }

    let options = ParseOptions {
        allow_loose_object_property_names: false,
        allow_missing_commas: false,
        allow_single_quoted_strings: false,
        ..ParseOptions::default()
    };
    let file = CstRootNode::parse(text, &options).map_err(|error| ConfigError::InvalidJson(error.to_string()))?;
    file.object_value().ok_or(ConfigError::NoRootObject)
}

/// Parses a part of a file, to compare it regardless of its layout. Returns `None` if it isn't a complete value.
pub(super) fn parse_value(text: &str) -> Option<serde_json::Value> {
    jsonc_parser::parse_to_serde_value(text, &ParseOptions::default()).ok()
}

pub(super) fn has_comment(node: &CstNode) -> bool {
    node.is_comment() || node.children().iter().any(has_comment)
}

/// Converts one of our templates for insertion. Unlike a `serde_json::Value`, this keeps the order of its keys.
pub(super) fn to_input(node: &CstNode) -> CstInputValue {
    if let Some(object) = node.as_object() {
        let convert = |property: &CstObjectProp| Some((property.decoded_name()?, to_input(&property.value()?)));
        return CstInputValue::Object(object.properties().iter().filter_map(convert).collect());
    }
    if let Some(array) = node.as_array() {
        return CstInputValue::Array(array.elements().iter().map(to_input).collect());
    }

    match parse_value(&node.to_string()) {
        Some(serde_json::Value::String(text)) => text.into(),
        Some(serde_json::Value::Bool(flag)) => flag.into(),
        Some(serde_json::Value::Number(number)) => CstInputValue::Number(number.to_string()),
        _ => CstInputValue::Null,
    }
}

/// Inserts a value, and its section if necessary, and returns the new text. Returns `None` if the key already exists.
///
/// A blank text stands for a new file.
pub(super) fn insert_if_absent(text: &str, path: KeyPath, value: CstInputValue) -> Result<Option<String>, ConfigError> {
    let is_new_file = text.trim().is_empty();
    let root = parse_root(if is_new_file { "{}\n" } else { text })?;

    let (parent, key, value) = match root.get(path.section).map(|section| section.object_value()) {
        None => (root.clone(), path.section, vec![(path.key.to_owned(), value)].into()),
        Some(None) => return Err(ConfigError::NotAnObject { key: path.section }),
        Some(Some(section)) if section.get(path.key).is_some() => return Ok(None),
        Some(Some(section)) => (section, path.key, value),
    };
    let original = parent.children();
    let is_empty = parent.properties().is_empty();

    let property = parent.insert(0, key, value).into();
    if let Some(list) = path.find_list(&root) {
        list.ensure_multiline();
    }

    let inserted = match (is_new_file, is_empty) {
        (true, _) => return Ok(Some(format!("{root}\n"))),
        (false, true) => format!("{property}"),
        (false, false) => format!("{}{property},", find_line_break(&property)),
    };
    Ok(Some(print_with_prefix(parent.into(), &original, &inserted)))
}

/// Inserts values at the start of a list, and returns the file's new text.
pub(super) fn prepend_elements(list: CstArray, values: Vec<CstInputValue>) -> String {
    let original = list.children();
    let first = list.elements().into_iter().next();
    let has_own_line = first
        .as_ref()
        .is_some_and(|first| first.previous_siblings().any(|node| node.is_newline()));

    let elements: Vec<CstNode> = (0..).zip(values).map(|(at, value)| list.insert(at, value)).collect();

    // If the list doesn't start with a line break, it mustn't get one, or it could later pass for one that we created.
    let mut inserted = String::new();
    for (index, element) in elements.iter().enumerate() {
        if has_own_line {
            inserted += &find_line_break(element);
        } else if index > 0 {
            inserted.push(' ');
        }
        inserted += &format!("{element},");
    }
    if first.is_none() {
        inserted.pop();
    }
    print_with_prefix(list.into(), &original, &inserted)
}

/// Removes elements or properties until `find` finds no more, along with the containers that we created for them.
/// Returns `None` if that includes the file itself.
pub(super) fn remove_all(
    text: &str,
    find: impl Fn(&CstObject) -> Option<CstNode>,
) -> Result<Option<String>, ConfigError> {
    let mut text = text.to_owned();

    while let Some(child) = find(&parse_root(&text)?) {
        let Some(rest) = print_without(&child) else {
            return Ok(None);
        };
        text = rest;
    }
    Ok(Some(text))
}

/// Prints the file without one child and its comma, or returns `None` if nothing would be left.
fn print_without(child: &CstNode) -> Option<String> {
    let parent = child.parent()?;
    let nodes = parent.children();

    if parent.is_root() {
        // The file has to stay if the user has comments around its root object.
        return nodes.iter().any(CstNode::is_comment).then(|| print_file(child, "{}"));
    }

    let is_only_child = parent.children_exclude_trivia_and_tokens().len() == 1;
    let is_parent_ours = is_only_child && nodes[1].is_newline() && !nodes.iter().any(CstNode::is_comment);
    if is_parent_ours {
        let property = parent.parent().filter(CstContainerNode::is_object_prop);
        return print_without(&property.unwrap_or(parent).into());
    }

    // The first child goes with the comma after it, since that's what we inserted. Any other takes the one before it.
    let own = child.child_index();
    let previous = child
        .previous_siblings()
        .find(|node| !node.is_trivia() && !node.is_token());
    let (start, end) = match previous {
        Some(previous) => (previous.child_index() + 1, own + 1),
        None => (1, child.trailing_comma().map_or(own, |comma| comma.child_index()) + 1),
    };

    let mut kept = nodes[..start].to_vec();
    for gap in [&nodes[start..own], &nodes[own + 1..end]] {
        if gap.iter().any(CstNode::is_comment) {
            kept.extend(gap.iter().filter(|node| !node.is_comma()).cloned());
        }
    }
    kept.extend_from_slice(&nodes[end..]);
    Some(print_file(&parent.into(), &print_nodes(&kept)))
}

/// Returns the line break and the indentation that the library has put before a new child.
fn find_line_break(child: &CstNode) -> String {
    let newline = child.previous_siblings().find(CstNode::is_newline);
    print_nodes(newline.as_slice()) + &child.indent_text().unwrap_or_default()
}

/// Prints the file with a container's `original` nodes, and with `prefix` directly after its opening bracket.
fn print_with_prefix(container: CstNode, original: &[CstNode], prefix: &str) -> String {
    let (bracket, rest) = original.split_at(1);
    print_file(&container, &(print_nodes(bracket) + prefix + &print_nodes(rest)))
}

/// Prints the whole file, with `text` in place of one node.
fn print_file(node: &CstNode, text: &str) -> String {
    let Some(parent) = node.parent() else {
        return text.to_owned();
    };
    let nodes = parent.children();
    let own = node.child_index();

    let text = print_nodes(&nodes[..own]) + text + &print_nodes(&nodes[own + 1..]);
    print_file(&parent.into(), &text)
}

fn print_nodes(nodes: &[CstNode]) -> String {
    nodes.iter().map(CstNode::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: KeyPath = KeyPath { section: "s", key: "k" };

    fn insert(text: &str, value: &str) -> String {
        let value = to_input(&parse_root(value).expect("an object").into());
        insert_if_absent(text, PATH, value).expect("valid").expect("a new key")
    }

    #[test]
    fn objects_are_expanded_and_lists_of_words_are_not() {
        let value = r#"{ "z": ["a", "b"], "hooks": [{ "command": "echo \"{\"", "timeout": 10, "async": true }] }"#;
        let expected = r#"{
  "s": {
    "k": {
      "z": ["a", "b"],
      "hooks": [
        {
          "command": "echo \"{\"",
          "timeout": 10,
          "async": true
        }
      ]
    }
  }
}
"#;

        assert_eq!(insert("", value), expected);
    }

    #[test]
    fn new_value_has_the_indentation_line_endings_and_trailing_commas_of_the_file() {
        let added = insert("{\r\n\t\"a\": 1,\r\n}", r#"{ "b": 2 }"#);
        let expected = "{\n\t\"s\": {\n\t\t\"k\": {\n\t\t\t\"b\": 2,\n\t\t},\n\t},\n\t\"a\": 1,\n}";

        assert_eq!(added, expected.replace('\n', "\r\n"));
    }

    #[test]
    fn only_child_is_removed_with_its_trailing_comma() {
        let rest = remove_all(r#"{"s": {"k": 1,}}"#, |root| {
            PATH.find_property(root).map(CstNode::from)
        });

        assert_eq!(rest, Ok(Some(r#"{"s": {}}"#.to_owned())));
    }
}
