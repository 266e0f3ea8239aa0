//! The meta record of a namespace: reading it, founding the namespace, and raising its epoch.
//!
//! Each function opens a connection of its own and closes it. The caller decides which epoch and instance are valid.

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

/// Time to live of the key that [`probe_server`] writes.
const PROBE_TTL: Duration = Duration::from_secs(60);

/// Replication role of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// The server takes writes.
    Primary,
    /// The server follows another one.
    Replica,
}

/// The server and the namespace at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerInfo {
    /// Id of this run of the server; it changes with every start.
    pub run_id: String,
    /// Primary or replica.
    pub role: Role,
    /// Version, as reported by the server.
    pub version: String,
    /// Settings with which the server loses acknowledged changes.
    pub risks: Vec<Risk>,
    /// The namespace's meta record; none when the namespace does not exist there.
    pub meta: Option<Meta>,
}

impl ServerInfo {
    /// Returns the facts that decide which engine serves.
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
    /// Random id that was written when the namespace was founded.
    pub instance: String,
    /// The generation of keys that is valid.
    pub generation: String,
    /// The state directory that owns the namespace.
    pub owner: String,
    /// Version of the persisted schema.
    pub schema: u32,
    /// Whether the namespace is closed: no step runs in it.
    pub closed: bool,
    /// The run of the server in which the epoch began. Another run may have lost the last changes.
    pub run: String,
}

impl Meta {
    /// Returns a meta record as this version founds it.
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

    /// Reads the fields in the order of [`keys::META_FIELDS`]; returns none when all of them are empty.
    pub(crate) fn from_fields(key: &str, fields: &[Option<String>]) -> Result<Option<Self>, Fault> {
        let field = |at: usize| fields.get(at).cloned().flatten().unwrap_or_default();
        // The server answers with empty fields when the key does not exist.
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

/// Result of [`probe_server`].
#[derive(Debug)]
pub enum ProbeResult {
    /// Redis or Valkey answers and takes writes.
    There(ServerInfo),
    /// Nothing listens at the address.
    Gone(Error),
    /// There was no answer in time, or the server takes no writes now: it loads its data, is full, or has another
    /// fault. It is unknown for how long.
    Away(Error),
    /// The server follows another one. For a workspace that has used it, this is a failover, which passes. At the first
    /// contact it is a wrong address.
    Replica(Error),
    /// The address, the server or the login is wrong. Waiting does not help.
    Unusable(Error),
}

impl ProbeResult {
    /// Returns the server if it takes writes, else the error.
    ///
    /// # Errors
    /// That of the result. `Refused` when waiting does not help.
    pub fn server(self) -> Result<ServerInfo> {
        match self {
            Self::There(server) => Ok(server),
            Self::Gone(error) | Self::Away(error) | Self::Replica(error) | Self::Unusable(error) => Err(error),
        }
    }
}

/// Checks a server and a namespace, and distinguishes an absent server from an unusable one. Writes one small key,
/// because a server that answers may still take no writes.
///
/// # Errors
/// `Invalid` for an invalid name of a namespace; `Corrupt` when the meta record is unreadable.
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
        // Some services hide the role of a server, and then only the trial write tells it.
        Err(Fault::Refused { code, .. }) if code == "READONLY" => replica(url),
        Ok(server_info) => ProbeResult::There(server_info),
        Err(fault) => {
            // While sentinels choose another primary, the address of the old one refuses connections, too.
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
    let error = Error::unavailable(format!("{url} is a replica: use the address of the primary"));
    // Sentinels name the new primary before it is one.
    if url.sentinels().is_some() {
        ProbeResult::Away(error)
    } else {
        ProbeResult::Replica(error)
    }
}

/// Reads the state of a server and a namespace, without changing anything.
///
/// # Errors
/// `Unavailable` when the server cannot be reached or is not Redis 7.0, Valkey, or newer.
pub async fn server_info(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<ServerInfo> {
    let meta = &keys::meta(namespace)?;
    let exchange = |live| async move { inspect(&live, meta).await };
    with_server(url, deadlines, exchange)
        .await
        .map_err(Fault::without_epoch)
}

/// Does the work of [`server_info`] over an open connection.
#[boxed]
pub(crate) async fn inspect(live: &Live, meta: &str) -> Result<ServerInfo, Fault> {
    let (url, mut connection) = (&live.server, live.connection.clone());
    let mut pipe = redis::pipe();
    pipe.cmd("HELLO").cmd("HMGET").arg(meta).arg(&keys::META_FIELDS);
    // Some servers accept only one section a call, and some hide sections.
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
    // Steps are functions, which Redis has since 7.0.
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
    // Some services hide both. The trial write of [`probe_server`] then decides about the role.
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

/// Returns a name for the run of a server that hides its own: the hash of a script in its cache. A restart empties the
/// cache, and a replica does not have it.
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
    // Hosts that do this at the same time get one name.
    let mut agree = redis::cmd("EVAL");
    agree.arg(script::MARK).arg(1).arg(key).arg(known).arg(mark);
    live.look(&agree).await
}

/// Writes a small key, and calls a function that does not exist. A server without functions does not know that command.
#[boxed]
async fn try_write(live: &Live, probe: &str, version: &str) -> Result<(), Fault> {
    let mut pipe = redis::pipe();
    // With a time to live, so that nothing has to delete the key.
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

/// Founds a namespace if it does not exist, and returns its current meta record. Compare the instance to see whether
/// the namespace is yours.
///
/// # Errors
/// `Unavailable` when it did not happen, or when no answer came. Repeating the call is harmless.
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

/// Raises the epoch of a namespace, and changes its generation and owner, if the namespace is still as it was `seen`,
/// in the run of the server that is `wanted`. Returns the current meta record.
///
/// # Errors
/// `Unavailable` when it did not happen, or when no answer came. Repeating the call is harmless.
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

/// Closes a namespace, so that no step runs in it, if it is empty or was left by this owner in an earlier epoch.
/// Returns the current meta record, which tells whether the namespace is closed.
///
/// # Errors
/// `Unavailable` when it did not happen, or when no answer came.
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

/// Opens a generation for steps. This needs a namespace that this attempt has closed, the same run of the server, and a
/// generation of which nothing was flushed since its [`FailbackWriter`](crate::FailbackWriter) began. Returns the
/// current meta record, which tells whether the namespace is open.
///
/// # Errors
/// `Unavailable` when it did not happen, or when no answer came.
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

/// Runs a script that takes the key of the meta record first and returns the record. With `run`, only in that run of the
/// server; in another run, returns the record as it is.
///
/// A restart ends the connection, so it cannot happen in between. A script cannot check the run, because some servers
/// hide it.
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
            // Another run may have lost what this decision is based on.
            if server.run_id != run {
                return Ok(server.meta);
            }
        }
        // Not a function, because the server may not have the library yet.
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
