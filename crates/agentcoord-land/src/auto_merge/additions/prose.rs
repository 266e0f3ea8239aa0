//! Joins list items and sections in Markdown and other text files.
//!
//! An addition has up to two parts. Whatever comes before its first heading continues the current section, and is split
//! into items. From there on, each section is a block.

use std::collections::{HashMap, HashSet};

use super::entries::{Addition, Entry, Side, is_blank, measure_indent, normalize};
use super::order::{self, ListStyle, Placement, Usual};
use super::outline::{self, Heading, Html, Role};

const STYLE: ListStyle = ListStyle {
    is_item: outline::is_item,
    is_positional: false,
    is_prose: true,
};
/// Shorter items, such as names, often differ in only a few letters.
const MIN_COMPARED_CHARS: usize = 12;
const MAX_COMPARED_CHARS: usize = 300;
/// Two items are alike if less than this percentage of their text differs.
const MIN_DIFFERENCE_PERCENT: usize = 15;
/// Limits the product of the two sides' sizes. Lists that are too long to compare stay a conflict.
const MAX_COMPARISON_STEPS: usize = 200_000_000;

pub(super) fn join<'a>(markup: Html, sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    let roles = sides.map(|side| outline::assign_roles(markup, side.lines));
    let texts = [0, 1].map(|index| Text {
        markup,
        side: sides[index],
        roles: &roles[index],
    });
    if texts.iter().any(|text| text.is_cut_off() || text.adds_release()) {
        return None;
    }
    join_texts(texts, usual)
}

/// Joins two additions, each of which may continue the current section and then add sections of its own.
fn join_texts<'a>(texts: [Text<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    // The deeper section goes first, or it would become part of the other one.
    let placement = match texts.map(|text| text.list_headings().next().map(|(_, heading)| heading)) {
        [Some(main), Some(branch)] if main.mark != branch.mark => return None,
        [Some(main), Some(branch)] if main.level > branch.level => Some(Placement::End),
        [Some(main), Some(branch)] if main.level < branch.level => Some(Placement::Top),
        _ => None,
    };

    // If only one side continues the current section, it can do so with any kind of text.
    // If both do, they have to add items of the same kind.
    let first_lines = texts.map(Text::find_continuation);
    if let [Some(one), Some(other)] = first_lines
        && describe_item(one) != describe_item(other)
    {
        return None;
    }
    let needs_items = first_lines.iter().all(Option::is_some);
    let mut main = texts[0].split(needs_items)?;
    let mut branch = texts[1].split(needs_items)?;

    order::remove_equal_items(&main, &mut branch);
    if may_repeat_an_item(&main.items, &branch.items) {
        return None;
    }
    merge_common_sections(texts, &mut main, &mut branch, usual)?;

    // Link definitions below a bulleted list aren't part of it.
    let mut style = STYLE;
    if first_lines[0].and_then(outline::strip_bullet).is_some() {
        style.is_item = |line| outline::strip_bullet(line).is_some();
    }

    // The file's history only decides the order if the levels of the headings haven't.
    order::join([main, branch], style, &|| placement.or_else(usual))
}

/// Where both sides added the same heading, moves what the branch put below it into main's section.
fn merge_common_sections<'a>(
    texts: [Text<'_, 'a>; 2],
    main: &mut Addition<'_, 'a>,
    branch: &mut Addition<'_, 'a>,
    usual: Usual<'_>,
) -> Option<()> {
    let [main_text, branch_text] = texts;
    let mut main_index_by_title = HashMap::new();
    for (index, section) in main.blocks.iter().enumerate() {
        main_index_by_title.insert(main_text.side.lines[section.head], index);
    }

    // The branch only gets back the sections that main doesn't have.
    for section in std::mem::take(&mut branch.blocks) {
        let Some(index) = main_index_by_title.remove(branch_text.side.lines[section.head]) else {
            branch.blocks.push(section);
            continue;
        };

        let target = &mut main.blocks[index];
        if target.lines != section.lines {
            let main_body = main_text.narrow_to_body(target)?;
            let branch_body = branch_text.narrow_to_body(&section)?;

            let heading_length = main_body.side.start - target.start;
            target.lines.truncate(heading_length);
            target.lines.extend(join_texts([main_body, branch_body], usual)?);
        }
    }
    Some(())
}

