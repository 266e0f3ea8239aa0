//! Splits source code into tokens, and records for each line which bracket, string or comment it starts in.

use super::language::{Language, Quote};

/// The tokens after which a `/` starts a regular expression, as in `split(/,/)`. After any other, it's a division.
const TOKENS_BEFORE_REGEX: [&str; 13] = ["return", "(", ",", "=", "=>", ">", ":", "[", "!", "&", "|", "?", "~"];
const REGEX: Quote = Quote {
    open: "/",
    close: "/",
    has_escapes: true,
    spans_lines: false,
};

/// The tokens of a file. For example, `use a::b; // why` has the tokens `use`, `a`, `::`, `b` and `;`.
pub(super) struct Scan<'a> {
    /// Words, strings and punctuation. Comments are left out, and a long string is cut after its first line.
    pub(super) tokens: Vec<&'a str>,
    /// The state at the start of each line, and at the end of the file.
    pub(super) lines: Vec<LineStart>,
}

#[derive(Clone, Copy)]
pub(super) struct LineStart {
    /// The index of the next token.
    pub(super) token: usize,
    /// The index of the innermost open bracket.
    pub(super) opener: Option<usize>,
    /// Whether the line continues a string, a comment, or a line that ends with a backslash.
    pub(super) is_continued: bool,
}

impl LineStart {
    pub(super) fn is_top_level(self) -> bool {
        self.opener.is_none() && !self.is_continued
    }
}

impl<'a> Scan<'a> {
    /// Returns the tokens of the lines `start..end`.
    pub(super) fn tokens_in(&self, start: usize, end: usize) -> &[&'a str] {
        &self.tokens[self.lines[start].token..self.lines[end].token]
    }
}

/// Returns `None` if brackets or quotes don't pair up, which usually means that the file uses syntax we don't know.
pub(super) fn scan_file<'a>(language: Language, lines: &[&'a str]) -> Option<Scan<'a>> {
    let mut scanner = Scanner {
        language,
        tokens: Vec::new(),
        openers: Vec::new(),
        quote: None,
        heredoc: None,
    };
    let mut starts = Vec::with_capacity(lines.len() + 1);
    let mut follows_backslash = false;

    // The extra empty line records the state at the end of the file.
    for line in lines.iter().map(|line| line.trim_end()).chain([""]) {
        let is_continued = follows_backslash || scanner.quote.is_some() || scanner.heredoc.is_some();
        starts.push(LineStart {
            token: scanner.tokens.len(),
            opener: scanner.openers.last().copied(),
            is_continued,
        });

        scanner.read_line(line)?;
        follows_backslash = line.ends_with('\\');
    }
    starts.last()?.is_top_level().then_some(Scan {
        tokens: scanner.tokens,
        lines: starts,
    })
}

struct Scanner<'a> {
    language: Language,
    tokens: Vec<&'a str>,
    /// The indexes in `tokens` of the brackets that are open, outermost first.
    openers: Vec<usize>,
    /// The string or block comment that continues on the next line.
    quote: Option<Quote>,
    /// The word that ends the current here-document.
    heredoc: Option<&'a str>,
}

impl<'a> Scanner<'a> {
    /// Adds the tokens of one line. Returns `None` if its brackets don't match.
    fn read_line(&mut self, line: &'a str) -> Option<()> {
        let mut rest = self.skip_continued_text(line);
        loop {
            let starts_word = rest.len() == line.len() || rest.starts_with(char::is_whitespace);
            rest = rest.trim_start();
            // In a shell, `$#` and `${#list}` aren't comments.
            let may_be_comment = starts_word || self.language != Language::Shell;
            let is_comment = may_be_comment && self.language.line_comments().iter().any(|mark| rest.starts_with(mark));
            if rest.is_empty() || is_comment {
                return Some(());
            }

            if let Some(comment) = self
                .language
                .block_comment()
                .filter(|comment| rest.starts_with(comment.open))
            {
                rest = self.skip_quoted(comment, &rest[comment.open.len()..]);
                continue;
            }

            let starts_line = rest.len() == line.len();
            let after = self.skip_token(rest, starts_line)?;
            self.push_token(&rest[..rest.len() - after.len()])?;
            rest = after;
        }
    }

