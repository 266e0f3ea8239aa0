//! The root of the command line: global flags. The commands themselves are listed in [`crate::command_table`].

use std::ffi::OsString;

use clap::{CommandFactory, FromArgMatches, Parser};

use crate::command_table::Command;
use crate::error::CliError;
use crate::flags::Global;
use crate::process::piped_args;
use crate::synonyms;

/// Coordinate AI coding agents and people who work on the same code base.
#[derive(Debug, Parser)]
#[command(name = "agentcoord", version, arg_required_else_help = true, max_term_width = 100)]
#[command(disable_help_subcommand = true)]
pub(crate) struct Cli {
    /// Flags of every command.
    #[command(flatten)]
    pub(crate) global: Global,
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Returns the words of the command line, with short forms spelled out.
    pub(crate) fn words() -> Result<Vec<OsString>, CliError> {
        let words = piped_args::read_command_line()
            .map_err(|error| CliError::invalid(format!("{} expects a JSON array: {error}", piped_args::FLAG)))?;

        Ok(synonyms::spelled_out(words, Self::command))
    }

    /// Parses the command line with only those commands that a word of it names. Clap gives each command a copy of all
    /// global options, and to copy them for every command takes longer than a short command does.
    ///
    /// # Errors
    /// As [`Parser::try_parse`].
    pub(crate) fn read(words: &[OsString]) -> Result<Self, clap::Error> {
        let all = Self::command();
        let is_word = |name: &str| words.iter().any(|word| word == name);
        let named = all
            .get_subcommands()
            .filter(|c| is_word(c.get_name()) || c.get_all_aliases().any(is_word));
        let line = clap::Command::new("agentcoord").disable_help_subcommand(true);
        let line = line.args(all.get_arguments()).subcommands(named);
        let read = line
            .try_get_matches_from(words)
            .and_then(|mut matches| Self::from_arg_matches_mut(&mut matches));
        // Only all commands together have the right errors and the help.
        read.or_else(|_| Self::try_parse_from(words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_visible_command_once() {
        let help = crate::commands::help::texts(Cli::command())
            .render_long_help()
            .to_string();

        for command in Cli::command().get_subcommands() {
            let listings = help.matches(&format!("\n  {}  ", command.get_name())).count();
            assert_eq!(listings, usize::from(!command.is_hide_set()), "{}", command.get_name());
        }
    }

    /// Clap gives a global option the value of a command's own argument that has the same id.
    #[test]
    fn no_argument_of_a_command_sets_a_global_option() {
        Cli::command().debug_assert();
    }
}
