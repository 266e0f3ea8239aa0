//! The Redis backend. A transaction is one script call, and a read is one round trip.

mod blobs;
mod pages;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use agentcoord_core::engine::{Channel, Engine, EngineKind, WakeSink, Wakes};
use agentcoord_core::ids::{Csn, Epoch, Id};
use agentcoord_core::op::{Actor, Call, decode, encode_compact};
use agentcoord_core::record::{Event, State};
use agentcoord_core::replica::{Logged, WithLog};
use agentcoord_core::script::{STATE, Script, library};
use agentcoord_core::table::{Entry, Range, Table};
use agentcoord_core::time::{Clock, Reading};
use agentcoord_core::{Error, Result, boxed};
use async_trait::async_trait;
use redis::{Cmd, FromRedisValue, Pipeline, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::connection::{Admission, Connection};
use crate::error::Fault;
use crate::keys::{FENCE_FIELDS, Keys};
use crate::log_reader;
use crate::memory::Memory;
use crate::risk::Risk;
use crate::wire::convert_reply;

/// The Redis backend for one namespace in one epoch. It connects on first use.
pub struct RedisEngine {
    pub(crate) connection: Connection,
    pub(crate) keys: Keys,
    clock: Arc<dyn Clock>,
    /// Identifies the connection to the scripts, which rely on a connection's replies arriving in order.
    link: String,
    /// Held while large blobs are on their way.
    large_transfer: Arc<tokio::sync::Mutex<()>>,
    /// The latest time up to which it has deleted finished tasks' streams.
    streams_trimmed_at: Arc<AtomicU64>,
}

/// Returns whether a transfer of this size has to wait for any other large one.
fn is_large(bytes: usize) -> bool {
    bytes > agentcoord_core::limits::BLOB_BYTES
}

impl std::fmt::Debug for RedisEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisEngine")
            .field("connection", &self.connection)
            .finish_non_exhaustive()
    }
}

impl RedisEngine {
    /// Creates a backend for the server and namespace that `admission` describes. `clock` provides the boot clock,
    /// while wall-clock time comes from the server.
    ///
    /// # Errors
    /// `Invalid` if the namespace name is invalid. This doesn't connect yet.
    pub fn new(
        url: RedisUrl,
        namespace: &str,
        admission: Admission,
        deadlines: Deadlines,
        clock: Arc<dyn Clock>,
    ) -> Result<Self> {
        let keys = Keys::new(namespace, &admission.generation)?;
        let connection = Connection::new(url, keys.clone(), admission, deadlines);

        // Scripts remember which events they've sent over a link, so each instance needs its own ID.
        Ok(Self {
            connection,
            keys,
            clock,
            link: Id::random().as_str()[..12].to_owned(),
            large_transfer: Arc::default(),
            streams_trimmed_at: Arc::default(),
        })
    }

    /// Sets where wake-ups are delivered. They arrive on the same connection that carries commands.
    #[must_use]
    pub fn with_wake_sink(self, sink: WakeSink) -> Self {
        Self {
            connection: self.connection.with_wake_sink(sink),
            ..self
        }
    }

    /// Connects and checks that the server is the one that `admission` describes.
    ///
    /// # Errors
    /// `Unavailable` if the server is unreachable or isn't the expected one, and `Fenced` if the namespace is in a
    /// different epoch.
    pub async fn admit(&self) -> Result<()> {
        self.connection.admit().await.map(drop).map_err(self.read_error())
    }

    /// Returns the admitted server's settings that can make it lose acknowledged changes.
    #[must_use]
    pub fn risks(&self) -> Vec<Risk> {
        self.connection.risks()
    }

    /// Reads the server's memory use.
    ///
    /// # Errors
    /// `Unavailable` if the request fails.
    pub async fn memory(&self) -> Result<Memory> {
        let mut pipe = redis::pipe();
        pipe.cmd("INFO").arg("memory").ignore_errors();
        let mut replies = self.connection.read(&pipe).await.map_err(self.read_error())?;

        // Some servers hide the section.
        let info: Option<String> = replies.pop().and_then(|reply| convert_reply(reply).ok());
        let budget = self.connection.server().memory_budget();
        Ok(Memory::from_info(&info.unwrap_or_default(), budget))
    }

    /// Returns whether the server refuses new content for lack of memory. This works even if it hides its memory use.
    pub async fn is_full(&self) -> bool {
        let outcome = self.check_writable().await;
        outcome.is_err_and(|error| crate::error::is_out_of_memory(&error))
    }

