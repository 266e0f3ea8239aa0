//! `lock-keeper`, a hidden command: the process that keeps a command's lock after its `locks run` has been killed.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::ids::{Id, Token};
use agentcoord::internal::process::identify;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::process_tree::ProcessTree;

use crate::process::KILL_GRACE_PERIOD;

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
    /// The command's process, which is stopped with its descendants if the lock is lost
    #[arg(long)]
    pid: Option<u32>,
}

/// Keeps the lock until its command exits. If this fails, the watchdog that ran it stops the command.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let command = ProcessTree::new(args.pid.and_then(identify));

    // The command may exit during an outage, so this mustn't wait for a connection first.
    let connection = Connection::unopened(context.settings().connection_config()?, ProcessLifetime::LongRunning)?;
    let was_kept = connection
        .keep_lock_for_heir(&args.session, Token(args.lock), args.paths)
        .await;

    if was_kept || args.allow_loss {
        return Ok(Exit::Done);
    }
    drop(tokio::task::spawn_blocking(move || command.stop(KILL_GRACE_PERIOD)).await);
    Ok(Exit::Stale)
}
