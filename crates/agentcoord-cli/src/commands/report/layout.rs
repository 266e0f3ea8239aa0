//! Lays the report's headings and tables out, either for a terminal or as Markdown.

use agentcoord_views::output::markdown::escape;
use agentcoord_views::output::{Grid, Page, Tone};

/// How many rows of a section are shown in a terminal.
const MAX_ROWS: usize = 10;
/// The columns to truncate first in a narrow terminal.
const PROSE_COLUMNS: [&str; 5] = ["TITLE", "TASK", "WORK", "WHY", "WHAT HAPPENED"];

pub(super) struct Layout<'a> {
    page: &'a mut Page,
    is_markdown: bool,
}

impl<'a> Layout<'a> {
    pub(super) fn new(page: &'a mut Page, is_markdown: bool) -> Self {
        if is_markdown {
            page.line("# AgentCoord report");
        }
        Self { page, is_markdown }
    }

    /// Adds a paragraph.
    pub(super) fn paragraph(&mut self, tone: Tone, text: &str) {
        self.page.gap();

        if self.is_markdown {
            self.page.line(escape(text));
        } else {
            self.page.toned(tone, text);
        }
    }

    /// Adds a table under a heading, unless it has no rows.
    pub(super) fn section<const N: usize>(
        &mut self,
        heading: &str,
        columns: [&'static str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) {
        let mut grid = Grid::new(columns).prose(PROSE_COLUMNS).path("FILE");
        for row in rows {
            grid.row(Tone::Plain, row);
        }
        if grid.len() == 0 {
            return;
        }

        self.page.gap();
        if self.is_markdown {
            self.page.line(format!("## {heading}"));
            self.page.gap();
            self.add_markdown_table(&grid);
        } else {
            self.page.toned(Tone::Strong, heading);
            self.page.excerpt(grid, MAX_ROWS);
        }
    }

    fn add_markdown_table(&mut self, grid: &Grid) {
        let columns = grid.columns(usize::MAX);

        self.add_markdown_row(columns.iter().map(|&(_, label)| to_sentence_case(label.name())));
        self.add_markdown_row(columns.iter().map(|_| "---".to_owned()));
        for row in grid.rows() {
            self.add_markdown_row(columns.iter().map(|&(index, _)| escape(&row.cells[index])));
        }
    }

    fn add_markdown_row(&mut self, cells: impl Iterator<Item = String>) {
        let cells: Vec<String> = cells.collect();
        self.page.line(format!("| {} |", cells.join(" | ")));
    }
}

/// Turns a column name such as `WHAT HAPPENED` into `What happened`.
fn to_sentence_case(column: &str) -> String {
    match column {
        "ID" => column.to_owned(),
        _ => column[..1].to_owned() + &column[1..].to_lowercase(),
    }
}
