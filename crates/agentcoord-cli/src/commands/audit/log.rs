//! `audit log`.

use agentcoord::audit::Entry;
use agentcoord::core::audit::{AppendAudit, AuditEntry};
use agentcoord_caller::IfUnknown;

use super::view::{self, EntryView, OneEntry};
use crate::context::Context;
use crate::error::CliError;
use crate::output::Stamp;

/// The decision.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Type of the decision, such as "architecture"
    #[arg(value_name = "TYPE")]
    decision_type: String,
    /// What the decision is about
    context: String,
    /// The reason for the decision
    reason: String,
}

/// Logs a decision.
///
/// # Errors
/// `INVALID` for empty fields.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneEntry, CliError> {
    let speaker = context.invocation().principal(IfUnknown::Register).await?;
    let entry = Entry::new(speaker.name, args.decision_type, args.context, args.reason).encode()?;
    let append = context
        .connection()
        .await?
        .run(&speaker.actor, AppendAudit { entry: entry.clone() });
    // Both travel together, so that sealing costs no further round trip.
    let (appended, extent) = tokio::join!(biased; append, view::share(context));
    let appended = appended?;
    if extent?.entries < appended.seq {
        // The log was read for its seals before the entry was there.
        view::share(context).await?;
    }
    Ok(OneEntry {
        entry: EntryView::read(&AuditEntry {
            seq: appended.seq,
            at: Stamp::now().0,
            entry,
        })?,
    })
}
