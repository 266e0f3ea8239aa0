//! Conflicts in which both sides have only added lines at one place, as in changelogs and lists. Both additions stay.
//!
//! Everything else stays a conflict: headings, two wordings of one entry, and files that a program writes.

use std::cell::LazyCell;

use strsim::levenshtein;

use super::git::Git;
use crate::error::CliError;

/// Extensions of texts in which entries have an order. Names without an extension, such as `AUTHORS`, are texts too.
const PROSE: [&str; 7] = ["", "md", "markdown", "rst", "txt", "adoc", "org"];
/// Words that begin a line which imports something.
const IMPORTS: [&str; 10] =
    ["import ", "from ", "use ", "pub use ", "mod ", "pub mod ", "require", "include", "#include", "export "];
/// Lines around a conflict that say whether a list is sorted.
const AROUND: usize = 40;
/// Changes of a file that say where it takes new entries.
const HABITS: usize = 9;

/// Where a file takes new entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Top,
    End,
}

impl Place {
    /// Returns two additions in the order in which they stand.
    fn order<T>(self, earlier: T, later: T) -> [T; 2] {
        if self == Self::Top { [later, earlier] } else { [earlier, later] }
    }
}

/// Merges a file that two sides have changed. `sides` are the ids of its content before, in `rev`, and on the other side, which
/// comes second. Returns none when a conflict is a real one.
///
/// # Errors
/// `GIT` with git's message.
pub(super) fn merge(git: &Git, rev: &str, path: &str, sides: [&str; 3]) -> Result<Option<String>, CliError> {
    if is_generated(path) {
        return Ok(None);
    }
    let dir = tempfile::tempdir().map_err(|cause| CliError::internal("a temporary directory cannot be made", cause))?;
    let (mut files, mut marker) = (Vec::new(), 7);
    for (name, id) in [("base", sides[0]), ("main", sides[1]), ("branch", sides[2])] {
        let (file, text) = (dir.path().join(name), git.run_as_user(&["cat-file", "blob", id])?);
        // The markers are longer than any row of their signs in the file. Otherwise the line below a title could pass for one.
        marker = text.split(|byte| !b"<|=>".contains(byte)).fold(marker, |marker, row| marker.max(row.len() + 1));
        std::fs::write(&file, text).map_err(|cause| CliError::internal("a temporary file cannot be written", cause))?;
        files.push(file.to_string_lossy().into_owned());
    }
    let size = format!("--marker-size={marker}");
    let words = ["merge-file", "-p", "--diff3", &size, &files[1], &files[0], &files[2]];
    // Git refuses binary files.
    let Ok(Ok(text)) = git.answer(&words).map(String::from_utf8) else { return Ok(None) };
    Ok(resolve(&parts(&text, marker), path, || habit(git, rev, path)))
}

