//! Reads the workspace's events, newest first.

use agentcoord::core::ids::Csn;
use agentcoord::core::lock::{LockPath, LockRecord};
use agentcoord::core::record::Event;
use agentcoord_history::records::written_records;

use super::entry::Entry;
use crate::context::Context;
use crate::error::CliError;
use crate::events::{Description, EventFormatter};
use crate::output::Stamp;

/// How many events to read at a time.
const PAGE: u64 = 1_000;

/// Returns the events after `since`, newest first. These are the locks taken on `paths` or, if that's empty, every
/// event that has a description.
///
/// # Errors
/// If the backend is unavailable.
pub(super) async fn read(
    context: &Context,
    paths: &[LockPath],
    since: Stamp,
    limit: usize,
) -> Result<Vec<Entry>, CliError> {
    let store = context.store().await?;
    let mut formatter = EventFormatter::new(context);
    let (mut found, mut end): (Vec<Entry>, _) = (Vec::new(), store.state().await?.csn.0);
    while end > 0 && found.len() < limit {
        let begin = end.saturating_sub(PAGE);
        let mut events = store
            .events(Csn(begin), usize::try_from(PAGE).unwrap_or(usize::MAX))
            .await?;
        // The last page starts at 0, so it can overlap the one that was just read.
        events.retain(|event| event.csn.0 <= end);
        // The log only keeps the most recent events.
        let Some(first) = events.first().map(|event| event.at) else {
            break;
        };
        let mut page = Vec::new();
        for event in events.into_iter().filter(|event| event.at >= since.0) {
            if !paths.is_empty() {
                page.extend(edits(&event, paths));
            } else if let Description {
                actor: by,
                sentence: Some(what),
            } = formatter.describe(&event).await?
            {
                // The name has its own column.
                let name = by.split_once(':').map_or(by.as_str(), |(_, name)| name);
                let rest = what.strip_prefix(&by).or_else(|| what.strip_prefix(name));
                let what = rest.map_or(what.clone(), |rest| rest.trim_start_matches([':', ' ']).to_owned());
                page.push(Entry {
                    at: Stamp(event.at),
                    by,
                    what,
                    paths: Vec::new(),
                    commit: None,
                });
            }
        }
        found.extend(page.into_iter().rev());
        if first < since.0 {
            break;
        }
        end = begin;
    }
    found.truncate(limit);
    Ok(found)
}

/// Returns an entry for each lock that an event granted on the `wanted` paths.
fn edits(event: &Event, wanted: &[LockPath]) -> Vec<Entry> {
    if !matches!(event.verb.as_str(), "lock/acquire" | "lock/confirm") {
        return Vec::new();
    }
    let granted = written_records::<LockRecord>(event)
        .map(|lock| lock.record)
        .filter(|lock| lock.offer.is_none());
    let entry = |lock: LockRecord| {
        let paths: Vec<String> = lock
            .paths
            .iter()
            .filter(|path| wanted.iter().any(|wanted| wanted.overlaps(path)))
            .map(ToString::to_string)
            .collect();
        // Locks that are tied to a checkout come from a coding agent's hooks, which take them on each edit.
        let verb = if lock.checkout.is_some() {
            "started editing"
        } else {
            "locked"
        };
        let why = lock.intent.map(|why| format!(": {why}")).unwrap_or_default();
        let (at, by, what) = (Stamp(event.at), format!("agent:{}", lock.name), format!("{verb}{why}"));
        (!paths.is_empty()).then_some(Entry {
            at,
            by,
            what,
            paths,
            commit: None,
        })
    };
    granted.filter_map(entry).collect()
}
