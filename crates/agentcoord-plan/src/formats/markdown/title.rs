//! The title of an item: the text of its first paragraph, as a reader sees it.

use std::ops::Range;

use pulldown_cmark::{Event, LinkType, Tag, TagEnd};

/// A longer paragraph is no title. Its first sentence is.
const LONG: usize = 120;
/// A shorter line was not broken because it was full.
const FULL: usize = 50;

#[derive(Debug, Default)]
pub(super) struct Title {
    text: String,
    /// Marks of emphasis that belong to a name, such as `__init__.py`.
    kept: Vec<&'static str>,
    /// Whether something of the paragraph is missing in the text.
    lacks: bool,
    /// Where the lines begin that are no part of the title.
    end: Option<usize>,
    /// The end of the bold text at the beginning.
    bold: usize,
    struck: usize,
    has_plain: bool,
}

impl Title {
    pub(super) fn is_empty(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// Adds text before any other.
    fn push(&mut self, text: &str) {
        if self.end.is_none() {
            self.has_plain |= self.struck == 0 && !text.trim().is_empty();
            self.text.push_str(text);
        }
    }

    /// Adds a part of the paragraph. `from` is the position in `source` from which text counts.
    pub(super) fn add(&mut self, event: &Event<'_>, range: Range<usize>, source: &str, from: usize) {
        match event {
            _ if range.end <= from => {}
            Event::Text(text) => self.push(text.get(from.saturating_sub(range.start)..).unwrap_or(text)),
            Event::Code(code) => self.push(&format!("`{code}`")),
            // An author who begins a new line with a new sentence means a new thought.
            Event::SoftBreak if self.text.chars().count() < FULL && begins_sentence(&source[range.end..]) => {
                self.end.get_or_insert(range.end);
            }
            Event::SoftBreak => self.push(" "),
            Event::InlineHtml(html) if html.starts_with("<!--") => self.lacks = true,
            Event::InlineHtml(html) if !html.starts_with("<br") => self.push(html),
            Event::HardBreak | Event::InlineHtml(_) if !self.is_empty() => drop(self.end.get_or_insert(range.end)),
            Event::Start(Tag::Emphasis | Tag::Strong) => {
                let marks = mark_of_name(&source[range]);
                self.push(marks);
                self.kept.push(marks);
            }
            Event::End(end @ (TagEnd::Emphasis | TagEnd::Strong)) => {
                let marks = self.kept.pop().unwrap_or_default();
                self.push(marks);
                if *end == TagEnd::Strong && self.bold == 0 && source[from..].trim_start().starts_with("**") {
                    self.bold = self.text.len();
                }
            }
            Event::Start(Tag::Strikethrough) => self.struck += 1,
            Event::End(TagEnd::Strikethrough) => self.struck = self.struck.saturating_sub(1),
            Event::Start(Tag::Link { link_type, .. }) => {
                self.lacks |= !matches!(link_type, LinkType::Autolink | LinkType::Email);
            }
            Event::Start(Tag::Image { .. }) => self.lacks = true,
            _ => {}
        }
    }

    /// Returns whether all of it is struck out: the author has dropped the item.
    pub(super) fn is_struck(&self) -> bool {
        !self.has_plain && !self.is_empty()
    }

    /// Returns the title of a paragraph, and where begins what it does not say.
    pub(super) fn finish(self, paragraph: Range<usize>) -> (String, usize) {
        let text = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = text.trim_end_matches(':').to_owned();
        if text.chars().count() <= LONG {
            // What the title lacks must be in the description, which then has the whole paragraph.
            return (
                text,
                if self.lacks {
                    paragraph.start
                } else {
                    self.end.unwrap_or(paragraph.end)
                },
            );
        }
        let bold = self
            .text
            .get(..self.bold)
            .unwrap_or_default()
            .trim()
            .trim_end_matches([':', '.']);
        let has_name = bold.contains(' ') && bold.chars().count() <= LONG;
        (
            if has_name {
                bold.to_owned()
            } else {
                first_sentence(&text)
            },
            paragraph.start,
        )
    }
}

fn begins_sentence(line: &str) -> bool {
    line.trim_start().starts_with(char::is_uppercase)
}

/// Returns the marks around an emphasis that are no emphasis to its author: those of `__init__.py` and `**/*.rs`.
fn mark_of_name(source: &str) -> &'static str {
    let inner = source.trim_start_matches(['*', '_']);
    match source.len() - inner.len() {
        2.. if source.starts_with("__") => "__",
        2.. if inner.starts_with(['/', '.']) => "**",
        1 if inner.starts_with(['/', '.']) => "*",
        _ => "",
    }
}

/// Returns the first sentence; without one, as many words as fit into a title.
fn first_sentence(text: &str) -> String {
    let ends = text.match_indices(['.', '!', '?', ';']).map(|(at, end)| at + end.len());
    let is_end = |at: &usize| {
        let (before, after) = text.split_at(*at);
        let word = before.rsplit(' ').next().unwrap_or_default();
        // Not after `e.g.` and `v1.`, and not before `rs` in `a.rs`.
        let is_short = word.len() <= 3 || word[..word.len() - 1].contains('.');
        after.starts_with(' ') && !is_short && !after.trim_start().starts_with(char::is_lowercase)
    };
    let sentence = ends
        .filter(is_end)
        .map(|at| &text[..at])
        .next()
        .filter(|s| s.chars().count() <= LONG);
    if let Some(sentence) = sentence {
        return sentence.trim_end_matches(['.', ';']).to_owned();
    }
    let most = text.char_indices().nth(LONG - 1).map_or(text.len(), |(at, _)| at);
    let end = text[..most].rfind(' ').unwrap_or(most);
    format!("{}…", text[..end].trim_end_matches([',', ':', '-', '–', ' ']))
}
