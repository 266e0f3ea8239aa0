//! Reads that always go to the active backend and wait out short outages, and reads that wait for messages.

use std::sync::Arc;
use std::time::Instant;

use agentcoord_core::board::{Board, Inbox, InheritInboxes, Message};
use agentcoord_core::engine::{Channel, Engine, EngineKind};
use agentcoord_core::ids::{Csn, Epoch, IdPrefix};
use agentcoord_core::op::{Actor, Call};
use agentcoord_core::record::{Event, State};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::Reading;
use agentcoord_core::{Result, Store, boxed};
use async_trait::async_trait;
use futures_util::future::try_join;
use tokio::time::Instant as Deadline;

use super::Connection;
use super::subscription::Subscription;
use crate::backend::engine::absent::ABSENT_EPOCH;

/// Forwards each read to whichever backend is active at the time. `kind` and `epoch` keep their initial values.
#[derive(Debug)]
struct ActiveReads {
    connection: Connection,
    kind: EngineKind,
    epoch: Epoch,
}

impl ActiveReads {
    async fn read<T, F>(&self, read: impl Fn(Arc<dyn Engine>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut retries = self.connection.retry_limit();

        loop {
            let started = Instant::now();
            let error = match self.connection.opened().await {
                Ok(opened) => match read(Arc::clone(opened.store.engine())).await {
                    Ok(value) => {
                        self.connection.inner.link.progress.record_reply(&opened);
                        return Ok(value);
                    }
                    Err(error) => {
                        self.connection.report_failure(&opened, &error, started).await;
                        error
                    }
                },
                Err(error) => error,
            };
            retries.wait_or_fail(error).await?;
        }
    }
}

#[doc(hidden)]
impl Connection {
    /// Returns a `Store` for reading the six components. Each read goes to whichever backend is active at the time, and
    /// waits out short outages, as this call does.
    pub async fn store(&self) -> Result<Store> {
        let mut retries = self.retry_limit();
        let opened = loop {
            match self.opened().await {
                Ok(opened) => break opened,
                Err(error) => retries.wait_or_fail(error).await?,
            }
        };

        let reads = ActiveReads {
            connection: self.clone(),
            kind: opened.serving.engine,
            epoch: opened.epoch,
        };
        Ok(Store::new(Arc::new(reads)))
    }

    /// Returns a page of an inbox. If it's empty, waits for a message until `deadline`, or forever if that's `None`.
    ///
    /// A process such as `reviewer-2` also gets the messages for `reviewer`, once that's gone.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable at the deadline, and has been for longer than the connection's
    /// patience.
    ///
    /// # Cancel safety
    /// Cancel-safe, because reading doesn't mark anything as read.
    pub async fn inbox(&self, reader: &str, limit: usize, deadline: Option<Deadline>) -> Result<Inbox> {
        let connection = self.waiting_until(deadline);
        let mut subscription = None;

        loop {
            let store = connection.store().await?;
            let page = connection.read_unread(&store, reader, limit).await?;
            if !page.items.is_empty() || deadline.is_some_and(|at| at <= Deadline::now()) {
                return Ok(page);
            }

            let subscription = match &mut subscription {
                Some(subscription) => subscription,
                none => {
                    let addresses = store.addresses_of(reader).await?;
                    let channels = addresses.into_iter().map(Channel::Inbox);
                    none.insert(Subscription::new(&connection, channels))
                }
            };
            subscription.wait(deadline).await?;
        }
    }

    /// Reads a page of unread messages, including those for any process that the reader has replaced.
    #[boxed]
    async fn read_unread(&self, store: &Store, reader: &str, limit: usize) -> Result<Inbox> {
        let own_page = Board::inbox(store, reader, None, limit);
        let (mut page, has_namesakes) = try_join(own_page, store.has_namesakes(reader)).await?;
        if !has_namesakes {
            return Ok(page);
        }

        let mut inboxes = Vec::new();
        loop {
            // Ask after reading, so that the page has nothing that was sent to an agent after it returned.
            let request = InheritInboxes {
                reader: reader.to_owned(),
                inboxes: inboxes.clone(),
                up_to: page.up_to,
            };
            let inherited = self.unfenced().run(&Actor::System, request).await?;
            if inherited.inboxes == inboxes {
                return Ok(page);
            }

            inboxes = inherited.inboxes;
            page = store.merge_inboxes(reader, &inboxes, limit).await?;
        }
    }

    /// Returns a thread's messages after number `after`. With `should_wait`, this waits until there's at least one.
    #[boxed]
    pub async fn messages_after(&self, key: &str, after: u64, limit: usize, should_wait: bool) -> Result<Vec<Message>> {
        let id = IdPrefix::parse("thread", key)?;
        let deadline = if should_wait { None } else { Some(Deadline::now()) };
        let connection = self.waiting_until(deadline);
        let mut subscription = Subscription::new(&connection, [Channel::Thread(key.to_owned())]);

        loop {
            let store = connection.store().await?;
            let thread = Board::find(&store, &id).await?;
            let messages = Board::messages(&store, &thread, after, limit).await?;

            if !messages.is_empty() || !should_wait {
                return Ok(messages);
            }
            subscription.wait(None).await?;
        }
    }
}

#[async_trait]
impl Engine for ActiveReads {
    fn kind(&self) -> EngineKind {
        self.kind
    }

    fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Mutations go through [`Connection::run`] instead of here.
    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        // The caller can't have known the epoch of a workspace that this call creates.
        if call.epoch == ABSENT_EPOCH && self.epoch == ABSENT_EPOCH {
            return self.connection.send_once(&call).await;
        }
        self.connection.opened().await?.store.engine().step(call).await
    }

    async fn wait_for_disk(&self) -> Result<()> {
        self.read(|engine| async move { engine.wait_for_disk().await }).await
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.read(|engine| async move { engine.fetch(table, keys).await }).await
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        self.read(|engine| async move { engine.blobs(names).await }).await
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        self.read(|engine| async move { engine.scan(range, limit).await }).await
    }

    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        self.read(|engine| async move { engine.count_after(range, skip, limit).await })
            .await
    }

    async fn state(&self) -> Result<(State, Reading)> {
        self.read(|engine| async move { engine.state().await }).await
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.search_events(after, limit, &[]).await
    }

    async fn search_events(&self, after: Csn, limit: usize, words: &[String]) -> Result<Vec<Event>> {
        self.read(|engine| async move { engine.search_events(after, limit, words).await })
            .await
    }
}
