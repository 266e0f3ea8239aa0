//! Sends a person's feedback to a team's run, for `tell`, `tasks cancel --revert` and the dashboard.

use agentcoord::core::task::{Task, TaskStatus};
use agentcoord_caller::{CallerError, require_person};
use agentcoord_plan::TaskLabel;
use agentcoord_team::{
    Addressee, Dropped, Effect, MAX_MESSAGE_BYTES, RunStanding, RunTask, TaskName, Told, find_run_name,
    list_waiting_runs,
};
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::{shorten_title, summarize, truncate};
use serde_json::json;

use super::landings::Repository;
use super::runs::refresh_report;
use super::tasks::lookup::find_task;
use crate::context::Context;
use crate::error::{Attempt, CliError};
use crate::exit::Exit;
use crate::output::{Page, Tone};

const MAX_TITLE_CHARS: usize = 60;
const MAX_LISTED_TASKS: usize = 10;

/// A task, or the name of a run.
#[derive(Debug)]
pub enum Target {
    Task(Box<Task>),
    Run(String),
}

/// Finds a run by its branch or its plan, or else a task by its ID or label.
///
/// # Errors
/// Whatever is wrong with `typed` as a task's ID.
pub async fn find_target(context: &Context, typed: &str) -> Result<Target, CliError> {
    // Outside a repository, there are no runs.
    if let Ok(repository) = Repository::open(context)
        && let Some(name) = find_run_name(repository.land_context(context), typed, &context.plan_path(typed))?
    {
        return Ok(Target::Run(name));
    }
    Ok(Target::Task(Box::new(find_task_to_change(context, typed).await?)))
}

/// Finds a task by its ID or label. A label usually means the latest task, but two runs may both be under review.
///
/// # Errors
/// `AMBIGUOUS` if several unmerged runs have a finished task with that label.
pub async fn find_task_to_change(context: &Context, typed: &str) -> Result<Task, CliError> {
    let task = find_task(context, typed).await?.task;
    let is_finished = matches!(task.status, TaskStatus::Completed | TaskStatus::Cancelled);
    let label = match TaskLabel::parse(typed) {
        Some(label) if is_finished && task.facts().is_part_of_run() && !task.key.starts_with(typed) => label,
        _ => return Ok(task),
    };

    let runs = list_waiting_runs(Repository::open(context)?.land_context(context)).await?;
    let is_match = |one: &&RunTask| label.starts(&one.name.title) && !one.fate.is_unfinished();
    let mut ids = Vec::new();
    let mut lines = Vec::new();
    for run in runs.iter().filter(|run| run.takes_feedback()) {
        if let Some(RunTask { name, .. }) = run.tasks.iter().find(is_match) {
            ids.push(&name.id);
            lines.push(format!("{} on {}", name_task(name), run.target));
        }
    }
    if ids.len() < 2 {
        return Ok(task);
    }

    let message = format!("several unmerged runs have a task {typed}, so use one of these IDs instead");
    let details = json!({"noun": "task", "prefix": typed, "candidates": ids});
    Err(CliError::new(Exit::Invalid, "AMBIGUOUS", message)
        .details(details)
        .notes(lines))
}

/// Sends a message to a run or to one of its tasks.
///
/// # Errors
/// `HUMANS_ONLY` for an agent, `INVALID` for an empty or oversized message, `REFUSED` if the task has no run or
/// that has been merged, or `SECRET` if the message would publish one.
pub async fn tell(context: &Context, target: &Target, message: &str, allows_secrets: bool) -> Result<Told, CliError> {
    require_person_outside_team(context, "tell TASK")
        .map_err(|error| error.next("to write to another agent", "agentcoord agents tell NAME MESSAGE"))?;
    let message = validate(message)?;

    let repository = Repository::open(context)?;
    let addressee = match target {
        Target::Task(task) => Addressee::Task(task),
        Target::Run(name) => Addressee::Run(name),
    };
    let told = agentcoord_team::tell(repository.land_context(context), addressee, message, allows_secrets).await?;
    refresh_report(context, &told.run.branch).await;
    Ok(told)
}

/// Takes a completed task's work off its run's branch. That runs the check, unless `stop` resolves first.
///
/// # Errors
/// `HUMANS_ONLY` for an agent, or `REFUSED` if the task has no run or that has been merged.
pub async fn drop_result(context: &Context, task: &Task, stop: impl Future<Output = ()>) -> Result<Dropped, CliError> {
    require_person_outside_team(context, "tasks cancel --revert")?;
    let repository = Repository::open(context)?;

    let attempt = Attempt::Drop { task: &task.key };
    let explain = |error| attempt.explain_for_queue(error);
    let dropped = agentcoord_team::drop_result(repository.land_context(context), task, explain, stop).await;
    let dropped = dropped.map_err(|error| attempt.explain_team_error(error))?;
    refresh_report(context, &dropped.run.branch).await;
    Ok(dropped)
}

