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
    // Git can't merge binary files, which is what it takes UTF-16 for.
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
    let mut read_until = |marker: u8| -> Vec<&[u8]> {
        let section = lines
            .by_ref()
            .take_while(|line| !line.starts_with(&[marker; MARKER_SIZE]));
        section.collect()
    };

    loop {
        let [common, from_person, ancestor, from_run] = [b'<', b'|', b'=', b'>'].map(&mut read_until);
        merged.content.extend(common.concat());
        // There was no further marker, so that was the end of the file.
        if from_person.is_empty() && ancestor.is_empty() && from_run.is_empty() {
            return merged;
        }

        // If one side has only added lines, those go around the other side's version. Otherwise the person's wins.
        let lines = if let Some([above, below]) = find_additions(&ancestor, &from_run, &from_person) {
            // If both have added lines in the same place, the person's come first.
            if ancestor.is_empty() {
                [from_person, above].concat()
            } else {
                [above, from_person, below].concat()
            }
        } else if let Some([above, below]) = find_additions(&ancestor, &from_person, &from_run) {
            [above, from_run, below].concat()
        } else {
            merged.had_conflict = true;
            from_person
        };
        merged.content.extend(lines.concat());
    }
}

/// If one `side` of a conflict has only added lines, returns those above the `ancestor`'s lines, and the rest. What the
/// `other` side has too is left out.
fn find_additions<'a>(ancestor: &[&[u8]], side: &[&'a [u8]], other: &[&[u8]]) -> Option<[Vec<&'a [u8]>; 2]> {
    if !ancestor.iter().all(|line| side.contains(line)) {
        return None;
    }
    let start = side.iter().position(|line| ancestor.contains(line));
    let (above, below) = side.split_at(start.unwrap_or(side.len()));

    let is_new = |line: &&[u8]| !ancestor.contains(line) && (line.trim_ascii().is_empty() || !other.contains(line));
    Some([above, below].map(|lines| lines.iter().copied().filter(is_new).collect()))
}