/// Resolves the conflicts of a file, if all are additions.
fn resolve(parts: &[Part<'_>], path: &str, habit: impl Fn() -> Option<Place>) -> Option<String> {
    let mut merged: Vec<&str> = Vec::new();
    // The habit costs a call of git, which a real conflict does not need.
    let usual = LazyCell::new(habit);
    for (at, part) in parts.iter().enumerate() {
        match part {
            Part::Same(lines) => merged.extend(lines),
            Part::Conflict([_, before, _]) if !before.is_empty() => return None,
            Part::Conflict([main, _, branch]) => {
                let after = if let Some(Part::Same(lines)) = parts.get(at + 1) { lines.as_slice() } else { &[] };
                merged.extend(join(&merged, main, branch, after, path, *usual)?);
            }
        }
    }
    Some(merged.concat())
}

/// A part of a file: what both sides agree on, or the lines of main, of their common version, and of the branch.
#[derive(Debug)]
enum Part<'a> {
    Same(Vec<&'a str>),
    Conflict([Vec<&'a str>; 3]),
}

/// Reads the output of `git merge-file`, with markers of this length.
fn parts(text: &str, marker: usize) -> Vec<Part<'_>> {
    let (mut parts, mut lines, mut sides) = (Vec::new(), Vec::new(), Vec::new());
    let marks = |line: &str, letter: char| {
        let rest = line.trim_start_matches(letter);
        line.len() - rest.len() == marker && (rest.trim_end().is_empty() || rest.starts_with(' '))
    };
    for line in text.split_inclusive('\n') {
        let is_inside = !sides.is_empty();
        if marks(line, '<') {
            parts.push(Part::Same(std::mem::take(&mut lines)));
            sides.push(Vec::new());
        } else if is_inside && (marks(line, '|') || marks(line, '=')) {
            sides.push(std::mem::take(&mut lines));
        } else if is_inside && marks(line, '>') {
            sides.push(std::mem::take(&mut lines));
            let mut all = std::mem::take(&mut sides).into_iter().skip(1);
            parts.push(Part::Conflict([(); 3].map(|()| all.next().unwrap_or_default())));
        } else {
            lines.push(line);
        }
    }
    parts.push(Part::Same(lines));
    parts
}

fn join<'a>(
    before: &[&'a str],
    main: &[&'a str],
    branch: &[&'a str],
    after: &[&'a str],
    path: &str,
    usual: Option<Place>,
) -> Option<Vec<&'a str>> {
    if main == branch {
        return Some(main.to_vec());
    }
    let all = || main.iter().chain(branch).copied().filter(|line| !is_blank(line));
    let is_list = all().all(|line| is_item(line) || is_heading(line) || line.starts_with([' ', '\t']));
    let is_prose = PROSE.contains(&extension(path));
    // In code, the elements of a list stand below each other.
    let is_flat = all().all(is_element);
    let entries = if is_flat { lines_of } else { entries };
    let are_single = || entries(main).iter().chain(&entries(branch)).all(|entry| entry.len() == 1);
    let has_order = is_list && (is_prose || are_single()) || all().all(is_import);
    if !has_order {
        // Code, or running text: whole blocks. Only a check can judge them. The first lines are compared, because the
        // time for a distance grows with the square of the length.
        let is_same = are_alike(&main[..main.len().min(AROUND)], &branch[..branch.len().min(AROUND)]);
        return (!is_same).then(|| usual.unwrap_or(Place::End).order(main, branch).concat());
    }
    let is_frame = |line: &str| is_blank(line) || is_heading(line);
    let head = main.iter().zip(branch).take_while(|(one, other)| one == other && is_frame(one)).count();
    let (head, main, branch) = (&main[..head], &main[head..], &branch[head..]);
    let tail =
        main.iter().rev().zip(branch.iter().rev()).take_while(|(one, other)| one == other && is_blank(one)).count();
    let (main, tail) = main.split_at(main.len() - tail);
    let branch = &branch[..branch.len() - tail.len()];
    // A heading says what the entries below it belong to, and both sides have put entries there.
    if main.iter().chain(branch).any(|line| is_heading(line)) {
        return None;
    }
    let ours = entries(main);
    // An entry that both sides have added stays once.
    let theirs: Vec<_> = entries(branch).into_iter().filter(|entry| !ours.contains(entry)).collect();
    // Two wordings of one entry: only their authors know which one is right.
    if ours.iter().any(|one| theirs.iter().any(|other| are_alike(one, other))) {
        return None;
    }
    let (before, after) = ([before, head].concat(), [tail, after].concat());
    let is_near = |line: &&&str| !is_flat || is_element(line);
    let (above, below) = (block(before.iter().rev().take_while(is_near)), block(after.iter().take_while(is_near)));
    let above: Vec<&str> = above.into_iter().rev().collect();
    let (above, below) = (entries(&above), entries(&below));
    let stays_sorted = |new: &[Vec<&str>]| {
        let keys: Vec<String> = above.iter().chain(new).chain(&below).map(|entry| key(entry)).collect();
        keys.is_sorted()
    };
    // Two lines can be in order by chance.
    let both = if above.len() + below.len() >= 3 && stays_sorted(&ours) && stays_sorted(&theirs) {
        let mut both = [ours, theirs].concat();
        both.sort_by_key(|entry| key(entry));
        both.concat()
    } else {
        let [one, other] = usual.unwrap_or_else(|| place(&before, &after)).order(ours.concat(), theirs.concat());
        let needs_gap =
            !other.is_empty() && one.last().is_some_and(|line| !is_blank(line)) && has_gaps(&before, &after);
        [one, if needs_gap { vec!["\n"] } else { Vec::new() }, other].concat()
    };
    // The last line of a file may have no end.
    if both.iter().rev().skip(1).any(|line| !line.ends_with('\n')) {
        return None;
    }
    Some([head, &both, tail].concat())
}

/// Returns the headings above a new entry of a text, if it stands below another one after a merge. That happens without any
/// conflict when a version was released meanwhile.
fn slipped<'a>(old: &str, new: &'a str, merged: &'a str) -> Option<[&'a str; 2]> {
    let entry = new.lines().find(|line| is_item(line) && !old.lines().any(|known| known == *line))?;
    let above =
        |text: &'a str| text.lines().take_while(|line| *line != entry).filter(|line| line.starts_with('#')).last();
    let (before, after) = (above(new)?, above(merged)?);
    (before != after && merged.lines().any(|line| line == entry)).then_some([before, after])
}

/// Returns a sentence about each text in which a new entry of a branch stands below another heading after the branch has landed.
///
/// # Errors
/// `GIT` with git's message.
pub(crate) fn all_slipped(git: &Git, tip: &str, landed: &str) -> Result<Vec<String>, CliError> {
    let base = git.line(&["merge-base", tip, landed])?;
    let files = git.differing(&["diff-tree", "-r", "--diff-filter=M", &base, tip], &[])?;
    let mut told = Vec::new();
    for file in files.iter().filter(|file| PROSE.contains(&extension(file))) {
        let text =
            |commit: &str| git.run_as_user(&["cat-file", "blob", &format!("{commit}:{file}")]).unwrap_or_default();
        let texts = [text(&base), text(tip), text(landed)];
        let [old, new, merged] = texts.each_ref().map(|text| String::from_utf8_lossy(text));
        if let Some([before, after]) = slipped(&old, &new, &merged) {
            told.push(format!("{file}: your entry stands below `{after}`, and was below `{before}`"));
        }
    }
    Ok(told)
}

/// Returns where a list takes new entries, by its neighbours.
fn place(before: &[&str], after: &[&str]) -> Place {
    let is_entry = |line: Option<&&str>| {
        line.is_some_and(|line| !is_heading(line) && (is_item(line) || line.starts_with([' ', '\t'])))
    };
    let above = before.iter().rev().find(|line| !is_blank(line));
    let below = after.iter().find(|line| !is_blank(line));
    if !is_entry(above) && is_entry(below) { Place::Top } else { Place::End }
}

/// Returns whether most entries around a place have a blank line between them.
fn has_gaps(before: &[&str], after: &[&str]) -> bool {
    let (before, after) = (&before[before.len().saturating_sub(AROUND)..], &after[..after.len().min(AROUND)]);
    let is_spaced = |side: &[&str]| {
        let entries = entries(side);
        let neighbours = entries.windows(2).filter(|two| two.iter().all(|entry| is_item(entry[0])));
        neighbours.map(|two| two[0].last().is_some_and(|line| is_blank(line))).collect::<Vec<_>>()
    };
    let gaps = [is_spaced(before), is_spaced(after)].concat();
    gaps.iter().filter(|gap| **gap).count() * 2 > gaps.len()
}

/// Returns where a file has taken most of its last new entries: above or below the one before.
fn habit(git: &Git, rev: &str, path: &str) -> Option<Place> {
    let words =
        // A merged branch counts as one change of the file.
        ["log", "--first-parent", "-m", "-n", "30", "-p", "-U0", "--no-renames", "--no-ext-diff", "--format=%x00", rev];
    let log = git.on_files(&words, &[path.to_owned()]).ok()?;
    let log = String::from_utf8_lossy(&log);
    // A change that only adds lines, at one place: the first new line, and their number.
    let addition = |change: &str| {
        let mut hunks = change.lines().filter_map(|line| line.strip_prefix("@@ -"));
        let (old, new) = hunks.next().filter(|_| hunks.next().is_none())?.split(" @@").next()?.split_once(" +")?;
        let (start, count) = new.split_once(',').unwrap_or((new, "1"));
        old.ends_with(",0").then_some((start.parse::<usize>().ok()?, count.parse::<usize>().ok()?))
    };
    let changes: Vec<_> = log.split('\0').skip(1).map(addition).collect();
    // The log has the newest change first. A new entry begins where the one before began, or right below it.
    let places = changes.windows(2).filter_map(|two| match (two[0]?, two[1]?) {
        ((later, _), (earlier, _)) if later == earlier => Some(Place::Top),
        ((later, _), (earlier, count)) if later == earlier + count => Some(Place::End),
        _ => None,
    });
    let places: Vec<Place> = places.take(HABITS).collect();
    let top = places.iter().filter(|place| **place == Place::Top).count();
    match (top * 2).cmp(&places.len()) {
        std::cmp::Ordering::Greater => Some(Place::Top),
        std::cmp::Ordering::Less => Some(Place::End),
        std::cmp::Ordering::Equal => None,
    }
}

/// Returns whether a program writes a file, which then has to run again.
fn is_generated(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    ["lock", "lockb"].contains(&extension(name)) || name.contains("-lock.")
}

fn extension(path: &str) -> &str {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.rsplit_once('.').map_or("", |(_, extension)| extension)
}

/// Returns the next lines of a block, up to a blank line or a heading.
fn block<'a, 'b: 'a>(lines: impl Iterator<Item = &'a &'b str>) -> Vec<&'b str> {
    lines.copied().take_while(|line| !is_blank(line) && !is_heading(line)).take(AROUND).collect()
}

/// Returns the entries of a list: an item with the lines that continue it, and the blank lines after it.
fn entries<'a>(lines: &[&'a str]) -> Vec<Vec<&'a str>> {
    let mut entries: Vec<Vec<&str>> = Vec::new();
    for line in lines {
        let goes_on = is_blank(line) || (line.starts_with([' ', '\t']) && !is_item(line));
        match entries.last_mut().filter(|_| goes_on) {
            Some(entry) => entry.push(line),
            None => entries.push(vec![line]),
        }
    }
    entries
}

