//! Turns an error's fields into a sentence. Callers also read the fields as data, so special cases are worded here.

use super::noun::Noun;

/// What an `Invalid` error shows in place of a value that wasn't given. Real values are quoted, so they can't match it.
pub(super) const NOT_GIVEN: &str = "none";

/// Builds the message of an `Invalid` error. `given` is normally quoted in backticks.
pub(super) fn describe_invalid(field: &str, given: &str, allowed: &str) -> String {
    // Callers match on the field's name, so only the message uses the proper spelling.
    let field = field.replace("redis url", "Redis URL");

    if given == NOT_GIVEN {
        return format!("no {field} is set: expected {allowed}");
    }
    if given == "``" {
        return format!("the {} can't be empty", field_in_prose(&field));
    }

    match as_description(given) {
        Some(description) => format!("invalid {field} ({description}): expected {allowed}"),
        None => format!("invalid {field} {given}: expected {allowed}"),
    }
}

/// Returns a noun for one value of a field.
fn field_in_prose(field: &str) -> String {
    match field {
        "id" => "ID".to_owned(),
        "tags" => "tag".to_owned(),
        "requires" | "capabilities" => "capability".to_owned(),
        "depends_on" | "depends-on" => "dependency".to_owned(),
        "touches" | "paths" => "path".to_owned(),
        "by" | "eligible" => "person's name".to_owned(),
        "to" => "recipient".to_owned(),
        _ => field.replace('_', " "),
    }
}

/// Returns `given` without its quotes if it describes the value, as in "300 bytes", instead of quoting it.
fn as_description(given: &str) -> Option<&str> {
    let Some(text) = given.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) else {
        return Some(given);
    };
    let is_size = text.split_once(' ').is_some_and(|(number, unit)| {
        number.parse::<u64>().is_ok() && matches!(unit, "bytes" | "items" | "paths" | "tasks" | "ms")
    });
    let is_combination = ["both or neither", "only one of ", "combined with "]
        .iter()
        .any(|&start| text.starts_with(start));
    (is_size || is_combination).then_some(text)
}

/// Builds the part of a `WrongState` error's message that follows the record's ID.
pub(super) fn describe_state(noun: Noun, actual: &str, expected: &str) -> String {
    match (noun, actual, expected) {
        (Noun::Task, "blocked", "pending") => "is still waiting for its dependencies".to_owned(),
        (Noun::Task, "paused", _) => "is paused".to_owned(),
        (Noun::Task, "waiting for its turn", _) => "is waiting for its turn in its group".to_owned(),
        (Noun::Task, "outdated", _) => {
            "is the cleanup of a task that has been retried or deleted since, so it can't run; cancel it instead"
                .to_owned()
        }
        (Noun::Task, "replacing too many", group) => format!(
            "can't replace more than {} tasks; cancel those in the group `{group}` first",
            crate::limits::REPLACED_TASKS
        ),
        (Noun::Task, "scheduled", "pending") => "is scheduled for later".to_owned(),
        (Noun::Task, "completed" | "cancelled", _) if expected.ends_with("failed or dead") => {
            format!("is already {actual}")
        }
        (Noun::Approval, "expired", "pending") => "has already expired".to_owned(),
        (Noun::Approval, _, "pending") => format!("has already been {actual}"),
        (Noun::Agent, "gone", _) => "has already left".to_owned(),
        (Noun::Session, "gone", _) => "has already ended".to_owned(),
        _ => {
            let state = match actual {
                "failed" => "has failed".to_owned(),
                _ => format!("is {actual}"),
            };
            format!("{state}; this only works on {noun}s that are {expected}").replace('_', " ")
        }
    }
}

/// Builds the part of a `Stale` error's message that follows the record's ID.
pub(super) fn describe_owner(noun: Noun, owner: Option<&str>) -> String {
    match (noun, owner) {
        (Noun::Approval, Some(owner)) => format!("was requested by {owner}, not by you"),
        // The owner may be the caller, who has given the wrong token.
        (Noun::Task, Some(owner)) => format!("is claimed by {owner}; your token or session doesn't match that claim"),
        (_, Some(owner)) => format!("now belongs to {owner}, not to you"),
        (_, None) => "is no longer yours".to_owned(),
    }
}

/// Builds the message for a reused idempotency key. Keys are stored with a prefix, as in `task/KEY`.
pub(super) fn describe_reused_key(stored: &str) -> String {
    let key = stored.split_once('/').map_or(stored, |(_, key)| key);
    format!("the key `{key}` was already used for a different request")
}
