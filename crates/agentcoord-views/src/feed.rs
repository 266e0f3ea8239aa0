//! Follows the workspace's events, so that a user interface knows when to refresh and can show a log.

use std::collections::VecDeque;
use std::time::Duration;

use agentcoord::Disposition;
use agentcoord::core::ids::Csn;
use agentcoord::messaging::EventStream;
use agentcoord_history::narration::Detail;
use tokio::sync::watch;

use crate::context::Context;
use crate::error::CliError;
use crate::events::{EventFormatter, Line};
use crate::exit::Exit;

/// The shortest time between two refreshes, so that a burst of events only causes a few.
pub const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// How many events the log keeps.
const MAX_LOG_LINES: usize = 200;

/// The most recent events, newest first.
pub type EventLog = Vec<Line>;

pub struct EventFeed<'a> {
    stream: EventStream,
    formatter: EventFormatter<'a>,
    /// Oldest first.
    lines: VecDeque<Line>,
}

impl<'a> EventFeed<'a> {
    /// Opens the feed a little in the past, so that the log isn't empty at first.
    pub async fn open(context: &'a Context) -> Result<Self, CliError> {
        let Csn(latest) = context.store().await?.state().await?.csn;
        let start = Csn(latest.saturating_sub(MAX_LOG_LINES as u64));
        let stream = context.connection().await?.events(Some(start));

        let mut formatter = EventFormatter::new(context, Detail::Normal);
        formatter.load_held_locks().await?;

        Ok(Self {
            stream,
            formatter,
            lines: VecDeque::new(),
        })
    }

    /// Waits for an event or an outage, then adds every event that's ready to the log.
    pub async fn wait_for_change(&mut self) -> Result<(), CliError> {
        let mut next = match self.stream.next().await {
            Ok(item) => Some(item),
            // The next command that the interface runs will report the outage.
            Err(error) if error.disposition() == Disposition::Unavailable => None,
            Err(error) => return Err(error.into()),
        };

        while let Some(item) = next {
            match self.formatter.format(item).await {
                Ok(line) => self.add_line(line),
                // An agent's name couldn't be looked up. The log can do without this line.
                Err(error) if error.exit == Exit::Unavailable => {}
                Err(error) => return Err(error),
            }
            next = self.stream.ready();
        }

        let excess = self.lines.len().saturating_sub(MAX_LOG_LINES);
        self.lines.drain(..excess);
        Ok(())
    }

    /// Adds a line to the log. A repeated refusal replaces the line for the previous time.
    fn add_line(&mut self, line: Line) {
        if let Some((who, repeats)) = &line.refusal
            && repeats.count > 1
        {
            let is_own_refusal = |earlier: &Line| earlier.refusal.as_ref().is_some_and(|(refused, _)| refused == who);
            if let Some(index) = self.lines.iter().rposition(is_own_refusal) {
                self.lines.remove(index);
            }
        }

        if !line.text.is_empty() {
            self.lines.push_back(line);
        }
    }

    /// Publishes the log after every change. This only returns on an error that waiting won't fix.
    pub async fn publish(mut self, log: &watch::Sender<EventLog>) -> CliError {
        loop {
            if let Err(error) = self.wait_for_change().await {
                return error;
            }

            log.send_replace(self.lines.iter().rev().cloned().collect());
            tokio::time::sleep(MIN_REFRESH_INTERVAL).await;
        }
    }
}
