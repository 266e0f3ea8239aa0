//! The lexer for PowerShell, which produces the tokens of an equivalent `sh` command line.
//!
//! Backslashes become slashes, because the only words that matter are paths.

mod cmdlets;
mod list;
mod statement;

use std::collections::HashMap;
use std::{iter, mem};

use self::list::{List, UNKNOWN_WORD, join_items};
use self::statement::{Mode, Statement};
use super::token::{Chars, Command, MAX_SUBSTITUTION_DEPTH, Token, skip_line_comment};
use super::word::{Word, escape, push_escaped, unescape};

/// Parts of the names of .NET methods that change the file in their first argument.
const WRITING_METHODS: [&str; 3] = ["file]::write", "file]::append", "file]::delete"];

/// Returns `None` if the script uses the `<` operator, which PowerShell rejects.
pub(super) fn tokenize(script: &str) -> Option<Vec<Token>> {
    let mut lexer = Lexer::default();
    lexer.read_statements(&mut script.chars().peekable());

    if lexer.has_sh_syntax { None } else { Some(lexer.tokens) }
}

/// What the next word will be used as.
#[derive(Default, PartialEq, Eq)]
enum WordRole {
    #[default]
    Argument,
    /// Another item of the previous argument, after a comma.
    ListItem,
    OutputFile,
}

#[derive(Default)]
struct Lexer {
    /// How many parentheses surround the text.
    depth: usize,
    tokens: Vec<Token>,
    /// The statement being read.
    statement: Statement,
    /// The word being read, or `None` between words.
    word: Option<Word>,
    word_role: WordRole,
    /// The values of the statements so far.
    output: List,
    /// The text of each variable by its `${NAME}`, in case it's piped into a command.
    variable_texts: HashMap<Word, Word>,
    has_sh_syntax: bool,
}

impl Lexer {
    /// Reads to the end of the text, or to the parenthesis that closes the group.
    fn read_statements(&mut self, chars: &mut Chars<'_>) {
        while let Some(c) = chars.next() {
            if c == ')' && self.depth > 0 {
                break;
            }
            self.read_char(c, chars);
        }
        self.end_statement();
    }

    fn read_char(&mut self, c: char, chars: &mut Chars<'_>) {
        if !c.is_whitespace() {
            self.statement.mode.get_or_insert(Mode::from_first_char(c));
        }

        let starts_word = self.word.is_none();
        match c {
            '\'' | '"' => self.read_quoted(c, chars),
            '@' if starts_word => self.read_after_at_sign(chars),
            '`' => match chars.find(|c| *c != '\r') {
                Some('\n') | None => self.end_word(),
                Some(c) => self.push_char(c),
            },
            '$' => self.read_variable(chars),
            '(' => self.read_group(chars),
            '#' if starts_word => skip_line_comment(chars),
            '<' if chars.next_if_eq(&'#').is_some() => {
                read_until("#>", chars);
            }
            '<' => self.has_sh_syntax = true,
            '>' => self.read_redirection(chars),
            '=' if self.statement.is_expression() => self.start_assignment(),
            ',' => {
                self.end_word();
                self.word_role = WordRole::ListItem;
            }
            // A list continues on the next line after a comma.
            '\n' if starts_word && self.word_role == WordRole::ListItem => {}
            '|' => self.start_pipeline_stage(),
            // This is the call operator.
            '&' if starts_word && self.statement.arguments.is_empty() => {}
            '&' => {
                self.end_statement();
                if chars.next_if_eq(&'&').is_none() {
                    self.tokens.push(Token::Background);
                }
            }
            ';' | '\n' | '{' | '}' | ')' => self.end_statement(),
            ' ' | '\t' | '\r' => self.end_word(),
            '~' if starts_word => self.word = Some(c.into()),
            c => self.push_char(c),
        }
    }

    fn read_quoted(&mut self, quote: char, chars: &mut Chars<'_>) {
        // Even `''` is a word.
        self.word.get_or_insert_default();

        while let Some(c) = chars.next() {
            // A doubled quote is a literal one.
            if c == quote && chars.next_if_eq(&quote).is_none() {
                break;
            }

            match (quote, c) {
                ('"', '`') => {
                    if let Some(escaped) = chars.next() {
                        self.push_char(escaped);
                    }
                }
                ('"', '$') => self.read_variable(chars),
                _ => self.push_char(c),
            }
        }
    }

    /// Reads an array, a here-string, or the start of a splatted variable such as `@options`.
    fn read_after_at_sign(&mut self, chars: &mut Chars<'_>) {
        match chars.next_if(|c| matches!(c, '\'' | '"' | '(')) {
            Some('(') => self.read_group(chars),
            Some(quote) => {
                let text = read_until(&format!("\n{quote}@"), chars);
                self.word = Some(escape(text.trim_start()));
            }
            None => self.word = Some(UNKNOWN_WORD.to_owned()),
        }
    }

    /// Reads what follows a `$`.
    fn read_variable(&mut self, chars: &mut Chars<'_>) {
        let name = match chars.next_if(|c| matches!(c, '(' | '{')) {
            Some('(') => return self.read_group(chars),
            Some(_) => read_until("}", chars),
            None => iter::from_fn(|| chars.next_if(|c| c.is_alphanumeric() || matches!(c, '_' | ':'))).collect(),
        };

        let is_member_access = self.word.is_none() && starts_member_access(chars);
        let word = self.word.get_or_insert_default();
        if is_member_access {
            word.push_str(UNKNOWN_WORD);
        } else {
            word.push_str(&to_sh_variable(&name));
        }
    }

