//! Splits a command line into commands and words, as `sh` does.
//!
//! It accepts every text: an agent's command may be written for another shell, or have an open quote.

/// A word without its quotes. Each character that the quotes protect has a backslash before it, so that what the shell
/// replaces can still be told from what it does not.
pub(super) type Word = String;

/// Characters that mean something in a word, unless a backslash or quotes protect them.
const SPECIAL: &str = "\\$`*?[]{},~";

/// A command without its redirections.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Command {
    pub(super) words: Vec<Word>,
    /// The files that its redirections write.
    pub(super) targets: Vec<Word>,
    /// The text of its input, from a here-document or after `<<<`.
    pub(super) document: String,
    /// The files that it reads as its input.
    pub(super) sources: Vec<Word>,
}

/// A part of a command line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    Command(Command),
    /// A subshell begins, and a change of its directory ends with it.
    Open,
    Close,
    /// The command before it goes on in the background.
    Background,
}

/// What a redirection makes of the next word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Redirection {
    /// A file that is written.
    Write,
    /// A file that is read.
    Read,
    /// The input itself, after `<<<`.
    Text,
    /// The last line of a here-document.
    End,
    /// A descriptor, as in `2>&1`.
    Descriptor,
}

/// How deep substitutions in substitutions are read.
pub(super) const DEPTH: usize = 8;

/// The state between two characters.
#[derive(Default)]
struct Reader {
    /// How many substitutions are around this text.
    depth: usize,
    parts: Vec<Part>,
    command: Command,
    word: Option<Word>,
    redirection: Option<Redirection>,
    /// The last words of the here-documents that begin on the next line.
    documents: Vec<String>,
}

pub(super) type Chars<'a> = std::iter::Peekable<std::str::Chars<'a>>;

pub(super) fn parts(text: &str) -> Vec<Part> {
    parts_at(0, text)
}

fn parts_at(depth: usize, text: &str) -> Vec<Part> {
    let mut reader = Reader {
        depth,
        ..Reader::default()
    };
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        reader.read(c, &mut chars);
    }
    reader.end_command();
    reader.parts
}

/// Returns a word as the command gets it, if the shell replaces nothing in it.
pub(super) fn plain(word: &str) -> String {
    let mut chars = word.chars();
    let mut text = String::new();
    while let Some(c) = chars.next() {
        text.extend(if c == '\\' { chars.next() } else { Some(c) });
    }
    text
}

pub(super) fn protected(text: &str) -> Word {
    let mut word = Word::new();
    text.chars().for_each(|c| protect(&mut word, c));
    word
}

pub(super) fn protect(word: &mut Word, c: char) {
    if SPECIAL.contains(c) {
        word.push('\\');
    }
    word.push(c);
}

impl Reader {
    fn read(&mut self, c: char, chars: &mut Chars<'_>) {
        match c {
            '\'' => {
                let word = self.word.get_or_insert_default();
                chars.by_ref().take_while(|c| *c != '\'').for_each(|c| protect(word, c));
            }
            '"' => {
                self.word.get_or_insert_default();
                while let Some(c) = chars.next().filter(|c| *c != '"') {
                    match c {
                        '\\' if chars.next_if_eq(&'\n').is_some() => {}
                        // Before other characters it stands for itself, as in a path of Windows.
                        '\\' => self.push_protected(chars.next_if(|c| "$`\"\\".contains(*c)).unwrap_or(c)),
                        '$' | '`' => self.expansion(c, chars),
                        c => self.push_protected(c),
                    }
                }
            }
            '\\' => match chars.next() {
                Some('\n') | None => {}
                Some(c) => self.push_protected(c),
            },
            '$' | '`' => self.expansion(c, chars),
            '#' if self.word.is_none() => while chars.next_if(|c| *c != '\n').is_some() {},
            ' ' | '\t' | '\r' => self.end_word(),
            '>' | '<' => self.redirect(c, chars),
            // `&>file` writes both streams.
            '&' if chars.peek() == Some(&'>') => {}
            ';' | '|' | '&' | '\n' | '(' | ')' => {
                self.end_command();
                match c {
                    '(' => self.parts.push(Part::Open),
                    ')' => self.parts.push(Part::Close),
                    '&' if chars.next_if_eq(&'&').is_none() => self.parts.push(Part::Background),
                    '\n' => self.read_documents(chars),
                    _ => {}
                }
            }
            c => self.word.get_or_insert_default().push(c),
        }
    }

