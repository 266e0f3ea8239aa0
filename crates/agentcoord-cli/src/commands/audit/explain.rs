//! `audit explain`.

use agentcoord::audit;
use agentcoord_caller::{person_name, require_person};

use super::view::{EntryView, OneEntry};
use crate::context::Context;
use crate::error::CliError;

/// The reason.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Why entries are missing, such as "power cut" or "restored the backup of Monday"
    reason: String,
}

/// Records the reason, and lets this host go on with the log as it is.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell; `REFUSED` when no entry is missing.
pub(crate) async fn run(context: &Context, args: Args) -> Result<OneEntry, CliError> {
    require_person(context.settings(), "audit explain")?;
    let person = person_name(None, context.environment())?;
    let entry = audit::explain(context.long_lived_connection().await?, &person, &args.reason).await?;
    Ok(OneEntry {
        entry: EntryView::read(&entry)?,
    })
}
