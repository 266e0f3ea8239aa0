//! Errors from probing Redis and carrying out a decision.

use agentcoord_core::Error;
use agentcoord_core::mode::ModeRow;

use crate::host::{Host, reason_of};

pub(super) fn changed(what: &str) -> Error {
    Error::unavailable(format!("{what} has changed in the meantime"))
}

pub(crate) fn not_ours(host: &Host) -> Error {
    let reason = format!(
        "{} has another or a later state of namespace {}, which is not overwritten",
        host.shown_url(),
        host.namespace().name()
    );
    Error::Refused {
        policy: "foreign_namespace",
        reason,
    }
}

/// Builds the error for a failure that may still turn out to be a brief interruption.
pub(super) fn unconfirmed(row: &Option<ModeRow>, error: Error) -> Error {
    let why = reason_of(&error);
    let reason = match row {
        None => format!("{why}; it is not known yet whether the outage lasts"),
        Some(_) => format!(
            "this workspace uses Redis, which is not reachable ({why}); agentcoord waits to see whether the outage lasts"
        ),
    };
    Error::Unavailable {
        reason,
        source: Some(error.into()),
    }
}
