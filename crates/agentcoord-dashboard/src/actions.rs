//! Validates and runs the action that a form submits.

use std::collections::BTreeMap;

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::json::JsonText;
use agentcoord::core::task::NewTask;
use agentcoord::flow::TaskScope;
use agentcoord_team::DiffLine;
use agentcoord_views::approvals::draft::{Draft, Syntax};
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::text::count;
use agentcoord_views::panes::Pane;
use agentcoord_views::panes::actions::{Access, ActionKind, RETRY_CHOICES, SEND, available_actions};
use agentcoord_views::panes::request::{Request, read_json};
use agentcoord_views::tasks::add;
use agentcoord_views::tasks::pause::{matches_nothing, pause_tasks};
use agentcoord_views::tasks::resume::resume_tasks;
use maud::Html;
use serde::Deserialize;

use crate::failures::{Remedy, resolve_failures};
use crate::html::feedback::{DROP, LAND, TELL};
use crate::html::flow::{LIMITER, PAUSE, RESUME};
use crate::html::forms::{ADD_TASK, digest_task, render_failure, render_success, render_with_notes, success_label};
use crate::html::incidents::{CANCEL_ALL, RETRY_ALL};
use crate::html::reply::{EDIT_AS_JSON, PREVIEW_REPLY, render_json_field, render_preview};
use crate::review::{LandRun, drop_task, find_addressee, land_run, send_message};
use crate::view::View;

/// `--digest` accepts a prefix of any length, and a short one would match many actions.
const MIN_DIGEST_DIGITS: usize = 16;

/// What a form submits.
#[derive(Deserialize)]
pub(crate) struct ActionForm {
    /// The name of the action.
    action: String,
    /// The digest of the approval that the page showed. A vote only counts for that exact action. To land a run, it's
    /// the commit that the page showed, and for a group of failures, the time of the latest. For a task, it identifies
    /// who has it and what it's waiting for.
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
    #[serde(default)]
    tag: String,
    #[serde(default)]
    payload: String,
    /// Which tasks to pause or resume: `all`, or the `tag` or `group` that has this name. A `limiter` can be resumed too.
    #[serde(default)]
    scope: String,
    #[serde(default)]
    name: String,
    /// Whether to send a message even though it seems to have a secret.
    #[serde(default)]
    allow_secrets: bool,
    /// The line that a message to a run is about.
    line: Option<DiffLine>,
    /// The topic of a message to a task.
    #[serde(default)]
    topic: String,
    /// The reply to a question.
    reply: Option<ReplyForm>,
}

/// What a person has entered as the reply to a question.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ReplyForm {
    /// The fields that they've edited, by position. The others keep their exact values.
    Edits(BTreeMap<usize, String>),
    Json(String),
}

impl ReplyForm {
    fn to_reply(&self, draft: &Draft) -> Result<JsonText, CliError> {
        match self {
            Self::Edits(edits) => draft.apply_edits(edits),
            Self::Json(json) => Syntax::Json.parse("the reply", json),
        }
    }
}

/// How an action went, as HTML to show on the page.
pub(crate) enum ActionOutcome {
    Done(Html),
    Failed(Html),
}

/// Runs an action on the row or the list that `view` shows.
pub(crate) async fn run_action(
    context: &Context,
    access: Access,
    land: LandRun,
    view: &View,
    form: &ActionForm,
) -> ActionOutcome {
    match try_run_action(context, access, land, view, form).await {
        Ok(confirmation) => ActionOutcome::Done(confirmation),
        Err(error) => ActionOutcome::Failed(render_failure(&error)),
    }
}

async fn try_run_action(
    context: &Context,
    access: Access,
    land: LandRun,
    view: &View,
    form: &ActionForm,
) -> Result<Html, CliError> {
    if access == Access::ReadOnly {
        let message = "this dashboard is read-only; restart the server with --allow-changes";
        return Err(CliError::new(Exit::Refused, "READ_ONLY", message));
    }

    let context = context.for_action().await?;
    let confirmation = choose_action(&context, land, view, form).await?;
    Ok(render_with_notes(confirmation, &context.take_notes()))
}

async fn choose_action(context: &Context, land: LandRun, view: &View, form: &ActionForm) -> Result<Html, CliError> {
    match view {
        View::Details {
            row_kind: RowKind::Task,
            id,
        } if form.action == TELL => send_message(context, id, &form.text, form.allow_secrets).await,
        View::Details {
            row_kind: RowKind::Task,
            id,
        } if form.action == DROP => drop_task(context, id).await,
        View::Run(branch) if form.action == TELL => {
            let addressee = find_addressee(context, branch, form.line.as_ref()).await?;
            send_message(context, &addressee, &form.text, form.allow_secrets).await
        }
        View::Run(branch) if form.action == LAND => land_run(context, land, branch, form.digest.as_deref()).await,
        View::Details {
            row_kind: RowKind::Approval,
            id,
        } if let (PREVIEW_REPLY | EDIT_AS_JSON, Some(entered)) = (form.action.as_str(), &form.reply) => {
            let draft = read_draft(context, id).await?;
            let reply = entered.to_reply(&draft);
            Ok(match form.action.as_str() {
                PREVIEW_REPLY => render_preview(&draft, reply.as_ref()),
                _ => render_json_field(&reply?),
            })
        }
        View::Details { row_kind, id } => act_on_row(context, *row_kind, id, form).await,
        View::Pane(Pane::Inbox) if [RETRY_ALL, CANCEL_ALL].contains(&form.action.as_str()) => {
            act_on_failures(context, form).await
        }
        View::Pane(Pane::Tasks) if form.action == ADD_TASK => add_task(context, form).await,
        View::Flow if [PAUSE, RESUME].contains(&form.action.as_str()) => pause_or_resume(context, form).await,
        _ => Err(CliError::invalid(format!("this page has no action `{}`", form.action))),
    }
}

