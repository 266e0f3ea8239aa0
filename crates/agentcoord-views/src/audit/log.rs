//! Records a decision.

use agentcoord::audit::Entry;
use agentcoord::core::audit::{AppendAudit, AuditEntry};
use agentcoord_caller::IfUnknown;

use super::view::{self, EntryView, OneEntry};
use crate::context::Context;
use crate::error::CliError;
use crate::output::Stamp;

/// Logs a decision.
///
/// # Errors
/// `INVALID` if a field is empty.
pub async fn log_decision(
    context: &Context,
    decision_type: String,
    subject: String,
    reason: String,
) -> Result<OneEntry, CliError> {
    let principal = context.invocation().principal(IfUnknown::Register).await?;
    let entry = Entry::new(principal.name, decision_type, subject, reason).encode()?;

    let body = AppendAudit::new(entry.clone());
    let append = context.connection().await?.run(&principal.actor, body);

    // Send both requests together, so that sealing doesn't cost an extra round trip.
    let (appended, extent) = tokio::join!(biased; append, view::seal_batch(context));
    let appended = appended?;
    if extent?.entries < appended.seq {
        // Sealing read the log before the new entry arrived.
        view::seal_batch(context).await?;
    }

    let stored = AuditEntry {
        seq: appended.seq,
        at: Stamp::now().0,
        entry,
    };
    Ok(OneEntry {
        entry: EntryView::read(&stored)?,
    })
}
