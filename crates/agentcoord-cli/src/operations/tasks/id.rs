//! Task ids as users type them: a prefix of the id that lists show, or `#42` for the task of an issue.

use agentcoord::Error;
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::task::Issue;

use crate::error::CliError;

/// Parses an id, a prefix of one, or an issue number. `field` names the argument in the error.
pub(crate) fn parse_task_id(field: &'static str, typed: &str) -> Result<IdPrefix, CliError> {
    let Some(after_hash) = typed.trim().strip_prefix('#') else {
        return Ok(IdPrefix::parse(field, typed)?);
    };

    // Short ids are longer than issue numbers.
    if after_hash.len() >= SHORT_ID
        && let Ok(id) = IdPrefix::parse(field, after_hash)
    {
        return Ok(id);
    }

    let issue_number = after_hash
        .parse()
        .map_err(|_| Error::invalid(field, typed, "the number of an issue, such as #42"))?;
    Ok(IdPrefix::from(&Issue::task_id(issue_number)))
}

/// Converts the error from looking up a task. If an issue has no task, the id that was derived from its number would
/// mean nothing to the user, so the message names the issue instead.
pub(super) fn explain_lookup_error(error: Error, typed: &str) -> CliError {
    if !matches!(error, Error::NotFound { .. }) || !typed.starts_with('#') {
        return error.into();
    }

    let message = format!("no task comes from issue {typed}");
    let import =
        "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url | agentcoord tasks import -";
    CliError {
        message,
        ..error.into()
    }
    .next("import the issues", import)
}