async fn read_draft(context: &Context, id: &str) -> Result<Draft, CliError> {
    let draft = Draft::read(&context.store().await?, &find_approval(context, id).await?).await?;
    draft.ok_or_else(|| CliError::invalid(format!("approval {id} only asks for a yes or a no, and takes no reply")))
}

async fn add_task(context: &Context, form: &ActionForm) -> Result<Html, CliError> {
    let title = form.text.trim();
    let mut task = NewTask::titled(title);
    task.description = non_empty(&form.description);
    task.tags.extend(form.tag.split(',').filter_map(non_empty));
    task.payload = non_empty(&form.payload)
        .map(|text| read_json("payload", &text))
        .transpose()?;

    add::add_task(context, task).await?;
    Ok(render_success("Added", title))
}

async fn pause_or_resume(context: &Context, form: &ActionForm) -> Result<Html, CliError> {
    let name = form.name.trim();
    let scope = match form.scope.as_str() {
        "all" => TaskScope::All,
        "tag" => TaskScope::tag(name),
        "group" => TaskScope::group(name),
        LIMITER if form.action == RESUME => {
            resume_tasks(context, TaskScope::All, Some(name.to_owned())).await?;
            return Ok(render_success("Resumed", &format!("the limiter {name}")));
        }
        _ => return Err(CliError::invalid("the form must say which tasks it's for")),
    };

    let subject = scope.to_string();
    if form.action == PAUSE {
        pause_tasks(context, scope.clone(), non_empty(&form.text)).await?;
        if matches_nothing(context, &scope).await {
            context.note("there are none yet, so resume the pause if the name is mistyped");
        }
        Ok(render_success("Paused", &subject))
    } else {
        resume_tasks(context, scope, None).await?;
        Ok(render_success("Resumed", &subject))
    }
}

fn non_empty(text: &str) -> Option<String> {
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

async fn act_on_failures(context: &Context, form: &ActionForm) -> Result<Html, CliError> {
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

    let (changed, skipped) = resolve_failures(context, &form.title, latest, remedy).await?;
    let mut summary = count(changed, "task");
    if let Some(first) = skipped.first() {
        summary = format!("{summary}. Skipped {}: {first}", count(skipped.len() as u64, "task"));
    }
    Ok(render_success(success_label(kind), &summary))
}

async fn act_on_row(context: &Context, row_kind: RowKind, id: &str, form: &ActionForm) -> Result<Html, CliError> {
    // Ignore the row's state. It may have changed since the page was shown, and the operation explains that best.
    let action = available_actions(row_kind, None)
        .into_iter()
        .chain(
            RETRY_CHOICES
                .into_iter()
                .chain([SEND])
                .filter(|_| row_kind == RowKind::Task),
        )
        .find(|action| action.kind.form_value() == form.action)
        .ok_or_else(|| CliError::invalid(format!("unknown action `{}`", form.action)))?;

    let digest = form.digest.as_deref();
    if action.kind.is_vote() && digest.is_none_or(|digest| digest.len() < MIN_DIGEST_DIGITS) {
        return Err(CliError::invalid(
            "a vote must include the digest of the action that was shown",
        ));
    }

    if let (ActionKind::Requeue | ActionKind::Assign | ActionKind::Send, Some(shown)) = (action.kind, digest)
        && digest_task(&find_task(context, id).await?.task) != shown
    {
        let message = "the task has changed hands or moved on since the page showed it, so take another look";
        return Err(CliError::new(Exit::Refused, "REFUSED", message));
    }

    let reply = match &form.reply {
        Some(entered) if action.kind == ActionKind::Approve => Some(entered.to_reply(&read_draft(context, id).await?)?),
        _ => None,
    };
    let request = Request {
        action,
        id: id.to_owned(),
        digest: form.digest.clone(),
        text: form.text.trim().to_owned(),
        topic: non_empty(&form.topic),
        reply: reply.map(|reply| reply.to_string()),
    };
    request.run(context).await?;

    if request.reply.is_some() {
        return Ok(render_success("Replied", &form.title));
    }
    if action.kind.is_vote() && find_approval(context, id).await?.approval.status == ApprovalStatus::Pending {
        return Ok(render_success("Your vote counts, but more are needed", &form.title));
    }
    Ok(render_success(success_label(action.kind), &form.title))
}
