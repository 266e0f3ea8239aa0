//! The command `agentcoord`: parse, run one command, write its answer, exit.
//!
//! This file contains only that sequence. Each module imports only modules below it:
//!
//! - [`cli`]: the command line
//! - [`commands`]: what each command does
//! - [`caller`]: the agent, person or owner of locks that a command acts for
//! - [`context`]: settings and connection of a command, and the texts that it reads
//! - [`config`]: settings from flags, environment and files
//! - [`process`]: child processes, signals, and what ends a command
//! - [`output`]: how answers look; the only module that prints
//! - [`clock`], [`error`], [`exit`], [`environment`], [`memo`], [`suggest`]

// Commands that are left out use some of the rest.
#![cfg_attr(
    not(all(feature = "mcp", feature = "notify", feature = "serve", feature = "top")),
    allow(dead_code)
)]

#[path = "../../agentcoord-caller/src/lib.rs"]
mod caller;
mod cli;
mod clock;
mod commands;
#[path = "../../agentcoord/src/settings/mod.rs"]
mod config;
mod context;
#[path = "../../agentcoord/src/environment.rs"]
mod environment;
mod error;
mod exit;
#[path = "../../agentcoord/src/cache_file.rs"]
mod memo;
mod output;
mod process;
mod programs;
#[cfg(test)]
mod released;
#[path = "../../agentcoord/src/suggest.rs"]
mod suggest;
mod synonyms;

use std::ffi::OsString;
use std::process::ExitCode;

use agentcoord::core::board::ReadInbox;
use agentcoord::core::boxed;
use clap::CommandFactory;
use clap::error::{ContextKind, ContextValue};

use crate::cli::Cli;
use crate::config::Settings;
use crate::config::flags::Global;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Format;

fn main() -> ExitCode {
    // A hook never fails, also not because of wrong arguments.
    if let Some(call) = commands::hook::called() {
        return ExitCode::from(commands::hook::answer(&call).code());
    }
    let words = Cli::words();
    let exit = match Cli::read(&words) {
        Ok(cli) => answer(cli),
        Err(error) => refuse_usage(error, &words),
    };
    ExitCode::from(exit.code())
}

fn answer(cli: Cli) -> Exit {
    if cli.global.verbose > 0 {
        output::logging::start(cli.global.verbose);
    }
    let settings = match Settings::resolve(&cli.global) {
        Ok(settings) => settings,
        // Commands that need no workspace also work in a broken one.
        Err(_) if cli.command.standalone() => Settings::bare(&cli.global),
        Err(error) => return output::fail(&error, cli.global.format()),
    };
    let format = settings.format;
    let context = Context::new(settings, Cli::command);
    if !cli.command.standalone() {
        context.tell_of_unknown_keys();
    }
    for moment in clock::moment::taken() {
        context.note(&moment);
    }
    let exit = process::runtime().and_then(|runtime| runtime.block_on(work(&context, cli)));
    exit.unwrap_or_else(|error| output::fail(&error, format))
}

#[boxed(?Send)]
async fn work(context: &Context, cli: Cli) -> Result<Exit, CliError> {
    let answer = cli.command.run(context).await?;
    let meta = context.meta().await;
    let (exit, delivered) = output::emit(answer.as_ref(), &meta, context.settings().form());
    // Messages count as read only after they were written out.
    if let Some(receipt) = answer.receipt().filter(|_| delivered) {
        let body = ReadInbox { up_to: receipt.up_to };
        context.connection().await?.run(&receipt.actor, body).await?;
        if let Some(agent) = context.agent() {
            caller::mail::heard(context, agent, receipt.up_to).await;
        }
    } else {
        caller::mail::tell(context).await;
    }
    Ok(exit)
}

/// Prints help and version to stdout, with exit code 0, or a usage error to stderr, as JSON if asked for, with 2.
fn refuse_usage(error: clap::Error, words: &[OsString]) -> Exit {
    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    // Parses again for the texts of the help, and with escaped control characters, so that an error shows them.
    let again = commands::help::texts(Cli::command())
        .try_get_matches_from(words.iter().map(|word| output::text::line(word)))
        .err();
    let mut error = again
        .filter(|again| again.use_stderr() == error.use_stderr())
        .unwrap_or(error);
    if !error.use_stderr() {
        return output::print(&error.to_string());
    }
    let tip = synonyms::tip(&error, &words);
    match Global::format_of_words(words.into_iter()) {
        Format::Table | Format::Id => {
            if let Some(tip) = tip {
                error.remove(ContextKind::SuggestedSubcommand);
                let tip = format!("{}: {}", tip.purpose, tip.command).into();
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
            }
            output::complain(&error.to_string());
            Exit::Invalid
        }
        format @ (Format::Json | Format::Jsonl) => output::fail(
            &CliError {
                next: tip.into_iter().collect(),
                ..CliError::usage(&error)
            },
            format,
        ),
    }
}
