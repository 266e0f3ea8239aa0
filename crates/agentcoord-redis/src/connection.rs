//! One multiplexed connection. It is checked (admitted) before its first operation, and replaced when it breaks.
//!
//! The client's own reconnect is not used, because it would skip the admission. No command is sent twice.

use std::sync::Arc;

use agentcoord_core::engine::WakeSink;
use agentcoord_core::ids::Epoch;
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::{boxed, formats, script};
use parking_lot::Mutex;
use redis::{Cmd, Value};
use tokio::sync::OnceCell;

use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, LOGIN};
use crate::keys::{Keys, STATE};
use crate::namespace::{Role, ServerInfo, inspect};
use crate::risk::Risk;
use crate::wakes::Channels;
use crate::wire::{Live, REFERRALS, convert, in_time, open};

/// Properties that a server must have before any operation is sent to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Id of the server's run. A server that was restarted, perhaps with older data, has another one.
    pub run_id: String,
    /// Id of the namespace's founding.
    pub instance: String,
    /// The epoch.
    pub epoch: Epoch,
    /// The generation of keys that is valid.
    pub generation: String,
    /// The state directory that owns the namespace.
    pub owner: String,
}

impl Admission {
    /// Returns why a server does not have these properties; none when it has them.
    fn refuses(&self, url: &RedisUrl, server_info: &ServerInfo) -> Option<Fault> {
        let refuse = |reason: String| Some(Fault::Unconnected(format!("{url} {reason}"), None));
        if server_info.role != Role::Primary {
            return refuse("is a replica: use the address of the primary".to_owned());
        }
        let Some(meta) = &server_info.meta else {
            return refuse("does not have this namespace: its data was lost, or this is another server".to_owned());
        };
        if meta.schema > SCHEMA_AFTER_FIRST {
            return refuse(format!(
                "has data of a newer version (schema {}): upgrade agentcoord",
                meta.schema
            ));
        }
        if meta.instance != self.instance || meta.generation != self.generation || meta.owner != self.owner {
            return refuse("has another namespace of this name: check the URL and the namespace".to_owned());
        }
        if meta.epoch != self.epoch || meta.closed {
            let closed = if meta.closed { ", closed" } else { "" };
            return Some(Fault::Fenced(format!("{url} is in epoch {}{closed}", meta.epoch)));
        }
        // After a restart, the reasons above say more, such as that the data are lost.
        if server_info.run_id != self.run_id {
            return refuse("was restarted or replaced since this epoch began: a new epoch is needed".to_owned());
        }
        None
    }
}

/// An open connection. Once it is admitted, the risks of its server are known.
#[derive(Clone)]
struct Link {
    live: Live,
    admitted: Arc<OnceCell<Vec<Risk>>>,
}