fn lines_of<'a>(lines: &[&'a str]) -> Vec<Vec<&'a str>> {
    lines.iter().map(|line| vec![*line]).collect()
}

/// Returns the text by which entries are sorted.
fn key(entry: &[&str]) -> String {
    let is_kept = |letter: &char| letter.is_alphanumeric() || "_/:. -".contains(*letter);
    entry.first().map(|line| line.chars().filter(is_kept).collect::<String>().trim().to_lowercase()).unwrap_or_default()
}

/// Returns whether two entries are one thing in two wordings: they have the same reference, or nearly the same text.
fn are_alike(one: &[&str], other: &[&str]) -> bool {
    let (one, other) = (one.concat(), other.concat());
    let (one, other) = (one.trim(), other.trim());
    // Short lines, such as names, often differ in a few letters only.
    if one == other || one.len().min(other.len()) < 12 {
        return false;
    }
    let reference = |text: &str| {
        let number = |rest: &str| rest.chars().take_while(char::is_ascii_digit).collect::<String>();
        text.split('#').skip(1).map(number).find(|number| !number.is_empty())
    };
    if let (Some(one), Some(other)) = (reference(one), reference(other)) {
        return one == other;
    }
    let longest = one.chars().count().max(other.chars().count());
    levenshtein(one, other) * 100 < longest * 15
}