    /// Reads what follows a `(`. The group's commands run, and its value becomes part of the current word.
    fn read_group(&mut self, chars: &mut Chars<'_>) {
        let mut group = Self {
            depth: self.depth + 1,
            ..Self::default()
        };
        if self.depth < MAX_SUBSTITUTION_DEPTH {
            group.read_statements(chars);
        }
        self.tokens.append(&mut group.tokens);

        let is_member_access = self.word.is_none() && starts_member_access(chars);
        let word = self.word.get_or_insert_default();

        let method = unescape(word).to_lowercase();
        if WRITING_METHODS.iter().any(|name| method.contains(name)) {
            self.statement.output_files.extend(group.output.first().cloned());
        }

        if is_member_access {
            word.push_str(UNKNOWN_WORD);
        } else {
            word.push_str(&join_items(&group.output));
        }
    }

    fn read_redirection(&mut self, chars: &mut Chars<'_>) {
        // A number or `*` directly before the operator names a stream, and so does the character after `>&`.
        self.word
            .take_if(|word| word.chars().all(|c| c.is_ascii_digit() || c == '*'));
        self.end_word();

        if chars.next_if(|c| matches!(c, '>' | '&')) == Some('&') {
            chars.next();
        } else {
            self.word_role = WordRole::OutputFile;
        }
    }

    /// Treats the statement so far as the left side of `$x = …` or `foreach ($x in …)`.
    fn start_assignment(&mut self) {
        self.end_word();
        let left_side = mem::take(&mut self.statement).arguments.concat().concat();

        // A type may come before the variable, as in `[string]$x`.
        let Some((name, operator)) = left_side.split_once("${").and_then(|(_, rest)| rest.split_once('}')) else {
            return;
        };
        self.statement.variable = Some(name.to_owned());

        // A compound assignment such as `+=` makes the value unknown.
        if !operator.is_empty() {
            self.word = Some(UNKNOWN_WORD.to_owned());
            self.end_statement();
        }
    }

    /// Ends the statement before a `|`, and makes its output the input of the next one.
    fn start_pipeline_stage(&mut self) {
        self.end_word();

        // An assignment gets the value of the pipeline's last stage.
        let variable = self.statement.variable.take();
        let input_file = cmdlets::piped_file(&self.statement.arguments);

        let output_start = self.output.len();
        self.end_statement();
        let piped = self.output.split_off(output_start).concat();

        self.statement = Statement {
            variable,
            input_file,
            input_text: unescape(self.variable_texts.get(&piped).unwrap_or(&piped)),
            ..Statement::default()
        };
    }

    fn push_char(&mut self, c: char) {
        let word = self.word.get_or_insert_default();
        match c {
            '\\' => word.push('/'),
            // Cmdlets expand wildcards themselves, so quoting doesn't disable them.
            '*' | '?' => word.push(c),
            c => push_escaped(word, c),
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        let is_foreach_keyword = word == "in" && self.statement.is_expression();

        match (mem::take(&mut self.word_role), self.statement.arguments.last_mut()) {
            (WordRole::OutputFile, _) => self.statement.output_files.push(word),
            (WordRole::ListItem, Some(list)) => list.push(word),
            (_, Some(_)) if is_foreach_keyword => self.start_assignment(),
            _ => self.statement.arguments.push(vec![word]),
        }
    }

    fn end_statement(&mut self) {
        self.end_word();
        self.word_role = WordRole::Argument;

        if self.statement.is_empty() {
            // Keep its input and variable, because a statement continues on the next line after `|` or `=`.
            self.statement.mode = None;
            return;
        }

        let mut statement = mem::take(&mut self.statement);
        let variable = statement.variable.take();
        let value = statement.evaluate();
        self.tokens.push(Token::Command(statement.into_command()));

        if let Some(variable) = variable {
            self.push_assignment(&variable, &value);
        }
        self.output.extend(value);
    }

    fn push_assignment(&mut self, variable: &str, value: &[Word]) {
        self.tokens.push(Token::Command(Command {
            words: vec![format!("{variable}={}", join_items(value))],
            ..Command::default()
        }));
        self.variable_texts.insert(format!("${{{variable}}}"), value.concat());
    }
}

/// Returns the `${NAME}` that stands for a PowerShell variable.
///
/// Names are case-insensitive. Ordinary variables get a prefix, because `$path` isn't the same as `$env:PATH`.
fn to_sh_variable(name: &str) -> Word {
    let name = name.to_uppercase();

    if name.starts_with("ENV:") || name == "PWD" || name == "HOME" {
        format!("${{{}}}", name.trim_start_matches("ENV:"))
    } else {
        format!("${{ps_{name}}}")
    }
}

/// Returns whether a property or an index comes next. Skips `.Path` first, since that's the path itself.
fn starts_member_access(chars: &mut Chars<'_>) -> bool {
    const PATH_PROPERTY: &str = ".path";

    let upcoming: String = chars.clone().take(PATH_PROPERTY.len()).collect();
    if upcoming.eq_ignore_ascii_case(PATH_PROPERTY) {
        chars.nth(PATH_PROPERTY.len() - 1);
    }
    matches!(chars.peek(), Some('.' | '['))
}

/// Reads past `terminator`, and returns the text before it.
fn read_until(terminator: &str, chars: &mut Chars<'_>) -> String {
    let mut text = String::new();
    while !text.ends_with(terminator)
        && let Some(c) = chars.next()
    {
        text.push(c);
    }

    text.strip_suffix(terminator).unwrap_or(&text).to_owned()
}
