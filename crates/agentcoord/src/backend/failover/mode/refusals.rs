//! Turns a decision's refusals into error messages.

use agentcoord_core::Error;
use agentcoord_core::mode::{Goal, Refusal};

use super::errors::{changed_error, foreign_namespace_error};
use crate::backend::host::{Host, clones, closed_error, missing_mode_error};

/// Builds the error for a refusal. `cause` is the most recent failure of a question or probe.
pub(super) fn refusal_error(host: &Host, goal: &Goal, refusal: Refusal, cause: Option<Error>) -> Error {
    let url = host.redacted_url();
    let name = host.namespace().name();

    let (policy, reason) = match refusal {
        Refusal::Failed => return cause.unwrap_or_else(missing_mode_error),
        Refusal::Away(reason) if matches!(goal, Goal::CheckRedis(_)) => {
            let reason = format!("{reason}; cannot fall back to SQLite, because other hosts may share this Redis");
            return Error::Unavailable {
                reason,
                source: cause.map(Into::into),
            };
        }
        Refusal::Away(reason) => return cause.unwrap_or_else(|| Error::unavailable(reason)),
        Refusal::OwnedElsewhere => return clones::owned_elsewhere_error(host, "another state directory"),
        Refusal::Closed => return closed_error(),
        Refusal::MovedAway => {
            return Error::unavailable(
                "this namespace is closed: another state directory has moved it to SQLite or is deleting it",
            );
        }
        Refusal::NotThere => return Error::unavailable(format!("{url} does not have this workspace")),
        Refusal::NotOurs => return foreign_namespace_error(host),
        Refusal::Changed => return changed_error("the active backend"),
        Refusal::Interrupted => {
            return Error::unavailable(
                "moving this workspace to SQLite was interrupted, and its data is still in Redis; run `agentcoord \
                 store use sqlite` to finish the move",
            );
        }
        Refusal::DatabaseLost(word) => (
            "database_lost",
            format!(
                "the database in {} existed before (epoch {}), but is now missing or empty. Restore agentcoord.db \
                 from a backup, or ask a person to run `agentcoord store recover` to start over with an empty database",
                host.namespace().directory().display(),
                word.epoch
            ),
        ),
        Refusal::Foreign => (
            "foreign_namespace",
            format!("{url} already has an unrelated namespace called {name}; use a different name or Redis server"),
        ),
        Refusal::Newer => (
            "newer_in_redis",
            format!(
                "{url} has newer data for this workspace than this state directory, which may be an old copy; run \
                 `agentcoord store` to compare them"
            ),
        ),
        Refusal::OnFiles => (
            "engine_is_files",
            "this workspace uses SQLite; run `agentcoord store use redis` to move it to Redis first".to_owned(),
        ),
    };
    Error::Refused { policy, reason }
}
