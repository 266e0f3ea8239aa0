//! Adds and removes values two levels deep in a JSON file, matching the file's indentation and line endings.

use jsonc_parser::ast::Object;

use super::layout::lay_out;
use super::syntax::{Child, Container, Splice, has_comment, parse_root};
use crate::install::error::ConfigError;

/// The place of a value: the property `key` of the top-level object `section`.
#[derive(Clone, Copy)]
pub(super) struct KeyPath {
    pub(super) section: &'static str,
    pub(super) key: &'static str,
}

impl KeyPath {
    /// Locates the property, and then the section around it.
    pub(super) fn locate(self, root: &Object<'_>) -> Option<[Child; 2]> {
        let property = Child::find_property(root.get_object(self.section)?, self.key)?;
        let section = Child::find_property(root, self.section)?;
        Some([property, section])
    }
}

/// A JSON file that's being added to.
pub(super) struct Document {
    pub(super) text: String,
    is_new: bool,
    line_ending: &'static str,
    /// One level of indentation.
    indent: String,
}

impl Document {
    /// Starts from a file's text, or from an empty object if the file is missing or blank.
    pub(super) fn new(text: Option<&str>) -> Self {
        let existing = text.filter(|text| !text.trim().is_empty());
        let text = existing.unwrap_or("{\n}\n");
        let first_indented_line = text.lines().find(|line| line.starts_with([' ', '\t'])).unwrap_or("  ");

        Self {
            text: text.to_owned(),
            is_new: existing.is_none(),
            line_ending: if text.contains("\r\n") { "\r\n" } else { "\n" },
            indent: first_indented_line.chars().take_while(|c| c.is_whitespace()).collect(),
        }
    }

    /// Returns a line ending, followed by `depth` levels of indentation.
    pub(super) fn line_break(&self, depth: usize) -> String {
        format!("{}{}", self.line_ending, self.indent.repeat(depth))
    }

    /// Spreads a value over several lines, for a place that's `depth` levels deep.
    pub(super) fn lay_out(&self, value: &str, depth: usize) -> String {
        lay_out(value, &self.line_break(depth), &self.indent)
    }

    /// Inserts a value, and its section if necessary. Returns false if the key already exists.
    pub(super) fn insert_if_absent(&mut self, path: KeyPath, value: &str) -> Result<bool, ConfigError> {
        let root = parse_root(&self.text)?;
        let property = format!(r#""{}": {}"#, path.key, self.lay_out(value, 2));

        let splice = match root.get(path.section).map(|section| section.value.as_object()) {
            None => self.prepend_section(&root, path.section, &property),
            Some(None) => return Err(ConfigError::NotAnObject { key: path.section }),
            Some(Some(section)) if section.get(path.key).is_some() => return Ok(false),
            Some(Some(section)) => Container::from_object(section).prepend_child(&property, &self.line_break(2)),
        };

        splice.apply_to(&mut self.text);
        Ok(true)
    }

    fn prepend_section(&self, root: &Object<'_>, name: &str, property: &str) -> Splice {
        let root = Container::from_object(root);
        let outer_break = self.line_break(1);
        let inner_break = self.line_break(2);
        let section = format!(r#""{name}": {{{inner_break}{property}{outer_break}}}"#);

        if self.is_new {
            root.prepend_text(format!("{outer_break}{section}"))
        } else {
            root.prepend_child(&section, &outer_break)
        }
    }
}

/// Removes values until `find` finds no more, along with the containers that we created for them. Returns `None` if
/// that includes the file itself.
///
/// `find` is given the current text and its root. It returns a value followed by its ancestors, from the inside out.
pub(super) fn remove_all(
    text: &str,
    find: impl Fn(&str, &Object<'_>) -> Option<Vec<Child>>,
) -> Result<Option<String>, ConfigError> {
    let mut text = text.to_owned();

    loop {
        let root = parse_root(&text)?;
        let Some(ancestry) = find(&text, &root) else {
            return Ok(Some(text));
        };

        // Remove the innermost value whose parent has a reason to stay.
        let splice = match ancestry.iter().find_map(|child| child.plan_removal(&text)) {
            Some(splice) => splice,
            // Nothing would be left of the root object, but the file has to stay for the user's comments around it.
            None if has_comment(&text[..root.range.start]) || has_comment(&text[root.range.end..]) => Splice {
                range: root.range,
                text: "{}".to_owned(),
            },
            None => return Ok(None),
        };
        splice.apply_to(&mut text);
    }
}
