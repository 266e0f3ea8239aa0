//! Keeps what this host remembers about one shared server apart from what it remembers about another.
//!
//! Staging and production may use the same namespace. Comparing one with the other's epoch, last change or audit
//! checkpoint would look like data loss or tampering, so each gets its own directory.
//!
//! A workspace whose data is on this machine, in SQLite or as a fallback, only has one directory. It moves to whichever
//! server the URL names.

use agentcoord_core::{Error, Result};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Namespace};
use agentcoord_redis::RedisUrl;

/// Given a namespace's first directory, returns its directory for the server at `url`. Without a URL, that's the server
/// that this host last wrote to.
pub(super) fn choose_directory(first: Namespace, url: Option<&RedisUrl>) -> Result<Namespace> {
    let current = first.open_current()?.unwrap_or_else(|| first.clone());
    let Some(url) = url else {
        return Ok(current);
    };
    if remembers(&current, url)? {
        return Ok(current);
    }
    if let Some(found) = find_directory(&first, url)? {
        return Ok(found);
    }

    // The earliest releases didn't record the server, so any URL is taken to mean the same one.
    if current.redis_url()?.is_none() || !current.peek_mode_row()?.as_ref().is_some_and(is_shared) {
        return Ok(current);
    }

    // Processes that start together must end up in the same directory.
    let _lock = ModeLock::take(&first)?;
    match find_directory(&first, url)? {
        Some(found) => Ok(found),
        None => first.create_additional(&url.to_string()),
    }
}

/// Fails if the directory was unused when this process chose it, but has since been taken for another shared server.
pub(crate) fn ensure_same_server(namespace: &Namespace, row: &ModeRow, url: &RedisUrl) -> Result<()> {
    if !is_shared(row) || remembers(namespace, url)? {
        return Ok(());
    }
    let Some(other) = namespace.redis_url()? else {
        return Ok(());
    };

    Err(Error::Refused {
        policy: "other_server",
        reason: format!(
            "another program in this directory has just begun to use {other}; restart this one to use {url}"
        ),
    })
}

/// Returns whether this directory is about the server at `url`.
pub(crate) fn remembers(namespace: &Namespace, url: &RedisUrl) -> Result<bool> {
    let saved = namespace.redis_url()?;
    Ok(saved.is_some_and(|saved| RedisUrl::parse(&saved).is_ok_and(|saved| saved.is_same_server(url))))
}

/// Returns whether the workspace is on a server that several hosts may use.
pub(crate) fn is_shared(row: &ModeRow) -> bool {
    row.engine == ModeEngine::Redis && row.owner.is_none()
}

fn find_directory(first: &Namespace, url: &RedisUrl) -> Result<Option<Namespace>> {
    for directory in [first.clone()].into_iter().chain(first.open_additional()?) {
        if remembers(&directory, url)? {
            return Ok(Some(directory));
        }
    }
    Ok(None)
}
