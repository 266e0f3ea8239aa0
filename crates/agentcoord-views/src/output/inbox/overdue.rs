//! Describes the tasks and schedules that should have started by now.

use agentcoord::core::agent::{ANY_TAG, UnservedTasks};
use agentcoord::core::ids::SHORT_ID;
use agentcoord::flow::Schedule;
use agentcoord::monitoring::attention::{Holdup, OverdueTasks, Stall};
use agentcoord_system::quote::shell_quote;

use super::row::{IncidentRow, Topic};
use crate::clock::Stamp;
use crate::output::text::{brief_list, count};

const MAX_LISTED_NAMES: usize = 3;

pub(super) fn describe_unserved(tasks: &UnservedTasks) -> IncidentRow {
    let lost = &tasks.vacancy;
    IncidentRow {
        id: format!("no-worker:{}:{}", lost.tag, lost.capabilities.join(",")),
        label: "no worker",
        subject: count_tasks(tasks.count, tasks.is_partial),
        what: format!("{}, but {} was lost: {}", ready_in(&lost.tag), lost.worker, lost.reason),
        since: Some(Stamp(tasks.since)),
        advice: format!("restart {}, which ran on {}", lost.worker, lost.host),
        topic: Topic::Workspace,
    }
}

/// Returns the incident's kind, the worker that it's about, and its row.
pub(super) fn describe_tasks(tasks: &OverdueTasks) -> (&'static str, Option<String>, IncidentRow) {
    let (kind, label, worker) = match &tasks.cause {
        Holdup::Stalled { workers, .. } => ("stalled", "stalled", workers.first()),
        Holdup::Exited(last) => ("no_worker", "no worker", Some(&last.name)),
        _ => ("no_worker", "no worker", None),
    };

    let (cause, advice) = explain(tasks);
    let row = IncidentRow {
        id: format!("{}:{}:{}", label.replace(' ', "-"), tasks.tag, tasks.requires.join(",")),
        label,
        subject: count_tasks(tasks.count, tasks.is_partial),
        what: format!("{}, but {cause}", ready_in(&tasks.tag)),
        since: Some(Stamp(tasks.since)),
        advice,
        topic: Topic::Workspace,
    };
    (kind, worker.cloned(), row)
}

/// Returns the cause, in words that follow "but", and what to do about it.
fn explain(tasks: &OverdueTasks) -> (String, String) {
    let example = &tasks.example[..SHORT_ID];
    let (start, cancel) = match tasks.tag.as_str() {
        ANY_TAG => (
            "start a worker without tags".to_owned(),
            format!("`agentcoord tasks cancel {example}`"),
        ),
        tag => (
            format!("start a worker for `{tag}`"),
            format!("`agentcoord tasks cancel --tag {}`", shell_quote(tag)),
        ),
    };
    let retag = |tag: &str| format!("`agentcoord tasks edit {example} --tag {tag}`");

    match &tasks.cause {
        Holdup::Stalled { workers, stall } => explain_stall(tasks, workers, stall),
        Holdup::Exited(last) => (
            format!("{} has exited, and nothing has replaced it", last.name),
            format!(
                "restart {}, which ran on {}. If it's gone for good: {cancel}",
                last.name, last.host
            ),
        ),
        _ if tasks.cleanup_of.is_some() => (
            "no worker has a handler for these cleanups".to_owned(),
            format!("{start}. To skip the cleanups and unblock the tasks that are waiting for them: {cancel}"),
        ),
        Holdup::Incapable { worker, missing } => (
            format!("{worker} lacks the capability {}", missing.join(", ")),
            format!("start a worker that has {}, or {cancel}", tasks.requires.join(", ")),
        ),
        Holdup::SimilarTag { worker, tag } => (
            format!("{worker} takes `{tag}`"),
            format!(
                "fix the tag where they're created, and retag each task, as in {}",
                retag(&shell_quote(tag))
            ),
        ),
        Holdup::UnknownTag(known) if known.is_empty() => {
            ("no worker takes them".to_owned(), format!("{start}, or {cancel}"))
        }
        Holdup::UnknownTag(known) => (
            format!("the workers only take {}", brief_list(known, MAX_LISTED_NAMES)),
            format!("{start}, or retag each task, as in {}", retag("TAG")),
        ),
    }
}

fn explain_stall(tasks: &OverdueTasks, workers: &[String], stall: &Stall) -> (String, String) {
    let first = &workers[0];
    let all = brief_list(workers, MAX_LISTED_NAMES);
    let show_held = match &tasks.held_task {
        Some(task) => format!("`agentcoord tasks show {task}`"),
        None => format!("`agentcoord agents show {}`", shell_quote(first)),
    };

    let (cause, advice) = match stall {
        Stall::Waiting(wait) => (
            format!("is waiting for {wait}"),
            format!(
                "{show_held} is one of the waiting tasks. End a limiter's pause with `tasks resume --limiter NAME`, \
                 or free a lock or a permit with `locks revoke`"
            ),
        ),
        Stall::Hung if tasks.are_handlers_waiting => (
            "has no free slot, because all its handlers are waiting".to_owned(),
            format!(
                "{show_held} is one of them. If they're waiting for these tasks, start another worker, or use \
                 subtasks, which free the slot"
            ),
        ),
        Stall::Hung => (
            "is making no progress on the tasks that it has".to_owned(),
            format!("{show_held} is one of them; release them with `tasks release ID`, or restart {all}"),
        ),
        Stall::NotClaiming => (
            "is running without claiming any".to_owned(),
            format!("restart {all}, and check its log: its worker has ended, or its event loop is blocked"),
        ),
    };

    match workers.len() {
        1 => (format!("{first} {cause}"), advice),
        number => (format!("all {number} workers have stalled: {first} {cause}"), advice),
    }
}

pub(super) fn describe_schedule(schedule: &Schedule) -> IncidentRow {
    IncidentRow {
        id: format!("schedule:{}", schedule.name),
        label: "overdue",
        subject: schedule.name.clone(),
        what: format!("no process is running this schedule ({})", schedule.cron),
        since: Some(Stamp(schedule.next_run)),
        advice: format!(
            "restart the program that has it, or `agentcoord tasks unschedule {}`",
            shell_quote(&schedule.name)
        ),
        topic: Topic::Workspace,
    }
}

fn count_tasks(number: usize, is_partial: bool) -> String {
    if is_partial {
        format!("{number}+ tasks")
    } else {
        count(number as u64, "task")
    }
}

fn ready_in(tag: &str) -> String {
    match tag {
        ANY_TAG => "ready".to_owned(),
        tag => format!("ready in `{tag}`"),
    }
}
