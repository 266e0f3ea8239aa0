//! Keeps an agent from restoring over a file that another one holds.

use agentcoord::core::lock::LockPath;
use agentcoord_caller::IfUnknown;
use agentcoord_commit::{EndangeredFile, list_endangered_files};
use agentcoord_snapshots::{Outcome, Restoration, RestoredFile};
use agentcoord_util::text::summarize;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use serde_json::json;

const MAX_LISTED_FILES: usize = 5;

/// Fails if the restore that has been `planned` would change another agent's file.
pub(super) async fn refuse_if_held(context: &Context, id: &str, planned: &Restoration) -> Result<(), CliError> {
    // Like the hooks, this doesn't stop anyone's work while the backend is unavailable.
    let mut held = match list_held_files(context, planned).await {
        Ok(held) => held,
        Err(error) if error.exit == Exit::Unavailable => {
            context.note("could not check whether other agents hold these files, because the backend is unavailable");
            return Ok(());
        }
        Err(error) => return Err(error),
    };

    let changes = |file: &RestoredFile, path: &LockPath| {
        !matches!(file.outcome, Outcome::Unchanged | Outcome::Included | Outcome::Kept)
            && LockPath::parse(&file.path.to_string()).is_ok_and(|file| file.overlaps(path))
    };
    held.retain(|held| planned.files.iter().any(|file| changes(file, &held.path)));
    if held.is_empty() {
        return Ok(());
    }

    let message = format!(
        "this would change files that other agents hold: {}. Ask them or your user to run `agentcoord restore {id}`",
        summarize(&held, MAX_LISTED_FILES)
    );
    let conflicts = held
        .iter()
        .map(|file| json!({"path": file.path, "holder": file.lock.name}));
    Err(CliError::new(Exit::Held, "LOCK_HELD", message)
        .details(json!({"conflicts": Vec::from_iter(conflicts)}))
        .next(
            "restore only the other files",
            format!("agentcoord restore {id} PATH..."),
        )
        .retryable())
}

async fn list_held_files(context: &Context, planned: &Restoration) -> Result<Vec<EndangeredFile>, CliError> {
    let store = context.store().await?;
    let owner = context.invocation().lock_owner(IfUnknown::Register).await?;
    let (own_path, _) = owner.usable_locks(&store).await?;
    let checkout = agentcoord::internal::checkout(&planned.root, &context.settings().state_dir)?;

    // As with an edit, an ancestor's locks don't block its descendants.
    let mut held = list_endangered_files(&store, &own_path, &checkout).await?;
    held.retain(|file| !own_path.starts_with(&file.lock.owner));
    Ok(held)
}
