//! Fits a table to a width, by dropping columns and truncating text.

use agentcoord_util::escape::escape_line;
use tabled::grid::util::string::get_line_width;

/// Columns that can be dropped in a narrow terminal, least important first. A row's `show` command still has them all.
const OPTIONAL_COLUMNS: [&str; 12] = [
    "PRIO", "TAGS", "GROUP", "ROLE", "ENDED", "MESSAGES", "SINCE", "AGE", "PROGRESS", "SEEN", "ENDS", "EXPIRES",
];
/// The minimum width of a truncated prose column.
const MIN_PROSE_WIDTH: usize = 12;
/// The minimum width of a truncated path column.
const MIN_PATH_WIDTH: usize = 16;
/// The number of spaces between columns.
pub(super) const COLUMN_GAP: usize = 2;

/// The kind of text in a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnKind {
    /// Words and numbers, which are never truncated.
    Word,
    /// Prose, which is truncated first.
    Prose,
    /// Paths, which are truncated after all prose, and from the left, because the end matters most.
    Path,
    /// Paths that are truncated along with the prose.
    ProsePath,
}

/// A column: its header, and the cells below it.
pub(super) struct Column {
    pub(super) kind: ColumnKind,
    cells: Vec<String>,
    width: usize,
}

impl Column {
    /// Creates a column from its header and cells, which may contain untrusted text.
    pub(super) fn new<'a>(kind: ColumnKind, header: &str, cells: impl Iterator<Item = &'a String>) -> Self {
        let cells: Vec<String> = std::iter::once(header.to_owned())
            .chain(cells.map(|cell| escape_line(cell)))
            .collect();
        let width = cells.iter().map(|cell| get_line_width(cell)).max().unwrap_or(0);
        Self { kind, cells, width }
    }

    fn is_prose(&self) -> bool {
        matches!(self.kind, ColumnKind::Prose | ColumnKind::ProsePath)
    }

    fn is_plain_path(&self) -> bool {
        self.kind == ColumnKind::Path
    }

    /// Returns `None` if the column must not be dropped.
    fn drop_rank(&self) -> Option<DropRank> {
        let (header, rows) = self.cells.split_first()?;
        Some(DropRank {
            importance: OPTIONAL_COLUMNS.iter().position(|name| *name == header.as_str())?,
            is_varied: rows.windows(2).any(|pair| pair[0] != pair[1]),
        })
    }
}

/// The order in which optional columns are dropped, lowest first. The fields are compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DropRank {
    /// Whether the rows have different values. A column that's the same in every row says little, so it goes first.
    is_varied: bool,
    /// The column's position in [`OPTIONAL_COLUMNS`].
    importance: usize,
}

/// Returns a table's header and rows, fitted to `width` as closely as possible.
pub(super) fn fit_columns(mut columns: Vec<Column>, width: usize) -> Vec<Vec<String>> {
    ensure_prose_column(&mut columns);
    drop_optional_columns(&mut columns, width);
    shrink_columns(&mut columns, width, Column::is_prose, MIN_PROSE_WIDTH);
    shrink_columns(&mut columns, width, Column::is_plain_path, MIN_PATH_WIDTH);

    let row_count = columns.first().map_or(0, |column| column.cells.len());
    let build_row = |i: usize| {
        columns
            .iter()
            .map(|column| truncate(&column.cells[i], column.width, column.kind))
            .collect()
    };
    (0..row_count).map(build_row).collect()
}

/// Treats the widest column of words as prose if the table has none, because some column has to be able to shrink. It's
/// never the first, which identifies the row.
fn ensure_prose_column(columns: &mut [Column]) {
    if columns.iter().any(Column::is_prose) {
        return;
    }

    let candidates = columns
        .iter_mut()
        .skip(1)
        .filter(|column| column.kind == ColumnKind::Word);
    if let Some(widest) = candidates.max_by_key(|column| column.width) {
        widest.kind = ColumnKind::Prose;
    }
}

/// Drops the less useful columns to make room for prose.
fn drop_optional_columns(columns: &mut Vec<Column>, width: usize) {
    while let Some((rank, index)) = find_next_to_drop(columns) {
        // A column whose values differ is worth truncating some prose for, but one that never changes isn't.
        let is_too_wide = if rank.is_varied {
            excess_width(columns, width) > 0
        } else {
            total_width(columns) > width
        };
        if !is_too_wide {
            return;
        }
        columns.remove(index);
    }
}