    /// Checks that the server accepts writes, without making one.
    ///
    /// # Errors
    /// The error that a write would get.
    pub async fn check_writable(&self) -> Result<()> {
        // A script that has a header without any flags counts as a write.
        let mut pipe = redis::pipe();
        pipe.cmd("EVAL").arg("#!lua\nreturn 1").arg(0);
        self.connection.read(&pipe).await.map(drop).map_err(self.read_error())
    }

    /// Builds a transaction's command, which starts with `FCALL` and a function, or `EVAL` and a script. `known` is the
    /// last event that the caller's machine has. If `link` isn't empty, the reply includes the events after it.
    fn build_command(&self, start: [&str; 2], call: &Call, known: Option<Csn>, link: &str) -> Cmd {
        let reading = self.clock.read();
        let (actor, actor_name) = match &call.actor {
            Actor::Session(id) => ("session", id.as_str()),
            Actor::Human(name) => ("human", name.as_str()),
            Actor::System => ("system", ""),
        };

        // Redis hands each argument to Lua separately, which costs more than unpacking them there.
        let keys = self.keys.script_keys();
        let admission = self.connection.admission();
        let caller = (
            &keys,
            self.keys.wake_prefix(),
            call.epoch,
            &admission.instance,
            link,
            &reading.boot_id,
            &call.client,
            actor,
            actor_name,
        );
        let request = (
            call.request,
            &call.digest,
            call.verb,
            call.again,
            reading.boot,
            reading.own_wall,
            call.fence,
            known,
        );
        let [caller, request] = [encode_compact(&caller), encode_compact(&request)]
            .map(|packed| packed.expect("strings and numbers can be encoded"));

        let mut command = Cmd::new();
        // One key is enough to route the command.
        command.arg(&start).arg(1).arg(&keys[0]);
        command.arg(caller).arg(request).arg(&call.body);
        for blob in &call.blobs {
            command.arg(&blob.name).arg(&blob.bytes);
        }
        command
    }

    async fn run_script(&self, script: &Script, call: &Call, known: Option<Csn>, link: &str) -> Result<Value, Fault> {
        let command = self.build_command(["FCALL", &script.function()], call, known, link);

        match self.connection.call(&command).await {
            // The server doesn't have the library yet, so nothing has run.
            Err(Fault::Server(reason)) if reason.contains("Function not found") => {
                // Replacing is safe: the library's name includes a digest of its source, so other versions aren't
                // affected.
                let mut load = redis::cmd("FUNCTION");
                load.arg("LOAD").arg("REPLACE").arg(&library().source);

                let command = match self.connection.call(&load).await {
                    Ok(_) => command,
                    Err(fault) if fault.is_out_of_memory() && script.allow_oom => {
                        self.build_command(["EVAL", &script.standalone()], call, known, link)
                    }
                    Err(fault) => return Err(fault),
                };
                self.connection.call(&command).await
            }
            answer => answer,
        }
    }

    /// Runs a transaction, as [`Engine::step`] does, and also returns the events after `known` that the reply may
    /// depend on.
    ///
    /// # Errors
    /// Same as [`Engine::step`].
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome unknown, and the events in the lost reply won't be returned again.
    pub async fn step_with_log(&self, call: &Call, known: Csn) -> Result<StepOutcome> {
        self.run_transaction(call, Some(known), &self.link).await
    }

    /// Runs a transaction, as [`Engine::step`] does, unless the server is missing an event that the caller's machine
    /// has.
    ///
    /// # Errors
    /// Same as [`Engine::step`].
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome unknown.
    pub async fn step_unless_lost(&self, call: &Call, known: Option<Csn>) -> Result<StepOutcome> {
        self.run_transaction(call, known, "").await
    }

    #[boxed]
    async fn run_transaction(&self, call: &Call, known: Option<Csn>, link: &str) -> Result<StepOutcome> {
        let script = Script::for_verb(call.verb)
            .ok_or_else(|| Error::unavailable(format!("this version does not support the operation {}", call.verb)))?;

        let result = if call.blobs.iter().any(|blob| is_large(blob.bytes.len())) {
            let (call, link) = (call.clone(), link.to_owned());
            let send = |engine: Self| async move { engine.run_script(script, &call, known, &link).await };
            self.transfer_in_turn(send).await
        } else {
            self.run_script(script, call, known, link).await
        };
        let (answer, log) = result
            .and_then(log_reader::decode_script_reply)
            .map_err(|fault| fault.into_transaction_error(call.epoch, call.request))?;
        if let Some((after, events)) = log {
            return Ok(StepOutcome::Done(WithLog { answer, after, events }));
        }

        // Compare prefixes, to avoid decoding every reply just to rule out these two cases.
        if answer.starts_with(FENCED_PREFIX) {
            let FencedReply { fenced } = decode(&answer, call.verb)?;
            if fenced.lost {
                return Ok(StepOutcome::Lost);
            }
            let fault = fence_fault(&fenced, &self.connection.admission().instance);
            return Err(fault.into_transaction_error(call.epoch, call.request));
        }
        if answer.starts_with(BEHIND_PREFIX) {
            return Ok(StepOutcome::Behind);
        }

        Ok(StepOutcome::Done(WithLog {
            answer,
            after: known.unwrap_or_default(),
            events: Vec::new(),
        }))
    }

