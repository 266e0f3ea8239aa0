//! What every step of a landing works with.

use agentcoord::Error;
use agentcoord::backend::Connection;
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::task::{Issue, Task};
use agentcoord::settings::keys::{LAND_ONTO, LAND_REMOTE, LAND_TIMEOUT};
use agentcoord::settings::{CommittedSettings, REPOSITORY_FILE, Settings};
use agentcoord_caller::Invocation;
use agentcoord_caller::variables::{AGENT, TEAM};
use agentcoord_check::{Recipe, ScratchSettings};
use agentcoord_git::{Checkout, CommitId, Interrupt, RepoPath};

use crate::error::{LandError, Result};
use crate::queue::Queue;
use crate::target::{Delivery, Target};

/// A checkout, along with its repository's merge queue and workspace.
#[derive(Clone, Copy, Debug)]
pub struct LandContext<'a> {
    /// The settings and the backend.
    pub invocation: &'a Invocation,
    /// The checkout that the caller is in.
    pub checkout: &'a Checkout,
    /// The repository's queue.
    pub queue: &'a Queue,
    /// The target, if it isn't the one in the settings.
    pub onto: Option<&'a str>,
    /// Set if the caller is a team's runner.
    pub team: Option<TeamRunner<'a>>,
}

/// The process that runs a team of agents, when it's the one that's landing.
///
/// It announces its check when the run starts, so the settings in the commits that it lands don't apply. If it dies,
/// its tasks go to other machines.
#[derive(Clone, Copy, Debug)]
pub struct TeamRunner<'a> {
    /// The name of its run.
    pub name: &'a str,
    /// The person's checkout. Checks get their ignored files from there, and not from an agent's worktree.
    pub checkout: &'a Checkout,
}

impl TeamRunner<'_> {
    /// Returns the environment variables that give a command an agent identity of its own. The command may run code
    /// that the agents wrote, so it mustn't act as the person.
    pub fn variables(self) -> [(&'static str, String); 2] {
        let agent = format!("team-{}", &Id::random().as_str()[..6]);
        [(AGENT, agent), (TEAM, self.name.to_owned())]
    }
}

impl<'a> LandContext<'a> {
    /// Creates a context with the target that the settings name.
    pub fn new(invocation: &'a Invocation, checkout: &'a Checkout, queue: &'a Queue) -> Self {
        Self {
            invocation,
            checkout,
            queue,
            onto: None,
            team: None,
        }
    }

    /// Returns the same context with another target.
    #[must_use]
    pub fn landing_on(self, branch: &'a str) -> Self {
        let onto = Some(branch);
        Self { onto, ..self }
    }

    /// Finds the target: this context's, or the one that the settings name, or else the usual one.
    pub fn target(self, uses_pull_request: bool) -> Result<Target> {
        let named = self.onto.or(self.settings().value(LAND_ONTO));
        Target::find(&self.checkout.git, named, self.delivery(uses_pull_request))
    }

    /// Returns how commits reach the target.
    pub fn delivery(self, uses_pull_request: bool) -> Delivery {
        match self.settings().value(LAND_REMOTE) {
            remote if uses_pull_request => Delivery::PullRequest(remote.unwrap_or("origin").to_owned()),
            Some(remote) => Delivery::Push(remote.to_owned()),
            None => Delivery::Local,
        }
    }

    /// Returns where the target is, as of the last fetch.
    pub fn resolve_target(self) -> Result<CommitId> {
        Ok(self.target(false)?.state(&self.checkout.git)?.base)
    }

    /// Returns where the target is, after fetching it if it has a remote.
    pub fn fetch_target(self) -> Result<CommitId> {
        self.fetch_target_for(false)
    }

    /// Like [`Self::fetch_target`], but a pull request has a remote even if the settings name none.
    pub fn fetch_target_for(self, uses_pull_request: bool) -> Result<CommitId> {
        let target = self.target(uses_pull_request)?;
        target.fetch(&self.checkout.git, &self.time_limit())?;
        Ok(target.state(&self.checkout.git)?.base)
    }

    pub(crate) fn settings(self) -> &'a Settings {
        self.invocation.settings()
    }

    pub(crate) async fn connection(self) -> Result<&'a Connection> {
        Ok(self.invocation.connection().await?)
    }

    /// Returns the limit for a command that might hang.
    pub(crate) fn time_limit(self) -> Interrupt {
        Interrupt::after(self.settings().duration(LAND_TIMEOUT))
    }

    /// Reads the repository's settings file as it is in a commit or a tree.
    pub(crate) fn read_committed_settings(self, revision: &str) -> Result<Option<CommittedSettings>> {
        if self.team.is_some() {
            return Ok(None);
        }

        let Checkout { git, root, .. } = self.checkout;
        let content = git.read_file(revision, &RepoPath::new(REPOSITORY_FILE))?;
        Ok(content.and_then(|content| CommittedSettings::load(self.settings(), root, content)))
    }

    /// Returns the approved commands that check a commit or a tree.
    pub(crate) fn recipe_for(self, revision: &str) -> Result<Recipe> {
        let committed = self.read_committed_settings(revision)?;
        Recipe::from_settings(self.settings(), committed.as_ref())?.ok_or(LandError::NoCheck)
    }

    /// Hashes the environment variables that this process gives a check.
    pub(crate) fn hash_environment(self) -> String {
        ScratchSettings::from_settings(self.settings()).hash_environment(self.checkout)
    }

    /// Reads a task, unless it has been pruned.
    pub(crate) async fn find_task(self, key: &str) -> Result<Option<Task>> {
        // An earlier release stored the task as the agent had typed it, so the key may be `#12` for an issue.
        let id = match key.strip_prefix('#').and_then(|number| number.parse().ok()) {
            Some(number) => IdPrefix::from(&Issue::task_id(number)),
            None => IdPrefix::parse("task", key.trim_start_matches('#'))?,
        };

        match self.invocation.store().await?.tasks().find(&id).await {
            Err(Error::NotFound { .. }) => Ok(None),
            task => Ok(Some(task?)),
        }
    }
}
