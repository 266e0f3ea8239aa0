//! Task IDs as users type them: a prefix of the ID shown in lists, a plan's label such as `T1`, or `#42` for the
//! task imported from an issue.

use agentcoord::backend::Store;
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::task::{Issue, TaskFilter};
use agentcoord::{Error, Noun};
use agentcoord_plan::TaskLabel;
use agentcoord_team::drop_superseded;

use crate::error::CliError;

/// How many tasks to read at a time.
pub(super) const PAGE_TASKS: usize = 500;
/// How many of an ambiguous label's tasks are listed.
const MAX_CANDIDATES: usize = 10;

/// Turns what a user has typed into an ID or a prefix. `field` names the argument in the error.
///
/// This only asks the backend if the text could be a label. Even then, an ID that starts with it comes first.
pub async fn resolve_task_id(store: &Store, field: &'static str, typed: &str) -> Result<IdPrefix, CliError> {
    let parsed = parse_task_id(field, typed);
    let is_whole_id = parsed.is_ok() && typed.len() >= SHORT_ID;
    if is_whole_id || typed.starts_with('#') {
        return parsed;
    }
    let Some(label) = TaskLabel::parse(typed) else {
        return parsed;
    };

    // Text such as `e5` could be either a label or the start of an ID.
    let mut key_with_prefix = None;
    if let Ok(prefix) = &parsed {
        let found = store.tasks().find(prefix).await;
        match found {
            Err(Error::NotFound { .. }) => {}
            // IDs are shown in lowercase, so this is meant as an ID. The caller's own lookup reports any error.
            _ if !typed.contains(char::is_uppercase) => return parsed,
            // `E5` may well be meant as a label even though an ID starts with `e5`, so both are candidates.
            Ok(task) => key_with_prefix = Some(task.key),
            // Several IDs may start with it. That only matters if no task has the label, and the caller finds out then.
            Err(_) => {}
        }
    }

    let mut candidates = find_labelled(store, &label).await?;
    if let Some(key) = key_with_prefix
        && !candidates.contains(&key)
    {
        candidates.push(key);
    }

    match &candidates[..] {
        [] => parsed.map_err(|_| unknown_label_error(field, typed)),
        [key] => Ok(IdPrefix::parse(field, key)?),
        _ => {
            candidates.truncate(MAX_CANDIDATES);
            let noun = Noun::Task;
            let prefix = typed.to_owned();
            Err(Error::Ambiguous {
                noun,
                prefix,
                candidates,
            }
            .into())
        }
    }
}

fn unknown_label_error(field: &'static str, typed: &str) -> CliError {
    let error = Error::invalid(field, typed, "a task's ID, or the label that its title starts with");
    CliError {
        message: format!("no task has the ID or label `{typed}`"),
        ..error.into()
    }
    .next("list the tasks", "agentcoord tasks")
}

async fn find_labelled(store: &Store, label: &TaskLabel) -> agentcoord::Result<Vec<String>> {
    let mut labelled = Vec::new();
    let mut filter = TaskFilter {
        limit: PAGE_TASKS,
        ..TaskFilter::default()
    };

    loop {
        let page = store.tasks().list(&filter).await?;
        labelled.extend(page.items.into_iter().filter(|task| label.starts(&task.title)));

        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            drop_superseded(&mut labelled);
            return Ok(labelled.into_iter().map(|task| task.key).collect());
        }
    }
}

fn parse_task_id(field: &'static str, typed: &str) -> Result<IdPrefix, CliError> {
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
pub fn explain_lookup_error(error: Error, typed: &str) -> CliError {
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
