//! Puts the entries of two additions in order, with the right blank lines between them.
//!
//! An *item* continues the list or section that the addition starts in, like an import or a bullet point. A *block*
//! stands on its own, like a function or a section with a heading. A *gap* is the blank lines between two entries.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::ptr;

use super::claims;
use super::entries::{Addition, Entry, Side, is_blank, measure_indent};

/// How many lines above and below a hunk are examined to learn the style of a list.
const CONTEXT_LINES: usize = 40;

/// Where a file takes new entries: above the previous one, or below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    Top,
    End,
}

/// Looks up where the file's latest entries went.
pub(super) type Usual<'u> = &'u dyn Fn() -> Option<Placement>;

/// How a format treats its items.
#[derive(Clone, Copy)]
pub(super) struct ListStyle {
    /// Recognizes the first line of an existing item.
    pub(super) is_item: fn(&str) -> bool,
    /// Whether an item may depend on its neighbours, like an option and its value. If so, main's items come
    /// first, so that they keep their positions and parallel lists stay aligned. None is dropped as a duplicate.
    pub(super) is_positional: bool,
    /// In prose, blank lines space out a list. Elsewhere they separate groups of items.
    pub(super) is_prose: bool,
}

/// An entry, and the addition that it came from.
#[derive(Clone, Copy)]
struct Placed<'p, 's, 'a> {
    addition: &'p Addition<'s, 'a>,
    entry: &'p Entry<'a>,
}

/// Joins the additions of main and the branch, unless they share a name or claim the same value.
/// All items go above all blocks.
pub(super) fn join<'a>(additions: [Addition<'_, 'a>; 2], style: ListStyle, usual: Usual<'_>) -> Option<Vec<&'a str>> {
    let [main, mut branch] = additions;

    // Where positions matter, equal items are only duplicates if both sides added exactly the same list.
    let main_lines = main.items.iter().map(|item| &item.lines);
    let is_identical = main_lines.eq(branch.items.iter().map(|item| &item.lines));
    if is_identical || !style.is_positional {
        remove_equal_items(&main, &mut branch);
    }

    let main_names: HashSet<String> = main.names().cloned().collect();
    if branch.clashes_with(&main_names) || claims::clash(&main, &branch, style.is_prose) {
        return None;
    }

    let neighbours = Neighbours::find(&main, style);
    let items = order_items(&main, &branch, &neighbours, style, usual);
    let blocks = order_blocks(&main, &branch, usual);
    write_entries(&items, &blocks, &neighbours, style)
}

/// Returns the lines of the items and then of the blocks, with a gap between each entry and the next.
fn write_entries<'p, 's, 'a>(
    items: &[Placed<'p, 's, 'a>],
    blocks: &[Placed<'p, 's, 'a>],
    neighbours: &Neighbours,
    style: ListStyle,
) -> Option<Vec<&'a str>> {
    let placed = [items, blocks].concat();

    let mut lines = placed.first()?.addition.leading_blanks().to_vec();
    for (index, &current) in placed.iter().enumerate() {
        if let Some(&previous) = placed[..index].last() {
            let is_block = index >= items.len();
            let gap = if were_adjacent(previous, current) {
                // Entries that were already next to each other keep their spacing.
                current.addition.added_blanks_above(current.entry.start).to_vec()
            } else if is_block {
                choose_block_gap(previous, current, style)
            } else if style.is_prose {
                neighbours.choose_prose_gap(current.entry)
            } else {
                choose_item_gap(previous, current)
            };
            lines.extend(gap);
        }
        lines.extend(&current.entry.lines);
    }
    lines.extend(placed.last()?.addition.trailing_blanks());
    Some(lines)
}

/// Removes the branch's items that main has added too.
pub(super) fn remove_equal_items(main: &Addition<'_, '_>, branch: &mut Addition<'_, '_>) {
    let known: HashSet<_> = main.items.iter().map(|item| item.lines.concat()).collect();
    branch.items.retain(|item| !known.contains(&item.lines.concat()));
}

