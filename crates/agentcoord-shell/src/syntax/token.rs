//! The tokens that a command line is split into, and what the two lexers share.

use std::iter::Peekable;

use super::word::Word;

/// How many levels of nested `$(…)` are read.
pub(super) const MAX_SUBSTITUTION_DEPTH: usize = 8;

/// The input that a lexer hasn't read yet.
pub(super) type Chars<'a> = Peekable<std::str::Chars<'a>>;

/// One element of a command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Command(Command),
    /// Directory changes and variables from here on only last until the matching [`Token::SubshellEnd`].
    SubshellStart,
    SubshellEnd,
    /// The previous command runs in the background.
    Background,
}

/// A simple command and its redirections.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Command {
    /// Variable assignments, the program and its arguments.
    pub(crate) words: Vec<Word>,
    /// The files that its output is redirected to.
    pub(crate) output_files: Vec<Word>,
    /// The files that it reads as stdin.
    pub(crate) input_files: Vec<Word>,
    /// The text that it reads as stdin, such as a here-document or here-string.
    pub(crate) input_text: String,
}

/// Skips a `#` comment, but not the newline after it.
pub(super) fn skip_line_comment(chars: &mut Chars<'_>) {
    while chars.next_if(|c| *c != '\n').is_some() {}
}