    pub(crate) fn read_error(&self) -> impl Fn(Fault) -> Error {
        let epoch = self.epoch();
        move |fault| fault.into_read_error(epoch)
    }

    /// Runs a read, and also returns the events after `known` that the result may depend on.
    ///
    /// Afterwards, checks that the namespace is still the one that was admitted. Otherwise, a server that lost its data
    /// while the connection stayed open would simply report that nothing exists.
    #[boxed]
    async fn read<T: FromRedisValue>(&self, mut pipe: Pipeline, known: Option<Csn>) -> Result<WithLog<T>, Fault> {
        // Other clients can write between the commands of a pipeline, so these go last. That way the meta record
        // reveals any flush that affected the read, and the log has every event that the read may reflect.
        pipe.cmd("HMGET").arg(self.keys.meta()).arg(&FENCE_FIELDS);
        let WithLog {
            mut answer,
            after,
            events,
        } = self.read_unchecked(pipe, known).await?;
        self.check_fence(convert_reply(answer.pop().unwrap_or(Value::Nil))?)?;

        let answer = convert_reply(Value::Array(answer))?;
        Ok(WithLog { answer, after, events })
    }

    /// Like [`Self::read`], for a caller that checks the fence itself.
    #[boxed]
    async fn read_unchecked(&self, mut pipe: Pipeline, known: Option<Csn>) -> Result<WithLog<Vec<Value>>, Fault> {
        if let Some(after) = known {
            log_reader::add_read(&mut pipe, &self.keys, after, log_reader::PAGE_SIZE);
        }
        let mut answer = self.connection.read(&pipe).await?;

        let events = match known {
            Some(_) => log_reader::decode_events(answer.pop().unwrap_or(Value::Nil))?,
            None => Vec::new(),
        };
        Ok(WithLog {
            answer,
            after: known.unwrap_or_default(),
            events,
        })
    }

    /// Fails if the data came from a different epoch or instance.
    fn check_fence(
        &self,
        (epoch, instance, closed): (Option<u64>, Option<String>, Option<String>),
    ) -> Result<(), Fault> {
        let admission = self.connection.admission();
        let found = Found {
            epoch: epoch.unwrap_or(0),
            instance: instance.unwrap_or_default(),
            closed: closed.as_deref() == Some("1"),
            lost: false,
        };

        let is_admitted = found.epoch == admission.epoch.0 && found.instance == admission.instance && !found.closed;
        if is_admitted {
            Ok(())
        } else {
            Err(fence_fault(&found, &admission.instance))
        }
    }

    /// Reads string keys. Any that exist only take one command between them, unless there are just a few.
    #[boxed]
    async fn read_strings(&self, names: &[String], known: Option<Csn>) -> Result<WithLog<Vec<Option<Vec<u8>>>>> {
        /// For this many keys, a command each is cheaper than the risk of a second round trip.
        const FEW: usize = 8;

        if names.len() <= FEW {
            return self.get_each(names, known).await;
        }
        let mut pipe = redis::pipe();
        pipe.cmd("MGET").arg(names);
        let values: WithLog<Vec<Option<Vec<u8>>>> = self.read_one(pipe, known).await?;

        // MGET treats a key of the wrong type as missing.
        let missing = names.iter().zip(&values.answer).filter(|(_, value)| value.is_none());
        let missing = Vec::from_iter(missing.map(|(name, _)| name.clone()));
        self.get_each(&missing, None).await?;
        Ok(values)
    }

    async fn get_each(&self, names: &[String], known: Option<Csn>) -> Result<WithLog<Vec<Option<Vec<u8>>>>> {
        if names.is_empty() {
            return Ok(WithLog {
                after: known.unwrap_or_default(),
                ..WithLog::default()
            });
        }

        let mut pipe = Pipeline::with_capacity(names.len() + 1);
        for name in names {
            pipe.get(name);
        }

        self.read(pipe, known).await.map_err(|fault| match fault {
            Fault::Corrupt { detail, .. } => Error::corrupt(names.join(", "), detail),
            other => other.into_read_error(self.epoch()),
        })
    }

