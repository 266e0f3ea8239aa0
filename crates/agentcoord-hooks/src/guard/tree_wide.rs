//! Refuses commands that affect a whole checkout, such as `git reset --hard`, while other agents are editing it.
//!
//! A command whose effects are in doubt could change any file too, but that only earns a warning.

use std::fmt;

use agentcoord::core::ids::{Id, Token};
use agentcoord::core::lock::{Lock, LockPath};
use agentcoord::core::store::Backend;
use agentcoord::outcome::Refusal;
use agentcoord_shell::Doubt;
use agentcoord_util::escape::mention;
use agentcoord_util::text::summarize;

use super::objection::Objection;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::{Checkouts, is_in_other_checkout, is_on_file};

const MAX_LISTED_FILES: usize = 5;

/// A file that another agent holds.
struct EndangeredFile {
    path: LockPath,
    holder: String,
    lock: Token,
}

impl fmt::Display for EndangeredFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", mention(&self.path), mention(&self.holder))
    }
}

/// Returns an objection if the event's command affects a whole checkout in which others hold files.
pub(crate) async fn check_tree_wide(agent: &Agent, checkouts: Checkouts<'_>) -> Result<Option<Objection>> {
    for (root, changes) in checkouts.changed {
        let Some(command) = changes.tree_wide_commands.first() else {
            continue;
        };

        let files = list_endangered_files(agent, &checkouts.id(root)?).await?;
        let Some(first) = files.first() else { continue };
        let same_holder = files.iter().filter(|file| file.holder == first.holder);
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
            advice: "Name individual files, or use your own worktree: git worktree add".to_owned(),
            cause: Refusal {
                paths: same_holder.map(|file| file.path.to_string()).collect(),
                holder: first.holder.clone(),
                lock: Some(first.lock),
                command: None,
            },
        }));
    }
    Ok(None)
}

/// Returns a warning for a command that may change more than we could check.
pub(crate) async fn warn_of_doubt(agent: &Agent, checkouts: Checkouts<'_>, doubt: Doubt) -> Result<Option<String>> {
    let files = list_endangered_files(agent, &checkouts.id(checkouts.own_root)?).await?;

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

/// Lists the files that others hold in a checkout.
///
/// Unlike an edit, a tree-wide command would also destroy the work of the agent's parent and subagents, so their locks
/// count too. The exception is a lock that an ancestor took explicitly, which it shares with its descendants.
async fn list_endangered_files(agent: &Agent, checkout: &Id) -> Result<Vec<EndangeredFile>> {
    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let is_endangered = |lock: &&Lock| {
        let is_inherited = lock.checkout.is_none() && own_path.starts_with(&lock.owner);
        lock.owner != own_path && !is_inherited && !is_in_other_checkout(lock, checkout)
    };

    let mut files = Vec::new();
    for (path, state) in store.locks().list().await? {
        let locks = state
            .holders
            .iter()
            .filter(is_endangered)
            .filter(|lock| is_on_file(lock, &path));
        files.extend(locks.map(|lock| EndangeredFile {
            path: path.clone(),
            holder: lock.name.clone(),
            lock: lock.number,
        }));
    }
    Ok(files)
}
