//! Errors from probing Redis and carrying out a decision.

use agentcoord_core::mode::ModeRow;
use agentcoord_core::{Error, Result};
use agentcoord_redis::{Risk, ServerInfo};

use crate::backend::config::BackendChoice;
use crate::backend::host::{Host, error_reason};

pub(super) fn changed_error(what: &str) -> Error {
    Error::unavailable(format!("{what} changed while this operation was in progress"))
}

pub(crate) fn foreign_namespace_error(host: &Host) -> Error {
    let reason = format!(
        "{} holds a different or newer copy of namespace {}, so it will not be overwritten; if another clone has \
         shared it, run `agentcoord store join` to use that copy; if you've restored a backup, delete that copy \
         first, as docs/guides/backup.md describes",
        host.redacted_url(),
        host.namespace().name()
    );
    Error::Refused {
        policy: "foreign_namespace",
        reason,
    }
}

/// Refuses to create a shared workspace on a server that may evict its keys, since there would be no other copy. A
/// workspace that has been in Redis before may be created again, or it would stay down after losing its data.
pub(crate) fn ensure_safe_to_create(host: &Host, row: Option<&ModeRow>, server: &ServerInfo) -> Result<()> {
    let is_new = server.meta.is_none() && row.is_none_or(|row| row.instance.is_none());
    let is_shared = host.backend_choice_in(row) == BackendChoice::Redis;
    if !(is_new && is_shared && server.risks.contains(&Risk::Evicts)) {
        return Ok(());
    }

    let advice = Risk::Evicts.advice(host.redacted_url());
    Err(Error::Refused {
        policy: "redis_evicts",
        reason: format!(
            "can't create a shared workspace, because {}; {advice}, or a `volatile-*` policy if it's also a cache",
            Risk::Evicts
        ),
    })
}

/// Builds the error for a failure that may still turn out to be a brief interruption.
pub(super) fn unconfirmed_outage_error(row: &Option<ModeRow>, error: Error) -> Error {
    let cause = error_reason(&error);
    let reason = match row {
        None => format!("{cause}; it is too early to tell whether this is a lasting outage"),
        Some(_) => format!(
            "this workspace uses Redis, which is unreachable ({cause}); it is too early to tell whether this is a \
             lasting outage"
        ),
    };
    Error::Unavailable {
        reason,
        source: Some(error.into()),
    }
}
