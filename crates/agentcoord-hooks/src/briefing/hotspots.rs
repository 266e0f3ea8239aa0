//! The files that many commits change, such as a changelog. Agents that edit them last rarely wait for each other.

use std::collections::HashMap;
use std::path::Path;

use agentcoord_git::Git;

/// Commits that are looked at.
const COMMITS: &str = "--max-count=200";
/// A file counts when more than one of so many commits changes it.
const ONE_IN: usize = 20;
/// Fewer commits say nothing.
const LEAST: usize = 3;
/// Most characters of all names.
const NAMES: usize = 60;

/// Returns these files, the most frequent first; none where git does not work.
pub(super) fn changed(root: &Path) -> Vec<String> {
    // Git quotes names with letters such as `ä` otherwise.
    let words = ["log", COMMITS, "--no-merges", "--name-only", "--format=%x00"];
    let log = Git::at(root)
        .with_config(&["core.quotePath=false"])
        .command(words)
        .run()
        .unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let commits = log.matches('\0').count();
    let mut changes: HashMap<&str, usize> = HashMap::new();
    for file in log.lines().filter(|line| !line.is_empty() && !line.starts_with('\0')) {
        *changes.entry(file).or_default() += 1;
    }
    let mut often: Vec<(&str, usize)> = changes
        .into_iter()
        .filter(|(_, count)| *count >= LEAST && count * ONE_IN > commits)
        .collect();
    often.sort_by_key(|(file, count)| (std::cmp::Reverse(*count), *file));
    // This leaves out files that are gone, too.
    let is_text = |file: &&str| std::fs::read(root.join(file)).is_ok_and(|bytes| !bytes.contains(&0));
    let mut left = NAMES;
    let fits = |file: &&str| {
        let fits = file.len() <= left;
        left = left.saturating_sub(file.len());
        fits
    };
    often
        .into_iter()
        .map(|(file, _)| file)
        .filter(is_text)
        .take_while(fits)
        .map(str::to_owned)
        .collect()
}