/// One side of a text file, with the role of each line.
#[derive(Clone, Copy)]
struct Text<'s, 'a> {
    markup: Html,
    side: Side<'s, 'a>,
    roles: &'s [Role],
}

impl<'s, 'a> Text<'s, 'a> {
    /// Returns whether the addition starts or ends in the middle of a heading or a code block.
    fn is_cut_off(self) -> bool {
        [self.side.start, self.side.end]
            .iter()
            .any(|at| self.roles[*at] == Role::Attached)
    }

    /// Returns whether the addition starts a release in a changelog. Only a person knows which entries belong to it.
    fn adds_release(self) -> bool {
        let mut existing = self.roles[..self.side.start].iter().chain(&self.roles[self.side.end..]);
        let is_changelog = existing.any(|role| match role {
            Role::Heading(heading) => outline::is_changelog_section(self.side.lines[heading.title]),
            _ => false,
        });

        self.side.added_lines().any(|(at, line)| match self.roles[at] {
            Role::Heading(heading) => outline::mentions_release(self.side.lines[heading.title], is_changelog),
            Role::Text => self.may_be_unmarked_title(at) && outline::starts_with_release(line),
            Role::Attached => false,
        })
    }

    /// Returns whether an added line could be a title that has no markup, such as `1.2.0 (2024-05-01)`.
    fn may_be_unmarked_title(self, at: usize) -> bool {
        let line = self.side.lines[at];
        if outline::is_item(line) || measure_indent(line) > 0 {
            return false;
        }

        // Plain text doesn't always have a blank line above a title.
        let starts_paragraph = at == self.side.start || is_blank(self.side.lines[at - 1]);
        starts_paragraph || self.markup == Html::Plain
    }

    /// Lists the added headings, each with the index of its first line.
    fn list_headings(self) -> impl Iterator<Item = (usize, Heading)> {
        (self.side.start..self.side.end).filter_map(move |at| match self.roles[at] {
            Role::Heading(heading) => Some((at, heading)),
            _ => None,
        })
    }

