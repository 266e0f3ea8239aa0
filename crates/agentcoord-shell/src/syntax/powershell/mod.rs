//! The parser for PowerShell, which produces the tree of an equivalent `sh` command line.
//!
//! The text is read one character at a time. Characters build up a word, words build up a [`Statement`], and each
//! finished statement becomes a node. For example, `$f = 'a.txt'; Remove-Item $f` becomes the tree of
//! `ps_F=(a.txt); rm -- "$ps_F"`. Each `(…)` or `{…}` is read by a nested [`Lexer`].
//!
//! Backslashes become slashes, because the only words that matter are paths.

mod cmdlets;
mod list;
mod statement;

use std::iter::Peekable;
use std::{iter, mem};

use self::list::{List, UNKNOWN_WORD, join_items};
use self::statement::{Mode, Statement};
use super::tree::{Input, MAX_NESTING, Node, Script};
use super::word::{Word, escape, push_escaped, unescape};

/// The text that hasn't been read yet.
type Chars<'a> = Peekable<std::str::Chars<'a>>;

/// Parts of the names of .NET methods that change the file in their first argument.
const WRITING_METHODS: [&str; 3] = ["file]::write", "file]::append", "file]::delete"];

/// A longer word isn't the name of a method.
const MAX_METHOD_BYTES: usize = 64;

/// Returns `None` if the script uses the `<` operator, which PowerShell rejects.
pub(super) fn parse(script: &str) -> Option<Script> {
    let mut lexer = Lexer::default();
    lexer.read_statements(&mut script.chars().peekable(), None);

    (!lexer.has_sh_syntax).then_some(Script {
        nodes: lexer.nodes,
        is_flattened: lexer.is_flattened,
    })
}

/// What the next word will be used as.
#[derive(Default, PartialEq, Eq)]
enum WordRole {
    #[default]
    Argument,
    /// Another item of the previous argument, after a comma.
    ListItem,
    OutputFile,
    AppendedFile,
}

#[derive(Default)]
struct Lexer {
    /// How many parentheses and braces surround the text.
    depth: usize,
    is_flattened: bool,
    nodes: Vec<Node>,
    /// The statement being read.
    statement: Statement,
    /// The word being read, or `None` between words.
    word: Option<Word>,
    word_role: WordRole,
    /// The values of the statements so far. In a group such as `(Join-Path a b)`, this is what the group evaluates to.
    output: List,
    /// Whether this is the `$x in …` of a `foreach` loop.
    is_loop_header: bool,
    /// Whether the last node is the assignment of a loop's items to its variable, so that the next block is its body.
    expects_loop_body: bool,
    /// Whether the text has a `<` operator, which shows that it's meant for `sh`.
    has_sh_syntax: bool,
}

impl Lexer {
    /// Reads to the end of the text, or to the character that closes the group or block.
    fn read_statements(&mut self, chars: &mut Chars<'_>, closer: Option<char>) {
        while let Some(c) = chars.next().filter(|c| Some(*c) != closer) {
            self.read_char(c, chars);
        }
        self.end_statement();
    }

    /// Reads a group or block. If that would be too deep, nothing is read, so its statements count as our own.
    fn read_nested(&mut self, chars: &mut Chars<'_>, closer: char) -> Self {
        let mut nested = Self {
            depth: self.depth + 1,
            ..Self::default()
        };
        if self.depth < MAX_NESTING {
            nested.read_statements(chars, Some(closer));
        }

        self.is_flattened |= nested.is_flattened || self.depth >= MAX_NESTING;
        self.has_sh_syntax |= nested.has_sh_syntax;
        nested
    }

    /// Reads what follows a `{`. Unless it's the body of a `foreach` loop, its statements count as running once.
    fn read_block(&mut self, chars: &mut Chars<'_>) {
        let header = self.take_loop_header();
        self.end_statement();
        let body = self.read_nested(chars, '}').nodes;

        match header {
            Some(Node::Array { name: variable, items }) => self.nodes.push(Node::For { variable, items, body }),
            other => self.nodes.extend(other.into_iter().chain(body)),
        }
    }

    /// Removes the node for the `($x in …)` that has just been read, if any. It assigns the loop's items to its
    /// variable.
    fn take_loop_header(&mut self) -> Option<Node> {
        if !self.expects_loop_body {
            return None;
        }

        let header = self.nodes.pop()?;
        self.expects_loop_body = false;
        Some(header)
    }

    /// Handles an unquoted character, and reads the rest of any construct that it starts.
    fn read_char(&mut self, c: char, chars: &mut Chars<'_>) {
        if !c.is_whitespace() {
            self.statement.mode.get_or_insert(Mode::from_first_char(c));
        }

        let starts_word = self.word.is_none();
        match c {
            '\'' | '"' => self.read_quoted(c, chars),
            '@' if starts_word => self.read_after_at_sign(chars),
            '`' => self.read_escape(chars),
            '$' => self.read_variable(chars),
            '(' => self.read_group(chars),
            '#' if starts_word => skip_line_comment(chars),
            // This is a block comment, `<# … #>`.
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
            // This is the call operator, as in `& 'my tool.exe'`.
            '&' if starts_word && self.statement.arguments.is_empty() => {}
            '&' => {
                self.end_statement();
                // `&&` only separates statements, while a single `&` starts a background job.
                if chars.next_if_eq(&'&').is_none() {
                    self.nodes.push(Node::Background);
                }
            }
            '{' => self.read_block(chars),
            // A loop's `{` may be on the line after its header.
            '\n' if self.expects_loop_body => {}
            ';' | '\n' | '}' | ')' => self.end_statement(),
            ' ' | '\t' | '\r' => self.end_word(),
            // The tilde is left unescaped, so that it expands to the home directory.
            '~' if starts_word => self.word = Some(c.into()),
            c => self.push_char(c),
        }
    }

