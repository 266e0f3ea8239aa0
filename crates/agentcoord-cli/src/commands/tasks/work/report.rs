//! What a worker shows: its commands' output, and what becomes of their tasks.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use agentcoord::Task;
use agentcoord::backend::Store;
use agentcoord::core::limits;
use agentcoord::core::task::TaskDetail;
use agentcoord::flow::TaskSelection;
use agentcoord::task::{Fate, TaskOutcome};
use agentcoord::worker::WorkerSummary;
use agentcoord_util::escape::escape_line;
use agentcoord_util::{duration, text};
use agentcoord_views::context::Context;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::pause::{PauseView, describe_pauses};
use agentcoord_views::output::text::count;
use agentcoord_views::tasks::view::TaskView;
use agentcoord_work::{Cause, FrontEnd, Stream};

use crate::process::start_failure_exit;
use crate::terminal;

const MAX_LISTED_TASKS: usize = 5;

/// The worker's own stdout and stderr.
pub(super) struct Console {
    /// The command's program, as it was typed.
    pub(super) program: String,
    pub(super) is_quiet: bool,
}

impl FrontEnd for Console {
    fn encode(&self, task: TaskDetail, dependency_results: Option<Vec<TaskOutcome>>) -> serde_json::Result<String> {
        let view = TaskView::from(task);
        serde_json::to_string(&match dependency_results {
            Some(results) => view.with_dependency_results(results),
            None => view,
        })
    }

    fn announce(&self, task: &Task) {
        if !self.is_quiet {
            report_task(task, "started");
        }
    }

    fn report_start_failure(&self, error: &std::io::Error) {
        terminal::write_stderr(&format!(
            "error: could not start {}: {error}\n",
            escape_line(&self.program)
        ));
    }

    fn is_terminal(&self, stream: Stream) -> bool {
        match stream {
            Stream::Stdout => terminal::stdout_is_terminal(),
            Stream::Stderr => terminal::stderr_is_terminal(),
        }
    }

    async fn relay(&self, stream: Stream, bytes: Vec<u8>) -> std::io::Result<()> {
        terminal::relay(stream == Stream::Stdout, bytes).await
    }
}

pub(super) fn announce_shutdown(commands: u32, time_limit: Option<Duration>) {
    let what_for = match time_limit {
        Some(limit) => format!("to exit, for up to {}s", limit.as_secs()),
        None => "to finish; press Ctrl-C or send another signal to stop sooner".to_owned(),
    };
    if commands > 0 {
        terminal::write_stderr(&format!(
            "stopping: waiting for {} {what_for}\n",
            count(commands, "command")
        ));
    }
}

pub(super) fn to_exit(cause: &Cause) -> Exit {
    match *cause {
        Cause::Signal(signal) => signal.into(),
        Cause::OutputClosed(status) => status.into(),
        Cause::NotStarted(kind) => start_failure_exit(&kind.into()),
    }
}

/// Prints a line about a task.
fn report_task(task: &Task, message: &str) {
    terminal::write_stderr(&format!(
        "{} {}: {}\n",
        task.short_id(),
        escape_line(task.title()),
        escape_line(message)
    ));
}

/// Says what became of a task. A quiet worker only reports failures.
pub(super) fn report_fate(task: &Task, fate: &Fate, is_quiet: bool) {
    let format = |delay: &Duration| duration::format_short(duration::millis(*delay));

    let message = match fate {
        Fate::Retried(reason, delay) => format!("{reason} (next attempt in about {})", format(delay)),
        Fate::Dead(reason) | Fate::Failed(reason) | Fate::Lost { reason, is_dead: true } => {
            format!("{reason} (won't be retried)")
        }
        _ if is_quiet => return,
        Fate::Completed => "done".to_owned(),
        Fate::Waiting(wait) => wait.to_string(),
        Fate::Released(Duration::ZERO) => "returned to the queue".to_owned(),
        Fate::Released(delay) => format!("snoozed for {}", format(delay)),
        Fate::Delegated => "still in the merge queue".to_owned(),
        Fate::Lost { reason, .. } => format!("lost ({reason})"),
    };
    report_task(task, &message);
}

/// Reports the tasks that have lost their last worker since `since`, and returns whether there are any. That worker
/// can't report them itself.
pub(super) async fn report_crashed_tasks(context: &Context, tags: Vec<String>, since: SystemTime) -> bool {
    let since = duration::millis(since.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    // The worker's own tasks are settled, so this check isn't worth failing for.
    let Ok(store) = context.store().await else { return false };
    let dead = TaskSelection::tagged(tags).dead();
    let Ok(listing) = dead.list_cancellable(&store).await else {
        return false;
    };
    let mut tasks = listing.tasks;
    tasks.retain(|task| task.crashes >= limits::MAX_CRASHES && task.completed_at >= Some(since));

    for task in &tasks {
        let title = escape_line(&task.title);
        terminal::write_stderr(&format!(
            "{} {title}: dead after losing {} workers\n",
            task.key, task.crashes
        ));
    }
    !tasks.is_empty()
}

/// Reports the tasks with any of `tags` that can never start. The worker didn't wait for them, but they aren't done.
pub(super) async fn report_stuck_tasks(store: &Store, tags: &[String]) {
    let mut stuck = BTreeSet::new();
    let mut causes = BTreeSet::new();
    // The worker's own tasks are settled, so this check isn't worth failing for.
    let blockers = store.blockers().await.unwrap_or_default();

    for blocker in &blockers {
        for task in blocker.stuck_tasks() {
            if tags.is_empty() || tags.iter().any(|tag| task.tags.contains(tag)) {
                stuck.insert(&task.key);
                causes.insert(&blocker.key);
            }
        }
    }

    if !stuck.is_empty() {
        terminal::write_stderr(&format!(
            "{} can't start, because {} didn't complete; see `agentcoord status`\n",
            count(stuck.len() as u64, "task"),
            text::summarize(causes, MAX_LISTED_TASKS)
        ));
    }
}

/// Reports any pauses, so that an empty queue isn't mistaken for finished work.
pub(super) async fn report_pauses(store: &Store) {
    // This isn't worth failing for either.
    let pauses = store.pauses().await.unwrap_or_default();
    for line in describe_pauses(&Vec::from_iter(pauses.into_iter().map(PauseView::from))) {
        terminal::write_stderr(&format!("still paused: {line}\n"));
    }
}

pub(super) fn summarize(worked: &WorkerSummary) -> String {
    let WorkerSummary {
        completed,
        retried,
        failed,
        released,
        lost,
    } = worked;

    let mut parts = vec![format!("{completed} done")];
    for (count, what) in [
        (retried, "retried"),
        (failed, "failed"),
        (released, "returned to the queue"),
        (lost, "lost"),
    ] {
        if *count > 0 {
            parts.push(format!("{count} {what}"));
        }
    }
    parts.join(", ")
}
