//! What a worker says about its tasks on stderr.

use std::time::{Duration, SystemTime};

use agentcoord::core::limits;
use agentcoord::{Fate, Task, WorkerSummary};
use agentcoord_util::duration;
use agentcoord_util::escape::escape_line;

use crate::context::Context;
use crate::operations::tasks::lookup::list_dead_tasks;
use crate::output;

/// Prints a line about a task.
pub(super) fn report_task(task: &Task, message: &str) {
    output::write_stderr(&format!(
        "{} {}: {}\n",
        task.id(),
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
    let mut tasks = list_dead_tasks(context, tags).await.unwrap_or_default();
    tasks.retain(|task| task.crashes >= limits::MAX_CRASHES && task.completed_at >= Some(since));

    for task in &tasks {
        let title = escape_line(&task.title);
        output::write_stderr(&format!(
            "{} {title}: dead after losing {} workers\n",
            task.key, task.crashes
        ));
    }
    !tasks.is_empty()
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
