//! Parses the command line. The commands themselves are listed in [`crate::command_table`].

use std::ffi::OsString;

use agentcoord_views::error::CliError;
use clap::{CommandFactory, FromArgMatches, Parser};

use crate::command_table::Cli;
use crate::process::piped_args;
use crate::synonyms;

impl Cli {
    /// Returns the command-line arguments, with shorthands expanded.
    pub(crate) fn read_words() -> Result<Vec<OsString>, CliError> {
        let words = piped_args::read_command_line()
            .map_err(|error| CliError::invalid(format!("{} expects a JSON array: {error}", piped_args::FLAG)))?;

        Ok(synonyms::expand_shorthand(words, Self::command))
    }

    /// Parses the command line, declaring only the commands that it mentions. Clap copies every global option into each
    /// command, and doing that for all of them takes longer than running a short command.
    ///
    /// # Errors
    /// The same as [`Parser::try_parse`].
    pub(crate) fn parse_words(words: &[OsString]) -> Result<Self, clap::Error> {
        let all = Self::command();
        let is_word = |name: &str| words.iter().any(|word| word == name);
        let named = all
            .get_subcommands()
            .filter(|command| is_word(command.get_name()) || command.get_all_aliases().any(is_word));

        let reduced = clap::Command::new("agentcoord")
            .disable_help_subcommand(true)
            .args(all.get_arguments())
            .subcommands(named);
        let parsed = reduced
            .try_get_matches_from(words)
            .and_then(|mut matches| Self::from_arg_matches_mut(&mut matches));

        // Errors and help are only correct with the full set of commands.
        parsed.or_else(|_| Self::try_parse_from(words))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_visible_command_once() {
        let help = crate::commands::help::render_everything(Cli::command());

        for command in Cli::command().get_subcommands() {
            let listings = help.matches(&format!("\n  {}  ", command.get_name())).count();
            assert_eq!(listings, usize::from(!command.is_hide_set()), "{}", command.get_name());
        }
    }

    /// Clap gives a global option the value of a command's own argument that has the same id.
    #[test]
    fn command_arguments_do_not_clash_with_global_options() {
        Cli::command().debug_assert();
    }
}
