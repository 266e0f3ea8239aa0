//! A multiplexed connection that's checked ("admitted") before its first operation and replaced when it breaks.
//!
//! The client's built-in reconnect would skip the admission check, so it isn't used. No command is ever sent twice.

use std::sync::Arc;

use agentcoord_core::engine::WakeSink;
use agentcoord_core::ids::Epoch;
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{boxed, script};
use agentcoord_system::polling::keep_polling;
use parking_lot::Mutex;
use redis::{Cmd, Value};
use tokio::sync::OnceCell;

use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, LOGIN_POLICY};
use crate::keys::Keys;
use crate::namespace::{Role, ServerInfo, inspect_server};
use crate::risk::Risk;
use crate::routing::{MAX_REDIRECTS, open};
use crate::wakes::Channels;
use crate::wire::{ServerConnection, convert_reply};

/// What a server must match before any operation is sent to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admission {
    /// The server's run ID. It changes when the server restarts, possibly with older data.
    pub run_id: String,
    /// The random ID that the namespace was given when it was created.
    pub instance: String,
    /// The epoch.
    pub epoch: Epoch,
    /// The active generation of keys.
    pub generation: String,
    /// The state directory that owns the namespace.
    pub owner: String,
}

impl Admission {
    /// Checks that a server and its namespace are the expected ones.
    fn check(&self, url: &RedisUrl, server_info: &ServerInfo) -> Result<(), Fault> {
        let refuse = |reason: &str| Err(Fault::Unconnected(format!("{url} {reason}"), None));

        if server_info.role != Role::Primary {
            return refuse("is a replica: use the primary's address");
        }
        let Some(meta) = &server_info.meta else {
            return refuse("does not have this namespace: its data was lost, or this is a different server");
        };

        if meta.schema > SCHEMA {
            return refuse(&format!(
                "has data from a newer version (schema {}): upgrade agentcoord",
                meta.schema
            ));
        }
        if meta.schema < SCHEMA {
            let reason = format!("{url} has this workspace in an earlier version's format");
            return Err(Fault::Fenced(reason));
        }
        if meta.instance != self.instance || meta.generation != self.generation || meta.owner != self.owner {
            return refuse("has a different namespace with the same name: check the URL and the namespace");
        }
        if meta.epoch != self.epoch || meta.closed {
            let closed = if meta.closed { ", closed" } else { "" };
            return Err(Fault::Fenced(format!("{url} is in epoch {}{closed}", meta.epoch)));
        }

        // Checked last, because after a restart the reasons above, such as lost data, are more informative.
        if server_info.run_id != self.run_id {
            return refuse("was restarted or replaced since this epoch began: a new epoch is needed");
        }
        Ok(())
    }
}

/// An open connection. Its server's risky settings are known once it has been admitted.
#[derive(Clone)]
struct Link {
    conn: ServerConnection,
    admitted: Arc<OnceCell<Vec<Risk>>>,
}

/// The backend's connection to Redis. Clones share it.
#[derive(Clone)]
pub(crate) struct Connection {
    url: RedisUrl,
    keys: Keys,
    admission: Admission,
    deadlines: Deadlines,
    /// Shared, so that concurrent callers open only one connection.
    link: Arc<Mutex<Arc<OnceCell<Link>>>>,
    /// The cluster node that we were redirected to, used for the next connection.
    node: Arc<Mutex<Option<RedisUrl>>>,
    channels: Arc<Channels>,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection")
            .field("url", &self.url)
            .field("admission", &self.admission)
            .finish_non_exhaustive()
    }
}

impl Connection {
    pub(crate) fn new(url: RedisUrl, keys: Keys, admission: Admission, deadlines: Deadlines) -> Self {
        Self {
            url,
            keys,
            admission,
            deadlines,
            link: Arc::default(),
            node: Arc::default(),
            channels: Arc::default(),
        }
    }

    pub(crate) fn with_wake_sink(self, sink: WakeSink) -> Self {
        Self {
            channels: Arc::new(Channels::new(sink)),
            ..self
        }
    }

    /// Returns the address of the most recently connected server.
    pub(crate) fn server(&self) -> RedisUrl {
        let link = self.link.lock();
        link.get()
            .map_or_else(|| self.url.clone(), |link| link.conn.server.clone())
    }

    pub(crate) fn risks(&self) -> Vec<Risk> {
        let link = self.link.lock();
        link.get()
            .and_then(|link| link.admitted.get())
            .cloned()
            .unwrap_or_default()
    }

    pub(crate) fn deadlines(&self) -> Deadlines {
        self.deadlines
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.admission
    }

    #[boxed]
    pub(crate) async fn call(&self, command: &Cmd) -> Result<Value, Fault> {
        // Unlike a read, a mutation has to wait for the admission check, or the wrong server might run it.
        let conn = self.admit().await?;
        conn.check_result(conn.call(command).await)
    }

    /// Sends a read's commands in one pipeline and returns the replies. On a new connection they go out along with the
    /// admission check, which saves a round trip, and the replies are only used if the check passes.
    #[boxed]
    pub(crate) async fn read(&self, pipe: &redis::Pipeline) -> Result<Vec<Value>, Fault> {
        let send = |conn: ServerConnection| async move {
            conn.send_pipeline(pipe, self.deadlines.call)
                .await
                .and_then(convert_reply)
        };
        let (conn, result) = self.with_admission(send).await?;
        conn.check_result(result)
    }

    /// Subscribes to a channel on this connection and on any that replaces it.
    #[boxed]
    pub(crate) async fn subscribe(&self, channel: String) -> Result<(), Fault> {
        // Record the channel first, because the connection may be replaced at any time.
        self.channels.add(&channel);
        let conn = self.admit().await?;
        conn.check_result(self.send_subscribe(&conn, &[channel]).await)
    }