    /// Like [`Engine::fetch`], but also returns the events after `known`.
    ///
    /// # Errors
    /// Same as [`Engine::fetch`].
    pub async fn fetch_with_log(
        &self,
        table: Table,
        keys: &[String],
        known: Option<Csn>,
    ) -> Result<WithLog<Vec<Option<Vec<u8>>>>> {
        if !table.is_hot() {
            let names: Vec<String> = keys.iter().map(|key| self.keys.record(table, key)).collect();
            return self.read_strings(&names, known).await;
        }

        if keys.is_empty() {
            return Ok(WithLog {
                after: known.unwrap_or_default(),
                ..WithLog::default()
            });
        }

        let fields: Vec<String> = keys.iter().map(|key| Keys::field(table, key)).collect();
        let mut pipe = redis::pipe();
        pipe.cmd("HMGET").arg(self.keys.hot()).arg(fields);
        self.read_one(pipe, known).await
    }

    /// Like [`Engine::scan`], but also returns the events after `known`.
    ///
    /// # Errors
    /// Same as [`Engine::scan`].
    pub async fn scan_with_log(&self, range: &Range, limit: usize, known: Option<Csn>) -> Result<WithLog<Vec<Entry>>> {
        self.scan_after_with_log(range, 0, limit, known).await
    }

    /// Like [`Self::scan_with_log`], but leaves out the first `skip` entries.
    ///
    /// # Errors
    /// Same as [`Engine::scan`].
    pub async fn scan_after_with_log(
        &self,
        range: &Range,
        skip: usize,
        limit: usize,
        known: Option<Csn>,
    ) -> Result<WithLog<Vec<Entry>>> {
        // In Redis, `[` marks an inclusive bound and `(` an exclusive one.
        let bound = |marker: u8, bytes: &[u8]| [&[marker], bytes].concat();
        let mut pipe = redis::pipe();
        pipe.cmd("ZRANGEBYLEX")
            .arg(self.keys.index())
            .arg(bound(b'[', &range.from))
            .arg(bound(b'(', &range.to));
        pipe.arg("LIMIT").arg(skip).arg(limit);

        let WithLog { answer, after, events } = self.read_one::<Vec<Vec<u8>>>(pipe, known).await?;
        Ok(WithLog {
            answer: answer.into_iter().map(Entry).collect(),
            after,
            events,
        })
    }

    /// Like [`Engine::state`], but also returns the events after `known`.
    ///
    /// # Errors
    /// Same as [`Engine::state`].
    pub async fn state_with_log(&self, known: Option<Csn>) -> Result<WithLog<(State, Reading)>> {
        type MetaFields = (Option<u64>, Option<String>, Option<String>, Option<u64>);
        type Reply = (MetaFields, Option<Vec<u8>>, (u64, u64));

        // Every machine polls this, and some providers charge by the command.
        let mut pipe = redis::pipe();
        pipe.cmd("EVAL")
            .arg(STATE)
            .arg(2)
            .arg(self.keys.meta())
            .arg(self.keys.hot());
        let WithLog {
            mut answer,
            after,
            events,
        } = self.read_unchecked(pipe, known).await.map_err(self.read_error())?;

        let ((epoch, instance, closed, frozen_wall), state, (seconds, micros)): Reply =
            convert_reply(answer.pop().unwrap_or(Value::Nil)).map_err(self.read_error())?;
        self.check_fence((epoch, instance, closed)).map_err(self.read_error())?;

        let state = match state {
            Some(bytes) => State::decode(&bytes, "the shared state")?,
            None => State::default(),
        };
        let reading = Reading {
            wall: frozen_wall.unwrap_or(seconds * 1_000 + micros / 1_000),
            ..self.clock.read()
        };

        Ok(WithLog {
            answer: (state, reading),
            after,
            events,
        })
    }

    /// Returns up to `limit` events following `after`, with the state that a replica needs.
    ///
    /// # Errors
    /// `Unavailable` if the request to Redis fails.
    pub async fn read_log(&self, after: Csn, limit: usize) -> Result<Vec<Logged>> {
        self.search_log(after, limit, &[]).await
    }

