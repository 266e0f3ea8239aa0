//! `top`: shows the workspace live in the terminal.
//!
//! The event loop in [`app`] feeds [`keys`] and fresh [`snapshot`]s into the [`state`], which [`draw`] then paints.

mod app;
mod details;
mod draw;
mod footer;
mod help;
mod keyboard;
mod keys;
mod list;
mod screen;
mod snapshot;
mod state;
mod style;
mod tab;
mod wrap;

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::feed::{EventFeed, EventLog};
use agentcoord_views::panes::actions::Access;
use tokio::sync::watch;

use self::app::App;
use crate::terminal::{stderr_is_terminal, stdout_is_terminal};

/// The options for `top`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Press ? to list the keys. Each action shows the equivalent command before it runs.")]
pub(crate) struct Args {
    /// Disable all actions that change the workspace
    #[arg(long)]
    read_only: bool,
}

/// Shows the workspace until the user quits.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if !stdout_is_terminal() {
        return Err(CliError::invalid("`top` needs a terminal").next("for a one-time summary", "agentcoord status"));
    }
    if context.options().verbose > 0 && stderr_is_terminal() {
        let command = "agentcoord -v top 2> top.log";
        return Err(CliError::invalid("log output would garble the screen").next("redirect the log to a file", command));
    }

    let context = context.for_user_interface();
    let feed = EventFeed::open(&context).await?;
    let (log_sender, log) = watch::channel(EventLog::new());

    let access = if args.read_only {
        Access::ReadOnly
    } else {
        Access::ReadWrite
    };
    let mut app = App::open(&context, log, access)?;

    tokio::select! {
        error = feed.publish(&log_sender) => Err(error),
        exit = app.run() => exit,
        never = context.run_upkeep() => match never {},
    }
}
