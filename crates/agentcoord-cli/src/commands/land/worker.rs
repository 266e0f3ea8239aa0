//! The process that lands one submission, and outlives the command that started it. Any signal just kills it, and the
//! next `land` starts another.

use agentcoord_land::LandingWorker;
use agentcoord_system::signals::detach_from_terminal;
use agentcoord_views::context::Context;
use agentcoord_views::error::{Attempt, CliError, LandFlags};
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::Repository;
use agentcoord_views::operations::locks::committed::committed_locks;

use crate::terminal;

/// Which submission to land. The queue has everything else.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The submission's ID
    submission: String,
}

/// Lands the submission, and stores the outcome in the queue.
///
/// # Errors
/// If the queue can't be read or written. Any other error becomes the outcome.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Signals from the terminal no longer reach us, and a program that asks for a passphrase fails instead of hanging.
    detach_from_terminal();

    // The agent doesn't read our log, so its news and messages have to stay unread.
    let context = &context.silent(context.settings().clone(), context.options().clone());
    let repository = Repository::open(context)?;
    let queue = repository.land_context(context);
    let submission = queue.queue.get(&args.submission.parse()?)?;
    let worker = LandingWorker::start(queue, submission.id)?;
    terminal::print("ready\n");

    // A submission with a home is a run's. It only gets here if the command that was landing it has been killed.
    let branch = &submission.branch;
    let flags = LandFlags::from(&submission.options);
    let attempt = match submission.options.home {
        Some(_) => Attempt::Run { branch, flags },
        None => Attempt::CheckedOut(flags),
    };
    worker.run(|error| attempt.explain_for_queue(error)).await?;

    // Hooks' locks on committed files are released once they're in someone's way, but `locks` would list them until then.
    committed_locks(context).await?.release_all().await?;
    Ok(Exit::Done)
}