    async fn search_log(&self, after: Csn, limit: usize, words: &[String]) -> Result<Vec<Logged>> {
        let mut pipe = redis::pipe();
        match words {
            [] => log_reader::add_read(&mut pipe, &self.keys, after, limit),
            _ => log_reader::add_search(&mut pipe, &self.keys, after, limit, words),
        }
        let WithLog { answer: (page,), .. } = self.read::<(Value,)>(pipe, None).await.map_err(self.read_error())?;
        log_reader::decode_events(page).map_err(self.read_error())
    }

    /// Runs a single-command read.
    async fn read_one<T: FromRedisValue>(&self, pipe: Pipeline, known: Option<Csn>) -> Result<WithLog<T>> {
        let reply = self.read::<(T,)>(pipe, known).await.map_err(self.read_error())?;
        Ok(WithLog {
            answer: reply.answer.0,
            after: reply.after,
            events: reply.events,
        })
    }
}

/// The result of a transaction, from [`RedisEngine::step_with_log`] or [`RedisEngine::step_unless_lost`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The transaction ran and produced a reply.
    Done(WithLog<Vec<u8>>),
    /// Nothing ran, because the caller's machine is missing more events than fit in a reply. Read the log first.
    Behind,
    /// Nothing ran, because the server has lost data: it's missing events that the caller's machine has.
    Lost,
}

/// How a script's reply starts if the call has the wrong epoch: a map with this single field.
const FENCED_PREFIX: &[u8] = b"\x81\xa6fenced";
/// How a script's reply starts if the caller's machine is missing too many events.
const BEHIND_PREFIX: &[u8] = b"\x81\xa6behind";

#[derive(serde::Deserialize)]
struct FencedReply {
    fenced: Found,
}

/// The meta record as the script found it.
#[derive(serde::Deserialize)]
struct Found {
    epoch: u64,
    instance: String,
    closed: bool,
    #[serde(default)]
    lost: bool,
}

fn fence_fault(found: &Found, instance: &str) -> Fault {
    if found.instance.is_empty() {
        return Fault::Unconnected("Redis no longer has this namespace: its data was lost".to_owned(), None);
    }
    if found.instance != instance {
        let reason = "Redis has a different namespace with the same name: check the URL and the namespace";
        return Fault::Unconnected(reason.to_owned(), None);
    }

    let closed = if found.closed { ", closed" } else { "" };
    Fault::Fenced(format!("Redis is in epoch {}{closed}", found.epoch))
}

#[async_trait]
impl Engine for RedisEngine {
    fn kind(&self) -> EngineKind {
        EngineKind::Redis
    }

    fn epoch(&self) -> Epoch {
        self.connection.admission().epoch
    }

    async fn step(&self, call: Call) -> Result<Vec<u8>> {
        match self.step_unless_lost(&call, None).await? {
            StepOutcome::Done(reply) => Ok(reply.answer),
            StepOutcome::Behind | StepOutcome::Lost => Err(Error::unavailable("unexpected reply from Redis")),
        }
    }

    async fn fetch(&self, table: Table, keys: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        Ok(self.fetch_with_log(table, keys, None).await?.answer)
    }

    async fn blobs(&self, names: &[String]) -> Result<Vec<Option<Vec<u8>>>> {
        Ok(self.blobs_with_log(names, None).await?.answer)
    }

    async fn scan(&self, range: &Range, limit: usize) -> Result<Vec<Entry>> {
        Ok(self.scan_with_log(range, limit, None).await?.answer)
    }

    async fn count_after(&self, range: &Range, skip: usize, limit: usize) -> Result<usize> {
        // ZLEXCOUNT would be more direct, but a server's ACL may not allow it.
        Ok(self.scan_after_with_log(range, skip, limit, None).await?.answer.len())
    }

    async fn state(&self) -> Result<(State, Reading)> {
        Ok(self.state_with_log(None).await?.answer)
    }

    async fn events(&self, after: Csn, limit: usize) -> Result<Vec<Event>> {
        self.search_events(after, limit, &[]).await
    }

    async fn search_events(&self, after: Csn, limit: usize, words: &[String]) -> Result<Vec<Event>> {
        let logged = self.search_log(after, limit, words).await?;
        logged.iter().map(Logged::event).collect()
    }
}

#[async_trait]
impl Wakes for RedisEngine {
    async fn subscribe(&self, channel: &Channel) -> Result<()> {
        self.connection
            .subscribe(self.keys.channel(channel))
            .await
            .map_err(self.read_error())
    }

    async fn unsubscribe(&self, channel: &Channel) -> Result<()> {
        self.connection
            .unsubscribe(&self.keys.channel(channel))
            .await
            .map_err(self.read_error())
    }
}
