//! The report on a team's run. The terminal, Markdown and the dashboard all show the same one.

mod concerns;
mod delivery;
mod markdown;
mod terminal;

use agentcoord_team::{Changes, Fate, RunState, RunTask};
use agentcoord_util::text::summarize;

use crate::output::text::count;

pub use self::concerns::{Concern, describe_left_out};

/// How many of the tasks that were done earlier are named.
const MAX_EARLIER: usize = 20;

/// Puts a run's state into words.
#[derive(Clone, Copy, Debug)]
pub struct RunReport<'a>(pub &'a RunState);

impl<'a> RunReport<'a> {
    pub fn headline(self) -> String {
        format!("{}: {}", self.0.target, self.count_tasks())
    }

    /// Counts the tasks, as in `3 done, 1 failed`. It says "done" because people would take "landed" to mean that the
    /// work is on main.
    pub fn count_tasks(self) -> String {
        let mut counts: Vec<(&str, usize)> = vec![("done", 0)];
        for word in self.0.tasks.iter().map(|task| describe_fate(&task.fate)) {
            match counts.iter_mut().find(|(known, _)| *known == word) {
                Some((_, number)) => *number += 1,
                None => counts.push((word, 1)),
            }
        }
        let counts: Vec<String> = counts.iter().map(|(word, number)| format!("{number} {word}")).collect();
        counts.join(", ")
    }

    /// Gives the size of the whole branch and the cost, as far as they're known.
    pub fn totals(self) -> String {
        let mut sentences = Vec::new();
        if let Some(changes) = &self.0.changes {
            let files = count(changes.files.len() as u64, "file");
            sentences.push(format!("{files} changed, {}.", describe_size(changes)));
        }
        sentences.extend(self.describe_cost());
        sentences.join(" ")
    }

    /// Returns `None` if no agent has reported a cost.
    fn describe_cost(self) -> Option<String> {
        let cost = &self.0.cost;
        let dollars = cost.dollars?;

        let uncounted = summarize(&cost.uncounted, usize::MAX);
        Some(if uncounted.is_empty() {
            format!("Cost: ${dollars:.2}.")
        } else {
            format!("Cost: at least ${dollars:.2}, not counting {uncounted}.")
        })
    }

    /// Says what the run has made of earlier work, and what the plan leaves out on purpose, with a line for each.
    pub fn list_remarks(self) -> Vec<String> {
        let RunState {
            earlier,
            done_earlier,
            done_again,
            left_out,
            ..
        } = self.0;
        let (cancelled, done): (Vec<_>, Vec<_>) = earlier
            .iter()
            .partition(|one| matches!(one.fate, Fate::Cancelled { .. }));
        let (dropped, cancelled): (Vec<_>, Vec<_>) = cancelled
            .into_iter()
            .partition(|one| one.fate == Fate::Cancelled { is_dropped: true });
        let dropped: Vec<&String> = dropped.iter().map(|one| &one.name.title).collect();
        let cancelled: Vec<&String> = cancelled.iter().map(|one| &one.name.title).collect();
        let mut done: Vec<&String> = done.iter().map(|one| &one.name.title).collect();
        done.retain(|title| !done_earlier.contains(title));
        done.extend(done_earlier);

        let lists = [
            ("Done earlier", done),
            ("Cancelled earlier", cancelled),
            ("Dropped earlier", dropped),
            ("Done again", done_again.iter().collect()),
        ];
        let mut remarks = Vec::new();
        for (heading, titles) in lists.into_iter().filter(|(_, titles)| !titles.is_empty()) {
            remarks.push(format!("{heading}: {}", summarize(titles, MAX_EARLIER)));
        }
        for item in left_out.iter().filter(|item| !item.is_required) {
            remarks.extend(describe_left_out(item).into_iter().next());
        }
        remarks
    }

    /// Lists the tasks with each one's follow-ups right after it, and says which are nested in that way.
    pub fn list_nested(self) -> Vec<(&'a RunTask, bool)> {
        let tasks = &self.0.tasks;
        let is_nested = |task: &RunTask| {
            tasks
                .iter()
                .any(|other| task.follow_up_of.as_ref() == Some(&other.name.id))
        };

        let mut rows = Vec::new();
        for task in tasks.iter().filter(|task| !is_nested(task)) {
            rows.push((task, false));
            rows.extend(self.list_follow_ups(task).map(|follow_up| (follow_up, true)));
        }
        rows
    }

    fn list_follow_ups(self, task: &'a RunTask) -> impl Iterator<Item = &'a RunTask> {
        let tasks = self.0.tasks.iter();
        tasks.filter(|other| other.follow_up_of.as_ref() == Some(&task.name.id))
    }
}

/// The facts about a task that fit into a table, each of which may be empty.
pub struct TaskFacts {
    pub state: String,
    pub commit: String,
    pub size: String,
    pub cost: String,
}

impl From<&RunTask> for TaskFacts {
    fn from(task: &RunTask) -> Self {
        let changes = task.changes.as_ref();
        Self {
            state: match (&task.fate, task.effort.fixes) {
                (Fate::Landed { .. }, 1) => "done after 1 fix".to_owned(),
                (Fate::Landed { .. }, fixes @ 2..) => format!("done after {fixes} fixes"),
                (Fate::Unchanged { .. }, _) => "no change".to_owned(),
                (fate, _) => describe_fate(fate).to_owned(),
            },
            commit: changes.map(|changes| changes.to.short().to_owned()).unwrap_or_default(),
            size: changes.map(describe_size).unwrap_or_default(),
            cost: task
                .effort
                .dollars
                .map(|dollars| format!("${dollars:.2}"))
                .unwrap_or_default(),
        }
    }
}

fn describe_size(changes: &Changes) -> String {
    let (added, removed) = changes.count_lines();
    format!("+{added} -{removed}")
}

pub fn describe_fate(fate: &Fate) -> &'static str {
    match fate {
        Fate::Landed { .. } => "done",
        Fate::Unchanged { .. } => "needed no change",
        Fate::Missing { .. } if fate.is_removed() => "removed",
        Fate::Missing { .. } => "changed by hand",
        Fate::Asking { .. } => "waiting for an answer",
        Fate::Failed { .. } => "failed",
        Fate::Cancelled { is_dropped: true } => "dropped",
        Fate::Cancelled { .. } => "cancelled",
        Fate::Blocked => "blocked",
        Fate::Lost => "gone from the queue",
        Fate::Unfinished => "unfinished",
    }
}
