//! A PowerShell statement: the text between two separators.

use super::cmdlets;
use super::list::List;
use crate::syntax::tree::{Command, Input};
use crate::syntax::word::Word;

/// How PowerShell parses a statement, which depends on its first character.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Command,
    Expression,
}

impl Mode {
    /// A quoted string starts an expression, unless the call operator `&` comes before it.
    pub(super) fn from_first_char(c: char) -> Self {
        match c {
            '\'' | '"' | '$' | '@' | '(' | '[' => Self::Expression,
            _ => Self::Command,
        }
    }
}

#[derive(Default)]
pub(super) struct Statement {
    /// The variable that its value is assigned to.
    pub(super) variable: Option<String>,
    /// `None` until its first character has been read.
    pub(super) mode: Option<Mode>,
    pub(super) arguments: Vec<List>,
    /// The files that it replaces with `>`.
    pub(super) output_files: Vec<Word>,
    /// The files that it writes with `>>` or .NET methods.
    pub(super) appended_files: Vec<Word>,
    /// What's piped into it.
    pub(super) input: Option<Input>,
}

impl Statement {
    pub(super) fn is_empty(&self) -> bool {
        self.arguments.is_empty() && self.output_files.is_empty() && self.appended_files.is_empty()
    }

    pub(super) fn is_expression(&self) -> bool {
        self.mode == Some(Mode::Expression)
    }

    /// Returns as much of its value as can be worked out.
    pub(super) fn evaluate(&self) -> List {
        if self.mode == Some(Mode::Command) {
            return List::from_iter(cmdlets::evaluate_path(&self.arguments));
        }

        match self.arguments.as_slice() {
            [] => List::new(),
            [value] => value.clone(),
            // An operator follows, and changes the last item. The others are intact, like the file in
            // `WriteAllText($file, $text + 'x')`.
            [first, ..] => first[..first.len() - 1].to_vec(),
        }
    }

    /// Converts it to the `sh` command that changes the same files.
    pub(super) fn into_command(self) -> Command {
        let words = match self.mode {
            Some(Mode::Command) => cmdlets::translate_to_sh(&self.arguments),
            Some(Mode::Expression) | None => Vec::new(),
        };

        Command {
            words,
            output_files: self.output_files,
            appended_files: self.appended_files,
            inputs: Vec::from_iter(self.input),
            is_checked: false,
        }
    }
}