/// Returns the rank and the index of the least useful optional column.
fn find_next_to_drop(columns: &[Column]) -> Option<(DropRank, usize)> {
    let indexed = columns.iter().enumerate();
    indexed
        .filter_map(|(index, column)| Some((column.drop_rank()?, index)))
        .min()
}

/// Narrows the columns that `may_shrink` accepts, until the table fits or none of them is wider than `min_width`.
fn shrink_columns(columns: &mut [Column], width: usize, may_shrink: fn(&Column) -> bool, min_width: usize) {
    let excess = total_width(columns).saturating_sub(width);

    // Always take from the widest column, so that none is squeezed out by another.
    for _ in 0..excess {
        let candidates = columns.iter_mut().filter(|column| may_shrink(column));
        match candidates.max_by_key(|column| column.width) {
            Some(widest) if widest.width > min_width => widest.width -= 1,
            _ => return,
        }
    }
}

fn total_width(columns: &[Column]) -> usize {
    columns.iter().map(|column| column.width).sum::<usize>() + COLUMN_GAP * columns.len().saturating_sub(1)
}

/// Returns how much too wide the table would be if each column shrank to its share of the width. That's a third for a
/// single prose column, a quarter each for several, and half for a path.
fn excess_width(columns: &[Column], width: usize) -> usize {
    let prose_columns = columns.iter().filter(|column| column.is_prose()).count();
    let share = if prose_columns > 1 { width / 4 } else { width / 3 };
    let savings = |column: &Column| match column.kind {
        ColumnKind::Word => 0,
        ColumnKind::Prose | ColumnKind::ProsePath => column.width.saturating_sub(share),
        ColumnKind::Path => column.width.saturating_sub(width / 2),
    };
    total_width(columns).saturating_sub(columns.iter().map(savings).sum::<usize>() + width)
}

/// Cuts off the end of text that's too wide, and marks the cut with an ellipsis.
pub fn truncate_prose(text: &str, width: usize) -> String {
    truncate(text, width, ColumnKind::Prose)
}

/// Truncates text to a width. Paths lose their start, and anything else loses its end.
fn truncate(text: &str, width: usize, kind: ColumnKind) -> String {
    if get_line_width(text) <= width {
        return text.to_owned();
    }

    let keep_end = matches!(kind, ColumnKind::Path | ColumnKind::ProsePath);
    let mut chars: Vec<char> = text.chars().collect();
    if keep_end {
        chars.reverse();
    }

    let mut kept = String::new();
    for c in chars {
        kept.push(c);
        // Measure the whole string, because some characters combine with the previous one and some are double-width.
        if get_line_width(&kept) >= width {
            kept.pop();
            break;
        }
    }

    if keep_end {
        std::iter::once('…').chain(kept.chars().rev()).collect()
    } else {
        kept + "…"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task_columns() -> Vec<Column> {
        let column =
            |name: &str, cells: [&str; 2]| Column::new(ColumnKind::Word, name, cells.map(str::to_owned).iter());
        vec![
            column("ID", ["4f8553c4", "21ddcf31"]),
            column("STATUS", ["in progress", "pending"]),
            column("PRIO", ["3", "5"]),
            column(
                "TITLE",
                [
                    "Rotate the signing keys of the shop, and tell all partners",
                    "Fix the login",
                ],
            ),
            column("TAGS", ["shop", "shop"]),
            column("CLAIMED BY", ["brave-heron", ""]),
            column("AGE", ["12m ago", "just now"]),
            column("PROGRESS", ["40%", ""]),
        ]
    }

    #[test]
    fn optional_columns_are_dropped_to_make_room_for_prose() {
        let at = |width| fit_columns(task_columns(), width).swap_remove(1).join("|");
        assert_eq!(
            at(80),
            "4f8553c4|in progress|Rotate the signing keys of the sh…|brave-heron|40%"
        );
        assert_eq!(at(60), "4f8553c4|in progress|Rotate the signing keys…|brave-heron");
        assert!(
            at(140).ends_with("tell all partners|shop|brave-heron|12m ago|40%"),
            "{}",
            at(140)
        );
    }

    #[test]
    fn wide_characters_count_as_two_columns() {
        assert_eq!(truncate("日本語のテキスト", 7, ColumnKind::Prose), "日本語…");
        assert_eq!(truncate("日本語のテキスト", 7, ColumnKind::Path), "…キスト");
        assert_eq!(truncate("short", 7, ColumnKind::Path), "short");
    }
}
