//! `audit explain`: records why entries are missing from the log.

use agentcoord::audit;
use agentcoord_caller::{person_name, require_person};
use agentcoord_views::audit::view::{EntryView, OneEntry};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// The reason.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Why the entries are missing, such as "power failure" or "restored Monday's backup"
    reason: String,
}

/// Records the reason, and lets this machine accept the log as it is now.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` if no entries are missing.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneEntry, CliError> {
    require_person(context.settings(), "audit explain")?;
    let person = person_name(None, context.environment())?;

    let entry = audit::explain(context.long_lived_connection().await?, &person, &args.reason).await?;
    Ok(OneEntry {
        entry: EntryView::read(&entry)?,
    })
}
