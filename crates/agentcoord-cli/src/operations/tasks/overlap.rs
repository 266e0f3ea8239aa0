//! Finds the work of others on a task's files, so that its agent hears of that before it starts.

use std::fmt;

use agentcoord::core::lock::LockPath;
use agentcoord::core::task::{Task, TaskFilter};
use agentcoord::task_state::TaskState;
use agentcoord_git::Git;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::operations::landings::open_queue;
use crate::output::text::{brief, task_label};

/// More than this would only bury the task.
const MAX_OVERLAPS: usize = 5;

/// A running task, a lock or a queued branch, with the files that it shares.
#[derive(Debug, Serialize)]
pub(crate) struct Overlap {
    agent: String,
    /// What the agent is doing, as the rest of a sentence.
    work: String,
    paths: Vec<String>,
}

impl fmt::Display for Overlap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "overlap on {}: {} {}", brief(&self.paths), self.agent, self.work)
    }
}

/// The task has been claimed by now, so a failure only loses this advice.
pub(super) async fn find_overlaps(context: &Context, task: &Task) -> Vec<Overlap> {
    let Some(wanted) = task.touches.as_deref().filter(|paths| !paths.is_empty()) else {
        return Vec::new();
    };

    let mut overlaps = read(context, task, wanted).await.unwrap_or_else(|error| {
        context.note(&format!("could not look for work on the same files: {}", error.message));
        Vec::new()
    });
    overlaps.retain(|overlap| !overlap.paths.is_empty());
    overlaps.truncate(MAX_OVERLAPS);
    overlaps
}

async fn read(context: &Context, task: &Task, wanted: &[LockPath]) -> Result<Vec<Overlap>, CliError> {
    let is_shared = |path: &&LockPath| wanted.iter().any(|own| own.overlaps(path));
    let overlap = |agent: &str, work: String, paths: &[LockPath]| Overlap {
        agent: agent.to_owned(),
        paths: paths.iter().filter(is_shared).map(ToString::to_string).collect(),
        work,
    };
    let mut overlaps = Vec::new();

    let git = Git::at(&context.settings().root);
    for queued in open_queue(context)?
        .submissions()?
        .iter()
        .filter(|one| one.state.is_open())
    {
        let changed = queued.changed_paths(&git)?;
        let paths: Vec<_> = changed
            .iter()
            .filter_map(|path| LockPath::parse(&path.to_string()).ok())
            .collect();
        let work = format!("has {} in the merge queue", queued.branch);
        overlaps.push(overlap(queued.agent.as_deref().unwrap_or("someone"), work, &paths));
    }

    let store = context.store().await?;
    let tasks = store.tasks();
    let agents = store.agents();
    let filter = TaskFilter {
        statuses: TaskState::Active.statuses(),
        ..TaskFilter::default()
    };
    let (running, agents) = tokio::try_join!(tasks.list(&filter), agents.list(false))?;

    for other in running.items {
        if other.name != task.name && TaskState::of(&other) == TaskState::Active {
            let work = format!("is working on {}", task_label(&other.key, &other.title));
            let paths = other.touches.as_deref().unwrap_or_default();
            overlaps.push(overlap(other.name.as_deref().unwrap_or_default(), work, paths));
        }
    }
    for agent in agents.iter().filter(|agent| Some(&agent.name) != task.name.as_ref()) {
        overlaps.push(overlap(&agent.name, "holds a lock".to_owned(), &agent.locks));
    }
    Ok(overlaps)
}
