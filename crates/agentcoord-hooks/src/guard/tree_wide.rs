//! Refuses commands that affect a whole checkout, such as `git reset --hard`, while other agents are editing it.

use agentcoord::Store;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::Lock;
use agentcoord::core::store::Backend;
use agentcoord::escape::mention;

use crate::handler::agent::Agent;
use crate::handler::error::Result;
use crate::handler::{EventHandler, is_file_path, is_in_other_checkout};

const MAX_LISTED_FILES: usize = 5;

impl EventHandler {
    /// Returns an objection if the event's command affects a whole checkout in which others hold files.
    pub(crate) async fn check_tree_wide(&self, agent: &Agent) -> Result<Option<String>> {
        for (root, changes) in &self.changes.checkouts {
            let Some(command) = changes.tree_wide_commands.first() else {
                continue;
            };

            let checkout = self.checkout_id(root)?;
            let store = self.store().await?;
            let own_path = agent.owner_path(&store).await?;
            let files = list_endangered_files(&store, &own_path, &checkout).await?;
            if files.is_empty() {
                continue;
            }
            tracing::debug!(root = %root.display(), "a tree-wide command would affect other agents' files");

            let advice = if self.is_warn_mode() {
                ""
            } else {
                " It was not run. Name single files, or use a worktree of your own: git worktree add"
            };
            return Ok(Some(format!(
                "`{command}` concerns a whole checkout in which other agents are editing files: {}.{advice}",
                join_first_few(&files)
            )));
        }
        Ok(None)
    }
}

/// Lists the files that others hold in a checkout, each with its holder's name.
///
/// Unlike an edit, a tree-wide command would also destroy the work of the agent's parent and subagents, so their locks
/// count too. The exception is a lock that an ancestor took explicitly, which it shares with its descendants.
async fn list_endangered_files(store: &Store, own_path: &str, checkout: &Id) -> Result<Vec<String>> {
    let is_endangered = |lock: &&Lock| {
        let is_inherited = lock.checkout.is_none() && own_path.starts_with(&lock.owner);
        lock.owner != own_path && !is_inherited && !is_in_other_checkout(lock, checkout)
    };

    let mut files = Vec::new();
    for (path, state) in store.locks().list().await? {
        if is_file_path(&path) {
            let locks = state.holders.iter().filter(is_endangered);
            files.extend(locks.map(|lock| format!("{} ({})", mention(&path), mention(&lock.name))));
        }
    }
    Ok(files)
}

fn join_first_few(files: &[String]) -> String {
    match files.split_at_checked(MAX_LISTED_FILES) {
        None | Some((_, [])) => files.join(", "),
        Some((listed, rest)) => format!("{} and {} more", listed.join(", "), rest.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_of_files_is_cut_short() {
        let files = ["a", "b", "c", "d", "e", "f", "g"].map(str::to_owned);

        assert_eq!(join_first_few(&files[..1]), "a");
        assert_eq!(join_first_few(&files[..5]), "a, b, c, d, e");
        assert_eq!(join_first_few(&files), "a, b, c, d, e and 2 more");
    }
}
