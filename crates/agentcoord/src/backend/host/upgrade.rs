//! Decides whether this process may convert a workspace from an earlier release's format, which locks that release out.
//!
//! Any process converts a workspace that only this state directory uses. A shared one is only converted on request,
//! so that a laptop can't lock out production. Until it has been, this host's own database stays as it is too,
//! because the earlier release's processes here need it.
//!
//! Nothing relies on these calls to keep old records from being read: SQLite refuses to give out its mode row, and Redis
//! refuses to admit a connection.

use agentcoord_core::formats::processes::{self, Process};
use agentcoord_core::formats::{CONVERSION_DEFERRED, EARLIER_SCHEMA, newer_schema_error};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::Namespace;
use agentcoord_fs::process::{self, Liveness};
use agentcoord_redis::{Meta, upgrade};
use agentcoord_system::spawn::run_blocking;

use super::servers::is_shared;
use super::{Host, SHARED_OWNER};
use crate::backend::config::Config;

/// Converts the database unless its workspace is on a shared server, and returns whether it did.
pub(super) fn convert_local(config: &Config, namespace: &Namespace) -> Result<bool> {
    if !namespace.has_earlier_schema()? {
        return Ok(false);
    }
    if config.redis_url.is_none() {
        agentcoord_fs::upgrade::save_default_url(namespace)?;
    }

    if namespace.peek_mode_row()?.as_ref().is_some_and(is_shared) {
        return Ok(false);
    }
    convert_database(config, namespace)
}

fn convert_database(config: &Config, namespace: &Namespace) -> Result<bool> {
    if config.defers_conversion {
        agentcoord_fs::upgrade::ensure_stopped(namespace)?;
        return Err(deferred_error());
    }
    agentcoord_fs::upgrade::upgrade(namespace)
}

/// Converts this host's database for a shared workspace, or fails if the workspace itself hasn't been converted.
#[boxed]
pub(crate) async fn follow_shared(host: &Host) -> Result<()> {
    if !host.namespace().has_earlier_schema()? {
        return Ok(());
    }
    if let Some(meta) = find_unconverted(host).await? {
        return Err(refuse_shared(host, &meta).await?);
    }

    let host = host.clone();
    let joined = run_blocking(move || convert_database(host.config(), host.namespace())).await;
    joined.map_err(|error| Error::backend("the conversion was interrupted", error))??;
    Ok(())
}

/// Makes sure that a namespace in Redis is in today's format, and returns whether that has changed it. Fails if it
/// would have to convert a shared one.
///
/// This converts a fallback's namespace if SQLite couldn't take over, because it lacks some of the data.
#[boxed]
pub(crate) async fn convert_private(host: &Host, meta: &Meta) -> Result<bool> {
    if !needs_conversion(host, meta).await? {
        return Ok(false);
    }
    if meta.owner == SHARED_OWNER {
        return Err(refuse_shared(host, meta).await?);
    }

    check_room(host, meta).await?;
    processes::ensure_none(&list_running(host, meta).await?)?;
    if host.config().defers_conversion {
        return Err(deferred_error());
    }
    convert_redis(host).await?;
    Ok(true)
}

/// Returns the meta record of the namespace in Redis, if it needs converting.
#[boxed]
pub(crate) async fn find_unconverted(host: &Host) -> Result<Option<Meta>> {
    match host.probe_primary().await?.meta {
        Some(meta) if needs_conversion(host, &meta).await? => Ok(Some(meta)),
        _ => Ok(None),
    }
}

async fn needs_conversion(host: &Host, meta: &Meta) -> Result<bool> {
    if meta.schema > SCHEMA {
        let place = format!("this workspace in {}", host.redacted_url());
        return Err(newer_schema_error(&place, meta.schema));
    }
    upgrade::needs_upgrade(&host.url()?, host.namespace().name(), meta, host.deadlines()).await
}

#[boxed]
pub(crate) async fn check_room(host: &Host, meta: &Meta) -> Result<()> {
    upgrade::check_room(&host.url()?, host.namespace().name(), meta, host.copy_deadlines()).await
}

/// Lists the earlier release's processes that are using the namespace in Redis.
pub(crate) async fn list_running(host: &Host, meta: &Meta) -> Result<Vec<Process>> {
    let mut running =
        upgrade::list_processes(&host.url()?, host.namespace().name(), meta, host.copy_deadlines()).await?;

    // There's no need to wait for the session of a process that has been killed on this machine.
    running.retain(|found| found.identity.as_ref().map(process::is_alive) != Some(Liveness::Dead));
    Ok(running)
}

pub(crate) async fn convert_redis(host: &Host) -> Result<Option<upgrade::Upgraded>> {
    upgrade::upgrade(&host.url()?, host.namespace().name(), host.copy_deadlines()).await
}

/// Builds the error for a shared workspace that hasn't been converted. It doesn't ask anyone to stop, because the
/// server may have no room for the conversion.
async fn refuse_shared(host: &Host, meta: &Meta) -> Result<Error> {
    let running = list_running(host, meta).await?;
    let reason = if meta.closed {
        "this shared workspace is being converted from an earlier version's format; if that has been interrupted, run \
         `agentcoord store upgrade`"
            .to_owned()
    } else if running.is_empty() {
        "this shared workspace is in an earlier version's format; to convert it, which locks that version out, run \
         `agentcoord store upgrade` or start `agentcoord worker`"
            .to_owned()
    } else {
        format!(
            "this shared workspace is in use by an earlier version: {}; use that version, or upgrade every machine and \
             run `agentcoord store upgrade`",
            processes::describe(&running)
        )
    };

    Ok(Error::Refused {
        policy: EARLIER_SCHEMA,
        reason,
    })
}

fn deferred_error() -> Error {
    Error::Refused {
        policy: CONVERSION_DEFERRED,
        reason: "this workspace is being converted from an earlier version's format; if that doesn't finish, run \
                 `agentcoord store upgrade`"
            .to_owned(),
    }
}
