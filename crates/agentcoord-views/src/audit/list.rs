//! Searches the log from newest to oldest, and returns the matching entries in log order.

use agentcoord::backend::Store;
use agentcoord::core::audit::label::Sought;
use serde::Serialize;
use serde_json::json;

use super::view::{self, EntryView};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Grid, Page, Render, Stamp, Tone, items};

/// How many entries to read at a time. Pages grow up to `MAX_PAGE_SIZE`, because each read is a round trip to Redis.
const MIN_PAGE_SIZE: u64 = 200;
const MAX_PAGE_SIZE: u64 = 12_800;

/// Which entries to list.
#[derive(Debug, Default)]
pub struct Search {
    /// How far back to go
    pub since: Option<Stamp>,
    /// Only show entries by this agent or person
    pub agent: Option<String>,
    /// Only show entries of this type, such as `rejected`
    pub decision_type: Option<String>,
    /// Only show entries that contain all these words
    pub text: Option<String>,
    /// Leaves out entries of this type.
    pub except_type: Option<&'static str>,
    /// Makes a search stop after about this many entries.
    pub max_searched: Option<u64>,
    /// Maximum number of entries to show
    pub limit: u16,
    /// Show older entries, starting from the cursor printed by the previous page
    pub cursor: Option<u64>,
}

impl Search {
    /// Builds a coarse filter for the backend, which passes at least every entry that `matches` accepts.
    fn label_filter(&self) -> Sought {
        let since = self.since.map(Stamp::rfc3339);
        // These are shown for votes, but a program may also have stored them as types of its own.
        let kind = self
            .decision_type
            .as_deref()
            .filter(|kind| !["approved", "rejected", "voted for", "voted against"].contains(kind));
        Sought::new(since.as_deref(), self.agent.as_deref(), kind)
    }

    fn matches(&self, entry: &EntryView) -> bool {
        if self.except_type == Some(entry.decision_type.as_str()) {
            return false;
        }

        let name = entry
            .agent
            .split_once(':')
            .map_or(entry.agent.as_str(), |(_, name)| name);

        let agent_matches = self
            .agent
            .as_ref()
            .is_none_or(|agent| *agent == entry.agent || agent == name);
        let type_matches = self.decision_type.as_ref().is_none_or(|kind| {
            [
                entry.decision_type.as_str(),
                entry.verdict_or_type(),
                entry.display_type(),
            ]
            .contains(&kind.as_str())
        });
        // Writers' clocks can differ, so check every entry's time instead of stopping at the first one that's too old.
        let time_matches = self
            .since
            .is_none_or(|since| entry.timestamp().is_none_or(|at| at >= since));
        agent_matches && type_matches && time_matches && self.text.as_ref().is_none_or(|words| entry.mentions(words))
    }
}

/// The matching entries, in log order.
#[derive(Debug, Serialize)]
pub struct View {
    pub items: Vec<EntryView>,
    pub cursor: Option<String>,
    entries: u64,
    sealed: u64,
}

impl View {
    /// Wraps each entry over several lines, because a row would cut its reason short.
    fn print_in_full(&self, page: &mut Page) {
        for entry in &self.items {
            let (kind, age) = (entry.display_type(), entry.format_age());
            page.toned(
                Tone::Strong,
                format!("{}  {kind}, {age}, by {}", entry.seq, entry.agent),
            );
            page.wrapped(Tone::Plain, "  ", &entry.subject());
            for line in entry.reason.lines().filter(|line| *line != kind) {
                page.wrapped(Tone::Plain, "  | ", line);
            }
        }
    }

    fn print_rows(&self, page: &mut Page) {
        let mut grid = Grid::new(["SEQ", "WHEN", "WHO", "TYPE", "ABOUT", "WHY"]).or_line("no entries");
        for entry in &self.items {
            let cells = [
                entry.seq.to_string(),
                entry.format_age(),
                entry.agent.clone(),
                entry.display_type().to_owned(),
                entry.subject(),
                entry.reason.clone(),
            ];
            grid.row(Tone::Plain, cells);
        }
        page.grid(grid, usize::MAX, "");
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if page.is_terminal() && !self.items.is_empty() {
            self.print_in_full(page);
        } else {
            self.print_rows(page);
        }

        if self.sealed < self.entries {
            page.toned(
                Tone::Warn,
                format!("sealed up to entry {} of {}", self.sealed, self.entries),
            );
        }
        if let Some(cursor) = &self.cursor {
            page.toned(Tone::Faint, format!("older   --cursor {cursor}"));
        }
    }

