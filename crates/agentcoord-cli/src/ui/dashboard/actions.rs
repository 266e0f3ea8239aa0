//! Validates and runs the action that a form submits.

use maud::Markup;
use serde::Deserialize;

use super::html::forms::{render_failure, render_success};
use super::view::View;
use crate::error::CliError;
use crate::exit::Exit;
use crate::ui::panes::actions::{Access, ActionKind, available_actions};
use crate::ui::runner::CommandRunner;

/// `--digest` accepts a prefix of any length, and a short one would match many actions.
const MIN_DIGEST_DIGITS: usize = 16;

/// What a form submits.
#[derive(Deserialize)]
pub(super) struct ActionForm {
    /// The name of the action.
    action: String,
    /// The digest of the approval that the page showed. A vote only counts for that exact action.
    digest: Option<String>,
    /// The title of the row, to repeat in the confirmation.
    #[serde(default)]
    title: String,
    /// What the user entered.
    #[serde(default)]
    text: String,
}

/// How an action went, as HTML to show on the page.
pub(super) enum ActionOutcome {
    Done(Markup),
    Failed(Markup),
}

/// Runs an action on the row that `view` shows.
pub(super) async fn run_action(
    runner: CommandRunner<'_>,
    access: Access,
    view: &View,
    form: &ActionForm,
) -> ActionOutcome {
    match try_run_action(runner, access, view, form).await {
        Ok(kind) => ActionOutcome::Done(render_success(kind, &form.title)),
        Err(error) => ActionOutcome::Failed(render_failure(&error.message)),
    }
}

async fn try_run_action(
    runner: CommandRunner<'_>,
    access: Access,
    view: &View,
    form: &ActionForm,
) -> Result<ActionKind, CliError> {
    if access == Access::ReadOnly {
        let message = "this dashboard is read-only; restart the server with --allow-changes";
        return Err(CliError::new(Exit::Refused, "READ_ONLY", message));
    }
    let View::Details { show_command, id } = view else {
        return Err(CliError::invalid("this page has no actions"));
    };

    // Ignore the row's state. It may have changed since the page was shown, and the command explains that best.
    let action = available_actions(show_command, None)
        .into_iter()
        .find(|action| action.kind.name() == form.action)
        .ok_or_else(|| CliError::invalid(format!("unknown action `{}`", form.action)))?;

    let digest = form.digest.as_deref();
    if action.kind.is_vote() && digest.is_none_or(|digest| digest.len() < MIN_DIGEST_DIGITS) {
        return Err(CliError::invalid(
            "a vote must include the digest of the action that was shown",
        ));
    }

    runner.run(&action.command(id, digest, form.text.trim())).await?;
    Ok(action.kind)
}
