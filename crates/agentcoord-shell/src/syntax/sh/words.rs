//! Reads a word, with its quotes, variables and substitutions.

use std::mem;

use super::{Parser, ends_word};
use crate::syntax::tree::{Command, Input, Node};
use crate::syntax::word::{CHECKOUT_ROOT, UNKNOWN, Word, escape, is_variable_char, push_escaped};

/// How far ahead we look for the `))` that tells arithmetic from nested subshells.
const MAX_ARITHMETIC_BYTES: usize = 256;

/// Stands in for the result of `$(mktemp)`, which is a new file outside any checkout.
const TEMPORARY_FILE: &str = "/tmp/tmp.XXXXXXXXXX";

/// Stands in for the pipe that `<(…)` or `>(…)` expands to.
const PIPE: &str = "/dev/fd/63";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    Quoted,
    Unquoted,
}

impl Parser<'_> {
    /// Returns `None` if no word starts here.
    pub(super) fn read_word(&mut self) -> Option<Word> {
        if self.eat("<(") || self.eat(">(") {
            let nodes = self.parse_substitution();
            self.nodes.push(Node::Subshell(nodes));
            return Some(PIPE.to_owned());
        }
        if self.peek().is_none_or(ends_word) {
            return None;
        }

        let mut word = Word::new();
        while self.peek().is_some_and(|c| !ends_word(c)) {
            self.read_word_part(&mut word);
        }
        Some(word)
    }

    fn read_word_part(&mut self, word: &mut Word) {
        match self.next_char() {
            Some('\'') => {
                word.push_str(&escape(self.eat_while(|c| c != '\'')));
                self.eat("'");
            }
            Some('"') => self.read_interpolated(Some('"'), word),
            Some('\\') => match self.next_char() {
                Some('\n') | None => {}
                Some(c) => push_escaped(word, c),
            },
            Some('$') if self.eat("'") => self.read_ansi_c_quoted(word),
            Some('$') if self.eat("\"") => self.read_interpolated(Some('"'), word),
            Some('$') => self.read_expansion(Quoting::Unquoted, word),
            Some('`') => self.read_backticks(word),
            // This is an extended glob, such as `!(keep)`.
            Some('?' | '*' | '+' | '@' | '!') if self.eat("(") => {
                self.eat_while(|c| !matches!(c, ')' | '\n'));
                self.eat(")");
                word.push(UNKNOWN);
            }
            c => word.extend(c),
        }
    }

    /// Reads text in which only variables and substitutions are special, up to `quote` or else to the end.
    pub(super) fn read_interpolated(&mut self, quote: Option<char>, word: &mut Word) {
        while let Some(c) = self.next_char().filter(|c| Some(*c) != quote) {
            match (c, self.peek()) {
                ('\\', Some('\n')) => {
                    self.next_char();
                }
                // Before any other character, a backslash is literal, as in a Windows path.
                ('\\', Some(next)) if matches!(next, '$' | '`' | '\\') || Some(next) == quote => {
                    self.next_char();
                    push_escaped(word, next);
                }
                ('$', _) => self.read_expansion(Quoting::Quoted, word),
                ('`', _) => self.read_backticks(word),
                _ => push_escaped(word, c),
            }
        }
    }

    /// Reads the rest of `$'…'`.
    fn read_ansi_c_quoted(&mut self, word: &mut Word) {
        while let Some(mut c) = self.next_char().filter(|c| *c != '\'') {
            if c == '\\' {
                c = match self.next_char() {
                    Some('n') => '\n',
                    Some('t') => '\t',
                    Some(escaped @ ('\\' | '\'' | '"')) => escaped,
                    _ => UNKNOWN,
                };
            }
            push_escaped(word, c);
        }
    }

    /// Reads what follows a `$`.
    fn read_expansion(&mut self, quoting: Quoting, word: &mut Word) {
        if self.eat_arithmetic() {
            word.push(UNKNOWN);
        } else if self.eat("(") {
            let nodes = self.parse_substitution();
            word.push_str(&predict_output(&nodes, quoting).unwrap_or_else(|| UNKNOWN.into()));
            self.nodes.push(Node::Subshell(nodes));
        } else if self.eat("{") {
            self.read_braced_variable(quoting, word);
        } else if self.peek().is_some_and(|c| c.is_ascii_digit() || "@*#?$!-".contains(c)) {
            self.next_char();
            word.push(UNKNOWN);
        } else {
            match self.eat_while(is_variable_char) {
                "" => push_escaped(word, '$'),
                name => push_variable(word, name, quoting),
            }
        }
    }

    /// Reads what follows `${`. With an operator other than a plain default, the value is unknown.
    fn read_braced_variable(&mut self, quoting: Quoting, word: &mut Word) {
        let name = self.eat_while(is_variable_char);
        if self.eat("}") || self.eat("[@]}") {
            return push_variable(word, name, quoting);
        }
        if let Some((default, rest)) = split_plain_default(self.rest) {
            self.rest = rest;
            return push_variable(word, &format!("{name}:-{default}"), quoting);
        }
        word.push(UNKNOWN);

        // The operand may contain quotes and substitutions.
        let nodes = self.parse_nested(|parser| {
            while !parser.rest.is_empty() && !parser.eat("}") {
                parser.read_word_part(&mut Word::new());
            }
        });
        self.nodes.extend(nodes);
    }

    /// Parses the commands after `$(`, and the closing parenthesis.
    fn parse_substitution(&mut self) -> Vec<Node> {
        // A line break in here doesn't start the here-documents of the surrounding command.
        let outer_documents = mem::take(&mut self.pending_documents);
        self.substitutions += 1;

        let nodes = self.parse_nested(Self::parse_to_closing_paren);

        self.substitutions -= 1;
        let unread = mem::replace(&mut self.pending_documents, outer_documents);
        self.pending_documents.extend(unread);
        nodes
    }

    fn read_backticks(&mut self, word: &mut Word) {
        let mut script = String::new();
        while let Some(c) = self.next_char().filter(|c| *c != '`') {
            if c == '\\' && self.rest.starts_with(['$', '`', '\\']) {
                script.extend(self.next_char());
            } else {
                script.push(c);
            }
        }

        self.parse_excerpt(&script, |parser| parser.parse_to_end());
        word.push(UNKNOWN);
    }

    /// Skips `((…))` if it comes next. In there, `>` and `<<` aren't redirections.
    pub(super) fn eat_arithmetic(&mut self) -> bool {
        let Some((text, rest)) = split_arithmetic(self.rest) else {
            return false;
        };
        self.rest = rest;

        let mut expression = Word::new();
        self.parse_excerpt(text, |parser| parser.read_interpolated(None, &mut expression));
        self.nodes.push(Node::Command(Command {
            words: vec!["let".to_owned(), expression],
            ..Command::default()
        }));
        true
    }
}

