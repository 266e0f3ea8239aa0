//! Parses a simple command: assignments, a program, its arguments and redirections.

use super::Parser;
use crate::syntax::tree::{Command, Input, Node};
use crate::syntax::word::{Word, is_variable_name};

/// The operators that open a file for writing, each before its prefixes. Those with `!` are Zsh's.
const OUTPUT_OPERATORS: &[&str] = &["&>|", "&>!", "&>", ">|", ">!", ">"];
const APPEND_OPERATORS: &[&str] = &["&>>", ">>|", ">>!", ">>", "<>"];

/// The most digits in the file descriptor before a redirection operator.
const MAX_DESCRIPTOR_DIGITS: usize = 3;

impl Parser<'_> {
    pub(super) fn parse_simple_command(&mut self, piped: Vec<Input>) {
        let mut command = Command::default();

        loop {
            self.skip_blanks();
            if self.read_redirection(&mut command) {
                continue;
            }
            if command.words.len() == 1 && self.eat("()") {
                return self.parse_function_body(command.words.remove(0));
            }

            let Some(word) = self.read_word() else { break };
            if !self.read_array(&word) {
                command.words.push(word);
            }
        }

        if command.inputs.is_empty() {
            command.inputs = piped;
        }
        command.is_checked = self.rest.starts_with("&&") || self.rest.starts_with("||");
        self.nodes.push(Node::Command(command));
    }

    /// Reads the list in `NAME=(…)` or `NAME+=(…)`, if `word` is the part before it.
    fn read_array(&mut self, word: &str) -> bool {
        let Some(target) = word.strip_suffix('=') else {
            return false;
        };
        let name = target.trim_end_matches('+');
        if !is_variable_name(name) || !self.eat("(") {
            return false;
        }

        let mut items = Vec::new();
        if name != target {
            items.push(format!("${{{name}}}"));
        }
        loop {
            items.extend(self.read_words());
            if self.peek() != Some('\n') {
                break;
            }
            self.skip_blank_lines();
        }
        self.eat(")");

        let name = name.to_owned();
        self.nodes.push(Node::Array { name, items });
        true
    }

    /// Reads a redirection, if one comes next.
    pub(super) fn read_redirection(&mut self, command: &mut Command) -> bool {
        let leading_bytes = self.rest.bytes().take(MAX_DESCRIPTOR_DIGITS);
        let operator = &self.rest[leading_bytes.take_while(u8::is_ascii_digit).count()..];

        let starts_with_any = |prefixes: &[&str]| prefixes.iter().any(|prefix| operator.starts_with(prefix));
        if !starts_with_any(&["<", ">", "&>"]) || starts_with_any(&["<(", ">("]) {
            return false;
        }
        self.rest = operator;

        if self.eat("<<<") {
            command.inputs.extend(self.read_operand().map(Input::Text));
        } else if self.eat("<<") {
            command.inputs.push(self.start_here_document());
        } else if self.eat(">&") {
            // Anything but a file descriptor is a file for both stdout and stderr.
            let is_file = |word: &Word| !word.chars().all(|c| c.is_ascii_digit() || c == '-');
            command.output_files.extend(self.read_operand().filter(is_file));
        } else if APPEND_OPERATORS.iter().any(|operator| self.eat(operator)) {
            command.appended_files.extend(self.read_operand());
        } else if OUTPUT_OPERATORS.iter().any(|operator| self.eat(operator)) {
            command.output_files.extend(self.read_operand());
        } else if self.eat("<&") {
            self.read_operand();
        } else {
            self.eat("<");
            command.inputs.extend(self.read_operand().map(Input::File));
        }
        true
    }

    pub(super) fn read_operand(&mut self) -> Option<Word> {
        self.skip_blanks();
        self.read_word()
    }

    /// Reads words up to the next operator or line break.
    pub(super) fn read_words(&mut self) -> Vec<Word> {
        std::iter::from_fn(|| self.read_operand()).collect()
    }
}
