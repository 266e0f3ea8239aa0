//! The list: a command's output as lines, with a filter, a selected row and marked rows.

use agentcoord_views::output::tone::Line;
use agentcoord_views::output::{Answer, Page, Subject};
use agentcoord_views::panes::Pane;

use super::tab::Tab;
use super::wrap::wrap_line;

/// A page leaves this many lines free for the shell's prompt, but `top` has no prompt.
const PROMPT_LINES: usize = 1;

#[derive(Default)]
pub(super) struct List {
    output: Option<Box<dyn Answer>>,
    /// Text that a row must contain to be shown.
    pub(super) filter: String,
    pub(super) marked: Vec<Subject>,
    lines: Vec<ListLine>,
    /// The index of the first line on the screen.
    scroll: usize,
    height: usize,
    selected: Option<Subject>,
    /// The position of the selected row among the rows. If that row disappears, the next one takes its place.
    selected_index: usize,
}

pub(super) struct ListLine {
    pub(super) line: Line,
    /// What the line stands for, if it's a row that can be selected.
    pub(super) subject: Option<Subject>,
}

/// What to do with output that's taller than the screen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overflow {
    Scroll,
    /// Show only as many rows as fit, unless a filter is set.
    Truncate,
}

impl List {
    pub(super) fn set_output(&mut self, output: Box<dyn Answer>) {
        self.output = Some(output);
    }

    /// Renders the output for an area of the screen, and updates the selection and the marks to match.
    pub(super) fn lay_out(&mut self, width: usize, height: usize, overflow: Overflow) {
        self.height = height;
        let Some(output) = &self.output else { return };

        let page_height = if overflow == Overflow::Truncate && self.filter.is_empty() {
            height + PROMPT_LINES
        } else {
            usize::MAX
        };
        let mut page = Page::new(width, Some(page_height)).with_command_hints(tab_hint);
        output.table(&mut page);
        self.lines = filter_lines(&page, &self.filter, width);

        // A mark must not outlive its row, or an action could apply to something that isn't shown.
        self.marked
            .retain(|marked| self.lines.iter().any(|line| line.subject.as_ref() == Some(marked)));

        // The rows may have changed, so find the selected one again and keep it on the screen.
        self.move_selection(0);
    }

    /// The lines from the top of the screen onwards.
    pub(super) fn lines_from_top(&self) -> impl Iterator<Item = &ListLine> {
        self.lines.iter().skip(self.scroll)
    }

    pub(super) fn selected(&self) -> Option<&Subject> {
        self.selected.as_ref()
    }

    /// Lists the rows that an action applies to: the marked rows of the same type as the first, or else the selected row.
    pub(super) fn action_targets(&self) -> Vec<&Subject> {
        match self.marked.first() {
            Some(first) => self
                .marked
                .iter()
                .filter(|marked| marked.row_kind == first.row_kind)
                .collect(),
            None => self.selected.iter().collect(),
        }
    }

    /// Marks or unmarks the selected row, and selects the next one.
    pub(super) fn toggle_mark(&mut self) {
        let Some(selected) = self.selected.clone() else { return };

        if self.marked.contains(&selected) {
            self.marked.retain(|marked| *marked != selected);
        } else {
            self.marked.push(selected);
        }
        self.move_selection(1);
    }

    /// Moves the selection down, or up if `distance` is negative. Output without rows scrolls instead.
    pub(super) fn move_selection(&mut self, distance: isize) {
        let row_lines: Vec<usize> = (0..self.lines.len())
            .filter(|line| self.lines[*line].subject.is_some())
            .collect();
        let max_scroll = self.lines.len().saturating_sub(self.height);

        let Some(last_row) = row_lines.len().checked_sub(1) else {
            self.selected = None;
            self.scroll = self.scroll.saturating_add_signed(distance).min(max_scroll);
            return;
        };

        self.selected_index = self
            .locate_selection(&row_lines)
            .saturating_add_signed(distance)
            .min(last_row);
        let line = row_lines[self.selected_index];
        self.selected.clone_from(&self.lines[line].subject);

        // At either end of the list, also show the lines around the rows.
        if self.selected_index == 0 {
            self.scroll = 0;
        } else if self.selected_index == last_row {
            self.scroll = max_scroll;
        }

        // Scroll no further than it takes to have the selected line on the screen.
        let scroll_with_line_at_bottom = line.saturating_sub(self.height.saturating_sub(1));
        self.scroll = self.scroll.clamp(scroll_with_line_at_bottom, line).min(max_scroll);
    }

    /// Finds the selected row's position after the rows may have changed. `row_lines` has the line of each row.
    fn locate_selection(&self, row_lines: &[usize]) -> usize {
        let is_selected = |line: &usize| self.lines[*line].subject == self.selected;

        // At the top, the selection stays there even if a more urgent row arrives.
        if self.selected_index == 0 {
            return 0;
        }

        // One path can have several rows, so try the old position before searching for the first match.
        if row_lines.get(self.selected_index).is_some_and(is_selected) {
            return self.selected_index;
        }

        // If the row has disappeared, the one that's now in its position takes over.
        row_lines.iter().position(is_selected).unwrap_or(self.selected_index)
    }
}

/// Keeps the rows that contain `filter`, and the text around them. If there are no rows, the text itself is filtered.
fn filter_lines(page: &Page, filter: &str, width: usize) -> Vec<ListLine> {
    let filter = filter.to_lowercase();
    let is_match = |text: &str| text.to_lowercase().contains(&filter);
    let has_rows = page.lines_and_rows().any(|(_, row)| row.is_some());

    let mut lines = Vec::new();
    for ((tone, text), row) in page.lines_and_rows() {
        match row {
            Some(row) if row.cells.iter().any(|cell| is_match(cell)) => lines.push(ListLine {
                line: (tone, text),
                subject: row.subject.clone(),
            }),
            None if has_rows || is_match(&text) => {
                let wrapped = wrap_line(&(tone, text), width);
                lines.extend(wrapped.into_iter().map(|line| ListLine { line, subject: None }));
            }
            _ => {}
        }
    }
    lines
}

/// Replaces a suggested command with the key of the tab that shows the same thing, or with nothing.
fn tab_hint(command: &str) -> String {
    let subcommand = command.strip_prefix("agentcoord ");

    match Pane::ALL.into_iter().find(|pane| subcommand == Some(pane.subcommand())) {
        Some(pane) => format!("press {} for all", Tab::Pane(pane).number()),
        None => String::new(),
    }
}
