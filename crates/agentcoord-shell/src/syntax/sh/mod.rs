//! The parser for `sh`, including the common extensions of Bash and Zsh.
//!
//! It accepts any text, because an agent's command may be meant for another shell or have an unclosed quote. It never
//! backtracks, so its work is linear in the length of the text.
//!
//! This file parses lists and pipelines, which consist of [`compound`] and [`simple`] commands, which consist of
//! [`words`].

mod compound;
mod here_document;
mod simple;
mod words;

use std::cell::OnceCell;
use std::mem;
use std::rc::Rc;

use super::tree::{Input, MAX_NESTING, Node, Script};
use super::word::{UNKNOWN, Word};

/// The keywords that end a list of commands.
const CLOSING_KEYWORDS: &[&str] = &["}", "then", "elif", "else", "fi", "do", "done", "esac"];

/// Commands that are only run to find something out. Any other command is expected to succeed.
const TEST_COMMANDS: &[&str] = &[
    "!", "[", "[[", "cmp", "command", "diff", "false", "grep", "test", "which",
];

pub(super) fn parse(script: &str) -> Script {
    let mut parser = Parser::new(script, 0);
    parser.parse_to_end();

    Script {
        nodes: parser.nodes,
        is_flattened: parser.is_flattened,
    }
}

struct Parser<'a> {
    /// The text that hasn't been read yet.
    rest: &'a str,
    /// The nodes of the innermost construct so far.
    nodes: Vec<Node>,
    /// How many constructs surround the text.
    depth: usize,
    /// How many of those are substitutions.
    substitutions: usize,
    is_flattened: bool,
    /// The here-documents that start on the next line.
    pending_documents: Vec<PendingDocument>,
}

