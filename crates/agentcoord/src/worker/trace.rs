//! The `tracing` span that each task runs in, and the event that reports its outcome.

use tracing::{Span, info, info_span, warn};

use crate::task::{Fate, Task};

pub(super) fn task_span(task: &Task) -> Span {
    info_span!(
        "task",
        id = task.short_id(),
        parent_id = task.parent_id(),
        title = task.title(),
        attempt = task.attempt()
    )
}

/// Reports what became of the task whose span is current.
pub(super) fn report_fate(fate: &Fate) {
    match fate {
        Fate::Completed => info!("task completed"),
        Fate::Released(delay) => info!(?delay, "task returned to the queue"),
        Fate::Waiting(wait) => info!("task is {wait}"),
        Fate::Delegated => info!("task handed over to another session"),
        Fate::Retried(reason, within) => warn!(reason, ?within, "task failed, and will be retried"),
        Fate::Dead(reason) | Fate::Failed(reason) => warn!(reason, "task failed"),
        Fate::Lost { reason, .. } => warn!(reason, "task was lost"),
    }
}
