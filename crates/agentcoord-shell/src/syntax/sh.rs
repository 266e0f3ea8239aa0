//! The lexer for `sh`.
//!
//! It accepts any text, because an agent's command may be meant for another shell or have an unclosed quote.

use std::{iter, mem};

use super::token::{Chars, Command, MAX_SUBSTITUTION_DEPTH, Token, skip_line_comment};
use super::word::{Word, is_variable_char, push_escaped, unescape};

pub(super) fn tokenize(script: &str) -> Vec<Token> {
    Lexer::default().tokenize(script)
}

/// A redirection operator, which determines what the next word means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Redirection {
    /// `> FILE`
    Output,
    /// `< FILE`
    Input,
    /// `<<< TEXT`
    HereString,
    /// `<< DELIMITER`
    HereDocument,
    /// `>& DESCRIPTOR`
    Duplicate,
}

#[derive(Default)]
struct Lexer {
    /// How many command substitutions surround the text.
    depth: usize,
    tokens: Vec<Token>,
    /// The command being read.
    command: Command,
    /// The word being read, or `None` between words.
    word: Option<Word>,
    /// The redirection that's waiting for its word.
    redirection: Option<Redirection>,
    /// The delimiters of the here-documents that start on the next line.
    pending_delimiters: Vec<String>,
}

impl Lexer {
    fn tokenize(mut self, script: &str) -> Vec<Token> {
        let mut chars = script.chars().peekable();
        while let Some(c) = chars.next() {
            self.read_char(c, &mut chars);
        }

        self.end_command();
        self.tokens
    }

    fn read_char(&mut self, c: char, chars: &mut Chars<'_>) {
        match c {
            '\'' => self.read_single_quoted(chars),
            '"' => self.read_double_quoted(chars),
            '\\' => match chars.next() {
                Some('\n') | None => {}
                Some(c) => self.push_literal(c),
            },
            '$' | '`' => self.read_expansion(c, chars),
            '#' if self.word.is_none() => skip_line_comment(chars),
            ' ' | '\t' | '\r' => self.end_word(),
            '>' | '<' => self.read_redirection(c, chars),
            // `&>file` redirects both streams.
            '&' if chars.peek() == Some(&'>') => {}
            ';' | '|' | '&' | '\n' | '(' | ')' => self.read_separator(c, chars),
            c => self.word.get_or_insert_default().push(c),
        }
    }

    fn read_single_quoted(&mut self, chars: &mut Chars<'_>) {
        let word = self.word.get_or_insert_default();
        for c in chars.take_while(|c| *c != '\'') {
            push_escaped(word, c);
        }
    }

    fn read_double_quoted(&mut self, chars: &mut Chars<'_>) {
        // Even `""` is a word.
        self.word.get_or_insert_default();

        while let Some(c) = chars.next() {
            match c {
                '"' => break,
                '\\' if chars.next_if_eq(&'\n').is_some() => {}
                '\\' => {
                    // Before any other character, a backslash is literal, as in a Windows path.
                    let escaped = chars.next_if(|c| matches!(c, '$' | '`' | '"' | '\\'));
                    self.push_literal(escaped.unwrap_or('\\'));
                }
                '$' | '`' => self.read_expansion(c, chars),
                c => self.push_literal(c),
            }
        }
    }

    /// Reads what follows `$` or a backtick.
    ///
    /// A variable is normalized to `${NAME}`. A command substitution leaves only its sigil in the word, which marks the
    /// word's value as unknown.
    fn read_expansion(&mut self, sigil: char, chars: &mut Chars<'_>) {
        let word = self.word.get_or_insert_default();
        word.push(sigil);

        if sigil == '`' {
            let script: String = chars.take_while(|c| *c != '`').collect();
            self.push_substitution(&script);
        } else if chars.next_if_eq(&'(').is_some() {
            self.push_substitution(&read_to_closing_paren(chars));
        } else {
            word.push('{');
            word.push_str(&read_variable_name(chars));
            word.push('}');
        }
    }