/// Lists the items of both sides in their final order. Each side's items stay together.
fn order_items<'p, 's, 'a>(
    main: &'p Addition<'s, 'a>,
    branch: &'p Addition<'s, 'a>,
    neighbours: &Neighbours,
    style: ListStyle,
    usual: Usual<'_>,
) -> Vec<Placed<'p, 's, 'a>> {
    let list_items = |placement| {
        let additions = arrange(main, branch, placement).into_iter();
        additions
            .flat_map(|addition| addition.items.iter().map(move |entry| Placed { addition, entry }))
            .collect::<Vec<_>>()
    };
    if style.is_positional || main.items.is_empty() || branch.items.is_empty() {
        return list_items(Placement::End);
    }

    // A side that starts a group of its own must not come between the other side and its group.
    if !style.is_prose {
        match find_position(main).cmp(&find_position(branch)) {
            Ordering::Less => return list_items(Placement::End),
            Ordering::Greater => return list_items(Placement::Top),
            Ordering::Equal => {}
        }
    }
    list_items(usual().unwrap_or(neighbours.placement))
}

/// Lists the blocks of both sides in their final order. Main's come first, unless the file usually grows at the top.
fn order_blocks<'p, 's, 'a>(
    main: &'p Addition<'s, 'a>,
    branch: &'p Addition<'s, 'a>,
    usual: Usual<'_>,
) -> Vec<Placed<'p, 's, 'a>> {
    // Looking up the usual placement runs git, so it's only done if both sides have blocks.
    let placement = if main.blocks.is_empty() || branch.blocks.is_empty() {
        Placement::End
    } else {
        usual().unwrap_or(Placement::End)
    };

    let mut blocks = Vec::new();
    for addition in arrange(main, branch, placement) {
        blocks.extend(addition.blocks.iter().map(|entry| Placed { addition, entry }));
    }
    blocks
}

/// Where an addition's items belong among the added lines, from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Position {
    WithGroupAbove,
    Anywhere,
    WithGroupBelow,
}

/// A blank line on only one side of the items shows that they belong to the group on the other.
fn find_position(addition: &Addition<'_, '_>) -> Position {
    let has_gap_above = !addition.leading_blanks().is_empty();
    let has_gap_below = addition.blocks.is_empty() && !addition.trailing_blanks().is_empty();

    match (has_gap_above, has_gap_below) {
        (false, true) => Position::WithGroupAbove,
        (true, false) => Position::WithGroupBelow,
        _ => Position::Anywhere,
    }
}

/// Puts the two sides in order. The branch is the newer one, so `placement` says where it goes.
fn arrange<T>(main: T, branch: T, placement: Placement) -> [T; 2] {
    match placement {
        Placement::Top => [branch, main],
        Placement::End => [main, branch],
    }
}

/// Returns whether two entries come from the same side, where only blank lines were between them.
fn were_adjacent<'s, 'a>(above: Placed<'_, 's, 'a>, below: Placed<'_, 's, 'a>) -> bool {
    let gap = below.addition.side.blanks_above(below.entry.start);
    ptr::eq(above.addition, below.addition) && above.entry.end + gap.len() == below.entry.start
}

/// Keeps the blank lines that a block has on its own side, or that the other side left below its last entry.
fn choose_block_gap<'a>(above: Placed<'_, '_, 'a>, below: Placed<'_, '_, 'a>, style: ListStyle) -> Vec<&'a str> {
    let gap = pick_longer(
        find_trailing_gap(above),
        below.addition.side.blanks_above(below.entry.start),
    );
    if gap.is_empty() && style.is_prose {
        make_blank_line(below.entry)
    } else {
        gap
    }
}

