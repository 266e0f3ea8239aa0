//! Adds our part to the text of a configuration file, and takes it out again.
//!
//! These files belong to the user. An edit changes nothing outside our part, so adding and then removing it gives back
//! the original text. Nothing here touches the disk.

mod exclude;
mod json;
mod pre_commit;
mod toml;
mod whole_file;

pub(super) use self::exclude::ExcludeLines;
pub(super) use self::json::{AllowRules, JsonHooks, JsonServer};
pub use self::pre_commit::is_our_git_hook;
pub(super) use self::pre_commit::{PreCommitLines, runs_commit_check};
pub(super) use self::toml::{CommandSetting, TomlServer};
pub(super) use self::whole_file::WholeFile;
use super::error::ConfigError;

/// The name that our MCP server is registered under.
const MCP_SERVER_NAME: &str = "agentcoord";
const MCP_SERVER_COMMAND: &str = "agentcoord mcp";

/// Our part of a configuration file.
pub(super) trait Edit {
    /// Tells the user what this part does. For most, that's the command that it causes to be run.
    fn command(&self) -> String;

    /// Returns the shell code or the rules that are written to do that, if there's more to them.
    fn line(&self) -> Option<String> {
        None
    }

    /// Returns the file's text with this part in it. `text` is `None` if the file doesn't exist yet.
    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError>;

    /// Returns the file's text without this part, or `None` if the file only existed to hold it.
    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError>;

    /// Returns whether the text has this part in any form, including one that the user has edited.
    fn is_present_in(&self, text: &str) -> bool;
}

/// Checks that adding a part twice is the same as adding it once, and that removing it restores the text.
#[cfg(test)]
#[track_caller]
fn assert_round_trip(edit: &dyn Edit, text: Option<&str>) {
    let added = edit.add_to(text).expect("a valid file");

    assert_ne!(Some(added.as_str()), text);
    assert!(edit.is_present_in(&added) && !edit.is_present_in(text.unwrap_or_default()));
    assert_eq!(edit.add_to(Some(&added)).as_ref(), Ok(&added));
    assert_eq!(edit.remove_from(&added), Ok(text.map(str::to_owned)), "{added}");
}
