//! Parses the commands that contain other commands: groups, conditions, loops and functions.

use std::rc::Rc;

use super::Parser;
use crate::syntax::tree::{Command, Function, Input, Node};
use crate::syntax::word::{UNKNOWN, Word, is_variable_char};

const OPENING_KEYWORDS: &[&str] = &["{", "if", "for", "select", "while", "until", "case", "function"];

impl Parser<'_> {
    /// Parses any command. `piped` is what the previous stage of a pipeline sends it.
    pub(super) fn parse_command(&mut self, piped: Vec<Input>) {
        while self.eat_keyword("!") || self.eat_time_keyword() {
            self.skip_blanks();
        }

        let Some(body) = self.parse_compound_command() else {
            return self.parse_simple_command(piped);
        };

        // The files of `{ …; } > FILE` are opened before the body runs.
        let mut redirections = Command::default();
        self.skip_blanks();
        while self.read_redirection(&mut redirections) {
            self.skip_blanks();
        }
        self.nodes.push(Node::Command(redirections));
        self.nodes.extend(body);
    }

    /// With options, `time` is treated as a program instead.
    fn eat_time_keyword(&mut self) -> bool {
        !self.rest.starts_with("time -") && self.eat_keyword("time")
    }

    fn parse_compound_command(&mut self) -> Option<Vec<Node>> {
        if self.eat_arithmetic() {
            return Some(Vec::new());
        }
        if self.eat("(") {
            return Some(vec![Node::Subshell(self.parse_nested(Self::parse_to_closing_paren))]);
        }
        if self.eat_keyword("[[") {
            self.skip_conditional_expression();
            return Some(Vec::new());
        }

        let keyword = self.eat_any_keyword(OPENING_KEYWORDS)?;
        Some(self.parse_nested(|parser| match keyword {
            "{" => parser.parse_list_until("}"),
            "if" => parser.parse_if(),
            "for" | "select" => parser.parse_for(),
            "while" | "until" => parser.parse_while(),
            "case" => parser.parse_case(),
            _ => parser.parse_function(),
        }))
    }

    fn parse_list_until(&mut self, keyword: &str) {
        self.parse_list();
        self.eat_keyword(keyword);
    }

    fn parse_branch(&mut self) {
        let start = self.nodes.len();
        self.parse_list();
        self.wrap_from(start, Node::Branch);
    }

    fn parse_if(&mut self) {
        self.parse_list();
        while self.eat_any_keyword(&["then", "elif", "else"]).is_some() {
            self.parse_branch();
        }
        self.eat_keyword("fi");
    }

    fn parse_while(&mut self) {
        self.parse_list_until("do");
        self.parse_list_until("done");
        self.wrap_from(0, Node::While);
    }

    fn parse_for(&mut self) {
        self.skip_blanks();
        let variable = self.eat_while(is_variable_char).to_owned();
        if variable.is_empty() {
            // This is `for ((…))`.
            return self.parse_while();
        }

        self.skip_blank_lines();
        let items = if self.eat_keyword("in") {
            self.read_words()
        } else {
            vec![Word::from(UNKNOWN)]
        };
        self.eat(";");
        self.skip_blank_lines();
        self.eat_keyword("do");

        let start = self.nodes.len();
        self.parse_list_until("done");
        let body = self.nodes.split_off(start);
        self.nodes.push(Node::For { variable, items, body });
    }

    fn parse_case(&mut self) {
        self.skip_blanks();
        self.read_word();
        self.skip_blank_lines();
        self.eat_keyword("in");

        loop {
            self.skip_blank_lines();
            if self.eat_keyword("esac") || !self.skip_case_pattern() {
                return;
            }

            self.parse_branch();
            self.eat_while(|c| matches!(c, ';' | '&'));
        }
    }

    /// Skips `a | b)`, and returns whether it was well-formed.
    fn skip_case_pattern(&mut self) -> bool {
        self.eat("(");
        self.read_words();
        while self.eat("|") {
            self.read_words();
        }
        self.eat(")")
    }

    /// Parses what follows the `function` keyword.
    fn parse_function(&mut self) {
        self.skip_blanks();
        let name = self.read_word().unwrap_or_default();
        self.skip_blanks();
        self.eat("()");
        self.parse_function_body(name);
    }

    pub(super) fn parse_function_body(&mut self, name: String) {
        self.skip_blank_lines();
        let body = self.parse_nested(|parser| parser.parse_command(Vec::new()));
        self.nodes.push(Node::Function(Rc::new(Function { name, body })));
    }

    /// Skips the rest of `[[ … ]]`, where `>` is a comparison rather than a redirection.
    fn skip_conditional_expression(&mut self) {
        loop {
            self.skip_blank_lines();
            if self.rest.is_empty() || self.eat_keyword("]]") {
                return;
            }
            if self.read_word().is_none() {
                self.next_char();
            }
        }
    }
}
