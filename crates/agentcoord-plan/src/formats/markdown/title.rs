//! Builds an item's title from its first paragraph, as a reader would see it.

use std::ops::Range;

use pulldown_cmark::{Event, LinkType, Tag, TagEnd};

use super::spec_kit;
use crate::formats::prose::{Label, parse_title_label};

/// A longer paragraph is shortened to its first sentence.
const MAX_TITLE_CHARS: usize = 120;
/// A shorter line was broken on purpose, rather than wrapped.
const MIN_WRAPPED_LINE_CHARS: usize = 50;

/// A finished title.
#[derive(Debug)]
pub(super) struct Title {
    pub(super) text: String,
    /// The byte offset from which the description has to take over, so that nothing is lost.
    pub(super) description_start: usize,
}

/// Collects the plain text of a paragraph.
#[derive(Debug, Default)]
pub(super) struct TitleBuilder {
    text: String,
    /// For each open emphasis, the delimiter to keep because it's really part of a name such as `__init__.py`.
    literal_delimiters: Vec<&'static str>,
    /// Whether the paragraph has something that plain text can't show, such as a link's address.
    is_lossy: bool,
    /// The byte offset of the first line that isn't part of the title.
    end: Option<usize>,
    /// The length of the bold text at the start, or 0 if there is none. It's known once some bold text has ended.
    bold_prefix_length: Option<usize>,
    strikethrough_depth: usize,
    /// The offset in `text` of the first word that's struck out.
    struck_from: Option<usize>,
    /// Whether there's text after `struck_from` that isn't struck out.
    has_unstruck_suffix: bool,
}

impl TitleBuilder {
    /// Adds an inline event that covers `range` in `source`. Anything before `title_start` is the checkbox.
    pub(super) fn add_event(&mut self, event: &Event<'_>, range: Range<usize>, source: &str, title_start: usize) {
        if range.end <= title_start {
            return;
        }

        match event {
            Event::Text(text) => {
                let checkbox_length = title_start.saturating_sub(range.start);
                self.push_text(text.get(checkbox_length..).unwrap_or(text));
            }
            Event::Code(code) => self.push_text(&format!("`{code}`")),

            // An author who starts a new sentence on a new line has moved on to the details.
            Event::SoftBreak if self.is_short() && starts_sentence(&source[range.end..]) => self.end_at(range.end),
            Event::SoftBreak => self.push_text(" "),

            Event::InlineHtml(html) if html.starts_with("<!--") => self.is_lossy = true,
            Event::InlineHtml(html) if !html.starts_with("<br") => self.push_text(html),
            Event::HardBreak | Event::InlineHtml(_) if !self.is_empty() => self.end_at(range.end),

            Event::Start(Tag::Emphasis | Tag::Strong) => self.open_emphasis(&source[range]),
            Event::End(TagEnd::Emphasis) => self.close_emphasis(),
            Event::End(TagEnd::Strong) => {
                self.close_emphasis();
                if self.bold_prefix_length.is_none() {
                    let starts_bold = source[title_start..].trim_start().starts_with("**");
                    self.bold_prefix_length = Some(if starts_bold { self.text.len() } else { 0 });
                }
            }

            Event::Start(Tag::Strikethrough) => self.strikethrough_depth += 1,
            Event::End(TagEnd::Strikethrough) => self.strikethrough_depth = self.strikethrough_depth.saturating_sub(1),

            Event::Start(Tag::Link { link_type, .. }) => {
                self.is_lossy |= !matches!(link_type, LinkType::Autolink | LinkType::Email);
            }
            Event::Start(Tag::Image { .. }) => self.is_lossy = true,
            _ => {}
        }
    }

    /// Whether the whole title is struck out. People often leave the item's number alone, as in `T7 ~~Add a page~~`.
    pub(super) fn is_struck_out(&self) -> bool {
        let Some(start) = self.struck_from.filter(|_| !self.has_unstruck_suffix) else {
            return false;
        };

        let (kept, struck) = self.text.split_at(start);
        let is_remark = struck.starts_with('(');
        kept.trim().is_empty() || (is_task_number(kept) && !is_remark)
    }

    /// Finishes the title of the paragraph at this byte range.
    pub(super) fn finish(self, paragraph: Range<usize>) -> Title {
        let text = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = text.trim_end_matches(':');

        // Whenever the title leaves something out, the description repeats the whole paragraph.
        if !fits_in_title(text) {
            return Title {
                text: self.shorten(text),
                description_start: paragraph.start,
            };
        }

        let description_start = if self.is_lossy {
            paragraph.start
        } else {
            self.end.unwrap_or(paragraph.end)
        };
        Title {
            text: text.to_owned(),
            description_start,
        }
    }