    /// Returns the first added line, unless it starts a new section.
    fn find_continuation(self) -> Option<&'a str> {
        let (at, line) = self.side.added_lines().next()?;
        (self.roles[at] == Role::Text).then_some(line)
    }

    /// Returns the same text, but with only the lines below a section's heading as its addition.
    fn narrow_to_body(self, section: &Entry<'_>) -> Option<Self> {
        let Role::Heading(heading) = self.roles[section.start] else {
            return None;
        };
        Some(Self {
            side: Side {
                start: heading.body,
                end: section.end,
                ..self.side
            },
            ..self
        })
    }

    /// Splits the addition into items and sections. Unless it `needs_items`, any text above its first heading is one
    /// item.
    fn split(self, needs_items: bool) -> Option<Addition<'s, 'a>> {
        let mut addition = Addition::new(self.side);
        let first_heading = self.list_headings().next();
        let end = first_heading.map_or(self.side.end, |(at, _)| at);

        if needs_items {
            let above_heading = Self {
                side: Side { end, ..self.side },
                ..self
            };
            above_heading.push_items(&mut addition)?;
        } else if self.find_continuation().is_some() {
            addition.push_item(self.side.start, end, Vec::new())?;
        }
        if let Some((_, heading)) = first_heading {
            self.push_sections(heading.level, &mut addition)?;
        }
        addition.finish(&HashSet::new())
    }

    /// Makes a block of each added section, whose heading must be at `level`. Deeper headings stay inside it.
    fn push_sections(self, level: usize, addition: &mut Addition<'s, 'a>) -> Option<()> {
        if !self.ends_at_section_boundary(level) {
            return None;
        }

        let headings: Vec<_> = self
            .list_headings()
            .filter(|(_, heading)| heading.level <= level)
            .collect();
        for (index, (_, heading)) in headings.iter().enumerate() {
            // A heading that outranks the first one would take in the other side's sections.
            if heading.level < level {
                return None;
            }
            let title = self.side.lines[heading.title].trim().trim_matches(heading.mark);
            let end = headings.get(index + 1).map_or(self.side.end, |(at, _)| *at);
            addition.push_block(heading.title, end, name_section(title))?;
        }
        Some(())
    }

    /// Returns whether the addition is followed by the end of the file, or by a heading that ends a section at `level`.
    /// Any other text below it would become part of whichever side comes last.
    fn ends_at_section_boundary(self, level: usize) -> bool {
        // Link definitions belong to no section.
        let is_link = |line: &str| outline::parse_label(line).is_some() && !is_table_row(line);
        let lines = self.side.lines;
        let next = (self.side.end..lines.len()).find(|at| !is_blank(lines[*at]) && !is_link(lines[*at]));

        next.is_none_or(|at| matches!(self.roles[at], Role::Heading(heading) if heading.level <= level))
    }

    /// Makes an item of each added list item or table row. Fails if any added text belongs to none of them.
    fn push_items(self, addition: &mut Addition<'s, 'a>) -> Option<()> {
        let (first, first_line) = self.side.added_lines().next()?;
        let kind = describe_item(first_line)?;
        if self.is_indented_code(first) || self.is_continued_below(kind.indent) {
            return None;
        }
        if kind.is_row && !self.extends_table() {
            return None;
        }

        let mut heads = Vec::new();
        for (at, line) in self.side.added_lines().filter(|(at, _)| self.roles[*at] == Role::Text) {
            if describe_item(line) == Some(kind) {
                heads.push(at);
            } else if !self.continues_item(at, kind) {
                return None;
            }
        }

        for (index, head) in heads.iter().enumerate() {
            let end = heads.get(index + 1).copied().unwrap_or(self.side.end);
            addition.push_item(*head, end, name_item(&self.side.lines[*head..end]))?;
        }
        Some(())
    }

    /// Returns whether a line is part of the item above it. A table row never has more than one line.
    fn continues_item(self, at: usize, kind: ItemKind) -> bool {
        if kind.is_row {
            return false;
        }
        measure_indent(self.side.lines[at]) > kind.indent || self.is_wrapped_line(at)
    }

    /// Markdown lets an item continue on the next line without indentation.
    fn is_wrapped_line(self, at: usize) -> bool {
        let text = self.side.lines[at].trim();
        self.markup == Html::Markdown
            && !is_blank(self.side.lines[at - 1])
            && text.starts_with(char::is_alphanumeric)
            && !text.ends_with(':')
            && !outline::is_item(text)
    }

    /// Returns whether the next existing line belongs to whichever item is above it.
    fn is_continued_below(self, indent: usize) -> bool {
        let Some(at) = self.side.find_next_line() else {
            return false;
        };
        let line = self.side.lines[at];
        if measure_indent(line) > indent {
            return true;
        }

        // Without indentation, only ordinary text continues an item, and only if it's directly below it.
        let is_comment = line.trim().starts_with("<!--");
        let is_ordinary_text = self.roles[at] == Role::Text && !outline::is_item(line) && !is_comment;
        is_ordinary_text && !is_blank(self.side.lines[at - 1])
    }

    /// Returns whether a line is in a code block that has no fences, such as one that follows `::` in reStructuredText.
    fn is_indented_code(self, at: usize) -> bool {
        let indent = measure_indent(self.side.lines[at]);
        let mut above = self.side.lines[..at].iter().rev();
        let parent = above
            .find(|line| !is_blank(line) && measure_indent(line) < indent)
            .map_or("", |line| line.trim());

        let is_rst_code = parent.ends_with("::") || parent.starts_with(".. code");
        // In Markdown, four spaces start a code block, except below a list item.
        let is_markdown_code = self.markup == Html::Markdown && indent >= 4 && !outline::is_item(parent);
        is_rst_code || is_markdown_code
    }

    /// Returns whether the addition is in the body of an existing table.
    fn extends_table(self) -> bool {
        let Side { lines, start, end } = self.side;
        let is_delimiter =
            |line: &str| line.contains('-') && line.trim().chars().all(|letter| "|-:+ ".contains(letter));
        let follows_row = lines[..start].last().is_some_and(|line| is_table_row(line));
        // A blank line ends a table.
        let mut after_table = lines[start..end].iter().skip_while(|line| !is_blank(line));
        let has_only_rows = after_table.all(|line| is_blank(line));
        // A delimiter such as `|---|---|`, even on the next line, would make one of the added rows a header.
        let has_header = lines[start..]
            .iter()
            .take(end - start + 1)
            .any(|line| is_delimiter(line));

        follows_row && has_only_rows && !has_header
    }
}

