//! Notices when agents are changing the same file in different checkouts.
//!
//! That's allowed, and usually harmless. Where a trial merge is possible, they only hear about it if their changes
//! conflict. Otherwise both get a warning straight away.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use agentcoord::core::board::ThreadPriority;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Grant, Lock, LockPath};
use agentcoord_caller::is_in_owner_chain;
use agentcoord_git::trial_merge;
use agentcoord_util::escape::mention;

use super::committed::Heads;
use super::trial_merge::queue_trial_merge;
use crate::briefing::messages::send_message_once;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::{Checkouts, is_in_other_checkout};
use crate::state::conversation::StateFile;
use crate::state::editors::{Editor, EditorsFile, are_related};

/// Compares an agent's new locks with the changes in other checkouts.
pub(super) struct Overlaps<'a> {
    pub(super) agent: &'a Agent,
    pub(super) state: &'a StateFile,
    pub(super) checkouts: Checkouts<'a>,
}

impl Overlaps<'_> {
    /// Records the agent as the editor of the files that it has just locked, and looks for other checkouts in which
    /// they're locked or have been changed. Returns the warnings for this agent.
    pub(super) async fn warn(&self, root: &Path, checkout: &Id, grant: &Grant) -> Result<Vec<String>> {
        let agent = self.agent;
        let store = agent.store().await?;
        let own_path = agent.owner_path(&store).await?;
        let is_overlap = |lock: &Lock| is_in_other_checkout(lock, checkout) && !is_in_owner_chain(lock, &own_path);

        // This runs git, so only find out if there's an overlap.
        let can_merge = LazyCell::new(|| trial_merge::is_possible(root));
        let mut heads = Heads::default();
        let mut warnings = Vec::new();

        for path in &grant.paths {
            if !path.is_subtree() {
                let editor = Editor {
                    name: agent.name.clone(),
                    owner: own_path.clone(),
                    conversation: self.state.name(),
                    checkout: checkout.clone(),
                    root: root.to_owned(),
                    lock: grant.number,
                    base: heads.for_file(root, path),
                    is_committing: false,
                    is_kept: false,
                    is_inherited: false,
                };
                self.register_editor(&editor, path);
            }

            let overlapping = store.locks().around(path).await?;
            let locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

            for lock in locks.filter(is_overlap) {
                if *can_merge && let Some(other_root) = self.find_checkout_root(&lock)? {
                    queue_trial_merge(self.checkouts.state_dir, root, &other_root, path);
                    continue;
                }

                // A team's agent is asked to resolve a conflict if there turns out to be one.
                if !agent.is_in_team() {
                    warnings.push(describe_overlap(path, &lock.name));
                }

                let message = describe_overlap(path, &agent.name);
                let key = format!("merge {} {} {path}", agent.owner.session, lock.session);
                send_message_once(agent, &lock.name, message, &key, ThreadPriority::Normal).await?;
            }
        }
        Ok(warnings)
    }

    /// A change that has been committed is no longer locked, but it can conflict until it lands. The trial merge finds
    /// out whether it has.
    fn register_editor(&self, editor: &Editor, path: &LockPath) {
        for other in EditorsFile::new(self.checkouts.state_dir, path).add(editor) {
            if !are_related(&other.owner, &editor.owner) && other.root.exists() {
                queue_trial_merge(self.checkouts.state_dir, &editor.root, &other.root, path);
            }
        }
    }

    /// Finds the checkout that a lock applies to, or returns `None` if it's on another host.
    fn find_checkout_root(&self, lock: &Lock) -> Result<Option<PathBuf>> {
        let mut roots = self.checkouts.roots_by_id()?;
        Ok(lock.checkout.as_ref().and_then(|checkout| roots.remove(checkout)))
    }
}

fn describe_overlap(path: &LockPath, other_agent: &str) -> String {
    let path = mention(path);
    let other_agent = mention(other_agent);

    format!(
        "{path} is also being changed by {other_agent} in another checkout, so your changes will have to be merged."
    )
}
