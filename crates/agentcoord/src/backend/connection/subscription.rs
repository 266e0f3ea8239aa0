//! Waits for other processes' changes by reading, waiting for a wake-up, and reading again. Nothing is registered in
//! the backend, so there's nothing to withdraw.

use std::borrow::Cow;

use agentcoord_core::engine::Channel;
use agentcoord_core::{Result, boxed};
use futures_util::future::select_all;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Connection, RECHECK_INTERVAL};
use crate::backend::engine::notifications::Interest;

/// A subscription to one or more channels.
#[derive(Debug)]
pub(crate) struct Subscription<'a> {
    connection: Cow<'a, Connection>,
    channels: Vec<Channel>,
    interests: Vec<Interest>,
    /// The serial number of the opened backend on which the channels are subscribed.
    subscribed: Option<u64>,
    /// The same, but from the moment of asking, since a wait may be dropped before the answer.
    requested: Option<u64>,
    switches: watch::Receiver<u64>,
}

/// Whether a call to subscribe had anything to do.
enum Subscribed {
    Already,
    JustNow,
}

impl<'a> Subscription<'a> {
    pub(crate) fn new(connection: &'a Connection, channels: impl IntoIterator<Item = Channel>) -> Self {
        Self::with(Cow::Borrowed(connection), channels)
    }

    pub(crate) fn owning(connection: Connection, channels: impl IntoIterator<Item = Channel>) -> Self {
        Self::with(Cow::Owned(connection), channels)
    }

    fn with(connection: Cow<'a, Connection>, channels: impl IntoIterator<Item = Channel>) -> Self {
        let channels: Vec<Channel> = channels.into_iter().collect();
        let interests = channels
            .iter()
            .map(|channel| connection.notifications().subscribe(&channel.name()))
            .collect();

        Self {
            channels,
            interests,
            subscribed: None,
            requested: None,
            switches: connection.engine().watch_switches(),
            connection,
        }
    }

    /// Waits for a wake-up after a read came back empty, but no longer than until `deadline` or the next periodic
    /// check. The first wait on a backend returns immediately, so that changes from before the subscription are read
    /// first.
    #[boxed]
    pub(crate) async fn wait(&mut self, deadline: Option<Instant>) -> Result<()> {
        let mut retries = self.connection.retry_limit();
        loop {
            match self.subscribe().await {
                Ok(Subscribed::Already) => break,
                Ok(Subscribed::JustNow) => return Ok(()),
                Err(error) => retries.wait_or_fail(error).await?,
            }
        }

        let next_check = Instant::now() + RECHECK_INTERVAL;
        let wake_at = deadline.map_or(next_check, |at| at.min(next_check));
        tokio::select! {
            _ = select_all(self.interests.iter_mut().map(|interest| Box::pin(interest.changed()))) => {}
            _ = self.switches.changed() => {}
            () = tokio::time::sleep_until(wake_at) => {}
        }
        Ok(())
    }

    /// Unsubscribes from the channels that no other task in this process is using.
    pub(crate) async fn unsubscribe(self) {
        // A leftover subscription does no harm.
        let Ok(opened) = self.connection.opened().await else {
            return;
        };

        for (channel, interest) in self.channels.iter().zip(&self.interests) {
            if self.requested == Some(opened.serial) && interest.is_only_listener() {
                drop(opened.wakes.unsubscribe(channel).await);
            }
        }
    }

    /// Subscribes on the active backend, unless the channels are already subscribed there.
    async fn subscribe(&mut self) -> Result<Subscribed> {
        let started = std::time::Instant::now();
        let opened = self.connection.opened().await?;
        if self.subscribed == Some(opened.serial) {
            return Ok(Subscribed::Already);
        }

        self.requested = Some(opened.serial);
        for channel in &self.channels {
            if let Err(error) = opened.wakes.subscribe(channel).await {
                self.connection.report_failure(&opened, &error, started).await;
                return Err(error);
            }
        }

        self.subscribed = Some(opened.serial);
        Ok(Subscribed::JustNow)
    }
}
