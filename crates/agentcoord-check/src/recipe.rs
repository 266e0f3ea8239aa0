//! The commands that check a tree.

use agentcoord_git::TreeId;
use agentcoord_util::digest::short_digest;

/// The commands that check a tree. A person has approved both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipe {
    /// Decides whether the tree works.
    pub check: String,
    /// Installs the dependencies first.
    pub setup: Option<Setup>,
}

/// How a project installs its dependencies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// The shell command.
    pub command: String,
    /// Patterns for all the files that its result depends on. Without any, it runs for every check.
    pub inputs: Vec<String>,
}

/// One of a recipe's commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Installing the dependencies.
    Setup,
    /// The check itself.
    Check,
}

impl Recipe {
    /// Identifies the result of running these commands on a tree, in the environment that has this
    /// [hash](crate::ScratchSettings::hash_environment).
    pub fn key_for(&self, tree: &TreeId, environment: &str) -> String {
        short_digest([tree.as_str(), &self.check, self.command(Step::Setup), environment])
    }

    /// Returns the command of a step, which is empty if the recipe lacks that step.
    pub fn command(&self, step: Step) -> &str {
        match step {
            Step::Setup => self.setup.as_ref().map_or("", |setup| &setup.command),
            Step::Check => &self.check,
        }
    }
}
