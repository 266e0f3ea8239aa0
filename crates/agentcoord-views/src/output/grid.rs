//! Borderless tables that fit the terminal's width.

use serde::Serialize;
use tabled::builder::Builder;
use tabled::settings::peaker::PriorityMax;
use tabled::settings::{Padding, Style, Width};

use super::fitting::{COLUMN_GAP, Column, ColumnKind, fit_columns};
use super::label::Label;
use super::tone::{Line, Tone};

/// A kind of thing that a row can stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    Approval,
    Agent,
    Lock,
    Task,
    Thread,
}

impl RowKind {
    /// The command that lists such rows, which is also their name in the dashboard's URLs.
    pub fn noun(self) -> &'static str {
        match self {
            Self::Task => "tasks",
            Self::Agent => "agents",
            Self::Lock => "locks",
            Self::Thread => "board",
            Self::Approval => "approvals",
        }
    }
}

/// The number of records that match a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Total {
    /// The number that was counted.
    total: usize,
    /// Whether there may be more, because an exact count would be too expensive.
    #[serde(rename = "total_is_minimum", skip_serializing_if = "std::ops::Not::not")]
    is_minimum: bool,
}

impl Total {
    pub fn exactly(total: usize) -> Self {
        Self {
            total,
            is_minimum: false,
        }
    }

    pub(crate) fn at_least(total: usize) -> Self {
        Self {
            total,
            is_minimum: true,
        }
    }

    pub fn number(self) -> usize {
        self.total
    }

    /// Returns whether the total is exactly `number`.
    pub fn is(self, number: usize) -> bool {
        self.total == number && !self.is_minimum
    }
}

impl std::fmt::Display for Total {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", if self.is_minimum { "at least " } else { "" }, self.total)
    }
}

/// A table: a header and rows. Columns in which every cell is empty are left out.
#[derive(Debug)]
pub struct Grid {
    header: Vec<Label>,
    prose: Vec<&'static str>,
    path: Option<&'static str>,
    rows: Vec<Row>,
    /// The line to show if the table has no rows.
    pub(super) empty_message: Option<String>,
}

#[derive(Debug)]
pub struct Row {
    pub tone: Tone,
    /// The cells, which may contain untrusted text.
    pub cells: Vec<String>,
    /// What the row represents, or `None` if it's just text.
    pub subject: Option<Subject>,
    pub group: Group,
}

/// What the dashboard sorts a row by.
#[derive(Clone, Copy, Debug, Default)]
pub struct Group {
    /// The word that people see for its state.
    pub state: &'static str,
}

/// What a row represents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The subcommand that shows its details.
    pub row_kind: RowKind,
    /// The argument for that subcommand: an ID, a name or a path.
    pub id: String,
    /// Its state, which determines what a person can do with it.
    pub state: &'static str,
}

impl Row {
    pub fn about(&mut self, row_kind: RowKind, id: &str, state: &'static str) {
        self.subject = Some(Subject {
            row_kind,
            id: id.to_owned(),
            state,
        });
    }
}

impl Grid {
    /// Creates a table with these columns.
    pub fn new<const N: usize>(header: [impl Into<Label>; N]) -> Self {
        Self {
            header: header.map(Into::into).to_vec(),
            prose: Vec::new(),
            path: None,
            rows: Vec::new(),
            empty_message: None,
        }
    }

    /// Sets the columns to truncate first when the terminal is too narrow. The default is the widest column.
    pub fn prose<const N: usize>(mut self, columns: [&'static str; N]) -> Self {
        self.prose = columns.to_vec();
        self
    }

    /// Sets the column that contains paths. They're truncated from the left, because the end of a path matters most.
    /// That happens after all prose has been truncated, unless this column is also marked as prose.
    pub fn path(mut self, column: &'static str) -> Self {
        self.path = Some(column);
        self
    }

    /// Sets the line to show if the table has no rows.
    pub fn or_line(self, empty_message: impl Into<String>) -> Self {
        Self {
            empty_message: Some(empty_message.into()),
            ..self
        }
    }

    /// Adds a row, and returns it.
    pub fn row<const N: usize>(&mut self, tone: Tone, cells: [String; N]) -> &mut Row {
        let at = self.rows.len();
        self.rows.push(Row {
            tone,
            cells: cells.to_vec(),
            subject: None,
            group: Group::default(),
        });
        &mut self.rows[at]
    }

    pub fn rows(&self) -> &[Row] {
        &self.rows
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the index and label of each column that has a value in the first `max_rows` rows.
    pub fn columns(&self, max_rows: usize) -> Vec<(usize, Label)> {
        let has_any = |i: usize| self.rows.iter().take(max_rows).any(|row| !row.cells[i].is_empty());
        self.header
            .iter()
            .copied()
            .enumerate()
            .filter(|(i, _)| has_any(*i))
            .collect()
    }

    /// Returns the header and at most `max_rows` rows as lines that fit into `width`. A table without rows has no lines.
    pub(super) fn lines(&self, max_rows: usize, width: usize) -> Vec<Line> {
        let column = |(i, label): (usize, Label)| {
            Column::new(
                self.column_kind(label.name()),
                label.name(),
                self.rows.iter().take(max_rows).map(|row| &row.cells[i]),
            )
        };
        let columns: Vec<Column> = self.columns(max_rows).into_iter().map(column).collect();
        if columns.is_empty() {
            return Vec::new();
        }

        let mut table = Builder::from_iter(fit_columns(columns, width)).build();
        table.with(Style::empty()).with(Padding::new(0, COLUMN_GAP, 0, 0));
        // Word columns haven't been truncated yet, so a line can still be too long.
        table.with(
            Width::truncate(width + COLUMN_GAP)
                .suffix("…")
                .priority(PriorityMax::right()),
        );

        let tones = std::iter::once(Tone::Strong).chain(self.rows.iter().map(|row| row.tone));
        tones
            .zip(table.to_string().lines().map(|line| line.trim_end().to_owned()))
            .collect()
    }

    fn column_kind(&self, name: &str) -> ColumnKind {
        match (self.prose.contains(&name), self.path == Some(name)) {
            (true, true) => ColumnKind::ProsePath,
            (true, false) => ColumnKind::Prose,
            (false, true) => ColumnKind::Path,
            (false, false) => ColumnKind::Word,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(width: usize) -> Vec<String> {
        grid().lines(9, width).into_iter().map(|(_, line)| line).collect()
    }

    fn grid() -> Grid {
        let mut grid = Grid::new(["PATH", "HOLDER", "EMPTY", "INTENT"])
            .prose(["INTENT"])
            .path("PATH");
        let cells = [
            "src/long/module/implementation.rs",
            "brave-heron",
            "",
            "a long story that nobody needs",
        ];
        grid.row(Tone::Plain, cells.map(str::to_owned));
        grid
    }

    #[test]
    fn prose_is_truncated_before_paths_and_paths_keep_their_end() {
        let last = |width| lines(width).pop().unwrap_or_default();
        assert_eq!(
            last(62),
            "src/long/module/implementation.rs  brave-heron  a long story …"
        );
        assert_eq!(last(50), "…dule/implementation.rs  brave-heron  a long stor…");
    }

    #[test]
    fn every_line_fits_however_narrow_the_terminal_is() {
        for width in 20..100 {
            let lines = lines(width);
            assert!(
                lines.iter().all(|line| line.chars().count() <= width),
                "{width}: {lines:?}"
            );
            assert!(!lines[0].contains("EMPTY"));
        }
    }
}
