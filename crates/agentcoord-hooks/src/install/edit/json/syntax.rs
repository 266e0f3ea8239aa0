//! Parses JSON, and works out which bytes to change to insert or remove one child of an array or object.

use jsonc_parser::ast::{Array, Object, Value};
use jsonc_parser::common::{Range, Ranged};
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

use crate::install::error::ConfigError;

pub(super) fn parse_root(text: &str) -> Result<Object<'_>, ConfigError> {
    if text.starts_with('\u{feff}') {
        return Err(ConfigError::ByteOrderMark);
    }

    let options = ParseOptions {
        allow_loose_object_property_names: false,
        allow_missing_commas: false,
        allow_single_quoted_strings: false,
        ..ParseOptions::default()
    };
    let parsed = parse_to_ast(text, &CollectOptions::default(), &options)
        .map_err(|error| ConfigError::InvalidJson(error.to_string()))?;

    match parsed.value {
        Some(Value::Object(object)) => Ok(object),
        _ => Err(ConfigError::NoRootObject),
    }
}

/// Parses a part of a file, to compare it regardless of its layout. Returns `None` if it isn't a complete value.
pub(super) fn parse_value(text: &str) -> Option<serde_json::Value> {
    jsonc_parser::parse_to_serde_value(text, &jsonc_parser::ParseOptions::default()).ok()
}

/// New text for a range of bytes.
pub(super) struct Splice {
    pub(super) range: Range,
    pub(super) text: String,
}

impl Splice {
    pub(super) fn apply_to(&self, text: &mut String) {
        text.replace_range(self.range.start..self.range.end, &self.text);
    }
}

/// The position of an array or object, and of its children.
pub(super) struct Container {
    range: Range,
    children: Vec<Range>,
}

impl Container {
    pub(super) fn from_object(object: &Object<'_>) -> Self {
        Self {
            range: object.range,
            children: object.properties.iter().map(Ranged::range).collect(),
        }
    }

    pub(super) fn from_array(array: &Array<'_>) -> Self {
        Self {
            range: array.range,
            children: array.elements.iter().map(Ranged::range).collect(),
        }
    }

    pub(super) fn starts_with_line_break(&self, text: &str) -> bool {
        text[self.contents_start()..].starts_with(['\n', '\r'])
    }

    /// Inserts a new first child. It goes after `line_break`, unless the container was empty.
    pub(super) fn prepend_child(&self, child: &str, line_break: &str) -> Splice {
        if self.children.is_empty() {
            self.prepend_text(child.to_owned())
        } else {
            self.prepend_text(format!("{line_break}{child},"))
        }
    }

    /// Inserts text directly after the opening bracket.
    pub(super) fn prepend_text(&self, text: String) -> Splice {
        let start = self.contents_start();
        Splice {
            range: Range::new(start, start),
            text,
        }
    }

    fn contents_start(&self) -> usize {
        self.range.start + 1
    }
}

/// An element of an array, or a property of an object.
pub(super) struct Child {
    parent: Container,
    index: usize,
}

impl Child {
    pub(super) fn element(array: &Array<'_>, index: usize) -> Self {
        Self {
            parent: Container::from_array(array),
            index,
        }
    }

    pub(super) fn find_property(object: &Object<'_>, key: &str) -> Option<Self> {
        let index = object
            .properties
            .iter()
            .position(|property| property.name.as_str() == key)?;
        Some(Self {
            parent: Container::from_object(object),
            index,
        })
    }

    pub(super) fn range(&self) -> Range {
        self.parent.children[self.index]
    }

    /// Works out how to remove this child and its separator, keeping any comments around it. Returns `None` if we created
    /// the parent just to hold it, so that the parent should go instead.
    pub(super) fn plan_removal(&self, text: &str) -> Option<Splice> {
        let own = self.range();
        let range = if self.parent.children.len() == 1 {
            self.range_as_only_child(text)?
        } else {
            self.range_with_separator(text)
        };

        let before = keep_comments(&text[range.start..own.start]);
        let after = keep_comments(&text[own.end..range.end]);
        Some(Splice {
            range,
            text: before + &after,
        })
    }

    /// Returns the range to remove for a child that has siblings, which includes one comma.
    fn range_with_separator(&self, text: &str) -> Range {
        let own = self.range();
        let siblings = &self.parent.children;

        // In `[a, OURS]`, the comma before the child goes with it.
        if self.index > 0 {
            return Range::new(siblings[self.index - 1].end, own.end);
        }

        // `[OURS, a]` is what `prepend_child` writes, so take out exactly what that inserted.
        if text[own.end..].starts_with(',') {
            return Range::new(self.parent.contents_start(), own.end + 1);
        }

        // In `[OURS , a]`, the comma is somewhere in the gap before the next child.
        Range::new(own.start, siblings[1].start)
    }

    /// Returns the range to remove for a child without siblings, or `None` if its parent should go instead.
    fn range_as_only_child(&self, text: &str) -> Option<Range> {
        let own = self.range();
        let contents_start = self.parent.contents_start();
        let contents_end = self.parent.range.end - 1;

        // The parent has to stay, to hold the user's comments.
        if has_comment(&text[contents_start..own.start]) || has_comment(&text[own.end..contents_end]) {
            return Some(Range::new(contents_start, contents_end));
        }

        // The line break shows that we created the parent.
        if self.parent.starts_with_line_break(text) {
            return None;
        }
        Some(Range::new(contents_start, own.end))
    }
}

/// Apart from comments, a gap between values contains only whitespace and commas.
pub(super) fn has_comment(gap: &str) -> bool {
    gap.contains('/')
}

/// Returns what has to stay of a gap between values: nothing, or if it has comments, everything but the separator.
fn keep_comments(gap: &str) -> String {
    if !has_comment(gap) {
        return String::new();
    }

    let mut kept = String::new();
    let mut rest = gap;
    while let Some(start) = rest.find('/') {
        let (between, comment) = rest.split_at(start);
        let length = comment_length(comment);

        kept += &between.replace(',', "");
        kept += &comment[..length];
        rest = &comment[length..];
    }
    kept + &rest.replace(',', "")
}

/// Returns the length of the `//` or `/* */` comment that `text` starts with, including whatever ends it.
fn comment_length(text: &str) -> usize {
    let (opener, body) = text.split_at("//".len());
    let terminator = if opener == "//" { "\n" } else { "*/" };

    match body.find(terminator) {
        Some(body_length) => opener.len() + body_length + terminator.len(),
        None => text.len(),
    }
}
