//! A namespace's meta record: reading it, creating the namespace and raising its epoch.
//!
//! Each function opens and closes its own connection. The caller decides which epoch and instance are valid.

use std::collections::HashMap;

use agentcoord_core::error::Disposition;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::mode::{Found, FoundMeta};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{Error, Result, boxed, script};
use redis::{FromRedisValue, RedisResult, Value};

use crate::cluster;
use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, SERVER_POLICY};
use crate::keys::{self, BEGUN_FIELD, Keys};
use crate::risk::Risk;
use crate::routing::with_server;
use crate::wire::ServerConnection;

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
    pub fn to_found(&self) -> Found {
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
    /// Whether the namespace is closed, so that no transaction can run in it.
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
        Self {
            epoch,
            instance: instance.into(),
            generation: generation.into(),
            owner: owner.into(),
            schema: SCHEMA,
            closed: false,
            run: String::new(),
        }
    }

    /// Parses fields given in [`keys::META_FIELDS`] order. Returns `None` if they're all empty.
    pub(crate) fn from_fields(key: &str, fields: &[Option<String>]) -> Result<Option<Self>, Fault> {
        // The server returns empty fields if the key doesn't exist.
        if fields.iter().flatten().all(String::is_empty) {
            return Ok(None);
        }

        let field = |index: usize| fields.get(index).cloned().flatten().unwrap_or_default();
        let corrupt = |name: &str| Fault::Corrupt {
            key: key.to_owned(),
            detail: format!("field {name} is unreadable"),
        };

        Ok(Some(Self {
            epoch: Epoch(field(0).parse().map_err(|_| corrupt("epoch"))?),
            instance: field(1),
            generation: field(2),
            owner: field(3),
            schema: field(4).parse().map_err(|_| corrupt("schema"))?,
            closed: field(5) == "1",
            run: field(6),
        }))
    }
}

/// The formats of a namespace's generations.
#[derive(Debug)]
pub(crate) struct Schemas {
    /// The number in the meta record, which a conversion raises before it has written anything.
    current: u32,
    /// The generation that was active when that number was raised, and its own number.
    pub(crate) earlier: Option<(String, u32)>,
}

impl Schemas {
    /// Returns the schema number of a generation's data.
    pub(crate) fn of(&self, generation: &str) -> u32 {
        match &self.earlier {
            Some((earlier, schema)) if earlier == generation => *schema,
            _ => self.current,
        }
    }
}

pub(crate) async fn read_schemas(conn: &ServerConnection, meta_key: &str) -> Result<Schemas, Fault> {
    let mut command = redis::cmd("HMGET");
    command.arg(meta_key).arg("schema").arg(&keys::EARLIER_FIELDS);
    let (current, generation, schema): (Option<u32>, Option<String>, Option<u32>) = conn.call(&command).await?;

    Ok(Schemas {
        current: current.unwrap_or(SCHEMA),
        earlier: generation.zip(schema),
    })
}

/// The result of [`probe_server`].
#[derive(Debug)]
pub enum ProbeResult {
    /// Redis or Valkey is responding and accepts writes.
    Ready(ServerInfo),
    /// Nothing is listening at the address.
    Down(Error),
    /// The server timed out or isn't accepting writes, for example because it's loading its data or out of memory.
    /// There's no telling how long that will last.
    Unresponsive(Error),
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
    pub fn into_server_info(self) -> Result<ServerInfo> {
        match self {
            Self::Ready(server) => Ok(server),
            Self::Down(error) | Self::Unresponsive(error) | Self::Replica(error) | Self::Unusable(error) => Err(error),
        }
    }
}

