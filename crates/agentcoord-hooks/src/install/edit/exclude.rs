//! The lines in `.git/info/exclude` that keep a person's own settings out of commits.

use super::Edit;
use crate::install::error::ConfigError;

const LINES: &str = "# Added by `agentcoord init`.\n/.claude/settings.local.json\n";

/// Our lines, at the top of the file. Claude Code only has git ignore its local settings when it saves them itself.
pub(in crate::install) struct ExcludeLines;

impl Edit for ExcludeLines {
    fn command(&self) -> String {
        "ignore .claude/settings.local.json".to_owned()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        Ok(format!("{LINES}{}", text.unwrap_or_default().replacen(LINES, "", 1)))
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        Ok(Some(text.replacen(LINES, "", 1)).filter(|rest| !rest.is_empty()))
    }

    fn is_present_in(&self, text: &str) -> bool {
        text.contains(LINES)
    }
}
