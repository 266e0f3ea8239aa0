//! `watch`: shows the events of the workspace as they happen.
//!
//! It reports events that the log no longer keeps, and events that the store has lost. While the engine is unavailable,
//! it waits.

#[path = "../events/name_cache.rs"]
mod known;
#[path = "../events/sentences.rs"]
mod sentence;
#[path = "../events/formatter.rs"]
mod teller;

use agentcoord::core::ids::Csn;
use agentcoord::core::store::Backend;
use agentcoord::{EventStream, Live};

pub(crate) use self::known::written;
pub(crate) use self::teller::Teller;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{complain, write};
use crate::process::Ending;

/// The pause between two attempts while the engine is unavailable.
const AWAY: std::time::Duration = std::time::Duration::from_millis(200);

/// Where to begin, and which events to show.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "One line per event; with -o jsonl one object. {\"gap\": {\"from\", \"to\"}} stands for events that \
     the log no longer keeps, {\"lost\": ..} for events that were shown and that the store has lost since. {\"ahead\": \
     {\"since\", \"last\"}} says that the log does not have the event of --since."
)]
pub(crate) struct Args {
    /// Start after the event with this number [default: new events only]
    #[arg(long, value_name = "CSN")]
    since: Option<u64>,
    /// Only events of this noun; repeat for several
    #[arg(long = "noun", value_name = "NOUN", value_parser = ["lock", "agent", "task", "board", "approval", "audit"])]
    nouns: Vec<String>,
}

/// Writes events until the reader is gone or a signal arrives.
///
/// # Errors
/// Those of the engine, except while it is unavailable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let stream = context.connection().await?.events(args.since.map(Csn));
    lines(context, stream, args.nouns).await
}

/// Writes events as [`run`] does, from the current position of a stream; without nouns, all of them.
///
/// # Errors
/// As [`run`].
pub(crate) async fn lines(context: &Context, mut stream: EventStream, nouns: Vec<String>) -> Result<Exit, CliError> {
    let mut teller = Teller::new(context, nouns);
    let mut ending = Ending::of_output()?;
    let attending = context.run_housekeeping();
    tokio::pin!(attending);
    teller.remember(context.store().await?.locks().list().await?);
    loop {
        let live = tokio::select! {
            live = next(context, &mut stream) => live?,
            exit = ending.next() => return Ok(exit),
            never = &mut attending => match never {},
        };
        let mut text = teller.tell(live).await?;
        // Events that are ready are written together.
        while text.len() < 1 << 16
            && let Some(live) = stream.ready()
        {
            text += &teller.tell(live).await?;
        }
        if let Some(exit) = write(&text).break_value() {
            return Ok(exit);
        }
    }
}

/// Returns the next item of a stream. While the engine is unavailable, it waits.
///
/// # Errors
/// Those of the engine, except while it is unavailable.
pub(crate) async fn next(context: &Context, stream: &mut EventStream) -> Result<Live, CliError> {
    patiently(context, async || Ok(stream.next().await?)).await
}

/// Repeats what fails because the engine is unavailable, and prints one warning.
///
/// # Errors
/// All others.
pub(crate) async fn patiently<T>(
    context: &Context,
    mut act: impl AsyncFnMut() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut told = context.options().quiet;
    loop {
        match act().await {
            Err(error) if error.exit == Exit::Unavailable => {
                if !std::mem::replace(&mut told, true) {
                    complain(&format!("warning: {}; waiting\n", error.message));
                }
                tokio::time::sleep(AWAY).await;
            }
            outcome => return outcome,
        }
    }
}