/// Keeps the blank lines between two items of code, unless both sides set theirs apart in the same way. Then items of
/// one line, such as imports, form a single group.
fn choose_item_gap<'a>(above: Placed<'_, '_, 'a>, below: Placed<'_, '_, 'a>) -> Vec<&'a str> {
    let additions = [above.addition, below.addition];
    let both_start_a_group = additions.iter().all(|addition| !addition.leading_blanks().is_empty())
        || additions.iter().all(|addition| !addition.trailing_blanks().is_empty());
    if both_start_a_group && below.entry.lines.len() == 1 {
        return Vec::new();
    }
    pick_longer(
        find_trailing_gap(above),
        below.addition.added_blanks_above(below.entry.start),
    )
}

/// Returns the added blank lines below an entry, if it's the last one of its side.
fn find_trailing_gap<'s, 'a>(placed: Placed<'_, 's, 'a>) -> &'s [&'a str] {
    let Placed { addition, entry } = placed;
    let blanks = addition.trailing_blanks();
    if entry.end + blanks.len() == addition.side.end {
        blanks
    } else {
        &[]
    }
}

fn pick_longer<'a>(one: &[&'a str], other: &[&'a str]) -> Vec<&'a str> {
    if one.len() > other.len() {
        one.to_vec()
    } else {
        other.to_vec()
    }
}

fn make_blank_line(beside: &Entry<'_>) -> Vec<&'static str> {
    let uses_crlf = beside.lines.iter().any(|line| line.ends_with("\r\n"));
    if uses_crlf { vec!["\r\n"] } else { vec!["\n"] }
}

/// What the existing items around a hunk say about their list.
struct Neighbours {
    /// Whether most items have a blank line between them.
    is_spaced: bool,
    /// A list that both sides extended at its top has its newest entry first.
    placement: Placement,
}

impl Neighbours {
    /// Returns the blank lines above an item in prose, which are the same as in the rest of its list.
    fn choose_prose_gap(&self, item: &Entry<'_>) -> Vec<&'static str> {
        if self.is_spaced {
            make_blank_line(item)
        } else {
            Vec::new()
        }
    }

    /// Examines the list that an addition's items are part of.
    fn find(addition: &Addition<'_, '_>, style: ListStyle) -> Self {
        let Side { lines, start, end } = addition.side;
        let indent = addition
            .items
            .first()
            .map_or(0, |item| measure_indent(lines[item.head]));
        let list = List { lines, indent, style };

        let above = list.find_heads((0..start).rev());
        let below = list.find_heads(end..lines.len());
        let is_at_top = above.is_empty() && !below.is_empty();

        // A gap above the first item doesn't count, because it separates the list from whatever comes before it.
        let added = addition
            .items
            .iter()
            .map(|item| item.head)
            .filter(|at| list.starts_item(*at));
        let heads = above.into_iter().rev().chain(added).chain(below);
        let later_heads: Vec<usize> = heads.skip(1).collect();
        let spaced_count = later_heads.iter().filter(|at| is_blank(lines[**at - 1])).count();

        Self {
            is_spaced: spaced_count * 2 > later_heads.len(),
            placement: if is_at_top { Placement::Top } else { Placement::End },
        }
    }
}

/// A list in a file, which is recognized by the indentation of its items.
struct List<'s, 'a> {
    lines: &'s [&'a str],
    indent: usize,
    style: ListStyle,
}

impl List<'_, '_> {
    /// Follows the line `indexes` away from a hunk until the list ends, and returns those at which an item starts.
    fn find_heads(&self, indexes: impl Iterator<Item = usize>) -> Vec<usize> {
        indexes
            .take(CONTEXT_LINES)
            .take_while(|at| self.starts_item(*at) || self.continues_item(*at))
            .filter(|at| self.starts_item(*at))
            .collect()
    }

    fn starts_item(&self, at: usize) -> bool {
        let line = self.lines[at];
        !is_blank(line) && measure_indent(line) == self.indent && (self.style.is_item)(line)
    }

    fn continues_item(&self, at: usize) -> bool {
        let line = self.lines[at];
        let closes_bracket = line.trim().starts_with([')', ']', '}']);
        is_blank(line) || measure_indent(line) > self.indent || closes_bracket
    }
}
