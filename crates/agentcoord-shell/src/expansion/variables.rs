//! Replaces the variables in a word with their values.
//!
//! The parser has already rewritten each variable as `${NAME}` if it was quoted, or `${=NAME}` if it wasn't. See
//! [`Word`].

use std::rc::Rc;

use crate::syntax::word::{UNKNOWN, Word, escape, find_unescaped, is_variable_name, push_escaped};

/// Variables that only the system sets. If the environment lacks one, it really is unset.
const SYSTEM_VARIABLES: &[&str] = &["RUNNER_TEMP", "TEMP", "TMP", "TMPDIR", "XDG_RUNTIME_DIR"];

/// A variable's value. An ordinary variable has a single item, and an array may have any number.
pub(super) type Value = Rc<[String]>;

/// Whether the values of unquoted variables are split into several words.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Splitting {
    /// As in a command's arguments.
    AtWhitespace,
    /// As in an assignment.
    Never,
    /// The script has changed `IFS`, so we can't tell where.
    Unknown,
}

/// Returns the words that `word` turns into. `lookup` returns `None` for a variable whose value is unknown.
pub(super) fn expand_variables(word: &str, splitting: Splitting, lookup: impl Fn(&str) -> Option<Value>) -> Vec<Word> {
    let mut words = Words::default();
    let mut rest = word;

    if let Some(after) = word.strip_prefix('~') {
        // With a name after it, this is another user's home directory.
        let is_own_home = after.is_empty() || after.starts_with('/');
        match lookup("HOME") {
            Some(home) if is_own_home => words.push_items(&home, Splitting::Never),
            _ => words.push_unknown(),
        }
        rest = after;
    }

    while let Some(start) = find_unescaped(rest, &['$']) {
        words.push_literal(&rest[..start]);

        let (reference, after) = rest[start + 1..].split_once('}').unwrap_or_default();
        let (name, value_splitting) = match reference.strip_prefix("{=") {
            Some(unquoted_name) => (unquoted_name, splitting),
            None => (reference.trim_start_matches('{'), Splitting::Never),
        };
        match evaluate(name, &lookup) {
            Some(value) => words.push_items(&value, value_splitting),
            None => words.push_unknown(),
        }
        rest = after;
    }

    words.push_literal(rest);
    // An empty word was written as `''`, which is still an argument.
    if word.is_empty() {
        words.current = Some(Word::new());
    }
    words.end_word();
    words.finished
}

/// Returns the value of `NAME` or `NAME:-default`, or `None` if it's unknown.
fn evaluate(reference: &str, lookup: impl Fn(&str) -> Option<Value>) -> Option<Value> {
    let value_of = |name: &str| if is_variable_name(name) { lookup(name) } else { None };
    let Some((name, default)) = reference.split_once(":-") else {
        return value_of(reference);
    };

    let default_value = || -> Value { Rc::from([default.to_owned()]) };
    match value_of(name) {
        Some(value) if value.iter().all(String::is_empty) => Some(default_value()),
        Some(value) => Some(value),
        None if SYSTEM_VARIABLES.contains(&name) => Some(default_value()),
        // An earlier command or a sourced file may have set it.
        None => None,
    }
}

/// Collects the words that one word expands to.
#[derive(Default)]
struct Words {
    finished: Vec<Word>,
    /// `None` between words. An unquoted variable that's empty doesn't start one.
    current: Option<Word>,
}

impl Words {
    fn push_literal(&mut self, text: &str) {
        if !text.is_empty() {
            self.current.get_or_insert_default().push_str(text);
        }
    }

    fn push_unknown(&mut self) {
        self.current.get_or_insert_default().push(UNKNOWN);
    }

    /// Appends a variable's value. Each item of an array after the first starts a new word.
    fn push_items(&mut self, items: &[String], splitting: Splitting) {
        if splitting == Splitting::Unknown {
            return self.push_unknown();
        }

        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.end_word();
            }

            if splitting == Splitting::Never {
                self.current.get_or_insert_default().push_str(&escape(item));
            } else {
                self.push_unquoted(item);
            }
        }
    }

    /// Appends the value of an unquoted variable, in which whitespace separates words and wildcards still work.
    fn push_unquoted(&mut self, text: &str) {
        for c in text.chars() {
            match c {
                ' ' | '\t' | '\n' => self.end_word(),
                '*' | '?' | '[' | ']' => self.current.get_or_insert_default().push(c),
                c => push_escaped(self.current.get_or_insert_default(), c),
            }
        }
    }

    fn end_word(&mut self) {
        self.finished.extend(self.current.take());
    }
}
