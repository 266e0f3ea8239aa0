//! Reads where each task's work really is, from the files in the person's clone.

use std::collections::{BTreeMap, BTreeSet};

use super::run::Run;
use super::step::Task;
use crate::support::terminal::Terminal;

/// The line of each task that a branch has.
pub(super) type Work = BTreeMap<Task, String>;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Files {
    pub(super) base: Work,
    /// The server's base, as last fetched.
    pub(super) upstream: Work,
    /// The run's branch, unless it's gone.
    pub(super) branch: Option<Work>,
    /// The server's copy of that branch, as last fetched or pushed.
    pub(super) pushed: Option<Work>,
    /// Whether a reviewer's commit has been fetched, but isn't on the run's branch.
    pub(super) lacks_review: bool,
    /// Whether the run's branch has the person's notes, and the base doesn't.
    pub(super) lacks_notes: bool,
    /// The items of the plan on disk that aren't ticked.
    pub(super) open_items: BTreeSet<Task>,
    pub(super) checked_out: String,
}

impl Files {
    pub(super) fn read(terminal: &Terminal, run: &Run) -> Self {
        let Run { branch, base, .. } = run;
        let plan = std::fs::read_to_string(terminal.cwd().join(run.plan)).unwrap();
        let open_items = plan.lines().filter_map(|line| line.strip_prefix("- [ ] "));
        // This prints nothing if either branch is gone.
        let range = format!("{branch}..origin/{branch}");
        let reviews = terminal.run_program("git", &["rev-list", "--grep=^Review$", &range, "--"]);
        let has_notes = |branch| {
            terminal
                .run_program("git", &["cat-file", "-e", &format!("{branch}:notes")])
                .exit
                == 0
        };

        Self {
            base: read_work(terminal, base).unwrap(),
            upstream: read_work(terminal, &format!("origin/{base}")).unwrap_or_default(),
            branch: read_work(terminal, branch),
            pushed: read_work(terminal, &format!("origin/{branch}")),
            // The server may have kept an earlier run's branch of the same name.
            lacks_review: run.has_reviewers_commit && !reviews.stdout.is_empty(),
            lacks_notes: has_notes(branch) && !has_notes(base),
            open_items: open_items.map(Task::parse).collect(),
            checked_out: terminal.git(&["branch", "--show-current"]).trim().to_owned(),
        }
    }
}

fn read_work(terminal: &Terminal, branch: &str) -> Option<Work> {
    let found = terminal.run_program("git", &["grep", "-h", "^work ", branch, "--"]);
    // 1 only means that nothing matches.
    if found.exit > 1 {
        return None;
    }
    let lines = found.stdout.lines().filter_map(|line| line.strip_prefix("work "));
    Some(lines.map(|line| (Task::parse(line), line.to_owned())).collect())
}
