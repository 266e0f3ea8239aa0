//! What a worker says about its tasks on stderr.

use std::time::Duration;

use agentcoord::escape::escape_line;
use agentcoord::{Fate, Task, Worked, duration};

use crate::output;

/// Prints a line about a task.
pub(super) fn tell(task: &Task, news: &str) {
    let (title, news) = (escape_line(task.title()), escape_line(news));
    output::complain(&format!("{} {title}: {news}\n", task.id()));
}

/// Says what became of a task. A quiet worker only reports failures.
pub(super) fn tell_fate(task: &Task, fate: &Fate, is_quiet: bool) {
    let format = |delay: &Duration| duration::format_short(duration::millis(*delay));

    let news = match fate {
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
    tell(task, &news);
}

pub(super) fn summary(worked: &Worked) -> String {
    let Worked {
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
