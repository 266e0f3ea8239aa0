//! Plugins and scripts that contain nothing but our hooks.

use super::Edit;
use crate::install::error::ConfigError;
use crate::integrations::{HookCall, Integration, OwnedFile};

/// The entire contents of a file.
pub(in crate::install) struct WholeFile {
    integration: &'static Integration,
    command: String,
    contents: String,
}

impl WholeFile {
    pub(in crate::install) fn new(integration: &'static Integration, file: &OwnedFile) -> Self {
        let command = integration.bare_command(HookCall::Standard);
        let contents = file
            .template
            .replace("$CALL", &integration.sh_command(HookCall::Standard))
            .replace("$BARE", &command)
            .replace("$TURN", &integration.sh_command(HookCall::BeforeShell));

        Self {
            integration,
            command,
            contents,
        }
    }

    /// Returns whether an existing file was written by some version of AgentCoord.
    fn is_ours(&self, text: &str) -> bool {
        // Scripts have names that the coding agent dictates, so users have their own there, which may call us too.
        if self.is_script() {
            let rest = self.without_our_lines(text);
            return rest != text && rest.trim_end() == "#!/bin/sh";
        }
        text == self.contents || text.contains("agentcoord")
    }

    fn is_script(&self) -> bool {
        self.contents.starts_with("#!")
    }

    fn without_our_lines(&self, script: &str) -> String {
        let lines = script.split_inclusive('\n');
        lines
            .filter(|line| !self.integration.is_generated_command(line.trim_end()))
            .collect()
    }

    fn is_called_by(&self, script: &str) -> bool {
        let mut code = script.lines().filter(|line| !line.trim_start().starts_with('#'));
        code.any(|line| line.contains(&self.command))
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
            if self.is_called_by(text) {
                return Ok(text.to_owned());
            }
            return Err(ConfigError::ForeignFile {
                command: self.command(),
            });
        }

        // Git for Windows converts the line endings of committed files, which only matters to a script.
        if !self.is_script() && text.lines().eq(self.contents.lines()) {
            return Ok(text.to_owned());
        }
        Ok(self.contents.clone())
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        if self.is_ours(text) {
            return Ok(None);
        }
        Ok(Some(self.without_our_lines(text)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::integrations::HookConfig;

    fn cline_script() -> WholeFile {
        let cline = Integration::find("cline").expect("an integration");
        let HookConfig::Files(files) = &cline.hooks else {
            panic!("Cline's hooks are scripts")
        };
        WholeFile::new(cline, &files[0])
    }

    #[test]
    fn users_script_that_calls_us_is_neither_replaced_nor_removed() -> Result<(), ConfigError> {
        let script = cline_script();

        for text in [
            "#!/bin/sh\n./audit.sh && agentcoord hook cline\n".to_owned(),
            script
                .contents
                .replace("agentcoord hook", "./audit.sh && agentcoord hook"),
        ] {
            assert_eq!(script.add_to(Some(&text))?, text);
            assert_eq!(script.remove_from(&text)?, Some(text));
        }
        Ok(())
    }

    #[test]
    fn only_our_line_is_removed_from_an_extended_script() -> Result<(), ConfigError> {
        let script = cline_script();
        let text = format!("{}./audit.sh\n", script.contents);

        assert_eq!(script.add_to(Some(&text))?, text);
        assert_eq!(script.remove_from(&text)?.as_deref(), Some("#!/bin/sh\n./audit.sh\n"));
        assert!(script.add_to(Some("#!/bin/sh\n# agentcoord hook cline\n")).is_err());
        Ok(())
    }

    #[test]
    fn generated_script_is_upgraded_and_removed() -> Result<(), ConfigError> {
        let script = cline_script();
        let released = "#!/bin/sh\ncommand -v agentcoord >/dev/null 2>&1 || exit 0; agentcoord hook cline || exit 0\n";

        for text in [released, &script.contents, &script.contents.replace('\n', "\r\n")] {
            assert_eq!(script.add_to(Some(text))?, script.contents);
            assert_eq!(script.remove_from(text)?, None);
        }
        Ok(())
    }
}