fn is_blank(line: &str) -> bool {
    line.trim().is_empty()
}

/// Returns whether a line begins an item of a list, or is a row of a table.
fn is_item(line: &str) -> bool {
    let text = line.trim_start();
    let number = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let rest = if number.len() < text.len() {
        number.strip_prefix(['.', ')'])
    } else if text.starts_with('[') {
        text.split_once("]:").map(|(_, rest)| rest)
    } else {
        text.strip_prefix(['-', '*', '+', '•', '|'])
    };
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace))
}

/// Returns whether a line is a heading, the line below one, or a version.
fn is_heading(line: &str) -> bool {
    let text = line.trim_end();
    let level = text.len() - text.trim_start_matches('#').len();
    let is_rule = ['=', '-', '~'].iter().any(|letter| text.len() >= 3 && text.trim_start_matches(*letter).is_empty());
    let version = text.trim_start_matches('[').trim_start_matches('v');
    let major = version.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let is_version = major.len() < version.len()
        && major.strip_prefix('.').is_some_and(|minor| minor.starts_with(|letter: char| letter.is_ascii_digit()));
    (1..=6).contains(&level) && text[level..].starts_with(' ') || is_rule || is_version
}

/// Returns whether a line is an element of a list in code, such as `"name",`.
fn is_element(line: &str) -> bool {
    let depth = line.chars().fold(0, |depth, letter| match letter {
        '(' | '[' | '{' => depth + 1,
        ')' | ']' | '}' => depth - 1,
        _ => depth,
    });
    line.trim_end().ends_with(',') && depth == 0
}

