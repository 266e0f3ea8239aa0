//! Finds out which namespaces a server has, and whether they're in use, without joining them.

use std::collections::BTreeSet;

use agentcoord_core::{Result, boxed};

use crate::config::{Deadlines, RedisUrl};
use crate::error::Fault;
use crate::keys::{self, Keys, META_FIELDS, STATE_FIELD};
use crate::namespace::Meta;
use crate::purge::count_sessions;
use crate::routing::{call_server, with_server};
use crate::snapshot::Cursor;
use crate::wire::ServerConnection;

/// The most pages of keys that are searched for namespaces. The server may hold millions of other keys.
const MAX_SCANNED_PAGES: usize = 20;
const KEYS_PER_PAGE: usize = 5_000;

/// A namespace that has live sessions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveNamespace {
    /// Its name.
    pub name: String,
    /// The owner in its meta record.
    pub owner: String,
    /// Whether [`mark_outside_git`] has been called for it.
    pub is_outside_git: bool,
}

/// Lists a server's namespaces. The list may be incomplete on a large server, or on a cluster.
#[boxed]
pub async fn list_namespaces(url: &RedisUrl, deadlines: Deadlines) -> Result<BTreeSet<String>> {
    let exchange = |conn: ServerConnection| async move {
        let mut names = BTreeSet::new();
        let mut cursor = Cursor::new(keys::ALL_META.to_owned());
        cursor.page_size = KEYS_PER_PAGE;

        for _ in 0..MAX_SCANNED_PAGES {
            let Some(page) = cursor.next(&conn).await? else { break };
            names.extend(page.iter().filter_map(|key| keys::parse_meta(key)).map(str::to_owned));
        }
        Ok(names)
    };
    with_server(url, deadlines, exchange).await.map_err(Fault::into_error)
}

/// Describes a namespace, if it exists and has live sessions.
#[boxed]
pub async fn read_if_active(url: &RedisUrl, name: &str, deadlines: Deadlines) -> Result<Option<ActiveNamespace>> {
    let meta_key = keys::meta(name)?;
    let read_meta = redis::cmd("HMGET").arg(&meta_key).arg(&META_FIELDS).take();
    let (fields, conn) = call_server::<Vec<Option<String>>>(url, &read_meta, deadlines).await?;
    let Some(meta) = Meta::from_fields(&meta_key, &fields).map_err(Fault::into_error)? else {
        return Ok(None);
    };

    let keys = Keys::new(name, &meta.generation)?;
    let mut pipe = redis::pipe();
    pipe.cmd("HGET").arg(keys.hot()).arg(STATE_FIELD);
    pipe.cmd("EXISTS").arg(keys::outside_git(name)?);
    let (state, is_outside_git): (Option<Vec<u8>>, bool) = conn.send_page(&pipe).await.map_err(Fault::into_error)?;

    let Some(state) = state else { return Ok(None) };
    if meta.closed || count_sessions(&keys, &state).map_err(Fault::into_error)? == 0 {
        return Ok(None);
    }
    Ok(Some(ActiveNamespace {
        name: name.to_owned(),
        owner: meta.owner,
        is_outside_git,
    }))
}

/// Records that a namespace is used from a directory that isn't in a repository.
#[boxed]
pub async fn mark_outside_git(url: &RedisUrl, name: &str, deadlines: Deadlines) -> Result<()> {
    let mark = redis::cmd("SET").arg(keys::outside_git(name)?).arg(1).take();
    call_server::<()>(url, &mark, deadlines).await.map(drop)
}

/// A connection for asking repeatedly whether a namespace exists.
#[derive(Clone, Debug)]
pub struct ExistenceCheck {
    conn: ServerConnection,
    meta_key: String,
}

impl ExistenceCheck {
    /// Connects to the server, or to the cluster node that would hold the namespace.
    #[boxed]
    pub async fn connect(url: &RedisUrl, name: &str, deadlines: Deadlines) -> Result<Self> {
        let meta_key = keys::meta(name)?;
        let (_, conn) = call_server::<bool>(url, redis::cmd("EXISTS").arg(&meta_key), deadlines).await?;
        Ok(Self { conn, meta_key })
    }

    /// Returns whether the namespace exists now.
    pub async fn exists(&self) -> Result<bool> {
        let reply = self.conn.call(redis::cmd("EXISTS").arg(&self.meta_key)).await;
        reply.map_err(Fault::into_error)
    }
}
