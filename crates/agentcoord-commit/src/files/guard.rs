//! Refuses a commit with files that another agent is editing in this checkout.

use std::collections::BTreeMap;

use agentcoord::core::lock::{Lock, LockMode, LockPath};
use agentcoord::core::store::Backend;
use agentcoord_caller::{LockOwner, is_in_owner_chain};
use serde_json::json;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Refuses files that an unrelated agent holds for writing in this checkout.
///
/// # Errors
/// `LOCK_HELD` with the files and their holders.
pub(super) async fn refuse_held(
    context: &Context,
    owner: Option<&LockOwner>,
    files: &[String],
) -> Result<(), CliError> {
    let (settings, store) = (context.settings(), context.store().await?);
    let own = match owner {
        Some(owner) => Some(owner.usable_locks(&store).await?.0),
        None => None,
    };
    let here = agentcoord::checkout(&settings.root, &settings.state_dir)?;
    let is_other = |lock: &Lock| {
        // An agent commits for its subagents, and a subagent for its agent.
        let is_related = own.as_ref().is_some_and(|own| is_in_owner_chain(lock, own));
        lock.mode == LockMode::Exclusive
            && !is_related
            && lock.checkout.as_ref().is_none_or(|checkout| *checkout == here)
    };
    let mut held = BTreeMap::new();
    for (path, state) in store.locks().list().await? {
        if let Some(lock) = state.holders.into_iter().find(is_other) {
            held.insert(path, lock.record.name);
        }
    }
    let conflicts: Vec<(&String, &String)> = files
        .iter()
        // A lock on a directory holds the files in it.
        .filter_map(|file| {
            Some((
                file,
                LockPath::parse(file)
                    .ok()?
                    .covering()
                    .iter()
                    .find_map(|path| held.get(path))?,
            ))
        })
        .collect();
    if conflicts.is_empty() {
        return Ok(());
    }
    let shown: Vec<String> = conflicts
        .iter()
        .take(5)
        .map(|(file, name)| format!("{file} ({name})"))
        .collect();
    let more = if conflicts.len() > 5 {
        format!(" and {} more", conflicts.len() - 5)
    } else {
        String::new()
    };
    let message = format!(
        "other agents are editing files of this commit: {}{more}; nothing was committed",
        shown.join(", ")
    );
    let details = conflicts
        .iter()
        .map(|(file, name)| json!({"path": file, "holder": name}))
        .collect::<Vec<_>>();
    let error = CliError::new(Exit::Held, "LOCK_HELD", message)
        .details(json!({"conflicts": details}))
        .retryable();
    let error = error.next("commit only your files", "agentcoord commit -m MESSAGE");
    // Agents are not told how to get around it.
    let is_agent = owner.is_some() || context.environment().is_agent_shell();
    Err(if is_agent {
        error
    } else {
        error.next("commit all the same", "git commit --no-verify")
    })
}
