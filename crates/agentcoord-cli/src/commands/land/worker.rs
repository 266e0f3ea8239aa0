//! The process that lands one submission, and outlives the command that started it. Any signal just kills it, and the
//! next `land` starts another.

use agentcoord_land::LandingWorker;
use agentcoord_system::signals::detach_from_terminal;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::land_workers::explain;
use crate::operations::landings::Repository;
use crate::operations::locks::committed::committed_locks;
use crate::output;

/// Which submission to land. The queue has everything else.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The submission's ID
    submission: String,
    /// Has no effect; older versions passed it
    #[arg(long = "task", value_name = "TASK")]
    _task: Option<String>,
    /// Has no effect; older versions passed it
    #[arg(long = "pr")]
    _pr: bool,
}

/// Lands the submission, and stores the outcome in the queue.
///
/// # Errors
/// If the queue can't be read or written. Any other error becomes the outcome.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Signals from the terminal no longer reach us, and a program that asks for a passphrase fails instead of hanging.
    detach_from_terminal();

    // The agent doesn't read our log, so its news and messages have to stay unread.
    let context = &Context::silent(context.settings().clone(), context.options().clone());
    let repository = Repository::open(context)?;
    let worker = LandingWorker::start(repository.land_context(context), args.submission.parse()?)?;
    output::print("ready\n");

    worker.run(explain).await?;

    // Hooks' locks on committed files are released once they're in someone's way, but `locks` would list them until then.
    committed_locks(context).await?.release_all().await?;
    Ok(Exit::Done)
}
