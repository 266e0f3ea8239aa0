//! Auto-merges one conflicted file.

use agentcoord_git::{Checkout, CommitId, Git, RepoPath, TreeEntry, UnmergedFile};
use serde::{Deserialize, Serialize};

use super::additions::{find_moved_entry, is_prose, keep_both};
use super::placement::usual_placement;
use super::scope::AutoMergeScope;
use crate::error::{LandError, Result};

/// The agent reads these lines, and pays for each one.
const MAX_SHOWN_LINES: usize = 20;

/// A file in which both sides' additions were kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoMerge {
    /// The file.
    pub path: RepoPath,
    /// The first of the added lines, in their final order.
    pub lines: Vec<String>,
    /// How many more there are.
    pub omitted_lines: usize,
}

impl AutoMerge {
    pub(crate) fn new(path: RepoPath, mut lines: Vec<String>) -> Self {
        let omitted_lines = lines.len().saturating_sub(MAX_SHOWN_LINES);
        lines.truncate(MAX_SHOWN_LINES);
        Self {
            path,
            lines,
            omitted_lines,
        }
    }

    /// Adds this to a list that has one entry for each file.
    pub(crate) fn add_to(self, all: &mut Vec<Self>) {
        let Some(known) = all.iter_mut().find(|known| known.path == self.path) else {
            return all.push(self);
        };

        let omitted_lines = known.omitted_lines + self.omitted_lines;
        let mut lines = known.lines.clone();
        lines.extend(self.lines.into_iter().filter(|line| !known.lines.contains(line)));
        *known = Self::new(self.path, lines);
        known.omitted_lines += omitted_lines;
    }
}

/// Returns the merged file, or `None` if the agent has to resolve the conflict.
///
/// The file's `ours` side must be the one from `target`. Each of `attributes` is asked whether the file may be merged.
pub(crate) fn resolve(
    checkout: &Checkout,
    scope: AutoMergeScope,
    attributes: &[&Git],
    target: &CommitId,
    file: &UnmergedFile,
) -> Result<Option<(TreeEntry, AutoMerge)>> {
    let UnmergedFile {
        path,
        base: Some(base),
        ours: Some(ours),
        theirs: Some(theirs),
    } = file
    else {
        return Ok(None);
    };
    if !scope.includes(&path.to_string()) || ![base, ours, theirs].iter().all(|side| side.mode.is_file()) {
        return Ok(None);
    }

    let git = &checkout.git;
    let Some((diff3, marker_size)) = merge_with_markers(checkout, [ours, base, theirs])? else {
        return Ok(None);
    };
    let usual = || usual_placement(git, target, path);
    let Some(joined) = keep_both(&path.to_string(), &diff3, marker_size, &usual) else {
        return Ok(None);
    };

    // A file that's binary or has a merge driver mustn't be merged by lines. Asking git is slow, so this comes last.
    for git in attributes {
        if !["unspecified", "set", "text"].contains(&git.attribute("merge", path)?.as_str()) {
            return Ok(None);
        }
    }

    let mode = if ours.mode == base.mode { theirs.mode } else { ours.mode };
    let entry = TreeEntry {
        path: path.clone(),
        mode,
        id: git.write_blob(joined.text.as_bytes())?,
    };
    Ok(Some((entry, AutoMerge::new(path.clone(), joined.added))))
}

/// Returns git's three-way merge with its conflict markers, and their length. It's `None` unless all sides are text.
fn merge_with_markers(checkout: &Checkout, sides: [&TreeEntry; 3]) -> Result<Option<(String, usize)>> {
    let dir = checkout.temp_dir()?;
    let files = ["main", "base", "branch"].map(|name| dir.path().join(name));

    // Markers must be longer than anything in the file that looks like one, such as the line under a heading.
    let mut marker_size = 7;
    for (side, file) in sides.into_iter().zip(&files) {
        let content = checkout.git.read_blob(&side.id)?;
        if content.contains(&0) || str::from_utf8(&content).is_err() {
            return Ok(None);
        }
        let longest_run = content
            .split(|byte| !b"<|=>".contains(byte))
            .map(<[u8]>::len)
            .max()
            .unwrap_or_default();
        marker_size = marker_size.max(longest_run + 1);
        std::fs::write(file, content).map_err(LandError::io("write", file))?;
    }

    let merge = checkout
        .git
        .command(["merge-file", "-p", "--diff3", &format!("--marker-size={marker_size}")]);
    // The exit code is the number of conflicts.
    let output = merge.args(&files).run_accepting(|code| code < 128)?;
    Ok(String::from_utf8(output.stdout).ok().map(|text| (text, marker_size)))
}

/// Warns of each new list entry that landed under a different heading than it had on the branch. That happens without
/// any conflict when a version is released in the meantime.
pub(crate) fn warn_of_moved_entries(git: &Git, paths: &[RepoPath], [base, tip, landed]: [&CommitId; 3]) -> Vec<String> {
    let mut warnings = Vec::new();

    for path in paths.iter().filter(|path| is_prose(&path.to_string())) {
        // The path may be a directory or a submodule in some of the commits.
        let read = |commit| {
            git.read_file(commit, path)
                .ok()
                .flatten()
                .and_then(|bytes| String::from_utf8(bytes).ok())
        };
        if let [Some(old), Some(new), Some(merged)] = [base, tip, landed].map(read)
            && let Some([before, after]) = find_moved_entry(&old, &new, &merged)
        {
            warnings.push(format!(
                "{path}: your entry is now under `{after}`, but you added it under `{before}`"
            ));
        }
    }
    warnings
}