/// Checks a server and a namespace, distinguishing a server that's down from one that's unusable. Attempts a write,
/// because a server may respond and still refuse writes.
///
/// # Errors
/// `Invalid` if the namespace name is invalid, and `Corrupt` if the meta record is unreadable.
pub async fn probe_server(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<ProbeResult> {
    let meta_key = &keys::meta(namespace)?;
    let probe_key = &keys::probe(namespace)?;
    let exchange = |conn: ServerConnection| async move {
        let server_info = inspect_server(&conn, meta_key).await?;
        if server_info.role == Role::Primary {
            try_write(&conn, probe_key, &server_info.version).await?;
        }
        Ok(server_info)
    };

    Ok(match with_server(url, deadlines, exchange).await {
        Ok(server_info) if server_info.role == Role::Replica => classify_replica(url),
        // Some managed services hide the server's role, so only the test write reveals it.
        Err(Fault::Refused { code, .. }) if code == "READONLY" => classify_replica(url),
        Ok(server_info) => ProbeResult::Ready(server_info),
        Err(fault) => {
            // During a Sentinel failover the old primary refuses connections, but that doesn't mean Redis is gone.
            let is_gone = url.sentinels().is_none() && fault.is_connection_refused();
            match fault.into_error() {
                error @ Error::Corrupt { .. } => return Err(error),
                error if is_gone => ProbeResult::Down(error),
                error if error.disposition() == Disposition::Permanent => ProbeResult::Unusable(error),
                error => ProbeResult::Unresponsive(error),
            }
        }
    })
}

fn classify_replica(url: &RedisUrl) -> ProbeResult {
    let error = Error::unavailable(format!("{url} is a replica: use the primary's address"));
    // Sentinels announce the new primary before its promotion is complete.
    if url.sentinels().is_some() {
        ProbeResult::Unresponsive(error)
    } else {
        ProbeResult::Replica(error)
    }
}

/// Reads the state of a server and a namespace, without changing anything.
///
/// # Errors
/// `Unavailable` if the server is unreachable, and `Refused` if it isn't Redis 7.0 or newer, or Valkey.
pub async fn server_info(url: &RedisUrl, namespace: &str, deadlines: Deadlines) -> Result<ServerInfo> {
    let meta_key = &keys::meta(namespace)?;
    let exchange = |conn| async move { inspect_server(&conn, meta_key).await };
    with_server(url, deadlines, exchange).await.map_err(Fault::into_error)
}

/// Implements [`server_info`] on an open connection.
#[boxed]
pub(crate) async fn inspect_server(conn: &ServerConnection, meta_key: &str) -> Result<ServerInfo, Fault> {
    type Hello = HashMap<String, Value>;
    type MetaFields = RedisResult<Vec<Option<String>>>;
    type Section = RedisResult<String>;
    type Replies = (Hello, MetaFields, Section, Section, Section, Section);

    let mut pipe = redis::pipe();
    pipe.cmd("HELLO").cmd("HMGET").arg(meta_key).arg(&keys::META_FIELDS);
    // Some servers accept only one section per call, and some hide sections.
    for section in ["server", "memory", "persistence", "replication"] {
        pipe.cmd("INFO").arg(section);
    }
    pipe.ignore_errors();

    let mut connection = conn.connection.clone();
    let (hello, fields, server, memory, persistence, replication): Replies = conn
        .with_timeout(conn.deadlines.connect, pipe.query_async(&mut connection))
        .await?;

    let url = &conn.server;
    let version = check_version(url, &hello)?;
    if hello_field(&hello, "mode") == "sentinel" {
        let form = "redis+sentinel://HOST:PORT/NAME-OF-THE-PRIMARY";
        return Err(Fault::wrong_address(format!("{url} is a sentinel: use {form}")));
    }

    // The server's error doesn't say which key is corrupt, so fill that in.
    let fields = fields.map_err(|error| match Fault::from_call(error) {
        Fault::Corrupt { detail, .. } => Fault::Corrupt {
            key: meta_key.to_owned(),
            detail,
        },
        other => other,
    })?;

    if hello_field(&hello, "mode") == "cluster" {
        discover_nodes(conn).await?;
    } else {
        cluster::forget_nodes(url);
    }

    // Some managed services hide the role. In that case, the test write in `probe_server` determines it.
    let role = match hello_field(&hello, "role").as_str() {
        "replica" | "slave" => Role::Replica,
        _ => Role::Primary,
    };

    // A section that the server hides counts as empty.
    let server = server.unwrap_or_default();
    let run_id = match server.lines().find_map(|line| line.strip_prefix("run_id:")) {
        Some(run_id) => run_id.trim().to_owned(),
        None if role == Role::Primary => substitute_run_id(conn, meta_key).await?,
        // A substitute has to be stored, and a replica doesn't accept writes.
        None => String::new(),
    };

    let mut info: String = [memory, persistence, replication].into_iter().flatten().collect();
    info.push_str(&server);

    Ok(ServerInfo {
        run_id,
        role,
        version,
        risks: Risk::find_in(&info),
        meta: Meta::from_fields(meta_key, &fields)?,
    })
}

/// Asks a cluster node for the others, and remembers them.
async fn discover_nodes(conn: &ServerConnection) -> Result<(), Fault> {
    match conn.query::<Vec<_>>(redis::cmd("CLUSTER").arg("SHARDS")).await {
        Ok(shards) => cluster::remember_nodes(&conn.server, &shards),
        Err(fault @ Fault::Lost(..)) => return Err(fault),
        Err(fault) if cluster::known_nodes(&conn.server).is_empty() => {
            tracing::warn!(%fault, "could not list the cluster's nodes, so the one in the Redis URL has to stay up");
            cluster::remember_nodes(&conn.server, &[]);
        }
        // The nodes that are already known will have to do.
        Err(_) => {}
    }
    Ok(())
}

/// Returns a field of the reply to HELLO, or an empty string if it's missing.
fn hello_field(hello: &HashMap<String, Value>, name: &str) -> String {
    hello
        .get(name)
        .and_then(|value| String::from_redis_value_ref(value).ok())
        .unwrap_or_default()
}

/// Checks that the server is new enough, and returns its name and version, such as `Valkey 8.0.1`.
fn check_version(url: &RedisUrl, hello: &HashMap<String, Value>) -> Result<String, Fault> {
    let server = hello_field(hello, "server");
    let name = match server.as_str() {
        "redis" => "Redis",
        "valkey" => "Valkey",
        other => other,
    };
    let number = hello_field(hello, "version");
    let version = format!("{name} {number}");

    // Transactions run as Redis functions, which were added in 7.0.
    let major: u32 = number.split('.').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    if major < 7 {
        return Err(Fault::wrong_server(format!("{url} is {version}")));
    }
    Ok(version)
}

/// Returns a substitute run ID for a server that hides its own: the hash of a script in its script cache. This works
/// because a restart empties the cache, and replicas don't share it.
async fn substitute_run_id(conn: &ServerConnection, meta_key: &str) -> Result<String, Fault> {
    let key = keys::run_id(meta_key);
    let stored_id: Option<String> = conn.query(redis::cmd("GET").arg(&key)).await?;
    let stored_id = stored_id.unwrap_or_default();

    let exists: Vec<bool> = conn.query(redis::cmd("SCRIPT").arg("EXISTS").arg(&stored_id)).await?;
    if exists == [true] {
        return Ok(stored_id);
    }

    let script = format!("return '{}'", Id::random());
    let new_id: String = conn.query(redis::cmd("SCRIPT").arg("LOAD").arg(script)).await?;

    // Machines that race to do this end up with the same ID.
    let mut compare_and_set = redis::cmd("EVAL");
    compare_and_set
        .arg(script::MARK)
        .arg(1)
        .arg(key)
        .arg(stored_id)
        .arg(new_id);
    conn.query(&compare_and_set).await
}

/// Attempts a write, then calls a nonexistent function to check that the server supports `FCALL` at all.
#[boxed]
async fn try_write(conn: &ServerConnection, probe_key: &str, version: &str) -> Result<(), Fault> {
    let mut pipe = redis::pipe();
    // A server decides whether to accept a write before it looks at the key. With XX, nothing is ever stored.
    pipe.cmd("SET").arg(probe_key).arg(1).arg("XX").arg("KEEPTTL");
    pipe.cmd("FCALL").arg("none").arg(1).arg(probe_key).ignore_errors();

    let mut connection = conn.connection.clone();
    let (written, called): (RedisResult<()>, RedisResult<()>) = conn
        .with_timeout(conn.deadlines.connect, pipe.query_async(&mut connection))
        .await?;

    written.map_err(Fault::from_call)?;
    match called.map_err(Fault::from_call) {
        Err(Fault::Unusable {
            policy: SERVER_POLICY, ..
        }) => Err(Fault::wrong_server(format!(
            "{} is {version} without functions",
            conn.server
        ))),
        Err(fault @ Fault::Unusable { .. }) => Err(fault),
        // The expected reply is an error saying that the function doesn't exist.
        _ => Ok(()),
    }
}

/// Creates a namespace if it doesn't exist, and returns its current meta record. Compare the instance to find out
/// whether the namespace is yours.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn create_namespace(url: &RedisUrl, namespace: &str, desired: &Meta, deadlines: Deadlines) -> Result<Meta> {
    let keys = [keys::meta(namespace)?];
    let arguments = [
        &desired.epoch.to_string(),
        &desired.instance,
        &desired.generation,
        &desired.owner,
        &desired.schema.to_string(),
        &desired.run,
    ];

    run_meta_script(url, script::FOUND, &keys, &arguments, None, deadlines).await
}

