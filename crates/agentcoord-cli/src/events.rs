//! Follows an event stream, waiting out any backend outage.

use std::time::Duration;

use agentcoord::messaging::{EventStream, StreamItem};
use agentcoord_history::narration::Detail;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::events::EventFormatter;
use agentcoord_views::exit::Exit;

use crate::process::StopConditions;
use crate::terminal::{write, write_stderr};

/// How long to wait between attempts while the backend is unavailable.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Events that are already waiting are written together, up to about this size.
const MAX_BATCH_BYTES: usize = 1 << 16;

/// Prints the events about `nouns`, or all events if there are none, until stdout is closed or a signal arrives.
pub(crate) async fn print_events(
    context: &Context,
    mut stream: EventStream,
    nouns: Vec<String>,
    detail: Detail,
) -> Result<Exit, CliError> {
    let mut stop = StopConditions::for_output()?;
    let housekeeping = context.run_housekeeping();
    tokio::pin!(housekeeping);

    let mut formatter = EventFormatter::new(context, detail).only_nouns(nouns);
    formatter.load_held_locks().await?;

    loop {
        let item = tokio::select! {
            item = next_event(context, &mut stream) => item?,
            exit = stop.next() => return Ok(exit),
            never = &mut housekeeping => match never {},
        };

        let mut text = formatter.format_for_stream(item).await?;
        while text.len() < MAX_BATCH_BYTES
            && let Some(item) = stream.ready()
        {
            text += &formatter.format_for_stream(item).await?;
        }

        if let Some(exit) = write(&text).break_value() {
            return Ok(exit);
        }
    }
}

/// Waits for the next item in a stream, even through an outage.
pub(crate) async fn next_event(context: &Context, stream: &mut EventStream) -> Result<StreamItem, CliError> {
    retry_while_unavailable(context, async || Ok(stream.next().await?)).await
}

/// Retries `attempt` for as long as the backend is unavailable, and warns about that once.
pub(crate) async fn retry_while_unavailable<T>(
    context: &Context,
    mut attempt: impl AsyncFnMut() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut should_warn = !context.options().quiet;

    loop {
        match attempt().await {
            Err(error) if error.exit == Exit::Unavailable => {
                if should_warn {
                    write_stderr(&format!("warning: {}; waiting\n", error.message));
                    should_warn = false;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            result => return result,
        }
    }
}
