//! Finds the files that many commits change, such as a changelog. Agents that edit these last rarely have to wait for
//! each other.

use std::cmp::Reverse;
use std::path::Path;

use agentcoord_git::{ChangeCounts, Git};

const EXAMINED_COMMITS: usize = 200;

/// A file is a hotspot if more than this share of the commits changed it.
const HOTSPOT_PERCENT: usize = 5;

/// Fewer changes than this could be chance.
const MIN_CHANGES: usize = 3;

/// The combined length of the names that are returned.
const MAX_NAME_BYTES: usize = 60;

/// Lists the most frequently changed text files, starting with the most frequent.
pub(super) fn frequently_changed_files(root: &Path) -> Vec<String> {
    // This is only a hint, so it's fine to have none where git doesn't work.
    let counts = Git::at(root).count_recent_changes(EXAMINED_COMMITS).unwrap_or_default();

    let mut files = Vec::new();
    let mut name_bytes = 0;
    for file in rank_hotspots(&counts) {
        if !is_existing_text_file(&root.join(file)) {
            continue;
        }

        name_bytes += file.len();
        if name_bytes > MAX_NAME_BYTES {
            break;
        }
        files.push(file.to_owned());
    }
    files
}

fn rank_hotspots(counts: &ChangeCounts) -> Vec<&str> {
    let mut hotspots: Vec<_> = counts
        .by_file
        .iter()
        .filter(|&(_, &changes)| changes >= MIN_CHANGES && changes * 100 > counts.commits * HOTSPOT_PERCENT)
        .collect();

    hotspots.sort_by_key(|&(file, changes)| (Reverse(changes), file));
    hotspots.into_iter().map(|(file, _)| file.as_str()).collect()
}

fn is_existing_text_file(path: &Path) -> bool {
    std::fs::read(path).is_ok_and(|bytes| !bytes.contains(&0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hotspots_need_enough_changes_and_a_large_enough_share() {
        let by_file = [("rare", 2), ("some", 5), ("b", 6), ("a", 6), ("most", 40)];

        for (commits, expected) in [(40, &["most", "a", "b", "some"][..]), (100, &["most", "a", "b"])] {
            let counts = ChangeCounts {
                commits,
                by_file: by_file.map(|(file, changes)| (file.to_owned(), changes)).into(),
            };

            assert_eq!(rank_hotspots(&counts), expected);
        }
    }
}
