//! Finds failovers, failbacks and Redis restarts, which are recorded as audit entries.

use agentcoord::EngineKind;
use agentcoord::audit::Entry;
use agentcoord::core::record::{AuditRecord, Event};
use agentcoord::core::time::WallMs;

use super::model::BackendSwitch;
use crate::records::written_records;

const ENTRY_TYPES: [&str; 2] = ["engine_switch", "engine_restart"];

pub(super) fn find(event: &Event, at: WallMs) -> impl Iterator<Item = BackendSwitch> {
    written_records::<AuditRecord>(event)
        // An entry in any other format isn't one that AgentCoord wrote about itself.
        .filter_map(|record| Entry::decode(&record.entry).ok())
        .filter(|entry| ENTRY_TYPES.contains(&entry.decision_type.as_str()))
        .map(move |entry| BackendSwitch {
            at,
            to: parse_target(&entry.context),
            reason: entry.reason,
        })
}

/// Reads the new backend from an entry's context, which is stored as `redis to files, epoch 7`.
fn parse_target(context: &str) -> Option<EngineKind> {
    let (_, rest) = context.split_once(" to ")?;

    [EngineKind::Files, EngineKind::Redis]
        .into_iter()
        .find(|kind| rest.starts_with(kind.word()))
}
