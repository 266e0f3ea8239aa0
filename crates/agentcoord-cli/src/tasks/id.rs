//! Ids of tasks as users type them: those that lists show, and `#42` for the task of an issue.

use agentcoord::Error;
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::task::Issue;

use crate::error::CliError;

/// Returns the id that a word names.
///
/// # Errors
/// `INVALID` when it is neither an id nor the number of an issue.
pub(crate) fn parse(field: &'static str, typed: &str) -> Result<IdPrefix, CliError> {
    let Some(number) = typed.trim().strip_prefix('#') else {
        return Ok(IdPrefix::parse(field, typed)?);
    };
    // Short ids are longer than the numbers of issues.
    if number.len() >= SHORT_ID
        && let Ok(id) = IdPrefix::parse(field, number)
    {
        return Ok(id);
    }
    let number = number
        .parse()
        .map_err(|_| Error::invalid(field, typed, "the number of an issue, such as #42"))?;
    Ok(IdPrefix::from(&Issue::task_id(number)))
}

/// Explains that an issue has no task: its id would say nothing.
pub(crate) fn explain(error: CliError, typed: &str) -> CliError {
    if error.code != "NOT_FOUND" || !typed.starts_with('#') {
        return error;
    }
    let message = format!("no task comes from issue {typed}");
    let import =
        "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url | agentcoord tasks import -";
    CliError { message, ..error }.next("import the issues", import)
}
