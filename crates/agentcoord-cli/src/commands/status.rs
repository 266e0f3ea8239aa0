//! `status`: shows the overview once, or keeps it up to date.

use std::time::Duration;

use agentcoord::monitoring::attention::BacklogReader;
use agentcoord_history::narration::Detail;
use agentcoord_system::signals::Signal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Answer, Format, IntoAnswer};
use agentcoord_views::status::read_status;

use crate::events;
use crate::process::{Signals, StopConditions};
use crate::terminal::{render, stdout_is_terminal, write};
/// The shortest time between two updates.
const MIN_REDRAW_INTERVAL: Duration = Duration::from_millis(250);
/// The longest time between two updates on a screen.
const MAX_REDRAW_INTERVAL: Duration = Duration::from_secs(10);

/// Whether to show the status once or continuously.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Keep the overview up to date until you press `q`. If the output isn't a terminal, print one line per event
    /// instead. With JSON output, print the whole overview as one object on each update
    #[arg(long)]
    watch: bool,
}

/// Shows the status.
///
/// # Errors
/// If the backend is unavailable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    if args.watch {
        return Ok(watch_status(context).await?.into_answer());
    }
    Ok(read_status(context, &BacklogReader::brief()).await?.into_answer())
}

/// Redraws the status after each change, until the command is stopped. Resizing the terminal counts as a change.
///
/// # Errors
/// Any backend error other than an outage, which is waited out.
async fn watch_status(context: &Context) -> Result<Exit, CliError> {
    let mut stop = if stdout_is_terminal() {
        StopConditions::for_screen()?
    } else {
        StopConditions::for_output()?
    };
    let mut resized = Signals::catch(&[Signal::WINCH])?;
    let mut stream = context.connection().await?.events(None);
    // Start the stream before the first read, so that no change is missed in between.
    stream.begin().await?;
    let reader = BacklogReader::brief();

    loop {
        let answer = tokio::select! {
            answer = events::retry_while_unavailable(context, async || read_status(context, &reader).await) => answer?,
            exit = stop.next() => return Ok(exit),
        };
        let text = render(&answer, &context.meta().await, context)?;
        let text = if stdout_is_terminal() {
            overwrite_screen(&text)
        } else {
            text
        };

        if let Some(exit) = write(&text).break_value() {
            return Ok(exit);
        }
        // A pipe can't be redrawn, so text output continues with one line per event.
        if !stdout_is_terminal() && context.options().format == Format::Table {
            return events::print_events(context, stream, Vec::new(), Detail::Normal).await;
        }

        // `ready` takes an event that has already arrived, without waiting for one.
        let change = async {
            tokio::time::sleep(MIN_REDRAW_INTERVAL).await;
            if stream.ready().is_none() {
                tokio::select! {
                    next = events::next_event(context, &mut stream) => drop(next?),
                    // Relative times on the screen change even when there are no events.
                    () = tokio::time::sleep(MAX_REDRAW_INTERVAL), if stdout_is_terminal() => {}
                }
            }
            // One redraw covers all pending events.
            while stream.ready().is_some() {}
            Ok::<_, CliError>(())
        };

        tokio::select! {
            changed = change => changed?,
            _ = resized.wait(), if stdout_is_terminal() => {}
            exit = stop.next() => return Ok(exit),
        }
    }
}

/// Adds the escape sequences that make a page overwrite the previous one.
fn overwrite_screen(text: &str) -> String {
    // Erase the rest of each line, and then everything below the last one. The screen is never cleared, so it doesn't
    // flicker.
    format!("\u{1b}[H{}\u{1b}[J", text.replace('\n', "\u{1b}[K\n"))
}
