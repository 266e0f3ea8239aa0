//! Reads a command line of PowerShell into the parts that `sh` would have for the same work.
//!
//! A backslash becomes a slash, because the words that matter are paths.

#[path = "cmdlets.rs"]
mod cmdlets;

use std::collections::HashMap;

use self::cmdlets::{List, UNKNOWN, one_word};
use super::words::{Chars, Command, DEPTH, Part, Word, plain, protect, protected};

/// Methods of .NET that change the file in their first argument.
const METHODS: [&str; 3] = ["file]::write", "file]::append", "file]::delete"];

/// Returns none for a text with `<`, which PowerShell does not run.
pub(super) fn parts(text: &str) -> Option<Vec<Part>> {
    let mut reader = Reader::default();
    reader.read_all(&mut text.chars().peekable());
    (!reader.is_foreign).then_some(reader.parts)
}

/// The state between two characters.
#[derive(Default)]
struct Reader {
    /// How many parentheses are around this text.
    depth: usize,
    parts: Vec<Part>,
    statement: Statement,
    word: Option<Word>,
    next: Next,
    /// What the statements yield.
    value: List,
    /// The texts of variables, for a pipe.
    texts: HashMap<Word, Word>,
    is_foreign: bool,
}

/// What stands between two separators.
#[derive(Default)]
struct Statement {
    /// The variable that gets its value.
    variable: Option<String>,
    /// Whether it is a command; none before its first character. A text in quotes is a value, unless `&` is before it.
    is_command: Option<bool>,
    arguments: Vec<List>,
    /// The files that its redirections write.
    targets: Vec<Word>,
    /// The text or the file that a pipe brings.
    document: String,
    sources: Vec<Word>,
}

/// What the next word is.
#[derive(Default)]
enum Next {
    #[default]
    Argument,
    /// One more of a list, after a comma.
    Item,
    Target,
}

impl Reader {
    /// Reads to the end of the text, or of the parentheses.
    fn read_all(&mut self, chars: &mut Chars<'_>) {
        while let Some(c) = chars.next().filter(|c| *c != ')' || self.depth == 0) {
            self.read(c, chars);
        }
        self.end_statement();
    }

    fn read(&mut self, c: char, chars: &mut Chars<'_>) {
        if !c.is_whitespace() {
            self.statement.is_command.get_or_insert(!"'\"$@([".contains(c));
        }
        let begins = self.word.is_none();
        match c {
            '\'' | '"' => self.quoted(c, chars),
            '@' if begins => match chars.next_if(|c| matches!(c, '\'' | '"' | '(')) {
                Some('(') => self.group(chars),
                Some(quote) => self.word = Some(protected(until(&format!("\n{quote}@"), chars).trim_start())),
                // A variable that has the arguments.
                None => self.word = Some(UNKNOWN.to_owned()),
            },
            '`' => match chars.find(|c| *c != '\r') {
                Some('\n') | None => self.end_word(),
                Some(c) => self.push(c),
            },
            '$' => self.variable(chars),
            '(' => self.group(chars),
            '#' if begins => while chars.next_if(|c| *c != '\n').is_some() {},
            '<' if chars.next_if_eq(&'#').is_some() => drop(until("#>", chars)),
            '<' => self.is_foreign = true,
            '>' => self.redirect(chars),
            '=' if self.statement.is_command == Some(false) => self.assign(),
            ',' => {
                self.end_word();
                self.next = Next::Item;
            }
            '\n' if begins && matches!(self.next, Next::Item) => {}
            '|' => {
                // The variable gets what the last command of the pipe yields.
                self.end_word();
                let (variable, before) = (self.statement.variable.take(), self.value.len());
                let sources = cmdlets::source(&self.statement.arguments).into_iter().collect();
                self.end_statement();
                let piped = self.value.split_off(before).concat();
                let document = plain(self.texts.get(&piped).unwrap_or(&piped));
                self.statement = Statement {
                    variable,
                    document,
                    sources,
                    ..Statement::default()
                };
            }
            '&' if begins && self.statement.arguments.is_empty() => {}
            '&' => {
                self.end_statement();
                self.parts
                    .extend(chars.next_if_eq(&'&').is_none().then_some(Part::Background));
            }
            ';' | '\n' | '{' | '}' | ')' => self.end_statement(),
            ' ' | '\t' | '\r' => self.end_word(),
            '~' if begins => self.word = Some(c.into()),
            c => self.push(c),
        }
    }

    fn push(&mut self, c: char) {
        let word = self.word.get_or_insert_default();
        match c {
            '\\' => word.push('/'),
            // Cmdlets match patterns themselves, so quotes do not protect them.
            '*' | '?' => word.push(c),
            c => protect(word, c),
        }
    }

    fn quoted(&mut self, quote: char, chars: &mut Chars<'_>) {
        self.word.get_or_insert_default();
        // Two quotes stand for one.
        while let Some(c) = chars
            .next()
            .filter(|c| *c != quote || chars.next_if_eq(&quote).is_some())
        {
            match (quote, c) {
                ('"', '`') => chars.next().into_iter().for_each(|c| self.push(c)),
                ('"', '$') => self.variable(chars),
                _ => self.push(c),
            }
        }
    }