    /// Skips the part of a line that belongs to a here-document, string or comment which began on an earlier one.
    fn skip_continued_text(&mut self, line: &'a str) -> &'a str {
        if let Some(word) = self.heredoc {
            // A here-document ends at a line with only its word, and perhaps punctuation, as in PHP's `EOT);`.
            let closing = line.trim_start().strip_prefix(word);
            let after = closing.filter(|after| after.chars().all(|letter| ";,)".contains(letter)));
            if after.is_some() {
                self.heredoc = None;
            }
            return after.unwrap_or_default();
        }

        match self.quote.take() {
            Some(quote) => self.skip_quoted(quote, line),
            None => line,
        }
    }

    /// Returns what follows the first token of `text`.
    fn skip_token(&mut self, text: &'a str, starts_line: bool) -> Option<&'a str> {
        // Make's only kind of string is `define ... endef`, which has to start a line.
        let may_be_string = starts_line || self.language != Language::Make;
        if let Some(quote) = self
            .language
            .strings()
            .iter()
            .find(|quote| may_be_string && text.starts_with(quote.open))
        {
            let inside = &text[quote.open.len()..];
            // A quote without a partner is an apostrophe, for example in JSX.
            if quote.spans_lines || text.ends_with('\\') || find_close(*quote, inside).is_some() {
                return Some(self.skip_quoted(*quote, inside));
            }
        }
        if let Some(after) = self.skip_special_literal(text) {
            return Some(after);
        }

        let after_word = text.trim_start_matches(|letter| self.language.is_word_char(letter));
        let word = &text[..text.len() - after_word.len()];
        // In a raw byte string such as `br#"a"#`, taking the `b` by itself leaves an ordinary raw string.
        if self.language == Language::Rust && word == "br" && after_word.starts_with(['"', '#']) {
            return text.get(1..);
        }
        if !word.is_empty() {
            return Some(after_word);
        }
        ["::", "=>"]
            .iter()
            .find_map(|pair| text.strip_prefix(pair))
            .or_else(|| skip_char(text))
    }

    /// Skips the literals that have no fixed delimiters: characters, regular expressions and here-documents. Returns
    /// `None` if `text` doesn't start with one.
    fn skip_special_literal(&mut self, text: &'a str) -> Option<&'a str> {
        match (self.language, text.chars().next()?) {
            // A character such as `'a'` or `'\n'`. A lifetime such as `'a` has no closing quote.
            (Language::Rust, '\'') => {
                let inside = &text[1..];
                let character = inside.strip_prefix('\\').unwrap_or(inside);
                skip_char(character)?.strip_prefix('\'')
            }
            // An escaped character, such as `\"`.
            (Language::Shell, '\\') => skip_char(&text[1..]),
            (Language::JavaScript | Language::Ruby, '/') if self.may_start_regex() => find_close(REGEX, &text[1..]),
            // A here-string, as in `cat <<< "$text"`, has no lines of its own.
            (Language::Shell, '<') if text.starts_with("<<<") => Some(&text[3..]),
            (Language::Shell | Language::Ruby | Language::Php, '<') => self.start_heredoc(text),
            _ => None,
        }
    }

    fn may_start_regex(&self) -> bool {
        match self.tokens.last() {
            Some(last) => TOKENS_BEFORE_REGEX.contains(last),
            None => true,
        }
    }

    /// Reads the start of a here-document, such as a shell's `<<-'EOF'`, Ruby's `<<~SQL` or PHP's `<<<EOT`, and returns
    /// the rest of the line. Returns `None` for anything else, such as the shift in `1 << 2`.
    fn start_heredoc(&mut self, text: &'a str) -> Option<&'a str> {
        let operator = if self.language == Language::Php { "<<<" } else { "<<" };
        let mut label = text.strip_prefix(operator)?.trim_start_matches(['-', '~']);
        if self.language == Language::Shell {
            label = label.trim_start();
        }
        label = label.trim_start_matches(['"', '\'', '\\']);
        if !label.starts_with(|letter: char| letter.is_alphabetic() || letter == '_') {
            return None;
        }

        let after = label.trim_start_matches(|letter: char| letter.is_alphanumeric() || letter == '_');
        self.heredoc = Some(&label[..label.len() - after.len()]);
        Some(after.trim_start_matches(['"', '\'']))
    }

    /// Returns what follows the closing delimiter. If there is none, the next line starts inside the quote.
    fn skip_quoted(&mut self, quote: Quote, inside: &'a str) -> &'a str {
        let after = find_close(quote, inside);
        if after.is_none() {
            self.quote = Some(quote);
        }
        after.unwrap_or_default()
    }

    /// Returns `None` for a closing bracket that doesn't match the one that's open.
    fn push_token(&mut self, token: &'a str) -> Option<()> {
        let [opening, closing] = self.language.brackets();
        if token.len() == 1 {
            if opening.contains(token) {
                self.openers.push(self.tokens.len());
            } else if let Some(kind) = closing.find(token) {
                let opener = self.tokens[self.openers.pop()?];
                if opening.find(opener) != Some(kind) {
                    return None;
                }
            }
        }
        self.tokens.push(token);
        Some(())
    }
}

/// Returns what follows the closing delimiter, if the text has one.
fn find_close(quote: Quote, mut text: &str) -> Option<&str> {
    loop {
        if let Some(after) = text.strip_prefix(quote.close) {
            return Some(after);
        }
        if quote.has_escapes
            && let Some(escaped) = text.strip_prefix('\\')
        {
            text = escaped;
        }
        text = skip_char(text)?;
    }
}

fn skip_char(text: &str) -> Option<&str> {
    text.get(text.chars().next()?.len_utf8()..)
}

/// Returns the tokens that aren't inside brackets, with their indexes. The outermost brackets are included, so
/// `f(a, [b]);` yields `f`, `(`, `)` and `;`.
pub(super) fn outer_tokens<'a>(tokens: &[&'a str]) -> impl Iterator<Item = (usize, &'a str)> {
    let mut depth = 0_usize;
    tokens.iter().copied().enumerate().filter(move |(_, token)| {
        if matches!(*token, ")" | "]" | "}") {
            depth = depth.saturating_sub(1);
        }
        let is_outer = depth == 0;
        if matches!(*token, "(" | "[" | "{") {
            depth += 1;
        }
        is_outer
    })
}

/// Returns what follows the pair of brackets that `tokens` starts with.
pub(super) fn skip_brackets<'t, 'a>(tokens: &'t [&'a str]) -> &'t [&'a str] {
    outer_tokens(tokens)
        .nth(1)
        .map_or(&[], |(close, _)| &tokens[close + 1..])
}

/// Returns what follows any leading attributes, decorators and annotations, such as `#[test]`, `[Obsolete]` or
/// `@app.get("/")`.
pub(super) fn skip_attributes<'t, 'a>(language: Language, mut tokens: &'t [&'a str]) -> &'t [&'a str] {
    loop {
        tokens = match tokens {
            ["#", "[", ..] => skip_brackets(&tokens[1..]),
            ["[", ..] if matches!(language, Language::CSharp | Language::C) => skip_brackets(tokens),
            ["@", _, rest @ ..] => {
                let mut rest = rest;
                while let ["." | ":", _, after @ ..] = rest {
                    rest = after;
                }
                if rest.first() == Some(&"(") {
                    skip_brackets(rest)
                } else {
                    rest
                }
            }
            _ => return tokens,
        };
    }
}

pub(super) fn is_word(token: &str) -> bool {
    token.starts_with(|letter: char| letter.is_alphanumeric() || "_$".contains(letter)) && !is_string(token)
}

pub(super) fn is_string(token: &str) -> bool {
    token.len() > 1 && token.ends_with(['"', '\'', '`'])
}

pub(super) fn unquote(token: &str) -> &str {
    token.trim_matches(['"', '\'', '`'])
}
