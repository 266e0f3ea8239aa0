//! The `agentcoord` binary. It parses the command line, runs one command, prints the result and exits.
//!
//! This file contains only that sequence. Each module imports only modules below it:
//!
//! - [`cli`]: parses the command line
//! - [`command_table`]: the top-level commands
//! - [`top`]: the terminal UI
//! - [`commands`]: each command's arguments, and what it does
//! - [`events`]: following the events of the workspace
//! - [`operations`]: steps that several commands share
//! - [`flags`]: the global options
//! - [`process`]: child processes and signals
//! - [`terminal`]: the only module that prints or prompts
//!
//! What commands share with the dashboard, such as their context, errors and most views, is in [`agentcoord_views`].

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]
// Some shared code is only used by the optional commands.
#![cfg_attr(
    not(all(feature = "mcp", feature = "notify", feature = "serve", feature = "top")),
    allow(dead_code)
)]

mod cli;
mod command_table;
mod commands;
mod events;
mod flags;
mod number;
mod operations;
mod process;
mod synonyms;
mod terminal;
#[cfg(feature = "top")]
mod top;

use std::ffi::OsString;
use std::process::ExitCode;

use agentcoord::core::board::ReadInbox;
use agentcoord::core::boxed;
use agentcoord::settings::{REPOSITORY_FILE, Settings};
use agentcoord_util::environment::Environment;
use agentcoord_util::escape::escape_line;
use agentcoord_views::clock;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::Format;
use clap::CommandFactory;
use clap::error::{ContextKind, ContextValue};

use crate::command_table::{Cli, Command};
use crate::flags::{Global, to_usage_error};

fn main() -> ExitCode {
    // A hook never fails, even if its arguments are invalid.
    if let Some(args) = commands::hook::Args::from_command_line() {
        return ExitCode::from(commands::hook::run_hook(&args).code());
    }

    let exit = match Cli::read_words() {
        Ok(words) => match Cli::parse_words(&words) {
            Ok(cli) => run_cli(cli),
            Err(error) => report_usage_error(error, &words),
        },
        Err(error) => terminal::fail(&error, Format::Table),
    };
    ExitCode::from(exit.code())
}

fn run_cli(cli: Cli) -> Exit {
    if cli.global.verbose > 0 {
        terminal::logging::start(cli.global.verbose);
    }

    let environment = Environment::process();
    let mut overrides = cli.global.overrides();
    if cli.command.is_git_hook() {
        overrides = overrides.for_hooks();
    }
    let settings = match Settings::resolve(&overrides, &environment) {
        Ok(settings) => settings,
        // Commands that don't need a workspace still work in a broken one.
        Err(_) if cli.command.is_standalone() => Settings::without_workspace(&environment),
        Err(error) => return terminal::fail(&error.into(), cli.global.early_format()),
    };

    let options = cli.global.options(&settings);
    let format = options.format;
    let context = Context::new(settings, options, terminal::logging::CONSOLE);
    // `team` offers to approve the repository's settings. They only take effect if we then start over.
    if matches!(cli.command, Command::Team(_)) {
        match commands::trust::offer_approval(&context) {
            Ok(true) => return run_cli(cli),
            Ok(false) => {}
            Err(error) => return terminal::fail(&error, format),
        }
    }
    if !cli.command.is_standalone() {
        warn_about_unknown_keys(&context);
    }
    for note in clock::moment::take_notes() {
        context.note(&note);
    }

    let runtime = match process::build_runtime() {
        Ok(runtime) => runtime,
        Err(error) => return terminal::fail(&error.into(), format),
    };
    let has_reader = cli.command.has_reader();
    let exit = runtime.block_on(run_and_print(&context, cli));
    let exit = exit.unwrap_or_else(|error| terminal::fail(&error, format));

    // This comes last, so that it includes what happened while the command ran, even if the command failed.
    if has_reader {
        runtime.block_on(operations::announcements::announce_landings(&context));
    }
    exit
}

#[boxed(?Send)]
async fn run_and_print(context: &Context, cli: Cli) -> Result<Exit, CliError> {
    let has_reader = cli.command.has_reader();
    let answer = cli.command.execute(context).await?;

    let meta = context.meta().await;
    let (exit, delivered) = terminal::emit(answer.as_ref(), &meta, context);

    // Messages are only marked as read once they've been printed.
    if delivered && let Some(receipt) = answer.receipt() {
        let body = ReadInbox { up_to: receipt.up_to };
        context.connection().await?.run(&receipt.actor, body).await?;
        if let Some(agent) = context.invocation().agent_name() {
            context.invocation().mark_messages_announced(agent, receipt.up_to).await;
        }
    } else if has_reader {
        context.invocation().announce_new_messages().await;
    }

    if has_reader {
        context.invocation().report_if_lost();
        operations::reinstall::note_reinstall(context);
    }
    Ok(exit)
}

/// Prints help or the version to stdout and returns 0, or prints a usage error to stderr (as JSON, if requested) and
/// returns 2.
fn report_usage_error(error: clap::Error, words: &[OsString]) -> Exit {
    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();

    // Parse again with the full help text, and with control characters escaped so that they're visible in errors.
    let reparsed = commands::help::prepare_for_help(Cli::command())
        .try_get_matches_from(words.iter().map(|word| escape_line(word)))
        .err();
    let mut error = reparsed
        .filter(|reparsed| reparsed.use_stderr() == error.use_stderr())
        .unwrap_or(error);
    if !error.use_stderr() {
        return terminal::print(&error.to_string());
    }

    let tip = synonyms::find_usage_tip(&error, &words);
    match Global::guess_format(words.into_iter()) {
        Format::Table | Format::Id => {
            if let Some(tip) = tip {
                error.remove(ContextKind::SuggestedSubcommand);
                let tip = format!("{}: {}", tip.purpose, tip.command).into();
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
            }
            terminal::write_stderr(&error.to_string());
            Exit::Invalid
        }
        format @ (Format::Json | Format::Jsonl) => terminal::fail(
            &CliError {
                next: tip.into_iter().collect(),
                ..to_usage_error(&error)
            },
            format,
        ),
    }
}

/// Warns about settings that this version ignores. With JSON output they're in [`Context::meta`] instead, because
/// programs parse stderr too.
fn warn_about_unknown_keys(context: &Context) {
    if context.options().quiet || matches!(context.options().format, Format::Json | Format::Jsonl) {
        return;
    }

    for key in context.settings().unknown_keys() {
        terminal::say(&format!("warning: {key}\n"));
    }

    // Once the real file exists, the other one is presumably the project's own.
    let root = &context.settings().root;
    if root.join("agentcoord.toml").is_file() && !root.join(REPOSITORY_FILE).exists() {
        terminal::say(&format!(
            "warning: agentcoord.toml is ignored; put settings in {REPOSITORY_FILE}\n"
        ));
    }
}
