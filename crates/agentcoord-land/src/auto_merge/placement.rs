//! Learns from a file's history where its new entries go.

use std::cmp::Ordering;

use agentcoord_git::{CommitId, Git, RepoPath};

use super::additions::Placement;

/// How many of the latest additions get a vote.
const MAX_VOTES: usize = 9;

/// Returns whether most of a file's latest entries went above or below the one before. Either order is a correct merge,
/// so an error only means that we don't know.
pub(super) fn usual_placement(git: &Git, tip: &CommitId, path: &RepoPath) -> Option<Placement> {
    let commits = git
        .command(["rev-list", "--first-parent", "-n", "30"])
        .arg(tip)
        .paths([path])
        .run()
        .ok()?;
    // A merged branch counts as one change.
    let diff = [
        "diff-tree",
        "--stdin",
        "--diff-merges=first-parent",
        "-p",
        "-U0",
        "--no-renames",
        "--format=%x00",
    ];
    let patches = git.command(diff).paths([path]).stdin(commits).text().ok()?;

    // The newest change comes first. A new entry starts either where the previous one started, or where it ended.
    let insertions: Vec<_> = patches.split('\0').skip(1).map(parse_insertion).collect();
    let votes = insertions.windows(2).filter_map(|pair| {
        let later = pair[0]?;
        let earlier = pair[1]?;
        if later.start == earlier.start {
            Some(Placement::Top)
        } else if later.start == earlier.start + earlier.count {
            Some(Placement::End)
        } else {
            None
        }
    });

    let (top, end): (Vec<_>, Vec<_>) = votes.take(MAX_VOTES).partition(|vote| *vote == Placement::Top);
    match top.len().cmp(&end.len()) {
        Ordering::Greater => Some(Placement::Top),
        Ordering::Less => Some(Placement::End),
        Ordering::Equal => None,
    }
}

/// Consecutive lines that a commit added.
#[derive(Clone, Copy)]
struct Insertion {
    start: usize,
    count: usize,
}

/// Returns `None` unless a patch only adds lines, and in only one place. Its header is then like `@@ -4,0 +5,2 @@`.
fn parse_insertion(patch: &str) -> Option<Insertion> {
    let hunks: Vec<&str> = patch.lines().filter_map(|line| line.strip_prefix("@@ -")).collect();
    let [hunk] = hunks.as_slice() else { return None };

    let (old, new) = hunk.split(" @@").next()?.split_once(" +")?;
    if !old.ends_with(",0") {
        return None;
    }

    let (start, count) = new.split_once(',').unwrap_or((new, "1"));
    Some(Insertion {
        start: start.parse().ok()?,
        count: count.parse().ok()?,
    })
}