/// A here-document whose body hasn't been read yet.
struct PendingDocument {
    delimiter: String,
    /// Whether the operator is `<<-`.
    strips_tabs: bool,
    /// Quoting the delimiter turns off variables and substitutions in the body.
    is_literal: bool,
    body: Rc<OnceCell<Word>>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, depth: usize) -> Self {
        Self {
            rest: text,
            nodes: Vec::new(),
            depth,
            substitutions: 0,
            is_flattened: false,
            pending_documents: Vec::new(),
        }
    }

    fn parse_to_end(&mut self) {
        while !self.rest.is_empty() {
            self.parse_to_closing_paren();
        }
    }

    /// Parses up to and including the next unmatched `)`, skipping keywords that have nothing to close.
    fn parse_to_closing_paren(&mut self) {
        loop {
            self.parse_list();
            if self.rest.is_empty() || self.eat(")") {
                return;
            }
            if self.eat_any_keyword(CLOSING_KEYWORDS).is_none() {
                self.next_char();
            }
        }
    }

    /// Parses commands until something closes the surrounding construct.
    fn parse_list(&mut self) {
        loop {
            self.skip_blank_lines();
            if self.is_at_end_of_list() {
                return;
            }

            let start = self.nodes.len();
            self.parse_and_or_list();

            if self.eat("&") {
                self.wrap_from(start, Node::Subshell);
                self.nodes.push(Node::Background);
            } else if !self.is_at_end_of_list() {
                self.eat(";");
            }
        }
    }

    fn is_at_end_of_list(&self) -> bool {
        self.rest.is_empty()
            || [")", ";;", ";&"].iter().any(|closer| self.rest.starts_with(closer))
            || CLOSING_KEYWORDS.iter().any(|keyword| self.is_at_keyword(keyword))
    }

    /// Parses pipelines that are joined by `&&` and `||`.
    ///
    /// What follows `||` may not run, so it becomes a [`Node::Branch`]. What follows `&&` only becomes one after a
    /// test, as in `[ -f a ] && rm a`, because other commands are expected to succeed. A branch ends at the next `||`.
    fn parse_and_or_list(&mut self) {
        // The index of the first node in the current branch, if there is one.
        let mut branch_start = None;
        // Whether the current run of `&&` includes a `cd`.
        let mut depends_on_cd = false;

        loop {
            depends_on_cd |= self.is_at_keyword("cd") || self.is_at_keyword("pushd");
            let is_test = self.is_at_test();
            self.parse_pipeline();

            if self.eat("&&") {
                if is_test && branch_start.is_none() {
                    branch_start = Some(self.nodes.len());
                }
                self.skip_blank_lines();
                continue;
            }

            // The run of `&&` ends here, so this is where the script resumes if its `cd` fails.
            if depends_on_cd {
                self.nodes.push(Node::Resume);
                depends_on_cd = false;
            }
            if let Some(start) = branch_start {
                self.wrap_from(start, Node::Branch);
            }

            if !self.eat("||") {
                return;
            }
            branch_start = Some(self.nodes.len());
            self.skip_blank_lines();
        }
    }

    fn is_at_test(&self) -> bool {
        self.rest.starts_with("((") || TEST_COMMANDS.iter().any(|test| self.is_at_keyword(test))
    }

    /// Parses commands that are joined by `|`. If there are several, each one runs in a subshell.
    fn parse_pipeline(&mut self) {
        let mut start = self.nodes.len();
        self.parse_command(Vec::new());

        let mut has_several_stages = false;
        while self.eat_pipe() {
            let piped = self.nodes[start..].last_mut().and_then(take_output);
            self.wrap_from(start, Node::Subshell);
            self.skip_blank_lines();

            start = self.nodes.len();
            self.parse_command(piped.unwrap_or_else(|| vec![Input::Text(UNKNOWN.into())]));
            has_several_stages = true;
        }

        if has_several_stages {
            self.wrap_from(start, Node::Subshell);
        }
    }

    /// Skips `|` or `|&` if it comes next, but not `||`.
    fn eat_pipe(&mut self) -> bool {
        if self.rest.starts_with("||") {
            return false;
        }
        self.eat("|&") || self.eat("|")
    }

    /// Moves the nodes from `start` on into a new node.
    fn wrap_from(&mut self, start: usize, wrap: fn(Vec<Node>) -> Node) {
        let nodes = self.nodes.split_off(start);
        self.nodes.push(wrap(nodes));
    }

    /// Parses a nested construct, and returns its nodes.
    ///
    /// If that would be too deep, nothing is read, so the caller treats the construct's commands as its own.
    fn parse_nested(&mut self, parse: impl FnOnce(&mut Self)) -> Vec<Node> {
        if self.depth >= MAX_NESTING {
            self.is_flattened = true;
            return Vec::new();
        }

        let outer_nodes = mem::take(&mut self.nodes);
        self.depth += 1;
        parse(self);
        self.depth -= 1;
        mem::replace(&mut self.nodes, outer_nodes)
    }

    /// Parses text that has been cut out of the script, such as a command in backticks. Its commands run in a subshell.
    fn parse_excerpt(&mut self, text: &str, parse: impl FnOnce(&mut Parser<'_>)) {
        let mut parser = Parser::new(text, self.depth);
        let nodes = parser.parse_nested(parse);

        self.is_flattened |= parser.is_flattened;
        self.nodes.push(Node::Subshell(nodes));
    }

    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn next_char(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// Skips `text` if it comes next.
    fn eat(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn eat_while(&mut self, predicate: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c| !predicate(c)).unwrap_or(self.rest.len());
        let (text, rest) = self.rest.split_at(end);
        self.rest = rest;
        text
    }

    fn is_at_keyword(&self, keyword: &str) -> bool {
        let after = self.rest.strip_prefix(keyword);
        after.is_some_and(|after| after.chars().next().is_none_or(ends_word))
    }

    fn eat_keyword(&mut self, keyword: &str) -> bool {
        self.is_at_keyword(keyword) && self.eat(keyword)
    }

    fn eat_any_keyword(&mut self, keywords: &[&'static str]) -> Option<&'static str> {
        keywords.iter().copied().find(|keyword| self.eat_keyword(keyword))
    }

    /// Skips spaces, line continuations and a comment.
    fn skip_blanks(&mut self) {
        while self.eat(" ") || self.eat("\t") || self.eat("\r") || self.eat("\\\n") {}

        if self.eat("#") {
            self.eat_while(|c| c != '\n');
        }
    }

    /// Also skips line breaks, and the here-documents that follow them.
    fn skip_blank_lines(&mut self) {
        self.skip_blanks();
        while self.eat("\n") {
            self.read_here_documents();
            self.skip_blanks();
        }
    }
}

/// Whether a character ends a word, unless it's quoted.
fn ends_word(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '(' | ')' | '<' | '>')
}

/// Returns what a command prints, if it's `cat` or `echo` and merely passes text on.
fn take_output(node: &mut Node) -> Option<Vec<Input>> {
    let Node::Command(command) = node else { return None };
    let (program, arguments) = command.words.split_first()?;
    if arguments.first().is_some_and(|first| first.starts_with('-')) {
        return None;
    }

    match program.as_str() {
        "echo" => Some(vec![Input::Text(arguments.join(" "))]),
        "cat" if arguments.is_empty() => Some(mem::take(&mut command.inputs)),
        "cat" => Some(arguments.iter().cloned().map(Input::File).collect()),
        _ => None,
    }
}
