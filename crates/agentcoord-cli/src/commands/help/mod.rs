//! `help`: shows a command's help, the settings reference, or the guide for an agent's instruction file.

mod overview;
mod reference;
mod settings;

use agentcoord_util::suggest;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::{Page, Render};
use clap::{Arg, Command};
use serde::Serialize;

pub(crate) use self::overview::render_everything;

/// The text for an agent's instruction file.
const AGENT_GUIDE: &str = include_str!("agents.md");

/// The line that points from each command's help to the global options.
const GLOBAL_OPTIONS_HINT: &str = "Global options: agentcoord help --all";

/// What to explain.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// `agents`, `settings`, or a command with an optional subcommand [default: the overview]
    topic: Vec<String>,
    /// List every command, with the global options and the exit codes
    #[arg(long, short, conflicts_with = "topic")]
    all: bool,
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
pub(crate) async fn run(_: &Context, args: Args, root: clap::Command) -> Result<View, CliError> {
    let text = match &args.topic[..] {
        [] if args.all => render_everything(root),
        [topic] if topic == "agents" => AGENT_GUIDE.to_owned(),
        [topic] if topic == "settings" => settings::render_markdown(),
        [topic] if topic == "reference" => reference::render_markdown(root),
        words => render_command_help(root, words)?,
    };
    Ok(View { text })
}

/// Renders the long help for the subcommand of `root` that `words` name.
fn render_command_help(root: Command, words: &[String]) -> Result<String, CliError> {
    let mut command = prepare_for_help(root);
    for word in words {
        let subcommand = command.find_subcommand(word).cloned();
        command = subcommand.ok_or_else(|| unknown_command_error(&command, word))?;
    }
    Ok(command.render_long_help().to_string())
}

fn unknown_command_error(parent: &Command, word: &str) -> CliError {
    let error = CliError::invalid(format!("unknown command `{}`", word.escape_debug()));

    match suggest::closest(word, parent.get_subcommands().map(Command::get_name)) {
        Some(closest) => error.next("did you mean", format!("agentcoord help {closest}")),
        None => error.next("list the commands", "agentcoord help --all"),
    }
}

/// Prepares the clap definition for rendering help, so that only `help --all` lists the global options.
pub(crate) fn prepare_for_help(root: Command) -> Command {
    let hidden: Vec<Arg> = root
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .map(|arg| arg.clone().hide(true))
        .collect();
    let mut root = overview::set_overview(root)
        // `build` would give each command a visible copy of the global options, but it skips any that already exist.
        .mut_subcommands(|command| command.args(&hidden));

    // Commands don't have their subcommands and help text until they're built.
    root.build();
    root.mut_subcommands(add_global_options_hint)
}

/// Adds the pointer to the global options to the help for a command and its subcommands.
fn add_global_options_hint(command: Command) -> Command {
    let text = match command.get_after_help() {
        Some(text) => format!("{text}\n\n{GLOBAL_OPTIONS_HINT}"),
        None => GLOBAL_OPTIONS_HINT.to_owned(),
    };
    command.after_help(text).mut_subcommands(add_global_options_hint)
}
