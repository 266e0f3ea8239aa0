//! Says where a task's finished work is: on its run's branch, or on the branch that it's meant for.

use std::collections::HashMap;

use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_team::{Fate, RunState, RunWatch, read_brief_state};

use crate::context::Context;
use crate::operations::landings::Repository;
use crate::run_report::{RunReport, describe_fate};

/// Reads the run that has a task, and the task's position in it.
pub async fn read_run_of(context: &Context, watch: &mut RunWatch, task: &Task) -> Option<(RunState, usize)> {
    if !task.facts().is_part_of_run() {
        return None;
    }
    // The queue may be shared with machines that have no clone.
    let repository = Repository::open(context).ok()?;

    // A damaged record is no reason to withhold the task.
    let found = watch.read_run_of(repository.land_context(context), task).await;
    found.unwrap_or_else(|error| {
        context.note(&format!("could not read the task's run: {error}"));
        None
    })
}

/// Lists the IDs of the completed tasks whose work is missing in the latest run of any of `tasks`, each with the word for
/// that.
pub async fn list_missing_work(context: &Context, tasks: &[Task]) -> HashMap<String, &'static str> {
    let latest = tasks
        .iter()
        .filter(|task| {
            task.status == TaskStatus::Completed && task.facts().is_part_of_run() && !task.facts().is_dropped()
        })
        .max_by_key(|task| task.seq);
    let Some(branch) = latest.and_then(|task| task.facts().target()) else {
        return HashMap::new();
    };
    let Ok(repository) = Repository::open(context) else {
        return HashMap::new();
    };

    let run = read_brief_state(repository.land_context(context), branch).await;
    let run = run.unwrap_or_else(|error| {
        context.note(&format!(
            "could not check whether {branch} still has its finished work: {error}"
        ));
        None
    });
    run.into_iter()
        .flat_map(|run| run.tasks)
        .filter_map(|task| Some((task.name.id, describe_missing(&task.fate)?)))
        .collect()
}

/// The queue has a task as done whatever happens to its work, so people see this word instead.
fn describe_missing(fate: &Fate) -> Option<&'static str> {
    matches!(fate, Fate::Missing { .. }).then(|| describe_fate(fate))
}

/// Where a team's finished task has left its work. For any other task, this is empty.
#[derive(Default)]
pub struct Placement {
    pub sentence: Option<String>,
    /// Replaces the task's state in the queue if its work is missing.
    pub word: Option<&'static str>,
}

impl Placement {
    pub async fn read(context: &Context, task: &Task) -> Self {
        if !task.status.is_final() {
            return Self::default();
        }
        let Some((run, position)) = read_run_of(context, &mut RunWatch::default(), task).await else {
            return Self::default();
        };
        let current = &run.tasks[position];
        Self {
            sentence: RunReport(&run).describe_placement(current),
            word: describe_missing(&current.fate).filter(|_| !task.facts().is_dropped()),
        }
    }
}