    items!(|entry| entry.seq.to_string());
}

/// Lists entries.
///
/// # Errors
/// `CORRUPT` if an entry can't be read.
pub async fn search_log(context: &Context, search: Search) -> Result<View, CliError> {
    let store = context.store().await?;
    let extent = view::seal_batch(context).await?;

    // A cursor is the number of the oldest entry on the previous page.
    let last = match search.cursor {
        Some(cursor) => cursor.saturating_sub(1).min(extent.entries),
        None => extent.entries,
    };
    let (mut items, unsearched) = search_backward(&store, &search, last).await?;
    items.reverse();

    Ok(View {
        items,
        cursor: (unsearched > 0).then(|| (unsearched + 1).to_string()),
        entries: extent.entries,
        sealed: extent.sealed,
    })
}

/// Searches from entry number `last` back to the start of the log, until it has found `--limit` matches. Returns them
/// newest first, and the number of older entries that it hasn't searched.
async fn search_backward(store: &Store, search: &Search, mut last: u64) -> Result<(Vec<EntryView>, u64), CliError> {
    let filter = search.label_filter();
    // Entries are stored as JSON, so those that don't contain the agent's name, escaped in the same way, can be skipped
    // without parsing them. Without `--agent`, the name is empty and nothing is skipped.
    let quoted_name = json!(search.agent.as_deref().unwrap_or_default()).to_string();
    let escaped_name = quoted_name.trim_matches('"');

    let mut found = Vec::new();
    let mut page_size = MIN_PAGE_SIZE;
    let oldest = search.max_searched.map_or(0, |most| last.saturating_sub(most));
    while last > oldest {
        let before_page = last.saturating_sub(page_size);
        let page = store.search_audit(before_page + 1, last, &filter).await?;

        for stored in page.iter().rev().filter(|stored| stored.entry.contains(escaped_name)) {
            let entry = EntryView::read(stored)?;
            if !search.matches(&entry) {
                continue;
            }

            found.push(entry);
            if found.len() == usize::from(search.limit) {
                return Ok((found, stored.seq - 1));
            }
        }

        // The backend can skip stretches of the log that have no matches. If it does, the next match is probably close
        // to where it stopped, and a large page would only read further stretches like those.
        last = store.last_sought(before_page, &filter).await?;
        let has_skipped = last < before_page;
        page_size = if has_skipped {
            MIN_PAGE_SIZE
        } else {
            MAX_PAGE_SIZE.min(page_size * 2)
        };
    }
    Ok((found, last))
}

#[cfg(test)]
mod tests {
    use agentcoord::core::audit::{AuditEntry, label};

    use super::*;
    use crate::clock::moment;

    #[test]
    fn label_filter_passes_every_matching_entry() {
        let kinds = ["design", "amber", ""];
        let mut entries = Vec::new();
        for time in [
            "2026-01-31T12:00:59.9Z",
            "2026-01-31T14:00:59+02:00",
            "2026-01-31T12:01:00Z",
            "noon",
        ] {
            for agent in ["agent:amber", "human:a:amber", "amber", "system", ""] {
                entries.extend(kinds.map(|kind| {
                    let id = "0".repeat(32);
                    let text = "so";
                    let entry = json!({
                        "id": id, "time": time, "agent": agent, "decision_type": kind, "context": text, "reason": text,
                    });
                    let stored = AuditEntry {
                        seq: 1,
                        at: 0,
                        entry: entry.to_string(),
                    };
                    (
                        label::for_entry(&stored.entry),
                        EntryView::read(&stored).expect("an entry"),
                    )
                }));
            }
        }

        let mut found = 0;
        for since in [None, Some("2026-01-31T12:00:59.5Z"), Some("2026-01-31T12:01:00Z")] {
            for agent in [
                None,
                Some("amber"),
                Some("agent:amber"),
                Some("a:amber"),
                Some("system"),
                Some(""),
            ] {
                for kind in kinds.map(Some).into_iter().chain([None]) {
                    let since = since.map(|since| moment::parse_rfc3339(since).expect("a time"));
                    let [agent, decision_type] = [agent, kind].map(|name| name.map(str::to_owned));
                    let search = Search {
                        since,
                        agent,
                        decision_type,
                        limit: 1,
                        cursor: None,
                        ..Search::default()
                    };
                    for (label, entry) in entries.iter().filter(|(_, entry)| search.matches(entry)) {
                        assert!(search.label_filter().may_be(label), "{search:?} {entry:?}");
                        found += 1;
                    }
                }
            }
        }
        assert!(found > 100, "{found}");
    }
}
