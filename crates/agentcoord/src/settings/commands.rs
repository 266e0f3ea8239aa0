//! The `check` and `setup` commands, from the working copy or from the tree that's about to land.

use std::path::Path;

use agentcoord::Workspace;
use agentcoord_land::Recipe;

use super::file::{File, REPOSITORY_FILE};
use super::keys::{CHECK, SETUP};
use super::trust::Request;
use super::{Origin, Settings};
use crate::error::CliError;

/// A repository's settings file as some tree has it.
#[derive(Debug)]
pub(crate) struct CommittedSettings {
    file: File,
    request: Request,
}

impl CommittedSettings {
    /// Parses the file as if it were in the checkout at `root`. One that's invalid, or sets nothing that needs
    /// approval, has no commands to offer.
    pub(crate) fn parse(settings: &Settings, root: &Path, content: Vec<u8>) -> Option<Self> {
        let workspace = Workspace::discover(root, Some(&settings.state_dir)).ok()?;
        let file = File::parse(root.join(REPOSITORY_FILE), content).ok()?;
        Some(Self {
            request: Request::of(&file, &workspace)?,
            file,
        })
    }

    /// Lists the commands that it sets but nobody has approved.
    pub(crate) fn unapproved(&self) -> Vec<&'static str> {
        [CHECK, SETUP]
            .into_iter()
            .filter(|key| self.file.command(key).is_some() && !self.request.covers(key))
            .collect()
    }

    fn approved(&self, key: &str) -> Option<String> {
        self.file.command(key).filter(|_| self.request.covers(key))
    }
}

impl Settings {
    /// Returns the commands that check the project, or `None` if there's no check. What's approved in `committed`
    /// takes the place of the working copy's file.
    ///
    /// # Errors
    /// `NOT_TRUSTED` if a command would come from the working copy, and nobody has approved it.
    pub(crate) fn recipe(&self, committed: Option<&CommittedSettings>) -> Result<Option<Recipe>, CliError> {
        let command = |key: &str| -> Result<Option<String>, CliError> {
            if !self.is_overridden(key)
                && let Some(command) = committed.and_then(|committed| committed.approved(key))
            {
                return Ok(Some(command));
            }
            self.approved(|used| used == key)?;
            Ok(self.value(key).map(str::to_owned))
        };

        let Some(check) = command(CHECK)? else { return Ok(None) };
        Ok(Some(Recipe {
            check,
            setup: command(SETUP)?,
        }))
    }

    /// Returns whether a variable sets a key, whatever the files say.
    pub(crate) fn is_overridden(&self, key: &str) -> bool {
        self.all
            .iter()
            .any(|setting| setting.key == key && matches!(setting.origin, Origin::Environment(_)))
    }
}
