//! A session's stream of events, which ends when the session closes.

use agentcoord_core::Result;
use agentcoord_core::ids::Csn;

use crate::backend::connection::{EventStream, StreamItem};
use crate::messaging::updates::Updates;
use crate::session::{CloseSignal, CoordinationClient};

impl CoordinationClient {
    /// Returns a stream of the events after number `since`. Pass `None` to receive only new events.
    ///
    /// ```
    /// use agentcoord::messaging::StreamItem;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let mut events = coord.events(None).await?;
    /// coord.create_task("Build the site").await?;
    ///
    /// if let StreamItem::Event(event) = events.next().await? {
    ///     println!("{} at {:?}", event.verb, event.at());
    /// }
    /// # Ok(coord.close().await?) }
    /// ```
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn events(&self, since: Option<Csn>) -> Result<Updates<StreamItem>> {
        let mut events = self.connection().events(since);
        events.begin().await?;

        let next = |(mut events, mut closing): (EventStream, CloseSignal)| async move {
            let item = next_until_closed(&mut events, &mut closing).await;
            (item, (events, closing))
        };
        Ok(Updates::new(self, (events, self.close_signal()), next))
    }
}

/// Like [`EventStream::next`], but once the session is closed, it only returns what's already in the log.
async fn next_until_closed(events: &mut EventStream, closing: &mut CloseSignal) -> Result<StreamItem> {
    if let Some(next) = closing.run_until_closed(events.next()).await {
        return next;
    }

    if events.is_caught_up().await? {
        return Err(closing.error());
    }
    events.next().await
}