    fn push_protected(&mut self, c: char) {
        protect(self.word.get_or_insert_default(), c);
    }

    /// Reads what follows `$` or a backquote. A variable becomes `${NAME}`, however it is written. The commands of a
    /// substitution run too, so they are parts of their own.
    fn expansion(&mut self, sign: char, chars: &mut Chars<'_>) {
        let word = self.word.get_or_insert_default();
        word.push(sign);
        let inner: String = if sign == '`' {
            chars.by_ref().take_while(|c| *c != '`').collect()
        } else if chars.next_if_eq(&'(').is_some() {
            let mut depth = 1_usize;
            let is_inside = |c: &char| {
                depth = depth + usize::from(*c == '(') - usize::from(*c == ')');
                depth > 0
            };
            chars.by_ref().take_while(is_inside).collect()
        } else {
            word.push('{');
            if chars.next_if_eq(&'{').is_some() {
                word.extend(chars.by_ref().take_while(|c| *c != '}'));
            } else {
                word.extend(std::iter::from_fn(|| {
                    chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_')
                }));
            }
            word.push('}');
            return;
        };
        // As in a subshell: a `cd` inside changes nothing outside.
        if self.depth < DEPTH {
            self.parts.push(Part::Open);
            self.parts.extend(parts_at(self.depth + 1, &inner));
            self.parts.push(Part::Close);
        }
    }

    fn redirect(&mut self, sign: char, chars: &mut Chars<'_>) {
        // A number before the sign is a file descriptor.
        self.word.take_if(|word| word.chars().all(|c| c.is_ascii_digit()));
        self.end_word();
        self.redirection = Some(
            match (sign, chars.next_if(|next| matches!(next, '<' | '>' | '|' | '&'))) {
                (_, Some('&')) => Redirection::Descriptor,
                ('<', Some('<')) if chars.next_if_eq(&'<').is_some() => Redirection::Text,
                ('<', Some('<')) => {
                    let _dash = chars.next_if_eq(&'-');
                    Redirection::End
                }
                // `<>` opens a file for both.
                ('<', None) => Redirection::Read,
                _ => Redirection::Write,
            },
        );
    }

    fn end_word(&mut self) {
        let Some(word) = self.word.take() else { return };
        match self.redirection.take() {
            Some(Redirection::Write) => self.command.targets.push(word),
            Some(Redirection::Read) => self.command.sources.push(word),
            Some(Redirection::Text) => self.command.document.push_str(&plain(&word)),
            Some(Redirection::End) => self.documents.push(plain(&word)),
            Some(Redirection::Descriptor) => {}
            None => self.command.words.push(word),
        }
    }

    fn end_command(&mut self) {
        self.end_word();
        self.redirection = None;
        let command = std::mem::take(&mut self.command);
        if command != Command::default() {
            self.parts.push(Part::Command(command));
        }
    }

    /// Gives the here-documents to the last command before them.
    fn read_documents(&mut self, chars: &mut Chars<'_>) {
        for end in std::mem::take(&mut self.documents) {
            let mut text = String::new();
            while chars.peek().is_some() {
                let line: String = chars.by_ref().take_while(|c| *c != '\n').collect();
                if line.trim_start_matches('\t').trim_end_matches('\r') == end {
                    break;
                }
                text.push_str(&line);
                text.push('\n');
            }
            if let Some(Part::Command(command)) = self.parts.iter_mut().rfind(|part| matches!(part, Part::Command(_))) {
                command.document.push_str(&text);
            }
        }
    }
}
