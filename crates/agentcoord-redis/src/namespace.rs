//! A namespace's meta record: reading it, creating the namespace and raising its epoch.
//!
//! Each function opens and closes its own connection. The caller decides which epoch and instance are valid.

use std::collections::HashMap;
use std::time::Duration;

use agentcoord_core::error::Disposition;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{Found, FoundMeta};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{Error, Result, boxed, script};
use redis::{FromRedisValue, RedisResult, Value};

use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, SERVER};
use crate::keys::{self, BEGUN, Keys};
use crate::risk::Risk;
use crate::wire::{Live, in_time, with_server};

/// The TTL of the key that [`probe_server`] writes.
const PROBE_TTL: Duration = Duration::from_secs(60);

/// A server's replication role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// The server accepts writes.
    Primary,
    /// The server replicates another one.
    Replica,
}

/// What's known about the server at an address, and about the namespace on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerInfo {
    /// The server's run ID, which changes every time it starts.
    pub run_id: String,
    /// Primary or replica.
    pub role: Role,
    /// The version that the server reports.
    pub version: String,
    /// Settings that can make the server lose acknowledged changes.
    pub risks: Vec<Risk>,
    /// The namespace's meta record, or `None` if the namespace doesn't exist on this server.
    pub meta: Option<Meta>,
}

impl ServerInfo {
    /// Returns the facts that determine the active backend.
    #[must_use]
    pub fn found(&self) -> Found {
        let meta = self.meta.as_ref().map(|meta| FoundMeta {
            epoch: meta.epoch,
            instance: meta.instance.clone(),
            owner: meta.owner.parse().ok(),
            closed: meta.closed,
            run: meta.run.clone(),
            generation: meta.generation.parse().unwrap_or(1),
        });
        Found {
            run_id: self.run_id.clone(),
            meta,
        }
    }
}

/// The meta record of a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The epoch.
    pub epoch: Epoch,
    /// The random ID that the namespace was given when it was created.
    pub instance: String,
    /// The active generation of keys.
    pub generation: String,
    /// The state directory that owns the namespace.
    pub owner: String,
    /// The version of the stored schema.
    pub schema: u32,
    /// Whether the namespace is closed, so that no step can run in it.
    pub closed: bool,
    /// The server's run ID when the epoch began. If it has changed since, the latest changes may have been lost.
    pub run: String,
}

impl Meta {
    /// Builds the meta record that this version writes for a new namespace.
    pub fn new(
        epoch: Epoch,
        instance: impl Into<String>,
        generation: impl Into<String>,
        owner: impl Into<String>,
    ) -> Self {
        let (instance, generation, owner) = (instance.into(), generation.into(), owner.into());
        Self {
            epoch,
            instance,
            generation,
            owner,
            schema: SCHEMA,
            closed: false,
            run: String::new(),
        }
    }

    /// Parses fields given in [`keys::META_FIELDS`] order. Returns `None` if they're all empty.
    pub(crate) fn from_fields(key: &str, fields: &[Option<String>]) -> Result<Option<Self>, Fault> {
        let field = |at: usize| fields.get(at).cloned().flatten().unwrap_or_default();
        // The server returns empty fields if the key doesn't exist.
        if fields.iter().all(|f| f.as_deref().unwrap_or_default().is_empty()) {
            return Ok(None);
        }
        let bad = |what: &str| Fault::Corrupt {
            key: key.to_owned(),
            detail: format!("field {what} is unreadable"),
        };
        Ok(Some(Self {
            epoch: Epoch(field(0).parse().map_err(|_| bad("epoch"))?),
            instance: field(1),
            generation: field(2),
            owner: field(3),
            schema: field(4).parse().map_err(|_| bad("schema"))?,
            closed: field(5) == "1",
            run: field(6),
        }))
    }
}