/// What the items of one list, or the rows of one table, have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ItemKind {
    indent: usize,
    is_row: bool,
}

/// Returns `None` if a line doesn't start an item.
fn describe_item(line: &str) -> Option<ItemKind> {
    outline::is_item(line).then(|| ItemKind {
        indent: measure_indent(line),
        is_row: is_table_row(line),
    })
}

fn is_table_row(line: &str) -> bool {
    line.trim_start().starts_with('|')
}

/// A section is known by its title, and by its number if it has one, as in `3. Usage`. The `#` keeps these names apart
/// from item names.
fn name_section(title: &str) -> Vec<String> {
    let names = [Some(title), outline::parse_ordinal(title)].into_iter().flatten();
    names.map(|name| format!("# {}", normalize(name))).collect()
}

/// An item is known by its first line, its label or number, and the issues that it refers to.
fn name_item(lines: &[&str]) -> Vec<String> {
    let head = lines.first().copied().unwrap_or_default();
    let title = outline::strip_bullet(head).or_else(|| outline::parse_label(head));
    let mut names: Vec<_> = [title, outline::parse_ordinal(head)]
        .into_iter()
        .flatten()
        .map(normalize)
        .collect();

    names.extend(list_issues(lines));
    names
}

/// Lists the references to issues, such as `#42`.
fn list_issues(lines: &[&str]) -> impl Iterator<Item = String> {
    lines
        .iter()
        .flat_map(|line| line.split('#').skip(1))
        .filter_map(|text| {
            let number: String = text.chars().take_while(char::is_ascii_digit).collect();
            (!number.is_empty()).then(|| format!("#{number}"))
        })
}

/// Returns whether two items look like two wordings of one. Only their authors know which is right.
fn may_repeat_an_item(main: &[Entry<'_>], branch: &[Entry<'_>]) -> bool {
    let main: Vec<Wording> = main.iter().filter_map(Wording::from_item).collect();
    let branch: Vec<Wording> = branch.iter().filter_map(Wording::from_item).collect();

    let main_size: usize = main.iter().map(|wording| wording.text.len()).sum();
    let branch_size: usize = branch.iter().map(|wording| wording.text.len()).sum();
    if main_size.saturating_mul(branch_size) > MAX_COMPARISON_STEPS {
        return true;
    }

    main.iter().any(|one| branch.iter().any(|other| one.resembles(other)))
}

/// The start of an item's text, for comparing it with others.
struct Wording {
    text: Vec<char>,
    names_issue: bool,
}

impl Wording {
    /// Returns `None` for an item that's too short to compare.
    fn from_item(item: &Entry<'_>) -> Option<Self> {
        let text: Vec<char> = normalize(&item.lines.concat())
            .chars()
            .take(MAX_COMPARED_CHARS)
            .collect();
        if text.len() < MIN_COMPARED_CHARS {
            return None;
        }

        let names_issue = list_issues(&item.lines).next().is_some();
        Some(Self { text, names_issue })
    }

    fn resembles(&self, other: &Self) -> bool {
        // When both items name an issue, the numbers decide.
        if self.names_issue && other.names_issue {
            return false;
        }

        let distance = strsim::generic_levenshtein(&self.text, &other.text);
        let length = self.text.len().max(other.text.len());
        distance * 100 < length * MIN_DIFFERENCE_PERCENT
    }
}