    /// Adds the commands of a substitution. They run in a subshell, so a `cd` among them changes nothing outside.
    fn push_substitution(&mut self, script: &str) {
        if self.depth >= MAX_SUBSTITUTION_DEPTH {
            return;
        }

        let nested = Self {
            depth: self.depth + 1,
            ..Self::default()
        };
        self.tokens.push(Token::SubshellStart);
        self.tokens.extend(nested.tokenize(script));
        self.tokens.push(Token::SubshellEnd);
    }

    fn read_redirection(&mut self, first: char, chars: &mut Chars<'_>) {
        // A number directly before the operator is a file descriptor, not an argument.
        self.word.take_if(|word| word.chars().all(|c| c.is_ascii_digit()));
        self.end_word();

        let second = chars.next_if(|c| matches!(c, '<' | '>' | '|' | '&'));
        let redirection = match (first, second) {
            (_, Some('&')) => Redirection::Duplicate,
            ('<', Some('<')) if chars.next_if_eq(&'<').is_some() => Redirection::HereString,
            ('<', Some('<')) => {
                chars.next_if_eq(&'-');
                Redirection::HereDocument
            }
            ('<', None) => Redirection::Input,
            // This includes `<>`, which opens a file for both reading and writing.
            _ => Redirection::Output,
        };
        self.redirection = Some(redirection);
    }

    fn read_separator(&mut self, separator: char, chars: &mut Chars<'_>) {
        self.end_command();

        match separator {
            '(' => self.tokens.push(Token::SubshellStart),
            ')' => self.tokens.push(Token::SubshellEnd),
            '&' if chars.next_if_eq(&'&').is_none() => self.tokens.push(Token::Background),
            '\n' => self.read_here_documents(chars),
            _ => {}
        }
    }

    /// Reads the pending here-documents, and attaches them to the last command before them.
    fn read_here_documents(&mut self, chars: &mut Chars<'_>) {
        for delimiter in mem::take(&mut self.pending_delimiters) {
            let body = read_here_document(&delimiter, chars);

            let last_command = self.tokens.iter_mut().rfind(|token| matches!(token, Token::Command(_)));
            if let Some(Token::Command(command)) = last_command {
                command.input_text.push_str(&body);
            }
        }
    }

    fn push_literal(&mut self, c: char) {
        push_escaped(self.word.get_or_insert_default(), c);
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };

        match self.redirection.take() {
            Some(Redirection::Output) => self.command.output_files.push(word),
            Some(Redirection::Input) => self.command.input_files.push(word),
            Some(Redirection::HereString) => self.command.input_text.push_str(&unescape(&word)),
            Some(Redirection::HereDocument) => self.pending_delimiters.push(unescape(&word)),
            Some(Redirection::Duplicate) => {}
            None => self.command.words.push(word),
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        self.redirection = None;

        let command = mem::take(&mut self.command);
        if command != Command::default() {
            self.tokens.push(Token::Command(command));
        }
    }
}

/// Reads the `NAME` or `{NAME}` after a `$`.
fn read_variable_name(chars: &mut Chars<'_>) -> String {
    if chars.next_if_eq(&'{').is_some() {
        chars.take_while(|c| *c != '}').collect()
    } else {
        iter::from_fn(|| chars.next_if(|c| is_variable_char(*c))).collect()
    }
}

/// Reads past the `)` that matches an already consumed `(`, and returns the text between them.
fn read_to_closing_paren(chars: &mut Chars<'_>) -> String {
    let mut text = String::new();
    let mut depth = 0_usize;

    for c in chars {
        match c {
            '(' => depth += 1,
            ')' if depth == 0 => break,
            ')' => depth -= 1,
            _ => {}
        }
        text.push(c);
    }
    text
}

/// Reads past the line that holds `delimiter`, and returns the lines before it.
fn read_here_document(delimiter: &str, chars: &mut Chars<'_>) -> String {
    let mut body = String::new();

    while chars.peek().is_some() {
        let line: String = chars.take_while(|c| *c != '\n').collect();
        if line.trim_start_matches('\t').trim_end_matches('\r') == delimiter {
            break;
        }
        body.push_str(&line);
        body.push('\n');
    }
    body
}
