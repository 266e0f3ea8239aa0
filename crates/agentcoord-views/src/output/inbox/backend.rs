//! Describes the backend's own trouble.

use std::path::Path;

use agentcoord::core::time::WallMs;
use agentcoord::internal::Risk;

use super::row::{IncidentRow, Topic};
use crate::clock::Stamp;

fn build_row(id: &str, label: &'static str, what: &str, advice: &str) -> IncidentRow {
    IncidentRow {
        id: id.to_owned(),
        label,
        subject: "Redis".to_owned(),
        what: what.to_owned(),
        since: None,
        advice: advice.to_owned(),
        topic: Topic::Workspace,
    }
}

pub(super) fn describe_full_redis() -> IncidentRow {
    // Pruning would also delete the failed tasks that other rows say to retry.
    let advice = "raise its `maxmemory`; `agentcoord doctor` has other options";
    build_row("redis-full", "full", "it's out of memory", advice)
}

pub(super) fn describe_eviction() -> IncidentRow {
    let what = "it may delete tasks and locks if it runs out of memory";
    build_row("redis-evicts", "evicting", what, &Risk::Evicts.advice("the server"))
}

pub(super) fn describe_refusal(code: &str) -> IncidentRow {
    let (cause, remedy) = match code {
        "NOREPLICAS" => ("too few replicas are connected", "bring its replicas back"),
        _ => ("it can't save to disk", "free up or repair its disk"),
    };
    let what = format!("it refuses writes, because {cause} ({code})");
    let advice = format!("{remedy}, and leave the workers running; they'll continue by themselves");
    build_row("redis-refuses-writes", "read-only", &what, &advice)
}

pub(super) fn describe_full_disk(directory: &Path) -> IncidentRow {
    let what = format!("there's no space for {}", directory.display());
    let advice = "free some space, and leave the workers running; they'll continue by themselves";
    IncidentRow {
        subject: "the disk".to_owned(),
        ..build_row("disk-full", "full", &what, advice)
    }
}

pub(super) fn describe_locked_database(reason: &str) -> IncidentRow {
    let advice = "get that process to let go, and leave the workers running; they'll continue by themselves";
    IncidentRow {
        subject: "SQLite".to_owned(),
        ..build_row("database-locked", "locked", reason, advice)
    }
}

pub(super) fn describe_data_loss(reason: &str, since: Option<WallMs>) -> IncidentRow {
    let advice = "add the lost tasks again, and make sure that Redis has `appendonly yes` and a persistent disk";
    IncidentRow {
        since: since.map(Stamp),
        ..build_row("data-lost", "data lost", reason, advice)
    }
}
