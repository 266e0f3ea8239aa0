//! The parts of a Markdown text that can be tasks: items of lists, and headings with what is below them. Code, quotes and
//! comments have none.

use std::ops::Range;

use pulldown_cmark::{Event, HeadingLevel, Options, Parser, Tag, TagEnd};

use super::mark::{self, Mark};
use super::title::Title;

/// An item or a heading.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) kind: Kind,
    pub(super) mark: Option<Mark>,
    /// The item or the heading around it.
    pub(super) around: Option<usize>,
    pub(super) title: String,
    /// Where its description begins: after the title, or with it if the title does not say all.
    pub(super) description: usize,
    pub(super) range: Range<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Heading(HeadingLevel),
    Bullet,
    Number,
}

pub(super) fn read(text: &str) -> Vec<Part> {
    let options = Options::ENABLE_STRIKETHROUGH | Options::ENABLE_TABLES | Options::ENABLE_YAML_STYLE_METADATA_BLOCKS;
    let mut reader = Reader {
        text,
        parts: Vec::new(),
        headings: Vec::new(),
        items: Vec::new(),
        quotes: 0,
        title: None,
    };
    let mut lists = Vec::new();
    for (event, range) in Parser::new_ext(text, options).into_offset_iter() {
        match event {
            Event::Start(Tag::BlockQuote(_)) => {
                reader.end_title(range.start);
                reader.quotes += 1;
            }
            Event::End(TagEnd::BlockQuote(_)) => reader.quotes -= 1,
            _ if reader.quotes > 0 => {}
            Event::Start(Tag::List(first)) => {
                reader.end_title(range.start);
                lists.push(if first.is_some() { Kind::Number } else { Kind::Bullet });
            }
            Event::End(TagEnd::List(_)) => drop(lists.pop()),
            Event::Start(Tag::Item) => reader.begin(lists.last().copied().unwrap_or(Kind::Bullet), range),
            Event::End(TagEnd::Item) => {
                reader.end_title(range.end);
                reader.items.pop();
            }
            // A heading within an item is a part of it.
            Event::Start(Tag::Heading { level, .. }) if reader.items.is_empty() => {
                reader.end_headings(level, range.start);
                reader.begin(Kind::Heading(level), range);
            }
            Event::End(TagEnd::Paragraph | TagEnd::Heading(_)) => reader.end_title(range.end),
            Event::Start(Tag::CodeBlock(_) | Tag::HtmlBlock | Tag::Table(_)) | Event::Rule => {
                reader.end_title(range.start);
            }
            event => reader.add(&event, range),
        }
    }
    // No heading follows the last ones, so the text ends them.
    reader.end_headings(HeadingLevel::H1, text.len());
    reader.parts
}

struct Reader<'a> {
    text: &'a str,
    parts: Vec<Part>,
    /// The headings and the items around the current position.
    headings: Vec<usize>,
    items: Vec<usize>,
    quotes: usize,
    /// The title of the last part, while it is read, and where it begins.
    title: Option<(Title, Option<usize>)>,
}

impl Reader<'_> {
    fn begin(&mut self, kind: Kind, range: Range<usize>) {
        let around = self.items.last().or(self.headings.last()).copied();
        let open = if matches!(kind, Kind::Heading(_)) {
            &mut self.headings
        } else {
            &mut self.items
        };
        open.push(self.parts.len());
        self.parts.push(Part {
            kind,
            mark: None,
            around,
            title: String::new(),
            description: range.start,
            range,
        });
        self.title = Some((Title::default(), None));
    }

    /// Ends the headings that one of this level follows.
    fn end_headings(&mut self, level: HeadingLevel, end: usize) {
        while let Some(last) = self.headings.last().copied()
            && matches!(self.parts[last].kind, Kind::Heading(of) if of >= level)
        {
            self.parts[last].range.end = end;
            self.headings.pop();
        }
    }

    fn add(&mut self, event: &Event<'_>, range: Range<usize>) {
        let (Some((title, begin)), Some(part)) = (&mut self.title, self.parts.last_mut()) else {
            return;
        };
        let from = begin.get_or_insert_with(|| {
            // `\[ ]` is no box.
            let is_literal = self.text[..range.start].ends_with('\\');
            let marked = mark::of(&self.text[range.start..part.range.end]);
            let marked = marked.filter(|_| !is_literal && !matches!(part.kind, Kind::Heading(_)));
            let length = marked.as_ref().map_or(0, |(_, length)| *length);
            part.mark = marked.map(|(mark, _)| mark);
            range.start + length
        });
        title.add(event, range, self.text, *from);
    }

    /// Ends the title with the paragraph that it is. What follows belongs to the description.
    fn end_title(&mut self, end: usize) {
        let Some((title, begin)) = self.title.take() else {
            return;
        };
        let Some(part) = self.parts.last_mut() else { return };
        if title.is_struck() && part.mark != Some(Mark::Done) {
            part.mark = part.mark.as_ref().map(|_| Mark::Done);
        }
        (part.title, part.description) = title.finish(begin.unwrap_or(end)..end);
    }
}
