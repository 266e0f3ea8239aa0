//! Reads the workspace's events, newest first.

use agentcoord::backend::Connection;
use agentcoord::core::ids::Csn;
use agentcoord::core::lock::{LockPath, LockRecord};
use agentcoord::core::principal::Principal;
use agentcoord::core::record::Event;
use agentcoord::monitoring::outcome::{LandingResult, Outcome, Record};
use agentcoord_history::narration::{Description, Narrator, affects_agent};
use agentcoord_history::records::written_records;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Stamp;

use super::entry::Entry;
use super::folding::FoldedEntries;
use super::query::Query;

/// How many events to read at a time.
const PAGE_SIZE: u64 = 1_000;

/// Returns the entries for the events that match the query, newest first.
///
/// # Errors
/// If the backend is unavailable.
pub(super) async fn read(context: &Context, query: &Query) -> Result<Vec<Entry>, CliError> {
    let store = context.store().await?;
    let connection = context.connection().await?;
    let mut narrator = Narrator::new(query.detail);
    let mut found = FoldedEntries::default();

    // Events are numbered in order, so page backward from the latest one. Each page has the events after `begin`, up to
    // and including `end`.
    let mut end = store.state().await?.csn.0;
    while end > 0 && found.len() < query.limit {
        let begin = end.saturating_sub(PAGE_SIZE);
        let mut events = store
            .events(Csn(begin), usize::try_from(PAGE_SIZE).unwrap_or(usize::MAX))
            .await?;
        // The last page starts at 0, so it can overlap the one that was just read.
        events.retain(|event| event.csn.0 <= end);

        // An empty page means that everything older has been pruned.
        let Some(oldest) = events.first() else {
            break;
        };

        let page = describe_page(connection, &mut narrator, &events, query).await?;
        for (event, entry) in page.into_iter().rev() {
            found.push_older(event, entry);
        }

        if oldest.at < query.since.0 {
            break;
        }
        end = begin;
    }

    let mut entries = found.into_entries();
    entries.truncate(query.limit);
    Ok(entries)
}

/// Returns the entries that match the query, each with the event that it came from.
///
/// Events are described oldest first, because later ones rely on the names in earlier ones.
async fn describe_page<'a>(
    connection: &Connection,
    narrator: &mut Narrator,
    events: &'a [Event],
    query: &Query,
) -> Result<Vec<(&'a Event, Entry)>, CliError> {
    let mut page = Vec::new();

    for event in events.iter().filter(|event| event.at >= query.since.0) {
        let entries = if query.paths.is_empty() {
            Vec::from_iter(to_entry(event, narrator.describe(connection, event).await?))
        } else {
            find_file_entries(connection, narrator, event, &query.paths).await?
        };

        // `--agent` selects what an agent did, and also what happened to it.
        let happened_to_agent = || query.agent.as_ref().is_some_and(|name| affects_agent(event, name));
        for entry in entries {
            if query.includes_author(&entry) || happened_to_agent() {
                page.push((event, entry));
            }
        }
    }
    Ok(page)
}

/// Returns `None` for an event that the narrator has nothing to say about.
fn to_entry(event: &Event, description: Description) -> Option<Entry> {
    let what = description.predicate()?.to_owned();
    Some(Entry::new(Stamp(event.at), description.actor, what))
}

/// Returns an entry for each lock, refusal and merge conflict on the `wanted` paths.
async fn find_file_entries(
    connection: &Connection,
    narrator: &mut Narrator,
    event: &Event,
    wanted: &[LockPath],
) -> Result<Vec<Entry>, CliError> {
    let contested = match Record::from_event(event).map(|record| record.outcome) {
        Some(Outcome::Refused(refusal)) => refusal.paths,
        Some(Outcome::LandingFinished {
            result: LandingResult::Conflict { paths },
            ..
        }) => paths,
        _ => return Ok(find_edits(event, wanted)),
    };

    // A name that isn't a valid path can't have been asked for.
    let contested: Vec<LockPath> = contested.iter().filter_map(|path| LockPath::parse(path).ok()).collect();
    let paths = select_paths(&contested, wanted);
    if paths.is_empty() {
        return Ok(Vec::new());
    }

    let entry = to_entry(event, narrator.describe(connection, event).await?);
    Ok(Vec::from_iter(entry.map(|entry| Entry { paths, ..entry })))
}

/// Returns an entry for each lock that an event granted on the `wanted` paths.
fn find_edits(event: &Event, wanted: &[LockPath]) -> Vec<Entry> {
    if !matches!(event.verb.as_str(), "lock/acquire" | "lock/confirm") {
        return Vec::new();
    }

    // A lock that has only been offered to a waiter doesn't count until the waiter confirms it.
    let granted = written_records::<LockRecord>(event)
        .map(|lock| lock.record)
        .filter(|lock| lock.offer.is_none());
    let to_entry = |lock: LockRecord| {
        // Locks that are tied to a checkout come from a coding agent's hooks, which take them on each edit.
        let verb = if lock.checkout.is_some() {
            "started editing"
        } else {
            "locked"
        };
        let why = lock.intent.map(|why| format!(": {why}")).unwrap_or_default();

        Entry {
            paths: select_paths(&lock.paths, wanted),
            ..Entry::new(
                Stamp(event.at),
                Principal::Agent(&lock.name).to_string(),
                format!("{verb}{why}"),
            )
        }
    };
    granted.map(to_entry).filter(|entry| !entry.paths.is_empty()).collect()
}

fn select_paths(paths: &[LockPath], wanted: &[LockPath]) -> Vec<String> {
    paths
        .iter()
        .filter(|path| wanted.iter().any(|wanted| wanted.overlaps(path)))
        .map(ToString::to_string)
        .collect()
}
