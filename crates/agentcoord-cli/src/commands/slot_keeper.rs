//! `turn-keeper`, a hidden command: the process that holds a build slot for another command.

use std::io::{BufReader, stdin};
use std::time::Duration;

use agentcoord_build_queue::{BuildOwner, BuildQueue, SlotRequest};
use agentcoord_system::signals::detach_from_terminal;
use agentcoord_system::terminal::wait_for_stdout_close;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::outcomes::record_kept_build;

use crate::process::wait_in_thread;
use crate::terminal;

/// Which slots, and for what.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The name of the slot pool
    name: String,
    /// The agent and the command it's running
    #[arg(long)]
    intent: String,
    /// The maximum time to wait, in milliseconds
    #[arg(long = "most", value_name = "MOST")]
    max_wait_ms: u64,
}

/// Waits for a slot, and holds it while the command named on stdin runs.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Signals that are sent to the terminal or to the command's process group mustn't stop the keeper.
    detach_from_terminal();

    let request = SlotRequest {
        name: &args.name,
        intent: &args.intent,
        max_wait: Duration::from_millis(args.max_wait_ms),
    };
    let caller_gone = wait_in_thread("agentcoord-caller", wait_for_stdout_close)?;
    let on_built = async |owner: &BuildOwner, held| record_kept_build(context, owner, held).await;

    BuildQueue::new(context.settings())
        .run_keeper(
            request,
            BufReader::new(stdin()),
            terminal::stdout(),
            caller_gone,
            on_built,
        )
        .await?;
    Ok(Exit::Done)
}
