//! `lock-keeper`, a hidden command: the process that keeps a command's lock after its `locks run` has been killed.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::ids::{Id, Token};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Which lock to keep.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The session that holds the lock
    session: Id,
    /// The lock's ID
    lock: u64,
    /// How many paths it covers
    paths: usize,
    /// Succeed even if the lock is lost, so that the command isn't stopped
    #[arg(long)]
    allow_loss: bool,
}

/// Keeps the lock until its command exits. If this fails, the watchdog that ran it stops the command.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // The command may exit during an outage, so this mustn't wait for a connection first.
    let connection = Connection::unopened(context.settings().connection_config()?, ProcessLifetime::LongRunning)?;
    let was_kept = connection
        .keep_lock_for_heir(&args.session, Token(args.lock), args.paths)
        .await;

    Ok(if was_kept || args.allow_loss {
        Exit::Done
    } else {
        Exit::Stale
    })
}
