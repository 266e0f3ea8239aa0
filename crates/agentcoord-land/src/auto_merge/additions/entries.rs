//! One side's addition, split into entries that can be moved as a whole.

use std::collections::HashSet;

/// Starts a name that any number of entries may share, unless another entry has it without this prefix. For example,
/// `import a.b` and `import a.c` both bind `a` to the same package.
pub(super) const SHARED: char = '\0';

/// The whole file as one side has it, with that side's addition at `start..end`.
#[derive(Clone, Copy)]
pub(super) struct Side<'s, 'a> {
    pub(super) lines: &'s [&'a str],
    pub(super) start: usize,
    pub(super) end: usize,
}

impl<'s, 'a> Side<'s, 'a> {
    /// Describes the same insertion one line further up, if that gives the same file.
    pub(super) fn rotate_up(self) -> Option<Self> {
        let start = self.start.checked_sub(1)?;
        let end = self.end - 1;
        (self.lines[start] == self.lines[end]).then_some(Self { start, end, ..self })
    }

    /// Returns the non-blank added lines with their indexes.
    pub(super) fn added_lines(self) -> impl Iterator<Item = (usize, &'a str)> {
        (self.start..self.end)
            .map(move |at| (at, self.lines[at]))
            .filter(|(_, line)| !is_blank(line))
    }

    /// Returns the index of the first non-blank line below the addition.
    pub(super) fn find_next_line(self) -> Option<usize> {
        (self.end..self.lines.len()).find(|at| !is_blank(self.lines[*at]))
    }

    /// Returns the blank lines directly above a line.
    pub(super) fn blanks_above(self, at: usize) -> &'s [&'a str] {
        let count = self.lines[..at].iter().rev().take_while(|line| is_blank(line)).count();
        &self.lines[at - count..at]
    }
}

/// A list item, import, section or definition, with everything that belongs to it.
pub(super) struct Entry<'a> {
    /// Where the entry starts and ends in its side's file, without the blank lines around it.
    pub(super) start: usize,
    pub(super) end: usize,
    /// Its first line, below any comments.
    pub(super) head: usize,
    pub(super) lines: Vec<&'a str>,
    /// Entries from different sides conflict if they share a name.
    pub(super) names: Vec<String>,
}

/// What a side added: first items that continue the current list or section, then blocks that stand on their own.
pub(super) struct Addition<'s, 'a> {
    pub(super) side: Side<'s, 'a>,
    pub(super) items: Vec<Entry<'a>>,
    pub(super) blocks: Vec<Entry<'a>>,
    /// Where the next entry starts.
    cursor: usize,
}

impl<'s, 'a> Addition<'s, 'a> {
    pub(super) fn new(side: Side<'s, 'a>) -> Self {
        Self {
            side,
            items: Vec::new(),
            blocks: Vec::new(),
            cursor: side.start,
        }
    }

    /// Makes an item of all remaining lines above `end`. Fails below a block, where it would belong to that block.
    pub(super) fn push_item(&mut self, head: usize, end: usize, names: Vec<String>) -> Option<()> {
        if !self.blocks.is_empty() {
            return None;
        }

        let entry = self.take_entry(head, end, names)?;
        self.items.push(entry);
        Some(())
    }

    /// Makes a block of all remaining lines above `end`.
    pub(super) fn push_block(&mut self, head: usize, end: usize, names: Vec<String>) -> Option<()> {
        let entry = self.take_entry(head, end, names)?;
        self.blocks.push(entry);
        Some(())
    }

    /// Fails unless the entry lies completely within the added lines.
    fn take_entry(&mut self, head: usize, end: usize, names: Vec<String>) -> Option<Entry<'a>> {
        if head < self.cursor || end > self.side.end {
            return None;
        }

        let start = (self.cursor..end).find(|at| !is_blank(self.side.lines[*at]))?;
        let end = end - self.side.blanks_above(end).len();
        self.cursor = end;
        Some(Entry {
            start,
            end,
            head,
            lines: self.side.lines[start..end].to_vec(),
            names,
        })
    }

    /// Fails if an added line belongs to no entry, or if the rest of the file already has one of the names.
    pub(super) fn finish(self, taken: &HashSet<String>) -> Option<Self> {
        let is_complete = self.side.lines[self.cursor..self.side.end]
            .iter()
            .all(|line| is_blank(line));
        let has_entries = self.cursor > self.side.start;

        if !has_entries || !is_complete || self.clashes_with(taken) {
            return None;
        }
        Some(self)
    }

    pub(super) fn clashes_with(&self, taken: &HashSet<String>) -> bool {
        self.names().any(|name| match name.strip_prefix(SHARED) {
            Some(name) => taken.contains(name),
            None => taken.contains(name) || taken.contains(&format!("{SHARED}{name}")),
        })
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.items.iter().chain(&self.blocks).flat_map(|entry| &entry.names)
    }

    /// Returns the added blank lines directly above a line.
    pub(super) fn added_blanks_above(&self, at: usize) -> &'s [&'a str] {
        let count = self.side.blanks_above(at).len().min(at - self.side.start);
        &self.side.lines[at - count..at]
    }

    pub(super) fn leading_blanks(&self) -> &'s [&'a str] {
        self.added_blanks_above(self.side.added_lines().next().map_or(self.side.start, |(at, _)| at))
    }

    pub(super) fn trailing_blanks(&self) -> &'s [&'a str] {
        self.added_blanks_above(self.side.end)
    }
}

pub(super) fn is_blank(line: &str) -> bool {
    line.trim().is_empty()
}

pub(super) fn measure_indent(line: &str) -> usize {
    let spaces = line.chars().take_while(|letter| matches!(letter, ' ' | '\t'));
    spaces.map(|space| if space == '\t' { 4 } else { 1 }).sum()
}

/// Lowercases a text and collapses its whitespace, so that it can serve as a name.
pub(super) fn normalize(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase()
}

/// Returns the package that a Python requirement such as `Foo_Bar[extra]>=2` names.
pub(super) fn parse_package_name(requirement: &str) -> String {
    let name = requirement
        .chars()
        .take_while(|letter| letter.is_alphanumeric() || "-_.".contains(*letter));
    name.collect::<String>().to_lowercase().replace(['_', '.'], "-")
}