fn push_variable(word: &mut Word, name: &str, quoting: Quoting) {
    word.push_str(if quoting == Quoting::Quoted { "${" } else { "${=" });
    word.push_str(name);
    word.push('}');
}

/// Splits `:-DEFAULT}REST` into the default and the rest, if there's nothing to expand in the default.
fn split_plain_default(text: &str) -> Option<(&str, &str)> {
    let text = text.strip_prefix(":-")?;
    let (default, rest) = text.split_at(text.find(|c| !is_variable_char(c) && !"/.-".contains(c))?);
    Some((default, rest.strip_prefix('}')?))
}

/// Splits `((EXPRESSION))REST` into the expression and the rest.
fn split_arithmetic(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_prefix("((")?;
    let mut depth = 0_usize;

    for (index, byte) in inner.bytes().enumerate().take(MAX_ARITHMETIC_BYTES) {
        match byte {
            b'(' => depth += 1,
            b')' if depth > 0 => depth -= 1,
            b')' => return Some((&inner[..index], inner[index..].strip_prefix("))")?)),
            _ => {}
        }
    }
    None
}

/// Returns the value of a substitution, for the few idioms where it's known.
fn predict_output(nodes: &[Node], quoting: Quoting) -> Option<Word> {
    let [Node::Command(command)] = nodes else { return None };
    let words: Vec<&str> = command.words.iter().map(String::as_str).collect();

    match (words.as_slice(), command.inputs.as_slice()) {
        (["pwd"], _) => Some("${PWD}".to_owned()),
        (["git", "rev-parse", "--show-toplevel"], _) => Some(format!("${{{CHECKOUT_ROOT}}}")),
        (["mktemp"] | ["mktemp", "-d"] | ["mktemp", "-t" | "-dt", _] | ["mktemp", "-d", "-t", _], _) => {
            Some(TEMPORARY_FILE.to_owned())
        }
        (["mktemp", template] | ["mktemp", "-d", template], _) if template.starts_with("/tmp/") => {
            Some((*template).to_owned())
        }
        (["cat"], [Input::HereDocument(body)]) if quoting == Quoting::Quoted => {
            Some(body.get()?.trim_end_matches('\n').to_owned())
        }
        _ => None,
    }
}
