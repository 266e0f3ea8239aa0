//! Task IDs as users type them: a prefix of the ID shown in lists, or `#42` for the task imported from an issue.

use agentcoord::Error;
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::task::Issue;

use crate::error::CliError;

/// Parses an ID, an ID prefix or an issue number. `field` names the argument in the error.
pub(crate) fn parse_task_id(field: &'static str, typed: &str) -> Result<IdPrefix, CliError> {
    let Some(after_hash) = typed.trim().strip_prefix('#') else {
        return Ok(IdPrefix::parse(field, typed)?);
    };

    // Short IDs are longer than issue numbers.
    if after_hash.len() >= SHORT_ID
        && let Ok(id) = IdPrefix::parse(field, after_hash)
    {
        return Ok(id);
    }

    let issue_number = after_hash
        .parse()
        .map_err(|_| Error::invalid(field, typed, "an issue number, such as #42"))?;
    Ok(IdPrefix::from(&Issue::task_id(issue_number)))
}

/// Converts the error from looking up a task. If an issue has no task, the ID derived from its number would mean
/// nothing to the user, so the message names the issue instead.
pub(super) fn explain_lookup_error(error: Error, typed: &str) -> CliError {
    if !matches!(error, Error::NotFound { .. }) || !typed.starts_with('#') {
        return error.into();
    }

    let message = format!("no task was imported from issue {typed}");
    let import =
        "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url | agentcoord tasks import -";
    CliError {
        message,
        ..error.into()
    }
    .next("import the issues", import)
}
