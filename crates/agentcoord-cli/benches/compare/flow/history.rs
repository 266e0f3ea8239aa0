//! Tasks made from the changes in this repository's history: a replay edits the same files at the same places.

use std::path::Path;

use crate::Outcome;
use crate::git::git;

pub(super) const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// The newest change that is replayed. Versions of the program are compared on the same tasks, so this stays when the
/// history grows.
const NEWEST: &str = "5bd9f7373cf75b8875e9abda20d8ff578021c381";
/// Most files of a task. A change of more files is made while no other agent is at work.
const FILES: usize = 30;

/// A change of the history.
pub(super) struct Task {
    pub(super) commit: String,
    pub(super) title: String,
    pub(super) files: Vec<File>,
}

/// What a change does to one file.
pub(super) struct File {
    pub(super) path: String,
    hunks: Vec<Hunk>,
}

/// Lines that replace others.
struct Hunk {
    /// The number of lines above.
    at: usize,
    removed: usize,
    added: Vec<String>,
}

impl File {
    /// Returns the number of places at which the change edits the file.
    pub(super) fn places(&self) -> usize {
        self.hunks.len()
    }

    /// Edits the file in a checkout. Its lines may be others than in the history, because the agents make the changes in
    /// another order; what counts is that each edit has its real size, and changes the file.
    pub(super) fn edit(&self, checkout: &Path) -> Outcome<()> {
        let path = checkout.join(&self.path);
        let before = std::fs::read_to_string(&path).unwrap_or_default();
        let mut lines: Vec<&str> = before.lines().collect();
        for hunk in self.hunks.iter().rev() {
            let from = hunk.at.min(lines.len());
            let to = (from + hunk.removed).min(lines.len());
            lines.splice(from..to, hunk.added.iter().map(String::as_str));
        }
        let mut after = lines.join("\n") + "\n";
        if after == before {
            after.push('\n');
        }
        std::fs::create_dir_all(path.parent().ok_or("a file has no directory")?)?;
        Ok(std::fs::write(path, after)?)
    }
}

/// Returns the changes of the history, the oldest first.
///
/// # Errors
/// When this copy of the repository does not have them.
pub(super) fn tasks() -> Outcome<Vec<Task>> {
    // A merged branch is one change.
    let words = [
        "log",
        "--reverse",
        "--first-parent",
        "-m",
        "-p",
        "-U0",
        "--no-renames",
        "--no-prefix",
        "--no-color",
    ];
    let words = [&words[..], &["--no-ext-diff", "--format=%x00%H %s", NEWEST, "--"]].concat();
    let log = git(Path::new(REPOSITORY), &["rev-parse", "--is-shallow-repository"]).and_then(|shallow| {
        let is_shallow = shallow.trim() == "true";
        if is_shallow {
            Err("it is shallow; run `git fetch --unshallow`".into())
        } else {
            git(Path::new(REPOSITORY), &words)
        }
    });
    let log =
        log.map_err(|why| format!("the tasks are old commits, which this copy of the repository lacks: {why}"))?;
    let mut tasks: Vec<Task> = log.split('\0').skip(1).filter_map(parse).collect();
    tasks.retain(|task| (1..=FILES).contains(&task.files.len()));
    Ok(tasks)
}

/// Parses one change: a line with its commit and its title, then the diffs of its files.
fn parse(change: &str) -> Option<Task> {
    let mut lines = change.lines();
    let (commit, title) = lines.next()?.split_once(' ')?;
    let mut files: Vec<File> = Vec::new();
    while let Some(line) = lines.next() {
        if let Some(names) = line.strip_prefix("diff --git ") {
            // The same name twice, with a blank between them.
            files.push(File {
                path: names[..names.len() / 2].to_owned(),
                hunks: Vec::new(),
            });
        } else if let Some(places) = line.strip_prefix("@@ -") {
            let mut places = places.split([' ', '+']).filter(|place| !place.is_empty()).map(range);
            let ((line, removed), (_, added)) = (places.next()??, places.next()??);
            // Where nothing is removed, git names the line above.
            let at = if removed > 0 { line - 1 } else { line };
            // Git also says there when a file ends without a newline.
            let changed = lines.by_ref().filter(|line| !line.starts_with('\\'));
            let added = changed
                .skip(removed)
                .take(added)
                .map(|line| line[1..].to_owned())
                .collect();
            files.last_mut()?.hunks.push(Hunk { at, removed, added });
        }
    }
    // Binary files have no lines to edit.
    files.retain(|file| !file.hunks.is_empty());
    Some(Task {
        commit: commit.to_owned(),
        title: title.to_owned(),
        files,
    })
}

/// Parses `LINE,COUNT` or `LINE`, which means one line.
fn range(text: &str) -> Option<(usize, usize)> {
    let (line, count) = text.split_once(',').unwrap_or((text, "1"));
    Some((line.parse().ok()?, count.parse().ok()?))
}
