//! Keeps the history behind the views that show one, so that a refresh only has to read the new events.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use agentcoord::backend::Store;
use agentcoord::core::ids::Csn;
use agentcoord::core::limits::EVENT_WINDOW;
use agentcoord::core::time::WallMs;
use agentcoord_history::story::{Story, Subject};
use agentcoord_history::{Cursor, History, Timeline};
use agentcoord_plan::{GraphRecords, TaskGraph};
use agentcoord_team::{ActionReader, RunWatch};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::story::{LogFile, catch_up};

use crate::html::transcript::MAX_ACTIONS;
use crate::range::TimeRange;

/// How long to keep a history that no page is showing.
const IDLE_HISTORY_TTL: Duration = Duration::from_secs(120);

/// There's one history for each length of range in use, so that a short range never pays for a long one.
///
/// An entry is taken out of its cell while it's brought up to date, so that no borrow is held across an `await`. If the
/// update fails, the entry is gone, and the next refresh reads it from the start.
#[derive(Default)]
pub(crate) struct Histories {
    ranges: RefCell<HashMap<u64, CachedHistory>>,
    stories: RefCell<HashMap<Subject, (Story, Instant)>>,
    graph: RefCell<Option<(GraphRecords, Cursor)>>,
    /// The transcripts of tasks, by ID.
    actions: RefCell<HashMap<String, (ActionReader, Instant)>>,
    runs: RefCell<RunWatch>,
}

struct CachedHistory {
    history: History,
    first_read: LogEnd,
    last_used: Instant,
}

/// Where the event log ended at some point in time.
#[derive(Clone, Copy)]
struct LogEnd {
    at: WallMs,
    csn: Csn,
}

impl Histories {
    /// Returns a timeline that covers `range`. It may start earlier.
    pub(crate) async fn timeline(&self, store: &Store, range: TimeRange) -> Result<Timeline, CliError> {
        let state = store.state().await?;
        let now = LogEnd {
            at: state.clock.wall,
            csn: state.csn,
        };

        let cached = self.ranges.borrow_mut().remove(&range.millis());
        let (history, first_read) = match cached {
            Some(mut cached) if !is_outgrown(cached.first_read, now, range) => {
                cached.history.catch_up(store).await?;
                (cached.history, cached.first_read)
            }
            _ => (History::read(store, now.at.saturating_sub(range.millis())).await?, now),
        };

        let timeline = history.timeline();
        let cached = CachedHistory {
            history,
            first_read,
            last_used: Instant::now(),
        };
        self.ranges.borrow_mut().insert(range.millis(), cached);
        Ok(timeline)
    }

    /// Brings the history of a task or an agent up to date, and passes it to `render`.
    pub(crate) async fn with_story<T>(
        &self,
        context: &Context,
        subject: Subject,
        render: impl FnOnce(&Story) -> T,
    ) -> Result<T, CliError> {
        let cached = self.stories.borrow_mut().remove(&subject);
        let story = match cached {
            Some((mut story, _)) => story.catch_up(context.connection().await?).await.map(|()| story),
            None => Story::read(context.connection().await?, subject.clone()).await,
        }?;

        let rendered = render(&story);
        self.stories.borrow_mut().insert(subject, (story, Instant::now()));
        Ok(rendered)
    }

    /// Brings a task's transcript up to date, and passes it to `render`. There's none until a team starts on the task.
    pub(crate) fn with_actions<T>(
        &self,
        context: &Context,
        key: &str,
        render: impl FnOnce(Option<&ActionReader>) -> T,
    ) -> Result<T, CliError> {
        let Some(log) = LogFile::find_agent_log(context, key) else {
            return Ok(render(None));
        };
        let mut actions = self.actions.borrow_mut();
        let open = || (ActionReader::new(log.path().to_owned(), MAX_ACTIONS), Instant::now());
        let (reader, last_used) = actions.entry(key.to_owned()).or_insert_with(open);

        *last_used = Instant::now();
        catch_up(reader)?;
        Ok(render(Some(reader)))
    }

    /// Lends out what's known about the branches of runs.
    pub(crate) async fn with_runs<T>(&self, read: impl AsyncFnOnce(&mut RunWatch) -> T) -> T {
        let mut watch = self.runs.take();
        let result = read(&mut watch).await;
        self.runs.replace(watch);
        result
    }

    /// Returns the task graph. Its tasks are only read again if events have been missed.
    pub(crate) async fn graph(&self, store: &Store) -> Result<TaskGraph, CliError> {
        let last = store.state().await?.csn;

        let mut cached = self.graph.take();
        if let Some((records, cursor)) = &mut cached {
            let is_up_to_date = apply_events(store, records, cursor, last).await?;
            if !is_up_to_date {
                cached = None;
            }
        }

        let (records, cursor) = match cached {
            Some(cached) => cached,
            None => (GraphRecords::load(store).await?, Cursor::after(last)),
        };
        let graph = records.to_graph();
        self.graph.replace(Some((records, cursor)));
        Ok(graph)
    }

    pub(crate) fn drop_unused(&mut self) {
        let is_in_use = |last_used: &Instant| last_used.elapsed() < IDLE_HISTORY_TTL;
        self.ranges.get_mut().retain(|_, cached| is_in_use(&cached.last_used));
        self.stories.get_mut().retain(|_, (_, last_used)| is_in_use(last_used));
        self.actions.get_mut().retain(|_, (_, last_used)| is_in_use(last_used));
    }
}

/// Returns false if the log doesn't have all the events since the cursor.
async fn apply_events(
    store: &Store,
    records: &mut GraphRecords,
    cursor: &mut Cursor,
    last: Csn,
) -> Result<bool, CliError> {
    if cursor.is_lost(store, last).await? {
        return Ok(false);
    }

    while let Some(page) = cursor.next_page(store, last).await? {
        if page.follows_gap {
            return Ok(false);
        }
        page.events.iter().try_for_each(|event| records.apply(event))?;
    }
    Ok(true)
}

/// A history never forgets, so it's replaced once it could hold twice as much as a new one.
fn is_outgrown(first_read: LogEnd, now: LogEnd, range: TimeRange) -> bool {
    now.at.abs_diff(first_read.at) > range.millis() || now.csn.0.abs_diff(first_read.csn.0) > EVENT_WINDOW
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range::MINUTE;

    #[test]
    fn history_is_replaced_after_a_whole_range_or_a_whole_log() {
        let end = |at, csn| LogEnd { at, csn: Csn(csn) };
        let is_outgrown_by = |now| is_outgrown(end(0, 0), now, TimeRange::FiveMinutes);

        assert!(!is_outgrown_by(end(5 * MINUTE, EVENT_WINDOW)));
        assert!(is_outgrown_by(end(5 * MINUTE + 1, 1)));
        assert!(is_outgrown_by(end(1, EVENT_WINDOW + 1)));
    }
}
