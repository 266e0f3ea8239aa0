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
        // Scripts have names that the coding agent dictates, so users have their own there, which may call us too.
        if self.is_script() {
            return is_generated_script(text);
        }
        text == self.contents || text.contains("agentcoord")
    }

    fn is_script(&self) -> bool {
        self.contents.starts_with("#!")
    }
}

/// Recognises a script that consists of nothing but our command line, in its current or its released form.
fn is_generated_script(text: &str) -> bool {
    let forms = [
        ("sh -c 'PATH=${PATH-}:", "3<&0'"),
        ("command -v agentcoord >/dev/null 2>&1 || exit 0;", "|| exit 0"),
    ];

    match text.trim_end().lines().collect::<Vec<_>>()[..] {
        ["#!/bin/sh", line] => forms
            .iter()
            .any(|(start, end)| line.starts_with(start) && line.ends_with(end)),
        _ => false,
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
            if text.contains(&self.command) {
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
        Ok(if self.is_ours(text) {
            None
        } else {
            Some(text.to_owned())
        })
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
            format!("{}./audit.sh\n", script.contents),
        ] {
            assert_eq!(script.add_to(Some(&text))?, text);
            assert_eq!(script.remove_from(&text)?, Some(text));
        }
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
