//! Ends a pause.

use agentcoord::core::limiter::AdjustQuota;
use agentcoord::flow::TaskScope;
use agentcoord_caller::IfUnknown;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::pause::{PauseView, describe_pauses, resume_command};
use crate::output::{Page, Render, Tone};

#[derive(Debug, Serialize)]
pub struct View {
    /// What was to be resumed.
    #[serde(skip)]
    subject: String,
    /// Whether there was such a pause.
    changed: bool,
    /// The pauses that are still in effect.
    pauses: Vec<PauseView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.changed {
            page.line(format!("resumed {}", self.subject));
        } else {
            page.line(format!("there was no pause for {}", self.subject));
        }

        for line in describe_pauses(&self.pauses) {
            page.toned(Tone::Warn, format!("still paused: {line}"));
        }
        if let Some(PauseView { scope, .. }) = self.pauses.first() {
            page.hint(&format!("To resume {scope}"), &resume_command(scope));
        }
    }

    fn ids(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Ends one pause, and lists any others.
///
/// # Errors
/// `INVALID` for a bad name.
pub async fn resume_tasks(context: &Context, scope: TaskScope, limiter: Option<String>) -> Result<View, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    context.start_logging();
    let (subject, changed) = if let Some(name) = limiter {
        let was_held = context.store().await?.can_resume_limiter(&name).await?;
        connection.run(&actor, AdjustQuota::resume(&name)).await?;
        (format!("the limiter {name}"), was_held)
    } else {
        (scope.to_string(), connection.resume_tasks(&actor, &scope).await?)
    };

    let pauses = context.store().await?.pauses().await?;
    Ok(View {
        subject,
        changed,
        pauses: pauses.into_iter().map(PauseView::from).collect(),
    })
}
