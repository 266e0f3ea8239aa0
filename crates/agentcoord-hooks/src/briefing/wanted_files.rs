//! Tells an agent who's waiting for its files, and how to hand them over.

use std::path::Path;

use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{mention, quote_path};

use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::conversation::FileKey;
use crate::state::session::{WantedFile, session_file};

/// Lists the requests that the agent hasn't heard. If it `is_stopping`, that includes one reminder of each that it
/// only heard while it was still working.
pub(super) async fn fetch_wanted_files(agent: &Agent, state_dir: &Path, is_stopping: bool) -> Result<Vec<WantedFile>> {
    let mut requests = agent.file.read().wanted_files;
    // A team's agent can't hand anything over.
    if requests.is_empty() || agent.is_in_team() {
        return Ok(Vec::new());
    }

    let locks = agent.held_locks(&agent.store().await?).await?;
    requests.retain(|request| {
        let file = &request.file;
        let mut held = locks
            .iter()
            .filter(|lock| lock.number == request.lock)
            .flat_map(|lock| &lock.paths);
        let waiter = session_file(state_dir, &request.waiter_session)
            .read_existing()
            .unwrap_or_default();

        if !held.any(|path| path.overlaps(&file.path))
            || !waiter
                .awaited_files
                .contains_key(&FileKey::new(&file.checkout, &file.path))
        {
            agent
                .file
                .update(|session| session.wanted_files.retain(|other| other != request));
            return false;
        }
        match (request.mentions, is_stopping) {
            // Its locks are about to pass to its main agent.
            (_, true) if agent.is_subagent => false,
            (0, _) | (1, true) => true,
            _ => false,
        }
    });
    Ok(requests)
}

/// Describes a request, unless another hook has just done so.
pub(super) fn announce_wanted_file(agent: &Agent, request: &WantedFile, is_stopping: bool) -> Option<String> {
    let (is_news, _) = agent.file.update_and_hold(|session| {
        let stored = session.wanted_files.iter_mut().find(|stored| *stored == request);
        stored.map(|stored| stored.mentions = if is_stopping { 2 } else { 1 })
    })?;
    is_news?;

    // The agent's shell may be in any directory.
    let path = request.file.root.join(request.file.path.as_str());
    let mut command = format!("locks release {}", quote_path(path.as_os_str().as_encoded_bytes()));
    if agent.is_subagent {
        command = format!("{command} --as {}", shell_quote(&agent.name));
    }
    Some(format!(
        "{} is waiting for {}, which you hold. Once you're done with it, hand it over with {}. Your changes stay in the \
         file, so you don't have to commit them.",
        mention(&request.waiter_name),
        mention(&request.file.path),
        agent.audience.name_action(&command, "lock_release")
    ))
}
