//! The command that does the same as an action, for people to read.

use std::fmt;

use agentcoord_system::quote::shell_quote;

/// The words of a command, without the program name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandLine(Vec<String>);

impl CommandLine {
    /// Builds a command line whose positional `values` may contain any text.
    pub fn with_values(subcommand: &str, values: &[&str], flags: Vec<String>) -> Self {
        let command = Self(subcommand.split(' ').map(str::to_owned).collect());
        let has_leading_dash = values.iter().any(|value| value.starts_with('-'));
        let values = values.iter().copied();

        // A value that starts with a dash would be read as a flag, unless it comes after `--`.
        if has_leading_dash {
            command.args(flags).args(["--"]).args(values)
        } else {
            command.args(values).args(flags)
        }
    }

    /// Appends arguments as they are.
    fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.0.extend(args.into_iter().map(Into::into));
        self
    }
}

/// The command as a person would type it in a shell.
impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("agentcoord")?;
        self.0.iter().try_for_each(|word| write!(f, " {}", shell_quote(word)))
    }
}
