//! Merges two people's edits to a plan without ever leaving a conflict.

use agentcoord_git::Checkout;

use crate::error::{Result, TeamError};

/// No line of a plan starts with this many of the same character, unlike git's usual seven.
const MARKER_SIZE: usize = 200;

/// Two versions of a plan, and the one that both come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Versions<'a> {
    pub(crate) ancestor: &'a [u8],
    /// The version that has the person's edits.
    pub(crate) from_person: &'a [u8],
    /// The version that has the run's work.
    pub(crate) from_run: &'a [u8],
}

#[derive(Debug, Default)]
pub(crate) struct Merged {
    pub(crate) content: Vec<u8>,
    /// Whether the run's side has changed the same text as the person, whose wording has won.
    pub(crate) had_conflict: bool,
}

/// Keeps the lines that either side has added. Where both have changed a line, the person's wins.
pub(super) fn merge_texts(checkout: &Checkout, versions: Versions<'_>) -> Result<Merged> {
    let Versions {
        ancestor,
        from_person,
        from_run,
    } = versions;
    // Git takes UTF-16 for binary data, which it can't merge. So one version wins as a whole.
    if [ancestor, from_person, from_run]
        .iter()
        .any(|content| content.contains(&0))
    {
        return Ok(Merged {
            content: if from_person == ancestor { from_run } else { from_person }.to_vec(),
            had_conflict: from_person != ancestor && from_person != from_run,
        });
    }

    let dir = checkout.temp_dir()?;
    let files = ["from_person", "ancestor", "from_run"].map(|name| dir.path().join(name));
    for (file, content) in files.iter().zip([from_person, ancestor, from_run]) {
        std::fs::write(file, content).map_err(TeamError::io("write", file))?;
    }
    let merge = checkout
        .git
        .command(["merge-file", "-p", "--diff3", &format!("--marker-size={MARKER_SIZE}")]);
    // The exit code is the number of conflicts.
    let output = merge.args(&files).run_accepting(|code| (0..128).contains(&code))?;
    Ok(resolve_conflicts(&output.stdout))
}

/// Resolves each conflict in the output of `git merge-file --diff3`, which looks like this, but with longer markers:
///
/// ```text
/// lines that have merged cleanly
/// <<<<<<<
/// the person's lines
/// |||||||
/// the ancestor's lines
/// =======
/// the run's lines
/// >>>>>>>
/// ```
fn resolve_conflicts(diff3: &[u8]) -> Merged {
    let mut merged = Merged::default();
    let mut lines = diff3.split_inclusive(|byte| *byte == b'\n');

    loop {
        merged.content.extend(read_until_marker(&mut lines, b'<').concat());

        let from_person = read_until_marker(&mut lines, b'|');
        let ancestor = read_until_marker(&mut lines, b'=');
        let from_run = read_until_marker(&mut lines, b'>');
        // A conflict has at least one line, so this is the end of the file.
        if [&from_person, &ancestor, &from_run]
            .iter()
            .all(|section| section.is_empty())
        {
            return merged;
        }

        match combine(&ancestor, &from_person, &from_run) {
            Some(combined) => merged.content.extend(combined.concat()),
            None => {
                merged.had_conflict = true;
                merged.content.extend(from_person.concat());
            }
        }
    }
}

/// A line of a plan, including its line break.
type Line<'a> = &'a [u8];

/// Returns the lines before the next conflict marker that consists of this character, and skips that marker.
fn read_until_marker<'a>(lines: &mut impl Iterator<Item = Line<'a>>, character: u8) -> Vec<Line<'a>> {
    let marker = [character; MARKER_SIZE];
    lines.take_while(|line| !line.starts_with(&marker)).collect()
}

/// Combines the sides of a conflict if one of them has only added lines, which then go around the other side's version.
/// Returns `None` if both have changed or removed a line.
fn combine<'a>(ancestor: &[Line<'a>], from_person: &[Line<'a>], from_run: &[Line<'a>]) -> Option<Vec<Line<'a>>> {
    if let Some(added_by_run) = find_additions(ancestor, from_run, from_person) {
        // If both have added lines in the same place, the person's come first.
        if ancestor.is_empty() {
            return Some([from_person, added_by_run.above.as_slice()].concat());
        }
        return Some(added_by_run.surround(from_person));
    }

    let added_by_person = find_additions(ancestor, from_person, from_run)?;
    Some(added_by_person.surround(from_run))
}

/// The lines that one side of a conflict has added to the ancestor's.
struct Additions<'a> {
    /// The lines before the first of the ancestor's, or all of them if the ancestor has none.
    above: Vec<Line<'a>>,
    /// The lines between and after the ancestor's.
    below: Vec<Line<'a>>,
}

impl<'a> Additions<'a> {
    fn surround(&self, middle: &[Line<'a>]) -> Vec<Line<'a>> {
        [self.above.as_slice(), middle, self.below.as_slice()].concat()
    }
}

/// Returns the lines that `side` has added, unless it has also changed or removed any of the `ancestor`'s.
fn find_additions<'a>(ancestor: &[Line<'a>], side: &[Line<'a>], other_side: &[Line<'a>]) -> Option<Additions<'a>> {
    if !ancestor.iter().all(|line| side.contains(line)) {
        return None;
    }
    let start = side.iter().position(|line| ancestor.contains(line));
    let (above, below) = side.split_at(start.unwrap_or(side.len()));

    let is_new = |line: &Line<'a>| {
        // A line that both sides have added is only needed once, but a blank line may be repeated.
        let is_duplicate = other_side.contains(line) && !line.trim_ascii().is_empty();
        !ancestor.contains(line) && !is_duplicate
    };
    Some(Additions {
        above: above.iter().copied().filter(is_new).collect(),
        below: below.iter().copied().filter(is_new).collect(),
    })
}

#[cfg(test)]
mod tests {
    use agentcoord_testkit::git::TestRepository;

    use super::*;

    #[test]
    fn both_sides_keep_their_edits_unless_they_change_the_same_line() {
        let repository = TestRepository::init();
        let checkout = Checkout::discover(&repository.root()).expect("a checkout");
        let to_lines = |words: &str| words.replace(' ', "\n") + "\n";

        for (from_person, from_run, expected, had_conflict) in [
            ("Mine A Notes", "Intro A Theirs", "Mine A Theirs", false),
            ("Mine A Notes", "Intro Theirs A Notes", "Mine Theirs A Notes", false),
            ("Mine Intro A Notes", "Theirs A Notes", "Mine Theirs A Notes", false),
            ("Intro A B Notes", "Intro A C Notes", "Intro A B C Notes", false),
            ("Mine A Notes", "Theirs A Notes", "Mine A Notes", true),
        ] {
            let [ancestor, person, run] = ["Intro A Notes", from_person, from_run].map(to_lines);
            let versions = Versions {
                ancestor: ancestor.as_bytes(),
                from_person: person.as_bytes(),
                from_run: run.as_bytes(),
            };

            let merged = merge_texts(&checkout, versions).expect("git merges");
            assert_eq!(String::from_utf8_lossy(&merged.content), to_lines(expected));
            assert_eq!(merged.had_conflict, had_conflict, "{from_person} and {from_run}");
        }
    }
}