/// The connection of one engine.
pub(crate) struct Connection {
    url: RedisUrl,
    keys: Keys,
    admission: Admission,
    deadlines: Deadlines,
    /// Concurrent callers open only one connection.
    link: Mutex<Arc<OnceCell<Link>>>,
    /// The node of a cluster to which another one has referred, for the next connection.
    node: Mutex<Option<RedisUrl>>,
    channels: Channels,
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
        let (link, node, channels) = (Mutex::default(), Mutex::default(), Channels::default());
        Self {
            url,
            keys,
            admission,
            deadlines,
            link,
            node,
            channels,
        }
    }

    pub(crate) fn waking(self, sink: WakeSink) -> Self {
        Self {
            channels: Channels::new(sink),
            ..self
        }
    }

    /// Returns the address of the server to which the last connection was opened.
    pub(crate) fn server(&self) -> RedisUrl {
        let link = self.link.lock();
        link.get()
            .map_or_else(|| self.url.clone(), |link| link.live.server.clone())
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
        // Unlike a read, a mutation must not reach a server before the admission: a wrong one would run it.
        let live = self.admit().await?;
        live.judge(live.call(command).await)
    }

    /// Sends the commands of a read at once and reads their answers. The first reads travel together with the
    /// admission, which saves a round trip; their answers count only after it.
    #[boxed]
    pub(crate) async fn read(&self, pipe: &redis::Pipeline) -> Result<Vec<Value>, Fault> {
        let send = |live: Live| async move { live.send_pipeline(pipe, self.deadlines.call).await.and_then(convert) };
        let (live, answer) = self.admitted(send).await?;
        live.judge(answer)
    }

    /// Subscribes to a channel over this connection, and over each one that replaces it.
    #[boxed]
    pub(crate) async fn subscribe(&self, channel: String) -> Result<(), Fault> {
        // First, because the connection may be replaced at any time.
        self.channels.add(&channel);
        let live = self.admit().await?;
        live.judge(self.listen(&live, &[channel]).await)
    }

    pub(crate) async fn unsubscribe(&self, channel: &str) -> Result<(), Fault> {
        self.channels.remove(channel);
        let mut live = self.admit().await?;
        let answer = in_time(self.deadlines.call, live.connection.unsubscribe(channel)).await;
        live.judge(answer)
    }

    /// Connects, unless there is an admitted connection.
    #[boxed]
    pub(crate) async fn admit(&self) -> Result<Live, Fault> {
        Ok(self.admitted(|_| async {}).await?.0)
    }

    /// Returns the admitted connection, and the result of an exchange that may run before the admission is over.
    async fn admitted<T, F: Future<Output = T>>(&self, exchange: impl Fn(Live) -> F) -> Result<(Live, T), Fault> {
        let mut referrals = 0;
        loop {
            let link = self.link().await.map_err(|fault| self.unconnected(fault))?;
            let (admitted, result) = tokio::join!(self.admission_of(&link), exchange(link.live.clone()));
            let Err(fault) = admitted else {
                return Ok((link.live, result));
            };
            // The next call connects anew, and may find another primary.
            link.live.give_up();
            let Some(node) = link.live.other_node(&fault).filter(|_| referrals < REFERRALS) else {
                return Err(self.unconnected(fault));
            };
            *self.node.lock() = Some(node);
            referrals += 1;
        }
    }

    /// Returns the open connection; opens a new one when there is none or it is broken.
    #[boxed]
    async fn link(&self) -> Result<Link, Fault> {
        let link = {
            let mut link = self.link.lock();
            if link.get().is_some_and(|link| link.live.is_broken()) {
                *link = Arc::default();
            }
            Arc::clone(&link)
        };
        let connect = || async {
            // For one connection only, because the cluster may move the keys again.
            let node = self.node.lock().take();
            let live = open(&self.url, node.as_ref(), self.deadlines, self.channels.sink()).await?;
            Ok(Link {
                live,
                admitted: Arc::default(),
            })
        };
        link.get_or_try_init(connect).await.cloned()
    }

    #[boxed]
    async fn admission_of(&self, link: &Link) -> Result<(), Fault> {
        let check = || async {
            let (live, meta) = (&link.live, self.keys.meta());
            let (server_info, permitted, state) =
                tokio::join!(inspect(live, &meta), self.probe(live), self.state(live));
            let server_info = server_info?;
            if let Some(refusal) = self.admission.refuses(&live.server, &server_info) {
                return Err(refusal);
            }
            // After the checks of the server, because a wrong server refuses commands for reasons of its own.
            permitted?;
            if state?.is_some_and(|state| formats::is_earlier(&state)) {
                let reason = format!("{} has this workspace in the format of an earlier version", live.server);
                return Err(Fault::Fenced(reason));
            }
            // The server keeps no wake-ups for a client that is away, so all waiters look again.
            let channels = self.channels.known();
            if !channels.is_empty() {
                self.listen(live, &channels).await?;
                self.channels.wake();
            }
            tracing::debug!(server = %live.server, "connected and admitted");
            Ok(server_info.risks)
        };
        link.admitted.get_or_try_init(check).await.map(drop)
    }

    /// Waits until subscriptions are active. Without the permission there are no wake-ups, and waiting callers notice
    /// changes at their next check.
    #[boxed]
    async fn listen(&self, live: &Live, channels: &[String]) -> Result<(), Fault> {
        let mut connection = live.connection.clone();
        match in_time(self.deadlines.call, connection.subscribe(channels)).await {
            Err(fault @ Fault::Unusable { policy: LOGIN, .. }) => {
                tracing::debug!(%fault, "there will be no wake-ups");
                Ok(())
            }
            answer => answer,
        }
    }

    /// Returns the fault of a connection over which only queries were sent.
    fn unconnected(&self, fault: Fault) -> Fault {
        match fault {
            // Nothing was sent that changes data, so the outcome is known.
            Fault::Lost(reason, source) => {
                Fault::Unconnected(format!("no connection to {}: {reason}", self.url), source)
            }
            other => other,
        }
    }

    async fn state(&self, live: &Live) -> Result<Option<Vec<u8>>, Fault> {
        live.look(redis::cmd("HGET").arg(self.keys.hot()).arg(STATE)).await
    }

    /// Checks that the user may run every command of a step, because a script that is stopped half-way keeps its
    /// writes.
    async fn probe(&self, live: &Live) -> Result<(), Fault> {
        let mut command = redis::cmd("EVAL");
        command
            .arg(script::PROBE)
            .arg(5)
            .arg(&self.keys.of_script())
            .arg(self.keys.wake_prefix());
        let mut forbidden: Vec<String> = live.look(&command).await?;
        if let Some(at) = forbidden.iter().position(|c| c == "publish") {
            forbidden.remove(at);
            tracing::warn!(url = %self.url, "this Redis user must not publish, so waiting clients notice changes late");
        }
        if forbidden.is_empty() {
            return Ok(());
        }
        let (url, commands) = (&self.url, forbidden.join(", "));
        Err(Fault::login(format!(
            "the Redis user at {url} must not run {commands} on the keys of agentcoord; docs/guides/redis.md lists the permissions"
        )))
    }
}
