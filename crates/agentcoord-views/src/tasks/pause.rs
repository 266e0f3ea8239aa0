//! Pauses tasks.

use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::flow::TaskScope;
use agentcoord_caller::IfUnknown;

use crate::context::Context;
use crate::error::CliError;
use crate::output::pause::resume_command;
use crate::output::{Fact, Tone};

/// Pauses tasks.
///
/// # Errors
/// `INVALID` for a bad name or reason.
pub async fn pause_tasks(context: &Context, scope: TaskScope, reason: Option<String>) -> Result<Fact, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    context.start_logging();
    let has_changed = connection.pause_tasks(&actor, &scope, reason).await?;

    let line = if has_changed {
        format!("paused {scope}; any that are running will finish")
    } else {
        format!("{scope} were already paused")
    };
    let mut lines = vec![line];
    if matches_nothing(context, &scope).await {
        lines.push(format!("there are no unfinished {scope} at the moment"));
    }

    let fact = Fact::from_lines(lines, [("changed", has_changed.into())]);
    Ok(fact.with_last(Tone::Faint, format!("To continue: {}", resume_command(&scope))))
}

/// Returns whether a tag or a group is known to have no unfinished tasks. This only helps to spot a typo, so it mustn't
/// fail a pause that has taken effect.
pub async fn matches_nothing(context: &Context, scope: &TaskScope) -> bool {
    *scope != TaskScope::All && is_first_page_empty(context, scope).await.unwrap_or(false)
}

async fn is_first_page_empty(context: &Context, scope: &TaskScope) -> Result<bool, CliError> {
    let filter = TaskFilter {
        statuses: TaskStatus::ALL
            .into_iter()
            .filter(|status| !status.is_final())
            .collect(),
        tags: vec![scope.to_tag()?],
        limit: 1,
        ..TaskFilter::default()
    };
    let page = context.store().await?.tasks().list(&filter).await?;
    Ok(page.items.is_empty() && page.cursor.is_none())
}