    /// Shortens a long paragraph to its bold opening words, its first sentence, or as many words as fit.
    fn shorten(&self, paragraph: &str) -> String {
        let bold_prefix = self
            .text
            .get(..self.bold_prefix_length.unwrap_or(0))
            .unwrap_or_default();
        let bold_prefix = bold_prefix.trim().trim_end_matches([':', '.']);
        if bold_prefix.contains(' ') && fits_in_title(bold_prefix) {
            return bold_prefix.to_owned();
        }

        match first_sentence(paragraph) {
            Some(sentence) if fits_in_title(sentence) => sentence.trim_end_matches(['.', ';']).to_owned(),
            _ => truncate_at_word(paragraph),
        }
    }

    fn is_empty(&self) -> bool {
        self.text.trim().is_empty()
    }

    fn is_short(&self) -> bool {
        self.text.chars().nth(MIN_WRAPPED_LINE_CHARS - 1).is_none()
    }

    /// Appends text, unless the title has already ended.
    fn push_text(&mut self, text: &str) {
        if self.end.is_some() {
            return;
        }

        if !text.trim().is_empty() {
            if self.strikethrough_depth > 0 {
                self.struck_from.get_or_insert(self.text.len());
            } else {
                self.has_unstruck_suffix |= self.struck_from.is_some();
            }
        }
        self.text.push_str(text);
    }

    fn end_at(&mut self, offset: usize) {
        self.end.get_or_insert(offset);
    }

    fn open_emphasis(&mut self, emphasis: &str) {
        let delimiter = literal_delimiter(emphasis);
        self.push_text(delimiter);
        self.literal_delimiters.push(delimiter);
    }

    fn close_emphasis(&mut self) {
        let delimiter = self.literal_delimiters.pop().unwrap_or_default();
        self.push_text(delimiter);
    }
}

/// Whether a text is just a task's number, possibly with Spec Kit's markers, as in `T007 [P] [US1]`.
///
/// `Phase 1` and `#42` don't count, because each of them can be a whole title.
fn is_task_number(text: &str) -> bool {
    let is_decoration = |word: &str| spec_kit::is_marker(word) || !word.contains(char::is_alphanumeric);

    parse_title_label(text).is_some_and(|(label, rest)| {
        (label.kind == Label::TASK || label.is_bare()) && rest.split_whitespace().all(is_decoration)
    })
}

fn fits_in_title(text: &str) -> bool {
    text.chars().count() <= MAX_TITLE_CHARS
}

fn starts_sentence(line: &str) -> bool {
    line.trim_start().starts_with(char::is_uppercase)
}

/// Returns the delimiter if the author didn't mean it as emphasis, as in `__init__.py` and `**/*.rs`, or else `""`.
fn literal_delimiter(emphasis: &str) -> &'static str {
    // Only the innermost of a long run of delimiters can belong to a name.
    let run = emphasis.bytes().take(8).take_while(|byte| b"*_".contains(byte)).count();
    let content = &emphasis[run..];
    let is_path = content.starts_with(['/', '.']);

    match run {
        2.. if emphasis.starts_with("__") => "__",
        2.. if is_path => "**",
        1 if is_path => "*",
        _ => "",
    }
}

/// Returns the first sentence with its punctuation, if another one follows it.
fn first_sentence(text: &str) -> Option<&str> {
    text.match_indices(['.', '!', '?', ';'])
        .take(MAX_TITLE_CHARS)
        .map(|(offset, punctuation)| text.split_at(offset + punctuation.len()))
        .find(|(before, after)| is_sentence_boundary(before, after))
        .map(|(sentence, _)| sentence)
}

/// A sentence doesn't end after `e.g.` or `v1.`, or in the middle of `a.rs`.
fn is_sentence_boundary(before: &str, after: &str) -> bool {
    let last_word = before.rsplit(' ').next().unwrap_or_default();
    let is_abbreviation = last_word.len() <= 3 || last_word[..last_word.len() - 1].contains('.');

    !is_abbreviation && after.starts_with(' ') && !after.trim_start().starts_with(char::is_lowercase)
}

fn truncate_at_word(text: &str) -> String {
    let limit = text
        .char_indices()
        .nth(MAX_TITLE_CHARS - 1)
        .map_or(text.len(), |(offset, _)| offset);
    let end = text[..limit].rfind(' ').unwrap_or(limit);

    format!("{}…", text[..end].trim_end_matches([',', ':', '-', '–', ' ']))
}