/// Raises a namespace's epoch and sets its generation and owner, provided that the namespace still matches `expected`
/// and the server's run ID matches `desired`. Returns the current meta record.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived. It's safe to retry.
pub async fn raise_epoch(
    url: &RedisUrl,
    namespace: &str,
    expected: &Meta,
    desired: &Meta,
    deadlines: Deadlines,
) -> Result<Meta> {
    let keys = [keys::meta(namespace)?];
    let arguments = [
        &expected.instance,
        &expected.epoch.to_string(),
        &desired.epoch.to_string(),
        &desired.generation,
        &desired.owner,
        &desired.run,
    ];

    run_meta_script(url, script::RAISE, &keys, &arguments, Some(&desired.run), deadlines).await
}

/// Closes a namespace so that no transaction can run in it, provided that it's empty or this owner left it in an
/// earlier epoch. Returns the current meta record, which shows whether the namespace is closed.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived.
pub async fn close_namespace(
    url: &RedisUrl,
    namespace: &str,
    desired: &Meta,
    attempt: u64,
    deadlines: Deadlines,
) -> Result<Meta> {
    let keys = [keys::meta(namespace)?];
    let arguments = [
        &desired.epoch.to_string(),
        &desired.instance,
        &desired.owner,
        &desired.schema.to_string(),
        &attempt.to_string(),
    ];

    run_meta_script(url, script::CLOSE, &keys, &arguments, None, deadlines).await
}

