//! Reads the conflict markers that `git merge-file --diff3` writes.

/// A file whose conflicts are all additions.
pub(super) struct Conflicts<'a> {
    /// Every line outside the conflicts.
    pub(super) common: Vec<&'a str>,
    pub(super) hunks: Vec<Hunk<'a>>,
}

/// The lines that main and the branch added at one place.
pub(super) struct Hunk<'a> {
    /// The number of common lines above the hunk.
    pub(super) position: usize,
    pub(super) sides: [Vec<&'a str>; 2],
}

/// Returns `None` if a conflict replaces existing lines, or if its markers are incomplete.
pub(super) fn parse_additions(diff3: &str, marker_size: usize) -> Option<Conflicts<'_>> {
    let mut lines = diff3.split_inclusive('\n');
    let mut conflicts = Conflicts {
        common: Vec::new(),
        hunks: Vec::new(),
    };

    while let Some(line) = lines.next() {
        if !is_marker(line, '<', marker_size) {
            conflicts.common.push(line);
            continue;
        }

        let main = read_until(&mut lines, '|', marker_size)?;
        let base = read_until(&mut lines, '=', marker_size)?;
        let branch = read_until(&mut lines, '>', marker_size)?;
        if !base.is_empty() {
            return None;
        }
        conflicts.hunks.push(Hunk {
            position: conflicts.common.len(),
            sides: [main, branch],
        });
    }
    Some(conflicts)
}

fn read_until<'a>(lines: &mut impl Iterator<Item = &'a str>, sign: char, size: usize) -> Option<Vec<&'a str>> {
    let mut read = Vec::new();
    loop {
        let line = lines.next()?;
        if is_marker(line, sign, size) {
            return Some(read);
        }
        read.push(line);
    }
}

fn is_marker(line: &str, sign: char, size: usize) -> bool {
    let label = line.trim_start_matches(sign);
    line.len() - label.len() == size && (label.starts_with(' ') || label.trim_end().is_empty())
}
