//! The `check` and `setup` commands, in the repository's AgentCoord settings.

use agentcoord::settings::Key;
use agentcoord::settings::keys::SETUP;

use super::parse;
use crate::install::edit::Edit;
use crate::install::error::ConfigError;

const CHECK_COMMENT: &str = "# `agentcoord try` runs this on the changes of one agent alone.";
const SETUP_COMMENT: &str = "# Installs the dependencies in the scratch worktree, before the check runs there.";

/// A setting that holds a command, below a comment that explains it. An existing value is never replaced.
pub(in crate::install) struct CommandSetting<'a> {
    key: Key,
    command: &'a str,
}

impl<'a> CommandSetting<'a> {
    pub(in crate::install) fn new(key: Key, command: &'a str) -> Self {
        Self { key, command }
    }

    /// Returns whether the settings have this command because we added it.
    pub(in crate::install) fn is_in(&self, text: &str) -> bool {
        text.contains(&self.render())
    }

    fn comment(&self) -> &'static str {
        if self.key == SETUP {
            SETUP_COMMENT
        } else {
            CHECK_COMMENT
        }
    }

    fn render(&self) -> String {
        format!("{}\n{} = \"{}\"\n", self.comment(), self.key, self.command)
    }
}

impl Edit for CommandSetting<'_> {
    fn command(&self) -> String {
        self.command.to_owned()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let text = text.unwrap_or_default();
        if parse(text)?.contains_key(self.key.name) {
            return Ok(text.to_owned());
        }

        // It goes first, because a key below a table header would belong to that table.
        Ok(self.render() + text)
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        let rest = text.replacen(&self.render(), "", 1);
        Ok(Some(rest).filter(|rest| !rest.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use agentcoord::settings::keys::CHECK;

    use super::*;
    use crate::install::edit::assert_round_trip;

    #[test]
    fn adding_and_removing_restores_the_file() {
        let check = CommandSetting::new(CHECK, "make test");

        assert_round_trip(&check, None);
        for text in [
            "output = \"json\" # mine\n",
            "# first\n\n[hooks]\nmode = \"warn\"",
            "\r\noutput = \"json\"\r\n",
        ] {
            assert_round_trip(&check, Some(text));

            let added = check.add_to(Some(text)).expect("valid settings");
            assert_eq!(
                parse(&added).expect("valid settings")["check"].as_str(),
                Some("make test")
            );
            assert_eq!(CommandSetting::new(CHECK, "cargo test").add_to(Some(&added)), Ok(added));
        }
    }
}
