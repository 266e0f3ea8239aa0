//! Plugins and scripts that contain nothing but our hooks.

use super::Edit;
use crate::install::error::ConfigError;
use crate::integrations::{HookCall, Integration, OwnedFile};

/// The entire contents of a file.
pub(in crate::install) struct WholeFile {
    command: String,
    contents: String,
}

impl WholeFile {
    pub(in crate::install) fn new(integration: &Integration, file: &OwnedFile) -> Self {
        let command = integration.bare_command(HookCall::Standard);
        let contents = file
            .template
            .replace("$CALL", &integration.sh_command(HookCall::Standard))
            .replace("$BARE", &command)
            .replace("$TURN", &integration.sh_command(HookCall::BeforeShell));

        Self { command, contents }
    }

    /// Returns whether an existing file was written by some version of AgentCoord.
    fn is_ours(&self, text: &str) -> bool {
        text == self.contents || text.contains("agentcoord")
    }
}

impl Edit for WholeFile {
    fn command(&self) -> String {
        self.command.clone()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let Some(text) = text else {
            return Ok(self.contents.clone());
        };
        if !self.is_ours(text) {
            return Err(ConfigError::ForeignFile {
                command: self.command(),
            });
        }

        // Git for Windows converts the line endings of committed files, which only matters to a script.
        let is_script = self.contents.starts_with("#!");
        if !is_script && text.lines().eq(self.contents.lines()) {
            return Ok(text.to_owned());
        }
        Ok(self.contents.clone())
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        Ok(if self.is_ours(text) {
            None
        } else {
            Some(text.to_owned())
        })
    }
}
