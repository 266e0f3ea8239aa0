//! A list: the answer of a command as lines, with a selected row and marked ones.

use super::wrap::wrapped;
use crate::commands::panes::{PANES, Pane};
use crate::output::tone::Line;
use crate::output::{Answer, Page, Subject};

#[derive(Default)]
pub(super) struct List {
    answer: Option<Box<dyn Answer>>,
    /// Text that rows must contain.
    pub(super) filter: String,
    /// The lines, each with what it stands for.
    pub(super) lines: Vec<(Line, Option<Subject>)>,
    /// The first line on the screen.
    pub(super) first: usize,
    selected: Option<Subject>,
    /// The position of the selected row among the rows. The next row takes its place when it ends.
    place: usize,
    pub(super) marked: Vec<Subject>,
    height: usize,
}

impl List {
    pub(super) fn take(&mut self, answer: Box<dyn Answer>) {
        self.answer = Some(answer);
    }

    /// Lays the answer out for a screen. An answer that `fits` shows only what has room there, unless rows are searched.
    pub(super) fn lay_out(&mut self, width: usize, height: usize, fits: bool) {
        self.height = height;
        let Some(answer) = &self.answer else { return };
        let rows = if fits && self.filter.is_empty() {
            height + MARGIN
        } else {
            usize::MAX
        };
        let mut page = Page::new(width, Some(rows)).with_ways(key);
        answer.table(&mut page);
        let wanted = self.filter.to_lowercase();
        let has = |text: &str| text.to_lowercase().contains(&wanted);
        let has_rows = page.lines_and_rows().any(|(_, row)| row.is_some());
        self.lines.clear();
        for (line, row) in page.lines_and_rows() {
            match row {
                Some(row) if row.cells.iter().any(|cell| has(cell)) => {
                    self.lines.push((line, row.subject.clone()));
                }
                // Without rows, the lines are searched.
                None if has_rows || has(&line.1) => {
                    self.lines
                        .extend(wrapped(&line, width).into_iter().map(|line| (line, None)));
                }
                _ => {}
            }
        }
        // A mark must not outlive its row, or an action would apply to what is not shown.
        self.marked
            .retain(|marked| self.lines.iter().any(|(_, subject)| subject.as_ref() == Some(marked)));
        self.step(0);
    }

    pub(super) fn selected(&self) -> Option<&Subject> {
        self.selected.as_ref()
    }

    /// Returns the rows that an action applies to: the marked ones of the same kind as the first, else the selected one.
    pub(super) fn chosen(&self) -> impl Iterator<Item = &Subject> {
        let selected = self.selected.iter().filter(|_| self.marked.is_empty());
        let opens = self.marked.first().map(|first| first.opens);
        selected.chain(self.marked.iter().filter(move |marked| Some(marked.opens) == opens))
    }

    /// Marks the selected row, or removes its mark, and selects the next one.
    pub(super) fn mark(&mut self) {
        let Some(selected) = self.selected.clone() else { return };
        match self.marked.iter().position(|marked| *marked == selected) {
            Some(marked) => drop(self.marked.remove(marked)),
            None => self.marked.push(selected),
        }
        self.step(1);
    }

    /// Selects the row that is so many rows below, or scrolls lines without rows.
    pub(super) fn step(&mut self, by: isize) {
        let rows: Vec<usize> = (0..self.lines.len())
            .filter(|line| self.lines[*line].1.is_some())
            .collect();
        let last = self.lines.len().saturating_sub(self.height);
        let Some(end) = rows.len().checked_sub(1) else {
            self.selected = None;
            self.first = self.first.saturating_add_signed(by).min(last);
            return;
        };
        // The first row stays selected when a more urgent one takes its place. One path can have several rows, so the old
        // place comes before others.
        let is_selected = |line: &usize| self.lines[*line].1 == self.selected;
        let is_kept = self.place == 0 || rows.get(self.place).is_some_and(is_selected);
        let kept = is_kept.then_some(self.place);
        let found = kept.or_else(|| rows.iter().position(is_selected));
        self.place = found.unwrap_or(self.place).saturating_add_signed(by).min(end);
        let line = rows[self.place];
        self.selected.clone_from(&self.lines[line].1);
        // The ends of the list also show the lines around its rows.
        let (above, below) = (line.saturating_sub(self.height.saturating_sub(1)), line);
        self.first = match self.place {
            0 => 0,
            place if place == end => last,
            _ => self.first,
        };
        self.first = self.first.clamp(above, below).min(last);
    }
}

/// Returns the key of the pane that shows what a command shows.
fn key(command: &str) -> String {
    let shows = |pane: &Pane| command.strip_prefix("agentcoord ") == pane.command.split(' ').next();
    // The first key is that of the status.
    PANES
        .iter()
        .position(shows)
        .map_or_else(String::new, |at| format!("{} shows all", at + 2))
}

/// The lines of a screen that a page leaves to the shell, as far as it does not need them.
const MARGIN: usize = 1;
