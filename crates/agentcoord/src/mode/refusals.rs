//! Turns a decision's refusals into error messages.

use agentcoord_core::Error;
use agentcoord_core::mode::{Goal, Refusal};

use super::errors::{changed, not_ours};
use crate::host::{Host, clones, closed, mode_is_gone};

/// Builds the error for a refusal. `cause` is the most recent failure of a question or probe.
pub(super) fn refused(host: &Host, goal: &Goal, refusal: Refusal, cause: Option<Error>) -> Error {
    let (url, name) = (host.shown_url(), host.namespace().name());
    let (policy, reason) = match refusal {
        Refusal::Failed => return cause.unwrap_or_else(mode_is_gone),
        Refusal::Away(reason) if matches!(goal, Goal::CheckRedis(_)) => {
            let reason = format!("{reason}; files do not take over, because other hosts may use this Redis");
            return Error::Unavailable {
                reason,
                source: cause.map(Into::into),
            };
        }
        Refusal::Away(reason) => return cause.unwrap_or_else(|| Error::unavailable(reason)),
        Refusal::OwnedElsewhere => return clones::owned_elsewhere(host, "another state directory"),
        Refusal::Closed => return closed(),
        Refusal::MovedAway => {
            return Error::unavailable(
                "this namespace is closed: another state directory has moved it to local files, or is deleting it",
            );
        }
        Refusal::NotThere => return Error::unavailable(format!("{url} does not have this workspace")),
        Refusal::NotOurs => return not_ours(host),
        Refusal::Changed => return changed("the engine"),
        Refusal::Interrupted => {
            return Error::unavailable(
                "a switch of this workspace to files was interrupted, and its data is still in Redis; finish it with \
                     `agentcoord store use sqlite`",
            );
        }
        Refusal::DatabaseLost(word) => (
            "database_lost",
            format!(
                "the database in {} is missing or empty, but epoch {} used it. Restore agentcoord.db from a backup, \
                     or ask a person to run `agentcoord store recover`, which starts with an empty database and higher \
                     tokens",
                host.namespace().directory().display(),
                word.epoch
            ),
        ),
        Refusal::Foreign => (
            "foreign_namespace",
            format!("{url} has another namespace of the name {name}; choose another name or another Redis"),
        ),
        Refusal::Newer => (
            "newer_in_redis",
            format!(
                "{url} has a later state of this workspace than this state directory; is the directory an old copy? \
                     `agentcoord store` shows both"
            ),
        ),
        Refusal::OnFiles => (
            "engine_is_files",
            "this workspace uses files; `agentcoord store use redis` moves it to Redis first".to_owned(),
        ),
    };
    Error::Refused { policy, reason }
}