    fn variable(&mut self, chars: &mut Chars<'_>) {
        let name = match chars.next_if(|c| matches!(c, '(' | '{')) {
            Some('(') => return self.group(chars),
            Some(_) => until("}", chars),
            None => std::iter::from_fn(|| chars.next_if(|c| c.is_alphanumeric() || matches!(c, '_' | ':'))).collect(),
        };
        let name = name.to_uppercase();
        // `$path` is not the variable of the environment.
        let own = if name.starts_with("ENV:") || name == "PWD" || name == "HOME" {
            ""
        } else {
            "ps_"
        };
        let has_property = self.word.is_none() && has_property(chars);
        let value = format!("${{{own}{}}}", name.trim_start_matches("ENV:"));
        self.word
            .get_or_insert_default()
            .push_str(if has_property { UNKNOWN } else { &value });
    }

    /// Reads what stands in parentheses. Its commands run, and its value is a part of the word.
    fn group(&mut self, chars: &mut Chars<'_>) {
        let mut inner = Self {
            depth: self.depth + 1,
            ..Self::default()
        };
        if self.depth < DEPTH {
            inner.read_all(chars);
        }
        self.parts.append(&mut inner.parts);
        let has_property = self.word.is_none() && has_property(chars);
        let word = self.word.get_or_insert_default();
        let method = plain(word).to_lowercase();
        if METHODS.iter().any(|name| method.contains(name)) {
            self.statement.targets.extend(inner.value.first().cloned());
        }
        word.push_str(&one_word(if has_property { &[] } else { &inner.value }));
    }

    fn redirect(&mut self, chars: &mut Chars<'_>) {
        // A number or `*` before the sign names a stream, as does one after `>&`.
        self.word
            .take_if(|word| word.chars().all(|c| c.is_ascii_digit() || c == '*'));
        self.end_word();
        match chars.next_if(|c| matches!(c, '>' | '&')) {
            Some('&') => drop(chars.next()),
            _ => self.next = Next::Target,
        }
    }

    /// Takes what was read for the variable of `$x = ..`, or of `foreach ($x in ..)`.
    fn assign(&mut self) {
        self.end_word();
        let words = self.statement.arguments.concat().concat();
        // A type may stand before the name, and an operator after it, as in `+=`.
        let (name, operator) = words
            .split_once("${")
            .and_then(|(_, rest)| rest.split_once('}'))
            .unzip();
        self.statement = Statement {
            variable: name.map(str::to_owned),
            ..Statement::default()
        };
        if operator.is_some_and(|operator| !operator.is_empty()) {
            self.word = Some(UNKNOWN.to_owned());
            self.end_statement();
        }
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        match (std::mem::take(&mut self.next), self.statement.arguments.last_mut()) {
            (Next::Target, _) => self.statement.targets.push(word),
            (Next::Item, Some(list)) => list.push(word),
            (_, Some(_)) if word == "in" && self.statement.is_command == Some(false) => self.assign(),
            _ => self.statement.arguments.push(vec![word]),
        }
    }

    fn end_statement(&mut self) {
        self.end_word();
        self.next = Next::Argument;
        if self.statement.arguments.is_empty() && self.statement.targets.is_empty() {
            // A line can end after `|` or `=`.
            self.statement.is_command = None;
            return;
        }
        let Statement {
            variable,
            is_command,
            arguments,
            targets,
            document,
            sources,
        } = std::mem::take(&mut self.statement);
        let (words, value) = match arguments.as_slice() {
            _ if is_command == Some(true) => (cmdlets::in_sh(&arguments), cmdlets::value(&arguments)),
            [value] => (Vec::new(), value.clone()),
            // An operator follows. The items before its operand are whole, as the file of a method is.
            [first, ..] => (Vec::new(), first[..first.len() - 1].to_vec()),
            [] => Default::default(),
        };
        self.parts.push(Part::Command(Command {
            words,
            targets,
            document,
            sources,
        }));
        if let Some(variable) = variable {
            let words = vec![format!("{variable}={}", one_word(&value))];
            self.parts.push(Part::Command(Command {
                words,
                ..Command::default()
            }));
            self.texts.insert(format!("${{{variable}}}"), value.concat());
        }
        self.value.extend(value);
    }
}

/// Returns whether a property or an index follows a value. Reads past `.Path`, which is the path itself.
fn has_property(chars: &mut Chars<'_>) -> bool {
    if chars.clone().take(5).collect::<String>().eq_ignore_ascii_case(".path") {
        chars.nth(4);
    }
    chars.peek().is_some_and(|c| matches!(c, '.' | '['))
}

/// Reads past a mark, and returns the text before it.
fn until(mark: &str, chars: &mut Chars<'_>) -> String {
    let mut text = String::new();
    while !text.ends_with(mark)
        && let Some(c) = chars.next()
    {
        text.push(c);
    }
    text.strip_suffix(mark).unwrap_or(&text).to_owned()
}