/// Opens a generation so that transactions can run in it. The namespace must have been closed by this attempt, the
/// server must not have restarted, and nothing may have been flushed since the generation's
/// [`FailbackWriter`](crate::FailbackWriter) started. Returns the current meta record, which shows whether the
/// namespace is open.
///
/// # Errors
/// `Unavailable` if the operation failed or no reply arrived.
pub async fn reopen_namespace(
    url: &RedisUrl,
    namespace: &str,
    desired: &Meta,
    attempt: u64,
    deadlines: Deadlines,
) -> Result<Meta> {
    let keys = Keys::new(namespace, &desired.generation)?;
    let keys = [keys.meta(), keys.hot()];
    let arguments = [
        &desired.epoch.to_string(),
        &attempt.to_string(),
        &desired.generation,
        &desired.run,
        &BEGUN_FIELD.to_owned(),
    ];

    run_meta_script(url, script::OPEN, &keys, &arguments, Some(&desired.run), deadlines).await
}

/// Runs a script that takes the meta record's key first and returns that record. If `run_id` is given and the server
/// has a different run ID, skips the script and returns the record unchanged.
///
/// The server can't restart between the check and the script, because that would drop the connection. The script can't
/// do the check itself, because some servers hide the run ID.
#[boxed]
async fn run_meta_script(
    url: &RedisUrl,
    script: &str,
    keys: &[String],
    arguments: &[&String],
    run_id: Option<&str>,
    deadlines: Deadlines,
) -> Result<Meta> {
    let meta_key = &keys[0];
    let exchange = |conn: ServerConnection| async move {
        if let Some(run_id) = run_id {
            let server = inspect_server(&conn, meta_key).await?;
            // After a restart, the data behind this decision may be gone.
            if server.run_id != run_id {
                return Ok(server.meta);
            }
        }

        // Use EVAL, because the server may not have the function library yet.
        let mut command = redis::cmd("EVAL");
        command.arg(script).arg(keys.len()).arg(keys).arg(arguments);
        let fields: Vec<Option<String>> = conn.call(&command).await?;
        Meta::from_fields(meta_key, &fields)
    };

    let meta = with_server(url, deadlines, exchange).await.map_err(Fault::into_error)?;
    meta.ok_or_else(|| Error::unavailable(format!("{meta_key} does not exist on {url}")))
}
