//! Prepares the surroundings in which an agent starts.

use std::path::Path;

use agentcoord_caller::mark_team_worktree;
use agentcoord_check::{ScratchSettings, Step};

use crate::agent::{Agent, Caches, Places};
use crate::error::{Result, TeamError};
use crate::team::Team;

impl Team {
    /// Returns where agents that may run any command can write. This creates nothing.
    pub(crate) fn find_places(&self) -> Places {
        let environment = self.settings.environment();
        let homes = ScratchSettings::from_settings(&self.settings).homes;

        Places {
            temp_dir: environment.temp_dir(),
            caches: Caches::new(homes[0].with_file_name("caches"), self.uses_pnpm(), environment),
        }
    }

    fn uses_pnpm(&self) -> bool {
        let commands = [Step::Setup, Step::Check].map(|step| self.recipe.command(step));
        commands.iter().any(|command| command.contains("pnpm"))
            || self.refs.checkout.root.join("pnpm-lock.yaml").exists()
    }

    /// Tells our hooks and our MCP server whose worktree this is, and creates the agent's caches.
    pub(crate) fn prepare_launch(&self, agent: &Agent, root: &Path) -> Result<()> {
        mark_team_worktree(root).map_err(TeamError::io("mark", root))?;

        if let Some(caches) = agent.find_caches(&self.grant()) {
            caches.create(root).map_err(TeamError::io("create", &caches.dir))?;
        }
        Ok(())
    }

    /// Lists the variables for the setup of a task's worktree, and for whichever agent then works in it.
    ///
    /// pnpm only adds to a `node_modules` that came from the same store, so if one agent needs ours, they all use it.
    pub(crate) fn list_store_variables(&self) -> Vec<(String, String)> {
        // Then `node_modules` is a copy of the user's, and it's still of use to the agents that have no sandbox.
        if self.recipe.setup.is_none() {
            return Vec::new();
        }

        let grant = self.grant();
        let caches = self.options.agents.iter().find_map(|agent| agent.find_caches(&grant));
        caches.map(Caches::list_pnpm_variables).unwrap_or_default()
    }
}
