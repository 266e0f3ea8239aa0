//! Refuses commands that affect a whole checkout, such as `git reset --hard`, while other agents are editing it.
//!
//! A command whose effects are in doubt could change any file too, but that only earns a warning.

use std::path::Path;

use agentcoord::outcome::Refusal;
use agentcoord_commit::EndangeredFile;
use agentcoord_shell::Doubt;
use agentcoord_util::text::summarize;

use super::inheritance::is_inherited;
use super::objection::Objection;
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;

const MAX_LISTED_FILES: usize = 5;

/// Returns an objection if the event's command affects a whole checkout in which others hold files.
pub(crate) async fn check_tree_wide(agent: &Agent, checkouts: Checkouts<'_>) -> Result<Option<Objection>> {
    for (root, changes) in checkouts.changed {
        let Some(command) = changes.tree_wide_commands.first() else {
            continue;
        };

        let files = list_endangered_files(agent, checkouts, root).await?;
        let Some(first) = files.first() else { continue };
        let same_holder = files.iter().filter(|file| file.lock.name == first.lock.name);
        tracing::debug!(root = %root.display(), "a tree-wide command would affect other agents' files");

        let place = if root == checkouts.own_root {
            String::new()
        } else {
            format!(" ({})", root.display())
        };
        return Ok(Some(Objection {
            problem: format!(
                "`{command}` affects the whole checkout{place}, where other agents are editing files: {}.",
                summarize(&files, MAX_LISTED_FILES)
            ),
            advice: agent.audience.offer_own_worktree("Name individual files"),
            cause: Refusal {
                paths: same_holder.map(|file| file.path.to_string()).collect(),
                holder: first.lock.name.clone(),
                lock: Some(first.lock.number),
                command: None,
            },
        }));
    }
    Ok(None)
}

/// Returns a warning for a command that may change more than we could check.
pub(crate) async fn warn_of_doubt(agent: &Agent, checkouts: Checkouts<'_>, doubt: Doubt) -> Result<Option<String>> {
    let files = list_endangered_files(agent, checkouts, checkouts.own_root).await?;

    let problem = match doubt {
        // This is common, so it's only worth mentioning if there's something to lose.
        Doubt::UnknownTargets if files.is_empty() => return Ok(None),
        Doubt::UnknownTargets => "AgentCoord can't tell which files this command changes, so it wasn't fully checked.",
        Doubt::TooComplex => "This command is too large or complex for AgentCoord, so it wasn't fully checked.",
    };
    if files.is_empty() {
        return Ok(Some(format!(
            "{problem} The files that it changes may not be locked for you."
        )));
    }
    Ok(Some(format!(
        "{problem} Make sure that it leaves other agents' files alone: {}.",
        summarize(&files, MAX_LISTED_FILES)
    )))
}

async fn list_endangered_files(agent: &Agent, checkouts: Checkouts<'_>, root: &Path) -> Result<Vec<EndangeredFile>> {
    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let mut files = agentcoord_commit::list_endangered_files(&store, &own_path, &checkouts.id(root)?).await?;

    // What one subagent has left behind doesn't block the next.
    files.retain(|file| {
        !(own_path.starts_with(&file.lock.owner) && is_inherited(checkouts.state_dir, &file.lock, &file.path))
    });
    Ok(files)
}
