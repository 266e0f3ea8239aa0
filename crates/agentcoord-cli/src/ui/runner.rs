//! Runs commands on behalf of a user interface, in the same process and over the same connection.

use std::fmt;

use agentcoord_system::quote::shell_quote;

use crate::commands::Dispatch;
use crate::context::Context;
use crate::error::CliError;
use crate::flags::Options;
use crate::output::{Answer, Format};

/// A command's output, or the reason it failed.
pub(super) type CommandResult = Result<Box<dyn Answer>, CliError>;

/// The words of a command, without the program name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommandLine(Vec<String>);

impl CommandLine {
    /// Starts with a subcommand, such as `status` or `agents show`.
    pub(super) fn new(subcommand: &str) -> Self {
        Self(subcommand.split(' ').map(str::to_owned).collect())
    }

    /// Builds a command line whose positional `values` may contain any text.
    pub(super) fn with_values(subcommand: &str, values: &[&str], flags: Vec<String>) -> Self {
        let command = Self::new(subcommand);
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
    pub(super) fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Self {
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

/// Runs commands in one context.
#[derive(Clone, Copy)]
pub(super) struct CommandRunner<'a> {
    context: &'a Context,
    dispatch: Dispatch,
}

impl<'a> CommandRunner<'a> {
    pub(super) fn new(context: &'a Context, dispatch: Dispatch) -> Self {
        context.attach_user_interface();
        Self { context, dispatch }
    }

    pub(super) fn context(self) -> &'a Context {
        self.context
    }

    #[cfg(feature = "serve")]
    pub(super) fn in_context(self, context: &Context) -> CommandRunner<'_> {
        CommandRunner::new(context, self.dispatch)
    }

    pub(super) async fn run(self, command: &CommandLine) -> CommandResult {
        (self.dispatch)(self.context, &command.0)?.await
    }
}

/// Derives a context for commands that run behind a screen or a web page.
///
/// They print nothing and produce tables. They also resolve paths from the root of the worktree, which is how rows show
/// them.
pub(super) fn embedded_context(outer: &Context) -> Context {
    // The new context has no way to show this.
    outer.invocation().report_adopted_redis();

    let mut settings = outer.settings().clone();
    settings.cwd = settings.root.clone();

    let options = Options {
        format: Format::Table,
        ..outer.options().clone()
    };
    Context::silent(settings, options)
}
