//! Finds the work of others on a task's files, so that its agent hears of that before it starts.

use std::fmt;

use agentcoord::core::lock::LockPath;
use agentcoord::core::task::{Task, TaskFilter};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_git::Git;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::landings::open_queue;
use agentcoord_views::output::text::{brief, task_label};
use serde::Serialize;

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

impl Overlap {
    /// Returns the overlap between an agent's `paths` and the `wanted` ones, if there is any.
    fn find(agent: &str, work: String, paths: &[LockPath], wanted: &[LockPath]) -> Option<Self> {
        let is_wanted = |path: &&LockPath| wanted.iter().any(|own| own.overlaps(path));
        let shared: Vec<String> = paths.iter().filter(is_wanted).map(ToString::to_string).collect();

        (!shared.is_empty()).then(|| Self {
            agent: agent.to_owned(),
            work,
            paths: shared,
        })
    }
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

    let mut overlaps = read_overlaps(context, task, wanted).await.unwrap_or_else(|error| {
        context.note(&format!("could not look for work on the same files: {}", error.message));
        Vec::new()
    });
    overlaps.truncate(MAX_OVERLAPS);
    overlaps
}

/// Lists the queued branches that share files with `wanted`, and then other agents' running tasks and locks that do.
async fn read_overlaps(context: &Context, task: &Task, wanted: &[LockPath]) -> Result<Vec<Overlap>, CliError> {
    let mut overlaps = read_queued_overlaps(context, wanted)?;

    let store = context.store().await?;
    let tasks = store.tasks();
    let agents = store.agents();
    let filter = TaskFilter {
        statuses: TaskState::Active.statuses(),
        ..TaskFilter::default()
    };
    let (running, agents) = tokio::try_join!(tasks.list(&filter), agents.list(false))?;

    // A task's `name` field names the agent that has claimed it.
    let claimant = task.name.as_ref();
    for other in running.items {
        if other.name.as_ref() != claimant && TaskState::of(&other) == TaskState::Active {
            let agent = other.name.as_deref().unwrap_or_default();
            let work = format!("is working on {}", task_label(&other.key, &other.title));
            let paths = other.touches.as_deref().unwrap_or_default();
            overlaps.extend(Overlap::find(agent, work, paths, wanted));
        }
    }
    for agent in agents.iter().filter(|agent| Some(&agent.name) != claimant) {
        let work = "holds a lock".to_owned();
        overlaps.extend(Overlap::find(&agent.name, work, &agent.locks, wanted));
    }
    Ok(overlaps)
}

fn read_queued_overlaps(context: &Context, wanted: &[LockPath]) -> Result<Vec<Overlap>, CliError> {
    let git = Git::at(&context.settings().root);
    let submissions = open_queue(context)?.submissions()?;

    let mut overlaps = Vec::new();
    for queued in submissions.iter().filter(|submission| submission.state.is_open()) {
        // This is only advice, so a file whose name isn't a valid lock path is skipped.
        let changed = queued.changed_paths(&git)?;
        let paths: Vec<_> = changed
            .iter()
            .filter_map(|path| LockPath::parse(&path.to_string()).ok())
            .collect();

        let agent = queued.agent.as_deref().unwrap_or("someone");
        let work = format!("has {} in the merge queue", queued.branch);
        overlaps.extend(Overlap::find(agent, work, &paths, wanted));
    }
    Ok(overlaps)
}
