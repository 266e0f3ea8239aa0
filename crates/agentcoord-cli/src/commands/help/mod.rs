//! `help`: shows a command's help, the settings reference, or the guide for an agent's instruction file.

mod overview;
mod reference;
mod settings;

use agentcoord::suggest;
use clap::{Arg, Command};
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Render};

/// The text for an agent's instruction file.
const AGENTS: &str = include_str!("agents.md");

/// The line that points from each command's help to the global options.
const GLOBAL: &str = "Global options: agentcoord --help";

/// What to explain.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// `agents`, `settings`, or a command with an optional subcommand [default: the overview]
    topic: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    text: String,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.block(&self.text, 0);
    }
}

/// Shows the help.
///
/// # Errors
/// `INVALID` if there's no such command.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    if args.topic == ["agents"] {
        return Ok(View {
            text: AGENTS.to_owned(),
        });
    }
    if args.topic == ["settings"] {
        return Ok(View {
            text: settings::markdown(),
        });
    }
    if args.topic == ["reference"] {
        return Ok(View {
            text: reference::markdown((context.command_line)()),
        });
    }
    let mut command = texts((context.command_line)());
    for word in &args.topic {
        let Some(found) = command.find_subcommand(word).cloned() else {
            let error = CliError::invalid(format!("unknown command `{}`", word.escape_debug()));
            let near = suggest::closest(word, command.get_subcommands().map(Command::get_name));
            return Err(match near {
                Some(near) => error.next("did you mean", format!("agentcoord help {near}")),
                None => error.next("list the commands", "agentcoord --help"),
            });
        };
        command = found;
    }
    Ok(View {
        text: command.render_long_help().to_string(),
    })
}

/// Prepares the clap definition for rendering help, so that only `agentcoord --help` lists the global options.
pub(crate) fn texts(root: Command) -> Command {
    let hidden: Vec<Arg> = root
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .map(|arg| arg.clone().hide(true))
        .collect();
    let mut root = overview::apply(root, GLOBAL)
        // `build` would give each command a visible copy of the global options, but it skips any that already exist.
        .mut_subcommands(|command| command.args(&hidden));
    // Commands don't have their subcommands and help text until they're built.
    root.build();
    root.mut_subcommands(referring)
}

/// Adds the pointer to the global options to the help for a command and its subcommands.
fn referring(command: Command) -> Command {
    let text = match command.get_after_help() {
        Some(text) => format!("{text}\n\n{GLOBAL}"),
        None => GLOBAL.to_owned(),
    };
    command.after_help(text).mut_subcommands(referring)
}
