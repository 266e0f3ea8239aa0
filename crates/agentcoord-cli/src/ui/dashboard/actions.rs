//! Validates and runs the action that a form submits.

use agentcoord::flow::TaskScope;
use maud::Markup;
use serde::Deserialize;

use super::failures::{Remedy, resolve_failures};
use super::html::feedback::{DROP, LAND, TELL};
use super::html::flow::{LIMITER, PAUSE, RESUME};
use super::html::forms::{ADD_TASK, render_failure, render_success, success_label};
use super::html::incidents::{CANCEL_ALL, RETRY_ALL};
use super::review::{drop_task, land_run, send_message};
use super::view::View;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::text::count;
use crate::ui::panes::Pane;
use crate::ui::panes::actions::{Access, ActionKind, RETRY_CHOICES, available_actions};
use crate::ui::runner::{CommandLine, CommandRunner};

/// `--digest` accepts a prefix of any length, and a short one would match many actions.
const MIN_DIGEST_DIGITS: usize = 16;

/// What a form submits.
#[derive(Deserialize)]
pub(super) struct ActionForm {
    /// The name of the action.
    action: String,
    /// The digest of the approval that the page showed. A vote only counts for that exact action. To land a run, it's
    /// the commit that the page showed, and for a group of failures, the time of the latest.
    digest: Option<String>,
    /// The title of the row, to repeat in the confirmation. For a group of failures, it's their cause.
    #[serde(default)]
    title: String,
    /// What the user entered.
    #[serde(default)]
    text: String,
    /// The description of a new task, whose title is `text`.
    #[serde(default)]
    description: String,
    /// Which tasks to pause or resume: `all`, or the `tag` or `group` that has this name. A `limiter` can be resumed too.
    #[serde(default)]
    scope: String,
    #[serde(default)]
    name: String,
    /// Whether to send a message even though it seems to have a secret.
    #[serde(default)]
    allow_secrets: bool,
}

/// How an action went, as HTML to show on the page.
pub(super) enum ActionOutcome {
    Done(Markup),
    Failed(Markup),
}

/// Runs an action on the row or the list that `view` shows.
pub(super) async fn run_action(
    runner: CommandRunner<'_>,
    access: Access,
    view: &View,
    form: &ActionForm,
) -> ActionOutcome {
    match try_run_action(runner, access, view, form).await {
        Ok(confirmation) => ActionOutcome::Done(confirmation),
        Err(error) => ActionOutcome::Failed(render_failure(&error)),
    }
}

async fn try_run_action(
    runner: CommandRunner<'_>,
    access: Access,
    view: &View,
    form: &ActionForm,
) -> Result<Markup, CliError> {
    if access == Access::ReadOnly {
        let message = "this dashboard is read-only; restart the server with --allow-changes";
        return Err(CliError::new(Exit::Refused, "READ_ONLY", message));
    }

    let context = runner.context();
    match view {
        View::Details {
            show_command: "tasks show",
            id,
        } if form.action == TELL => send_message(context, id, &form.text, form.allow_secrets).await,
        View::Details {
            show_command: "tasks show",
            id,
        } if form.action == DROP => drop_task(context, id).await,
        View::Run(branch) if form.action == TELL => send_message(context, branch, &form.text, form.allow_secrets).await,
        View::Run(branch) if form.action == LAND => land_run(runner, branch, form.digest.as_deref()).await,
        View::Details { show_command, id } => act_on_row(runner, show_command, id, form).await,
        View::Pane(Pane::Inbox) if [RETRY_ALL, CANCEL_ALL].contains(&form.action.as_str()) => {
            act_on_failures(runner, form).await
        }
        View::Pane(Pane::Tasks) if form.action == ADD_TASK => add_task(runner, form).await,
        View::Flow if [PAUSE, RESUME].contains(&form.action.as_str()) => pause_or_resume(runner, form).await,
        _ => Err(CliError::invalid(format!("this page has no action `{}`", form.action))),
    }
}

async fn add_task(runner: CommandRunner<'_>, form: &ActionForm) -> Result<Markup, CliError> {
    let title = form.text.trim();
    let flags = match form.description.trim() {
        "" => Vec::new(),
        // A lone dash would make the command read stdin.
        "-" => vec!["--description=- ".to_owned()],
        description => vec![format!("--description={description}")],
    };

    runner
        .run(&CommandLine::with_values("tasks add", &[title], flags))
        .await?;
    Ok(render_success("Added", title))
}

async fn pause_or_resume(runner: CommandRunner<'_>, form: &ActionForm) -> Result<Markup, CliError> {
    let name = form.name.trim();
    let (subject, mut flags) = match form.scope.as_str() {
        "all" => (TaskScope::All.to_string(), Vec::new()),
        "tag" => (TaskScope::tag(name).to_string(), vec![format!("--tag={name}")]),
        "group" => (TaskScope::group(name).to_string(), vec![format!("--group={name}")]),
        LIMITER if form.action == RESUME => (format!("the limiter {name}"), vec![format!("--limiter={name}")]),
        _ => return Err(CliError::invalid("the form must say which tasks it's for")),
    };
    let (subcommand, label) = match form.action.as_str() {
        PAUSE => ("tasks pause", "Paused"),
        _ => ("tasks resume", "Resumed"),
    };
    if form.action == PAUSE && !form.text.trim().is_empty() {
        flags.push(format!("--reason={}", form.text.trim()));
    }

    runner.run(&CommandLine::new(subcommand).args(flags)).await?;
    Ok(render_success(label, &subject))
}

async fn act_on_failures(runner: CommandRunner<'_>, form: &ActionForm) -> Result<Markup, CliError> {
    let latest = form.digest.as_ref().and_then(|time| time.parse().ok());
    let latest = latest.ok_or_else(|| CliError::invalid("the form must include the time of the latest failure"))?;
    let (kind, remedy) = match form.action.as_str() {
        RETRY_ALL => (ActionKind::Retry, Remedy::Retry),
        _ => (
            ActionKind::Cancel,
            Remedy::Cancel {
                reason: form.text.trim(),
            },
        ),
    };

    let (changed, skipped) = resolve_failures(runner.context(), &form.title, latest, remedy).await?;
    let mut summary = count(changed, "task");
    if let Some(first) = skipped.first() {
        summary = format!("{summary}. Skipped {}: {first}", count(skipped.len() as u64, "task"));
    }
    Ok(render_success(success_label(kind), &summary))
}

async fn act_on_row(
    runner: CommandRunner<'_>,
    show_command: &str,
    id: &str,
    form: &ActionForm,
) -> Result<Markup, CliError> {
    // Ignore the row's state. It may have changed since the page was shown, and the command explains that best.
    let action = available_actions(show_command, None)
        .into_iter()
        .chain(RETRY_CHOICES.into_iter().filter(|_| show_command == "tasks show"))
        .find(|action| action.kind.form_value() == form.action)
        .ok_or_else(|| CliError::invalid(format!("unknown action `{}`", form.action)))?;

    let digest = form.digest.as_deref();
    if action.kind.is_vote() && digest.is_none_or(|digest| digest.len() < MIN_DIGEST_DIGITS) {
        return Err(CliError::invalid(
            "a vote must include the digest of the action that was shown",
        ));
    }

    runner.run(&action.command(id, digest, form.text.trim())).await?;
    Ok(render_success(success_label(action.kind), &form.title))
}