    /// Reads what follows a backtick, which either continues the line or makes the next character literal.
    fn read_escape(&mut self, chars: &mut Chars<'_>) {
        match chars.find(|c| *c != '\r') {
            Some('\n') | None => self.end_word(),
            Some(c) => self.push_char(c),
        }
    }

    /// Reads the rest of a string. Variables and escapes only work between double quotes.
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
            Some(_brace) => read_until("}", chars),
            None => iter::from_fn(|| chars.next_if(|c| c.is_alphanumeric() || matches!(c, '_' | ':'))).collect(),
        };

        let is_member_access = self.read_member_access(chars);
        let word = self.word.get_or_insert_default();
        if is_member_access {
            word.push_str(UNKNOWN_WORD);
        } else {
            word.push_str(&to_sh_variable(&name));
        }
    }

    /// Reads what follows a `(`. The group's commands run, and its value becomes part of the current word.
    fn read_group(&mut self, chars: &mut Chars<'_>) {
        let mut group = self.read_nested(chars, ')');
        self.nodes.append(&mut group.nodes);
        self.expects_loop_body = group.is_loop_header;

        let is_member_access = self.read_member_access(chars);
        let word = self.word.get_or_insert_default();

        // In `[IO.File]::WriteAllText($file, $text)`, the word so far is the method and the group is its arguments.
        if is_writing_method(word) {
            let file = group.output.first().map_or(UNKNOWN_WORD, String::as_str);
            self.statement.appended_files.push(file.to_owned());
        }

        if is_member_access {
            word.push_str(UNKNOWN_WORD);
        } else {
            word.push_str(&join_items(&group.output));
        }
    }

    /// Returns whether the variable or group that was just read is followed by a property or an index, as in
    /// `$file.Name`. That makes its value unknown. In the middle of a word, as in `out/$name.txt`, a dot is just text.
    fn read_member_access(&self, chars: &mut Chars<'_>) -> bool {
        if self.word.is_some() {
            return false;
        }

        // `.Path` is the path itself, so it's consumed and the value stays known.
        skip_path_property(chars);
        matches!(chars.peek(), Some('.' | '['))
    }

    /// Reads what follows a `>`, as in `> FILE`, `2>> FILE` or `2>&1`.
    fn read_redirection(&mut self, chars: &mut Chars<'_>) {
        // A number or `*` directly before the operator names a stream, and so does the character after `>&`.
        self.word
            .take_if(|word| word.chars().all(|c| c.is_ascii_digit() || c == '*'));
        self.end_word();

        match chars.next_if(|c| matches!(c, '>' | '&')) {
            Some('&') => _ = chars.next(),
            Some(_) => self.word_role = WordRole::AppendedFile,
            None => self.word_role = WordRole::OutputFile,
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
        let piped_file = cmdlets::piped_file(&self.statement.arguments);

        let output_start = self.output.len();
        self.end_statement();
        let piped_text = join_items(&self.output.split_off(output_start));

        self.statement = Statement {
            variable,
            input: Some(piped_file.map_or(Input::Text(piped_text), Input::File)),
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

    /// Adds the word that's being read to the statement, in the place that its role calls for.
    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        let is_foreach_keyword = word == "in" && self.statement.is_expression();

        match (mem::take(&mut self.word_role), self.statement.arguments.last_mut()) {
            // `> $null` discards the output.
            (WordRole::OutputFile | WordRole::AppendedFile, _) if word == to_sh_variable("null") => {}
            (WordRole::OutputFile, _) => self.statement.output_files.push(word),
            (WordRole::AppendedFile, _) => self.statement.appended_files.push(word),
            (WordRole::ListItem, Some(list)) => list.push(word),
            (_, Some(_)) if is_foreach_keyword => {
                self.is_loop_header = true;
                self.start_assignment();
            }
            _ => self.statement.arguments.push(vec![word]),
        }
    }

    /// Turns the statement into a command. Its value is assigned to its variable, or else added to the output.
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
        self.nodes.push(Node::Command(statement.into_command()));

        match variable {
            Some(name) if value.is_empty() => self.nodes.push(Node::Array {
                name,
                items: vec![UNKNOWN_WORD.to_owned()],
            }),
            Some(name) => self.nodes.push(Node::Array { name, items: value }),
            None => self.output.extend(value),
        }
    }
}

fn is_writing_method(word: &str) -> bool {
    if word.len() > MAX_METHOD_BYTES {
        return false;
    }

    let method = unescape(word).to_lowercase();
    WRITING_METHODS.iter().any(|name| method.contains(name))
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

/// Skips `.Path` if it comes next, but not the start of a longer name such as `.PathName`.
fn skip_path_property(chars: &mut Chars<'_>) {
    const PATH_PROPERTY: &str = ".path";

    let upcoming: String = chars.clone().take(PATH_PROPERTY.len()).collect();
    let following = chars.clone().nth(PATH_PROPERTY.len());
    let is_longer_name = following.is_some_and(|c| c.is_alphanumeric() || c == '_');
    if upcoming.eq_ignore_ascii_case(PATH_PROPERTY) && !is_longer_name {
        chars.nth(PATH_PROPERTY.len() - 1);
    }
}

/// Skips to the end of the line, but not past the line break.
fn skip_line_comment(chars: &mut Chars<'_>) {
    while chars.next_if(|c| *c != '\n').is_some() {}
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