/// Codex hides our variables from its commands, so a team's agents are also recognized by their worktrees.
pub fn require_person_outside_team(context: &Context, command: &str) -> Result<(), CliError> {
    if context.invocation().is_in_team() {
        return Err(CallerError::HumansOnly(command.to_owned()).into());
    }
    Ok(require_person(context.settings(), command)?)
}

fn validate(message: &str) -> Result<&str, CliError> {
    let message = message.trim();
    if message.is_empty() {
        let error = CliError::invalid("the message is empty");
        return Err(error.next("say what should change", "agentcoord tell T2 'Use UTC everywhere'"));
    }
    if message.len() > MAX_MESSAGE_BYTES {
        let error = CliError::invalid(format!(
            "the message has {} bytes, but a team takes at most {MAX_MESSAGE_BYTES}",
            message.len()
        ));
        let advice =
            "Shorten it, or send it in parts. For a long text, commit a file to the run's branch, and name it.";
        return Err(error.notes(vec![advice.to_owned()]));
    }
    Ok(message)
}

/// Says what will come of a message, provided that a team runs.
pub fn describe_told(told: &Told) -> String {
    let task = name_task(&told.task);
    match told.effect {
        Effect::InPrompt => format!("The agent that takes {task} will get your message in its prompt."),
        Effect::AfterOthers => {
            format!("{task} has to wait for other tasks. Its agent will get your message after that.")
        }
        Effect::Interrupts => format!("Interrupting the agent on {task}. It continues with your message."),
        Effect::NextTurn => format!("The agent on {task} gets your message as soon as its current turn ends."),
        Effect::Answers => format!("That answers the question about {task}."),
        Effect::Retries => format!("Retrying {task}, with your message."),
        Effect::AfterLanding => format!("{task} is already landing, so a follow-up task will get your message."),
        Effect::FollowUp => format!("Added the task {task}."),
    }
}

/// Says what has come of dropping a task's work, with a sentence for each point.
pub fn describe_dropped(dropped: &Dropped) -> Vec<String> {
    let task = name_task(&dropped.task);
    let branch = &dropped.run.branch;
    let list = |tasks: &[TaskName]| summarize(tasks.iter().map(name_task), MAX_LISTED_TASKS);

    let mut lines = Vec::new();
    match (&dropped.obstacle, &dropped.follow_up, &dropped.commit) {
        (Some(obstacle), Some(follow_up), _) => {
            lines.push(format!("Git can't revert {task}, because {obstacle}."));
            lines.push(format!(
                "Its work stays on {branch} until an agent has removed it, in the task {}.",
                follow_up.id
            ));
        }
        (.., Some(commit)) => lines.push(format!(
            "Dropped {task}. Commit {} reverts its work on {branch}, and passes the check.",
            commit.short()
        )),
        (.., None) => lines.push(format!("Dropped {task}. {branch} had none of its work to revert.")),
    }
    if !dropped.follow_ups.is_empty() {
        lines.push(format!("Its follow-ups go with it: {}.", list(&dropped.follow_ups)));
    }
    if !dropped.dependents.is_empty() {
        lines.push(format!(
            "Take another look at what depended on it: {}.",
            list(&dropped.dependents)
        ));
    }
    for version in &dropped.other_versions {
        lines.push(format!(
            "An earlier task with the same label is still on the branch: {}. To drop that too: agentcoord tasks cancel {} --revert",
            name_task(version),
            version.id
        ));
    }
    if let Some(plan) = &dropped.still_ticked_in {
        lines.push(format!(
            "Its item is ticked in your copy of {plan}. Untick it there too."
        ));
    }
    lines
}

/// Gives the command without which nothing would happen, if there is one.
pub fn render_how_to_continue(run: &RunStanding, page: &mut Page) {
    let (problem, command) = match &run.leave_command {
        Some(command) => ("The team can't work while its branch is checked out", command),
        None if !run.is_listening && run.unfinished > 0 => ("The team isn't running", &run.command),
        None => return,
    };
    page.toned(Tone::Warn, format!("{problem}. To continue:"));
    page.line(format!("  {command}"));
}

fn name_task(task: &TaskName) -> String {
    let title = truncate(shorten_title(&task.title), MAX_TITLE_CHARS);
    format!("{} ({})", task.id, escape_line(&title))
}
