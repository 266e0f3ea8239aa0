//! Replaces the variables in a word with their values.

use std::rc::Rc;

use crate::syntax::word::{UNKNOWN, Word, escape, find_unescaped, is_variable_name, push_escaped};

/// Variables that only the system sets. If the environment lacks one, it really is unset.
const SYSTEM_VARIABLES: &[&str] = &["RUNNER_TEMP", "TEMP", "TMP", "TMPDIR", "XDG_RUNTIME_DIR"];

/// A variable's value. Only an array has other than one item.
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
        words.push_value(lookup("HOME").filter(|_| is_own_home), Splitting::Never);
        rest = after;
    }

    while let Some(start) = find_unescaped(rest, &['$']) {
        words.push_literal(&rest[..start]);

        let (reference, after) = rest[start + 1..].split_once('}').unwrap_or_default();
        let (name, splitting) = match reference.strip_prefix("{=") {
            Some(name) => (name, splitting),
            None => (reference.trim_start_matches('{'), Splitting::Never),
        };
        words.push_value(evaluate(name, &lookup), splitting);
        rest = after;
    }

    words.push_literal(rest);
    if word.is_empty() {
        words.current = Some(Word::new());
    }
    words.end_word();
    words.finished
}

/// Returns the value of `NAME` or `NAME:-default`.
fn evaluate(reference: &str, lookup: impl Fn(&str) -> Option<Value>) -> Option<Value> {
    let lookup = |name: &str| Some(name).filter(|name| is_variable_name(name)).and_then(&lookup);
    let Some((name, default)) = reference.split_once(":-") else {
        return lookup(reference);
    };

    match lookup(name) {
        Some(value) if value.iter().any(|item| !item.is_empty()) => Some(value),
        // An earlier command or a sourced file may have set it.
        None if !SYSTEM_VARIABLES.contains(&name) => None,
        _ => Some(Rc::from([default.to_owned()])),
    }
}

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

    fn push_value(&mut self, value: Option<Value>, splitting: Splitting) {
        let Some(items) = value.filter(|_| splitting != Splitting::Unknown) else {
            return self.current.get_or_insert_default().push(UNKNOWN);
        };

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