/// The result of [`probe_server`].
#[derive(Debug)]
pub enum ProbeResult {
    /// Redis or Valkey is responding and accepts writes.
    There(ServerInfo),
    /// Nothing is listening at the address.
    Gone(Error),
    /// The server timed out or isn't accepting writes, for example because it's loading its data or out of memory.
    /// There's no telling how long that will last.
    Away(Error),
    /// The server is a replica. If the workspace has used it before, a Redis failover is under way and this is
    /// temporary. On first contact, it means that the address is wrong.
    Replica(Error),
    /// The address, server or credentials are wrong. Retrying won't help.
    Unusable(Error),
}

impl ProbeResult {
    /// Returns the server's details if it accepts writes.
    ///
    /// # Errors
    /// The error that the probe ran into, which is `Refused` if retrying won't help.
    pub fn server(self) -> Result<ServerInfo> {
        match self {
            Self::There(server) => Ok(server),
            Self::Gone(error) | Self::Away(error) | Self::Replica(error) | Self::Unusable(error) => Err(error),
        }
    }
}

/// Checks a server and a namespace, distinguishing a server that's down from one that's unusable. Writes one small key,
/// because a server may respond and still refuse writes.
///
/// # Errors
/// `Invalid` if the namespace name is invalid, and `Corrupt` if the meta record is unreadable.
pub async fn probe_server(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<ProbeResult> {
    let (meta, probe) = (keys::meta(namespace)?, keys::probe(namespace)?);
    let (meta, probe) = (&meta, &probe);
    let exchange = |live: Live| async move {
        let server_info = inspect(&live, meta).await?;
        if server_info.role == Role::Primary {
            try_write(&live, probe, &server_info.version).await?;
        }
        Ok(server_info)
    };
    let found = with_server(url, deadlines, exchange).await;
    Ok(match found {
        Ok(server_info) if server_info.role == Role::Replica => replica(url),
        // Some managed services hide the server's role, so only the test write reveals it.
        Err(Fault::Refused { code, .. }) if code == "READONLY" => replica(url),
        Ok(server_info) => ProbeResult::There(server_info),
        Err(fault) => {
            // During a Sentinel failover the old primary refuses connections, but that doesn't mean Redis is gone.
            let is_gone = url.sentinels().is_none() && fault.is_connection_refused();
            match fault.without_epoch() {
                error @ Error::Corrupt { .. } => return Err(error),
                error if is_gone => ProbeResult::Gone(error),
                error if error.disposition() == Disposition::Permanent => ProbeResult::Unusable(error),
                error => ProbeResult::Away(error),
            }
        }
    })
}

fn replica(url: &RedisUrl) -> ProbeResult {
    let error = Error::unavailable(format!("{url} is a replica: use the primary's address"));
    // Sentinels announce the new primary before its promotion is complete.
    if url.sentinels().is_some() {
        ProbeResult::Away(error)
    } else {
        ProbeResult::Replica(error)
    }
}

/// Reads the state of a server and a namespace, without changing anything.
///
/// # Errors
/// `Unavailable` if the server is unreachable, and `Refused` if it isn't Redis 7.0 or newer, or Valkey.
pub async fn server_info(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<ServerInfo> {
    let meta = &keys::meta(namespace)?;
    let exchange = |live| async move { inspect(&live, meta).await };
    with_server(url, deadlines, exchange)
        .await
        .map_err(Fault::without_epoch)
}

/// Implements [`server_info`] on an open connection.
#[boxed]
pub(crate) async fn inspect(live: &Live, meta: &str) -> Result<ServerInfo, Fault> {
    let (url, mut connection) = (&live.server, live.connection.clone());
    let mut pipe = redis::pipe();
    pipe.cmd("HELLO").cmd("HMGET").arg(meta).arg(&keys::META_FIELDS);
    // Some servers accept only one section per call, and some hide sections.
    for section in ["server", "memory", "persistence", "replication"] {
        pipe.cmd("INFO").arg(section);
    }
    pipe.ignore_errors();
    type Info = RedisResult<String>;
    type Answers = (
        HashMap<String, Value>,
        RedisResult<Vec<Option<String>>>,
        Info,
        Info,
        Info,
        Info,
    );
    let (hello, fields, server, memory, persistence, replication): Answers =
        in_time(live.deadlines.connect, pipe.query_async(&mut connection)).await?;
    let fact = |name: &str| {
        let value = hello
            .get(name)
            .and_then(|value| String::from_redis_value_ref(value).ok());
        value.unwrap_or_default()
    };
    let (name, version) = (fact("server"), fact("version"));
    let major: u32 = version.split('.').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    let name = match name.as_str() {
        "redis" => "Redis",
        "valkey" => "Valkey",
        other => other,
    };
    let version = format!("{name} {version}");
    // Steps run as Redis functions, which were added in 7.0.
    if major < 7 {
        return Err(Fault::wrong_server(format!("{url} is {version}")));
    }
    if fact("mode") == "sentinel" {
        let form = "redis+sentinel://HOST:PORT/NAME-OF-THE-PRIMARY";
        return Err(Fault::wrong_address(format!("{url} is a sentinel: use {form}")));
    }
    let fields = fields.map_err(|error| match Fault::calling(error) {
        Fault::Corrupt { detail, .. } => Fault::Corrupt {
            key: meta.to_owned(),
            detail,
        },
        other => other,
    })?;
    // Some managed services hide the role. In that case, the test write in [`probe_server`] determines it.
    let role = if ["replica", "slave"].contains(&fact("role").as_str()) {
        Role::Replica
    } else {
        Role::Primary
    };
    let server = server.unwrap_or_default();
    let run_id = match server.lines().find_map(|line| line.strip_prefix("run_id:")) {
        None if role == Role::Primary => marked_run(live, meta).await?,
        run_id => run_id.unwrap_or_default().trim().to_owned(),
    };
    let settings: String = [memory, persistence, replication]
        .into_iter()
        .flatten()
        .chain([server])
        .collect();
    Ok(ServerInfo {
        run_id,
        role,
        version,
        risks: Risk::of(&settings),
        meta: Meta::from_fields(meta, &fields)?,
    })
}

/// Returns a substitute run ID for a server that hides its own: the hash of a script in its script cache. This works
/// because a restart empties the cache, and replicas don't share it.
async fn marked_run(live: &Live, meta: &str) -> Result<String, Fault> {
    let key = keys::run(meta);
    let known: Option<String> = live.look(redis::cmd("GET").arg(&key)).await?;
    let known = known.unwrap_or_default();
    let exists: Vec<bool> = live.look(redis::cmd("SCRIPT").arg("EXISTS").arg(&known)).await?;
    if exists == [true] {
        return Ok(known);
    }
    let script = format!("return '{}'", Id::random());
    let mark: String = live.look(redis::cmd("SCRIPT").arg("LOAD").arg(script)).await?;
    // Machines that race to do this end up with the same ID.
    let mut agree = redis::cmd("EVAL");
    agree.arg(script::MARK).arg(1).arg(key).arg(known).arg(mark);
    live.look(&agree).await
}

/// Writes a small key, then calls a nonexistent function to check that the server supports `FCALL` at all.
#[boxed]
async fn try_write(live: &Live, probe: &str, version: &str) -> Result<(), Fault> {
    let mut pipe = redis::pipe();
    // The key expires, so nothing has to delete it.
    pipe.cmd("SET")
        .arg(probe)
        .arg(1)
        .arg("PX")
        .arg(PROBE_TTL.as_millis() as u64);
    pipe.cmd("FCALL").arg("none").arg(1).arg(probe).ignore_errors();
    let mut connection = live.connection.clone();
    let answers = in_time(live.deadlines.connect, pipe.query_async(&mut connection)).await?;
    let (written, called): (RedisResult<()>, RedisResult<()>) = answers;
    written.map_err(Fault::calling)?;
    match called.map_err(Fault::calling) {
        Err(Fault::Unusable { policy: SERVER, .. }) => Err(Fault::wrong_server(format!(
            "{} is {version} without functions",
            live.server
        ))),
        Err(fault @ Fault::Unusable { .. }) => Err(fault),
        _ => Ok(()),
    }
}

/// Creates a namespace if it doesn't exist, and returns its current meta record. Compare the instance to find out
/// whether the namespace is yours.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn found(url: &RedisUrl, namespace: &str, wanted: &Meta, deadlines: Deadlines) -> Result<Meta> {
    let Meta {
        epoch,
        instance,
        generation,
        owner,
        schema,
        run,
        ..
    } = wanted;
    let arguments = [
        &epoch.to_string(),
        instance,
        generation,
        owner,
        &schema.to_string(),
        run,
    ];
    eval(
        url,
        script::FOUND,
        &[keys::meta(namespace)?],
        &arguments,
        None,
        deadlines,
    )
    .await
}

/// Raises a namespace's epoch and sets its generation and owner, provided that the namespace still matches `seen` and
/// the server's run ID matches `wanted`. Returns the current meta record.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn raise(url: &RedisUrl, namespace: &str, seen: &Meta, wanted: &Meta, deadlines: Deadlines) -> Result<Meta> {
    let Meta {
        epoch,
        generation,
        owner,
        run,
        ..
    } = wanted;
    let arguments = [
        &seen.instance,
        &seen.epoch.to_string(),
        &epoch.to_string(),
        generation,
        owner,
        run,
    ];
    eval(
        url,
        script::RAISE,
        &[keys::meta(namespace)?],
        &arguments,
        Some(run),
        deadlines,
    )
    .await
}

