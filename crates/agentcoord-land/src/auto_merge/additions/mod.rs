//! Resolves conflicts in which both sides only added something, and keeping both can't change what either means.
//!
//! Each format splits the two additions into named entries, or gives up if they aren't whole entries. [`order`] then
//! checks that their names and numbers differ, and puts one side after the other. Whatever isn't recognized stays a
//! conflict.
//!
//! Wherever a function takes a pair of sides, main's comes first and the branch's second. Unless a function says
//! otherwise, returning `None` means giving up, which leaves the conflict to the agent.

mod claims;
mod code;
mod elements;
mod entries;
mod file_kind;
mod hunks;
mod language;
mod names;
mod order;
mod outline;
mod prose;
mod scan;
#[cfg(test)]
mod tests;
mod toml;
mod yaml;

use std::cell::LazyCell;

use self::entries::{Side, is_blank};
use self::file_kind::FileKind;
pub(crate) use self::file_kind::is_prose;
use self::hunks::{Conflicts, Hunk};
use self::language::Language;
pub(crate) use self::order::Placement;
use self::order::Usual;
pub(crate) use self::outline::find_moved_entry;

/// The file is read again for each hunk, so their number is limited.
const MAX_HUNKS: usize = 100;
/// How many lines a hunk may be moved up to find the start of its first entry.
const MAX_ROTATION: usize = 24;

/// A file in which both sides' additions were kept.
#[derive(Debug)]
pub(crate) struct Joined {
    pub(crate) text: String,
    /// The non-blank lines that the two sides added, in their final order and without line endings.
    pub(crate) added: Vec<String>,
}

/// Resolves every conflict in `diff3`, the output of `git merge-file -p --diff3 main base branch`.
///
/// Returns `None` if any conflict is a real one, or if there is no conflict to resolve. `usual` says where the file's
/// latest entries went. It's called at most once, and only if the order depends on it.
pub(crate) fn keep_both(
    path: &str,
    diff3: &str,
    marker_size: usize,
    usual: &dyn Fn() -> Option<Placement>,
) -> Option<Joined> {
    let kind = FileKind::detect(path)?;
    let Conflicts { common, hunks } = hunks::parse_additions(diff3, marker_size)?;
    if hunks.is_empty() || hunks.len() > MAX_HUNKS {
        return None;
    }

    let usual = LazyCell::new(usual);
    let mut merged = Vec::new();
    let mut added = Vec::new();
    let mut copied = 0;
    for hunk in &hunks {
        let above = &common[copied..hunk.position];
        merged.extend(above);

        let (rotation, lines) = resolve_hunk(kind, hunk, &merged, above.len(), &common[hunk.position..], &|| *usual)?;
        let kept = lines.iter().filter(|line| !is_blank(line));
        added.extend(kept.map(|line| line.trim_end_matches(['\r', '\n']).to_owned()));

        // The hunk has moved up past `rotation` common lines. They're taken back here, and copied again below it.
        merged.truncate(merged.len() - rotation);
        merged.extend(lines);
        copied = hunk.position - rotation;
    }
    merged.extend(&common[copied..]);

    Some(Joined {
        text: merged.concat(),
        added,
    })
}

/// Returns how many lines the hunk had to move up (at most `room`), and the lines to insert there.
///
/// Git slides an insertion down as far as it can. A test that was added above another one therefore arrives without
/// its own `#[test]`, and ends with the next test's.
fn resolve_hunk<'a>(
    kind: FileKind,
    hunk: &Hunk<'a>,
    before: &[&'a str],
    room: usize,
    after: &[&'a str],
    usual: Usual<'_>,
) -> Option<(usize, Vec<&'a str>)> {
    let files = hunk.sides.each_ref().map(|added| [before, added, after].concat());
    let mut sides = files.each_ref().map(|lines| Side {
        lines,
        start: before.len(),
        end: lines.len() - after.len(),
    });

    for rotation in 0..=room.min(MAX_ROTATION) {
        if let Some(lines) = join_sides(kind, sides, usual) {
            return Some((rotation, lines));
        }
        sides = [sides[0].rotate_up()?, sides[1].rotate_up()?];
    }
    None
}

fn join_sides<'a>(kind: FileKind, sides: [Side<'_, 'a>; 2], usual: Usual<'_>) -> Option<Vec<&'a str>> {
    match kind {
        FileKind::Prose(markup) => prose::join(markup, sides, usual),
        FileKind::Yaml => yaml::join(sides, usual),
        FileKind::Code(language) => {
            let scans = [
                scan::scan_file(language, sides[0].lines)?,
                scan::scan_file(language, sides[1].lines)?,
            ];
            let is_inside_brackets = scans[0].lines[sides[0].start].opener.is_some();
            if is_inside_brackets {
                elements::join(language, sides, &scans, usual)
            } else if language == Language::Toml {
                toml::join(sides, &scans, usual)
            } else {
                code::join(language, sides, &scans, usual)
            }
        }
    }
}
