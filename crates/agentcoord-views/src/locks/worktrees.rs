//! Works out which worktree a hook's lock applies to.

use std::collections::BTreeMap;
use std::path::PathBuf;

use agentcoord::core::agent::Agent;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::Lock;
use agentcoord::internal::Workspace;
use agentcoord::monitoring::location::AgentLocation;
use agentcoord::settings::Settings;
use agentcoord_git::checkout_roots;

/// The worktrees that locks can apply to.
pub(super) struct Worktrees {
    /// The roots of this repository's checkouts, by checkout ID.
    local: BTreeMap<Id, PathBuf>,
    /// Where each agent works, by its key. That's all we know about other clones and other hosts.
    by_agent: BTreeMap<String, PathBuf>,
}

impl Worktrees {
    /// Looks up the worktrees of these locks.
    pub(super) fn find<'a>(settings: &Settings, agents: &[Agent], mut locks: impl Iterator<Item = &'a Lock>) -> Self {
        // Looking up a checkout's ID creates it, which a listing shouldn't do unless it has to.
        if locks.all(|lock| lock.checkout.is_none()) {
            return Self {
                local: BTreeMap::new(),
                by_agent: BTreeMap::new(),
            };
        }

        // If a checkout can't be identified, we just don't show its name.
        let workspace = Workspace::discover(&settings.root, None).ok();
        let git_dir = workspace.and_then(|workspace| workspace.git_dir);
        let local = git_dir
            .iter()
            .flat_map(|git_dir| checkout_roots(git_dir))
            .filter_map(|root| Some((agentcoord::internal::checkout(&root, &settings.state_dir).ok()?, root)))
            .collect();

        let by_agent = agents
            .iter()
            .filter_map(|agent| Some((agent.key.clone(), AgentLocation::from_agent(agent)?.directory)))
            .collect();
        Self { local, by_agent }
    }

    /// Returns the root of a lock's worktree. An explicit lock has none, because it applies to all of them.
    pub(super) fn root_of(&self, lock: &Lock) -> Option<String> {
        let checkout = lock.checkout.as_ref()?;
        let root = self.local.get(checkout).or_else(|| self.by_agent.get(&lock.agent))?;
        Some(root.display().to_string())
    }
}
