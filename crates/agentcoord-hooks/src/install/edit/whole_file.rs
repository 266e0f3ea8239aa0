//! Plugins and scripts that contain nothing but our hooks.

use agentcoord::core::op::sha256;

use super::Edit;
use crate::install::error::ConfigError;
use crate::install::formats::is_generated_command;
use crate::integrations::{HookCall, Integration, OwnedFile};

/// The [`digest`] of every plugin file that a release has written. Any other file has been edited, so it's never replaced.
///
/// When a template changes, add its new digest and keep the old one.
const GENERATED_PLUGINS: &[&str] = &[
    // Amp
    "76791d98a16153b4dc3005cadd520ec9b51148034d0ed984621e1b4c3a4f3ec2",
    "48e8cd829f03a234e28f6925eaebfa756f6dc08ad428391572c472b3d1216e6a",
    "e489e0530006e4c15405e5b1ef0087adcac924891cdaa448515abab12f4f40d0",
    // Goose's manifest
    "0702bcb5a011c7b29a6a15e255ec94a704af539a08be8d9fc56b7fa79731d9cb",
    "5b012219f88156e865b009b1628af9743bf78e259eea7e23920509cedc811a5a",
    // Goose's hooks
    "80861f905c924d429bcad219ff2e7ff6e67df438a47f8121bd126bf4df4ccdcb",
    "9930b5546aaa486561b3b9fd7975da5c5247347e8087e85b79c29049eb449b92",
    "b995732b6a4c9ecf9865b52208aaec8d4e01360f261d38064db94bd183a01583",
    // Kiro
    "d86a09d065720420a4b4dd64cdb62b33394203a4d15e8569601271eac94d0bb1",
    "e0bf30400596d0e19467a3abb3e2a6aad8b3174991a9029b694613c4aa82805a",
    "50eb46eb09aeb5635b5d9bfbbb669c21cb74b6e71bdfc0cdaec1dc8ab4c4aaed",
    // opencode
    "feb04e8d747d30b489887fcb4a08fe069f5262efce75112b0cb254ff94f7460c",
    "594d64f4a7b867d8f4738c5dd330fbe6a813846f640f982a15598040e61e57c5",
    "5f4f1184cbaee5b062963181260ae591a297c5c20af079f22dd48560e54ad327",
];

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

    /// Returns whether an existing file is just as some version of AgentCoord wrote it.
    fn is_ours(&self, text: &str) -> bool {
        // Scripts have names that the coding agent dictates, so users have their own there, which may call us too.
        if self.is_script() {
            let rest = self.without_our_lines(text);
            return rest != text && rest.trim_end() == "#!/bin/sh";
        }
        GENERATED_PLUGINS.contains(&digest(text).as_str())
    }

    /// Returns whether this is a plugin that can't be kept up to date, because the user has edited it.
    pub(in crate::install) fn is_edited_plugin(&self, text: &str) -> bool {
        !self.is_script() && self.is_present_in(text) && !self.is_ours(text)
    }

    fn is_script(&self) -> bool {
        self.contents.starts_with("#!")
    }

    fn without_our_lines(&self, script: &str) -> String {
        let lines = script.split_inclusive('\n');
        lines
            .filter(|line| !is_generated_command(self.integration, line.trim_end()))
            .collect()
    }
}

impl Edit for WholeFile {
    fn command(&self) -> String {
        self.command.clone()
    }

    fn line(&self) -> Option<String> {
        let line = self.integration.sh_command(HookCall::Standard);
        self.contents.contains(&line).then_some(line)
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let Some(text) = text else {
            return Ok(self.contents.clone());
        };
        if !self.is_ours(text) {
            if self.is_present_in(text) {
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
        if self.is_script() {
            return Ok(Some(self.without_our_lines(text)));
        }
        Ok(Some(text.to_owned()))
    }

    fn is_present_in(&self, text: &str) -> bool {
        // A plugin can spell the command in many ways, and a manifest doesn't contain it at all.
        if !self.is_script() {
            return text.contains("agentcoord");
        }

        let mut code = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        code.any(|line| line.contains(&self.command))
    }
}

/// Hashes a file's text, ignoring the line endings that git and editors change on their own.
fn digest(text: &str) -> String {
    sha256(text.replace("\r\n", "\n").trim_end().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::integrations::{HookConfig, INTEGRATIONS};

    fn cline_script() -> WholeFile {
        let cline = Integration::find("cline").expect("an integration");
        let HookConfig::Files(files) = &cline.hooks else {
            panic!("Cline's hooks are scripts")
        };
        WholeFile::new(cline, &files[0])
    }

    fn plugins() -> Vec<WholeFile> {
        let mut plugins = Vec::new();
        for integration in &INTEGRATIONS {
            if let HookConfig::Files(files) = &integration.hooks {
                plugins.extend(files.iter().map(|file| WholeFile::new(integration, file)));
            }
        }

        plugins.retain(|file| !file.is_script());
        plugins
    }

    #[test]
    fn every_current_plugin_is_listed_as_generated() {
        for plugin in plugins() {
            let text = plugin.contents.replace('\n', "\r\n");

            assert_eq!(plugin.remove_from(&text), Ok(None), "add {} to the list", digest(&text));
        }
    }

    #[test]
    fn edited_plugin_is_neither_replaced_nor_removed() -> Result<(), ConfigError> {
        for plugin in plugins() {
            let text = plugin.contents.replacen('{', "{ /* mine */", 1);

            assert!(plugin.is_edited_plugin(&text));
            assert_eq!(plugin.add_to(Some(&text))?, text);
            assert_eq!(plugin.remove_from(&text)?, Some(text));
        }
        Ok(())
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