    pub(crate) async fn unsubscribe(&self, channel: &str) -> Result<(), Fault> {
        self.channels.remove(channel);
        let conn = self.admit().await?;
        let mut connection = conn.connection.clone();
        let result = conn
            .with_timeout(self.deadlines.call, connection.unsubscribe(channel))
            .await;
        conn.check_result(result)
    }

    /// Connects, unless there's already an admitted connection.
    #[boxed]
    pub(crate) async fn admit(&self) -> Result<ServerConnection, Fault> {
        let (conn, ()) = self.with_admission(|_| async {}).await?;
        Ok(conn)
    }

    /// Returns the admitted connection and the result of `exchange`, which may run before the admission check finishes.
    async fn with_admission<T, F: Future<Output = T>>(
        &self,
        exchange: impl Fn(ServerConnection) -> F,
    ) -> Result<(ServerConnection, T), Fault> {
        let mut redirects = 0;
        loop {
            let link = self.open_link().await.map_err(|fault| self.to_unconnected(fault))?;
            let (admitted, result) = tokio::join!(self.check_admission(&link), exchange(link.conn.clone()));
            let Err(fault) = admitted else {
                return Ok((link.conn, result));
            };

            // The next call will reconnect, and may find a different primary.
            link.conn.mark_broken();
            let Some(node) = link.conn.redirect_target(&fault).filter(|_| redirects < MAX_REDIRECTS) else {
                return Err(self.to_unconnected(fault));
            };
            *self.node.lock() = Some(node);
            redirects += 1;
        }
    }

    /// Returns the open connection, or opens a new one if it's missing or broken.
    #[boxed]
    async fn open_link(&self) -> Result<Link, Fault> {
        let link = {
            let mut link = self.link.lock();
            if link.get().is_some_and(|link| link.conn.is_broken()) {
                *link = Arc::default();
            }
            Arc::clone(&link)
        };

        if let Some(link) = link.get() {
            return Ok(link.clone());
        }
        let this = self.clone();
        keep_polling(async move { link.get_or_try_init(|| this.connect()).await.cloned() }).await
    }

    async fn connect(&self) -> Result<Link, Fault> {
        // Follow a redirect for one connection only, because the cluster may move the keys again.
        let node = self.node.lock().take();
        let conn = open(&self.url, node.as_ref(), self.deadlines, self.channels.sink()).await?;
        Ok(Link {
            conn,
            admitted: Arc::default(),
        })
    }

    #[boxed]
    async fn check_admission(&self, link: &Link) -> Result<(), Fault> {
        if link.admitted.initialized() {
            return Ok(());
        }
        let (this, Link { conn, admitted }) = (self.clone(), link.clone());
        keep_polling(async move { admitted.get_or_try_init(|| this.inspect(&conn)).await.map(drop) }).await
    }

    /// Checks a new connection, and returns its server's risky settings.
    async fn inspect(&self, conn: &ServerConnection) -> Result<Vec<Risk>, Fault> {
        let meta_key = self.keys.meta();
        let (server_info, permissions) = tokio::join!(inspect_server(conn, &meta_key), self.check_permissions(conn));

        let server_info = server_info?;
        self.admission.check(&conn.server, &server_info)?;

        // Report this after checking the server, because the wrong server may refuse commands for unrelated
        // reasons.
        permissions?;

        // The server doesn't keep wake-ups for a disconnected client, so every waiter has to check again.
        let channels = self.channels.names();
        if !channels.is_empty() {
            self.send_subscribe(conn, &channels).await?;
            self.channels.wake_all();
        }

        tracing::debug!(server = %conn.server, "connected and admitted");
        Ok(server_info.risks)
    }

    /// Subscribes to `channels` and waits for confirmation. If the user isn't allowed to subscribe, there are no
    /// wake-ups, and waiters notice changes the next time they poll.
    #[boxed]
    async fn send_subscribe(&self, conn: &ServerConnection, channels: &[String]) -> Result<(), Fault> {
        let mut connection = conn.connection.clone();
        match conn
            .with_timeout(self.deadlines.call, connection.subscribe(channels))
            .await
        {
            Err(fault @ Fault::Unusable { policy, .. }) if policy == LOGIN_POLICY => {
                tracing::debug!(%fault, "could not subscribe to wake-ups");
                Ok(())
            }
            result => result,
        }
    }

    /// Converts a fault on a connection that has only carried queries.
    fn to_unconnected(&self, fault: Fault) -> Fault {
        match fault {
            // Nothing that changes data was sent, so the outcome is known.
            Fault::Lost(reason, source) => {
                Fault::Unconnected(format!("no connection to {}: {reason}", self.url), source)
            }
            other => other,
        }
    }

    /// Checks that the user may run every command that a transaction needs, because a script that fails halfway isn't
    /// rolled back.
    async fn check_permissions(&self, conn: &ServerConnection) -> Result<(), Fault> {
        let mut command = redis::cmd("EVAL");
        command
            .arg(script::PROBE)
            .arg(5)
            .arg(&self.keys.script_keys())
            .arg(self.keys.wake_prefix());
        let mut forbidden: Vec<String> = conn.query(&command).await?;

        if let Some(index) = forbidden.iter().position(|name| name == "publish") {
            forbidden.remove(index);
            tracing::warn!(url = %self.url, "this Redis user can't publish, so waiters will be slow to notice changes");
        }
        if forbidden.is_empty() {
            return Ok(());
        }

        let url = &self.url;
        let commands = forbidden.join(", ");
        Err(Fault::login(format!(
            "the Redis user at {url} is not allowed to run {commands} on agentcoord's keys; docs/guides/redis.md \
             lists the required permissions"
        )))
    }
}