/// Closes a namespace so that no step can run in it, provided that it's empty or this owner left it in an earlier
/// epoch. Returns the current meta record, which shows whether the namespace is closed.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived.
pub async fn close(url: &RedisUrl, namespace: &str, wanted: &Meta, attempt: u64, deadlines: Deadlines) -> Result<Meta> {
    let Meta {
        epoch,
        instance,
        owner,
        schema,
        ..
    } = wanted;
    let arguments = [
        &epoch.to_string(),
        instance,
        owner,
        &schema.to_string(),
        &attempt.to_string(),
    ];
    eval(
        url,
        script::CLOSE,
        &[keys::meta(namespace)?],
        &arguments,
        None,
        deadlines,
    )
    .await
}

/// Opens a generation so that steps can run in it. The namespace must have been closed by this attempt, the server must
/// not have restarted, and nothing may have been flushed since the generation's
/// [`FailbackWriter`](crate::FailbackWriter) started. Returns the current meta record, which shows whether the
/// namespace is open.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived.
pub async fn reopen(
    url: &RedisUrl,
    namespace: &str,
    wanted: &Meta,
    attempt: u64,
    deadlines: Deadlines,
) -> Result<Meta> {
    let Meta {
        epoch, generation, run, ..
    } = wanted;
    let arguments = [
        &epoch.to_string(),
        &attempt.to_string(),
        generation,
        run,
        &BEGUN.to_owned(),
    ];
    let keys = Keys::new(namespace, generation)?;
    eval(
        url,
        script::OPEN,
        &[keys.meta(), keys.hot()],
        &arguments,
        Some(run),
        deadlines,
    )
    .await
}

/// Runs a script that takes the meta record's key first and returns that record. If `run` is given and the server has a
/// different run ID, skips the script and returns the record unchanged.
///
/// The server can't restart between the check and the script, because that would drop the connection. The script can't
/// do the check itself, because some servers hide the run ID.
#[boxed]
async fn eval(
    url: &RedisUrl,
    script: &str,
    keys: &[String],
    arguments: &[&String],
    run: Option<&str>,
    deadlines: Deadlines,
) -> Result<Meta> {
    let meta = &keys[0];
    let exchange = |live: Live| async move {
        if let Some(run) = run {
            let server = inspect(&live, meta).await?;
            // After a restart, the data behind this decision may be gone.
            if server.run_id != run {
                return Ok(server.meta);
            }
        }
        // Use EVAL, because the server may not have the function library yet.
        let fields: Vec<Option<String>> = live
            .call(redis::cmd("EVAL").arg(script).arg(keys.len()).arg(keys).arg(arguments))
            .await?;
        Meta::from_fields(meta, &fields)
    };
    let found = with_server(url, deadlines, exchange)
        .await
        .map_err(Fault::without_epoch)?;
    found.ok_or_else(|| Error::unavailable(format!("{meta} does not exist on {url}")))
}