fn is_import(line: &str) -> bool {
    let line = line.trim_start();
    IMPORTS.iter().any(|word| line.starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges two additions between the lines before and after them.
    fn both(path: &str, around: [&str; 2], main: &str, branch: &str, usual: Option<Place>) -> String {
        let mark = |letter: &str| letter.repeat(7);
        let [before, after] = around;
        let (begin, base, middle, end) = (mark("<"), mark("|"), mark("="), mark(">"));
        let text = format!("{before}{begin} main\n{main}{base} base\n{middle}\n{branch}{end} branch\n{after}");
        resolve(&parts(&text, 7), path, || usual).unwrap_or_default()
    }

    #[test]
    fn added_entries_are_kept_where_the_file_takes_new_ones() {
        let last = both("CHANGES.md", ["# Changes\n\n- a\n", ""], "- main\n", "- branch\n", None);
        assert_eq!(last, "# Changes\n\n- a\n- main\n- branch\n");
        let newest_first = both("CHANGES.md", ["# Changes\n\n", "- a\n"], "- main\n", "- branch\n", None);
        assert_eq!(newest_first, "# Changes\n\n- branch\n- main\n- a\n");
        let as_before = both("AUTHORS", ["* z\n", ""], "* main\n", "* branch\n", Some(Place::Top));
        assert_eq!(as_before, "* z\n* branch\n* main\n");
        let spaced = both("NEWS", ["- a\n\n- b\n\n", ""], "- main\n", "- branch\n", None);
        assert_eq!(spaced, "- a\n\n- b\n\n- main\n\n- branch\n");
        let code = both("a.rs", ["fn a() {}\n", ""], "fn main() {\n}\n", "fn branch() {\n}\n", None);
        assert_eq!(code, "fn a() {}\nfn main() {\n}\nfn branch() {\n}\n");
    }

    #[test]
    fn sorted_lines_stay_sorted() {
        let around = ["use a;\nuse b;\n", "use z;\n"];
        assert_eq!(both("a.rs", around, "use m;\n", "use f;\n", None), "use a;\nuse b;\nuse f;\nuse m;\nuse z;\n");
        let around = ["ALL = [\n    \"a\",\n    \"b\",\n    \"c\",\n", "    \"z\",\n]\n"];
        let names = both("a.py", around, "    \"d\",\n    \"x\",\n", "    \"m\",\n", None);
        assert_eq!(
            names,
            "ALL = [\n    \"a\",\n    \"b\",\n    \"c\",\n    \"d\",\n    \"m\",\n    \"x\",\n    \"z\",\n]\n"
        );
    }

    #[test]
    fn entry_that_slips_below_a_released_version_is_found() {
        let (old, new) = ("# Changes\n## Next\n- a\n", "# Changes\n## Next\n- b\n- a\n");
        assert_eq!(slipped(old, new, "# Changes\n## Next\n- b\n- c\n- a\n"), None);
        let released = "# Changes\n## Next\n\n## 1.0\n- b\n- a\n";
        assert_eq!(slipped(old, new, released), Some(["## Next", "## 1.0"]));
    }

    #[test]
    fn what_an_agent_must_decide_stays_a_conflict() {
        let list = ["- a\n", ""];
        let two_wordings = both("CHANGES.md", list, "- Rotate keys (#42)\n", "- Keys are rotated (#42)\n", None);
        assert_eq!(two_wordings, "");
        assert_eq!(both("CHANGES.md", list, "- Rotate the old keys\n", "- Rotate the old key\n", None), "");
        assert_eq!(both("CHANGES.md", list, "## 1.1\n", "- branch\n", None), "", "a release");
        let changed =
            format!("{0}\na\n{1}\nb\n{2}\nc\n{3}\n", "<".repeat(23), "|".repeat(23), "=".repeat(23), ">".repeat(23));
        assert_eq!(resolve(&parts(&changed, 23), "a", || None), None, "both have changed a line");
        assert!(["Cargo.lock", "web/package-lock.json"].iter().all(|path| is_generated(path)));
    }
}
