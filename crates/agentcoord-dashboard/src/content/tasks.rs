//! Loads the list of tasks.

use std::time::Duration;

use agentcoord::Error;
use agentcoord::backend::Store;
use agentcoord::core::ids::{IdPrefix, SHORT_ID};
use agentcoord::core::task::Task;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_history::queue::StateCounts;
use agentcoord_plan::GraphProgress;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::search::{Criteria, Found, Search, is_among_finished};
use agentcoord_views::panes::actions::Access;
use agentcoord_views::tasks::listing::to_views;
use agentcoord_views::tasks::view::row::load_payloads;
use maud::{Html, html};

use super::ContentLoader;
use crate::html::filters::{render_filter_form, render_list_or_error};
use crate::html::forms::render_add_task_form;
use crate::html::tasks::{TaskSection, render_state_tabs, render_task_table};
use crate::monitor::catch_up;
use crate::task_filter::{FINISHED, TASKS, UNFINISHED, parse_criteria};
use crate::view::ViewParams;

const PAGE_SIZE: usize = 50;
/// The size of each section, on a page that has both unfinished and finished tasks.
const SECTION_SIZE: usize = 15;
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

impl ContentLoader<'_> {
    pub(super) async fn load_task_list(&self, params: &ViewParams) -> Result<Html, CliError> {
        let counts = self.count_states().await?;
        let list = render_list_or_error(self.load_filtered(params).await)?;

        Ok(html! {
            @if self.access == Access::ReadWrite { (render_add_task_form()) }
            (render_state_tabs(&counts, params))
            (render_filter_form(&TASKS, params, &["key", "group", "tag", "agent", "error", "since", "until"]))
            div { (list) }
        })
    }

    async fn load_filtered(&self, params: &ViewParams) -> Result<Html, CliError> {
        let list = self
            .load_matches(&parse_criteria(params)?, params, SECTION_SIZE)
            .await?;
        let is_unfiltered = !params.filters_tasks() && params.state.is_empty();
        let is_exact_key = !params.key.is_empty() && !params.key.ends_with('*');

        Ok(html! {
            @if let Some(list) = list { (list) }
            @else if is_unfiltered { div.empty { strong { "There are no tasks yet" } } }
            @else {
                div.empty {
                    p { "nothing found" }
                    @if is_exact_key { p { "To match the start of a key, end it with *. To match any part, use the search." } }
                }
            }
        })
    }

    /// Lists the first tasks that have a search's words, for any other page.
    pub(super) async fn search_tasks(&self, params: &ViewParams, limit: usize) -> Result<Html, CliError> {
        let list = self.load_matches(&parse_criteria(params)?, params, limit).await?;

        Ok(html! { @if let Some(list) = list { h2 { a href=(TASKS.url_with(params)) { "Tasks" } } (list) } })
    }

    /// Counts the tasks in each state. It only reads some if a team may have dropped one.
    pub(super) async fn count_states(&self) -> Result<StateCounts, CliError> {
        let store = self.context.store().await?;
        let mut state = store.state().await?;
        catch_up(self.observed, state.csn, CATCH_UP_TIMEOUT).await;
        let observed = self.observed.borrow().queue.by_state();

        // The backend counts statuses. Only the monitor can tell apart the states that share one.
        let mut counts = StateCounts::default();
        for word in TaskState::ALL {
            let statuses = word.statuses();
            let number: i64 = statuses.iter().map(|status| *status.counter(&mut state.counts)).sum();
            counts.set(word, usize::try_from(number).unwrap_or(0));
        }
        for (part, whole) in [
            (TaskState::Landing, TaskState::Active),
            (TaskState::Waiting, TaskState::Scheduled),
            (TaskState::Paused, TaskState::Blocked),
        ] {
            counts.set(part, observed.get(part).min(counts.get(whole)));
            counts.set(whole, counts.get(whole) - counts.get(part));
        }

        // A dropped task counts as cancelled, through the copy that stands in for it.
        if counts.get(TaskState::Cancelled) > 0 && self.runs().has_runs() {
            let dropped = GraphProgress::read_briefly(&store).await?.0.dropped;
            counts.set(TaskState::Done, counts.get(TaskState::Done).saturating_sub(dropped));
        }
        Ok(counts)
    }

    /// Returns `None` if it's certain that nothing matches.
    async fn load_matches(
        &self,
        criteria: &Criteria,
        params: &ViewParams,
        section_size: usize,
    ) -> Result<Option<Html>, CliError> {
        let context = self.context;
        let store = context.store().await?;
        let search = Search {
            store: &store,
            criteria,
            // It runs again with every change.
            max_looks: 1,
        };

        // A backlog mustn't hide the finished tasks, so each kind has its own section and its own pages.
        let is_one_list = !params.state.is_empty() || !params.cursor.is_empty();
        let limit = if is_one_list { PAGE_SIZE } else { section_size };
        let (mut unfinished, mut finished) = match params.cursor.as_str() {
            "" => tokio::try_join!(search.read_unfinished(None, limit), search.read_finished(None, limit))?,
            cursor if is_among_finished(cursor) => (Found::default(), search.read_finished(Some(cursor), limit).await?),
            cursor => (search.read_unfinished(Some(cursor), limit).await?, Found::default()),
        };

        if params.cursor.is_empty() && (unfinished.cursor.is_some() || finished.cursor.is_some()) {
            for task in look_up_exactly(&store, params).await? {
                let found = if task.status.is_final() {
                    &mut finished
                } else {
                    &mut unfinished
                };
                if criteria.matches(&task) && found.tasks.iter().all(|listed| listed.key != task.key) {
                    found.tasks.insert(0, task);
                }
            }
        }

        if params.state == TaskState::Done.word() {
            finished.tasks.retain(|task| !task.facts().is_dropped());
        }

        let mut sections = Vec::new();
        for (name, found) in [(UNFINISHED, unfinished), (FINISHED, finished)] {
            if !found.tasks.is_empty() || found.cursor.is_some() {
                let mut tasks = to_views(context, found.tasks).await;
                load_payloads(&store, &mut tasks).await?;
                sections.push(TaskSection {
                    name,
                    tasks,
                    cursor: found.cursor,
                    stopped_early: found.stopped_early,
                });
            }
        }
        Ok((!sections.is_empty()).then(|| render_task_table(&sections, params)))
    }
}

/// Finds the tasks whose whole key or ID is being searched for, however many others come before them.
async fn look_up_exactly(store: &Store, params: &ViewParams) -> Result<Vec<Task>, CliError> {
    let mut lookups = Vec::new();
    for key in [&params.key, &params.search].into_iter().filter(|key| !key.is_empty()) {
        lookups.push(store.find_task_by_key(key).await);
    }
    // A shorter prefix would take a scan.
    if params.search.len() >= SHORT_ID
        && let Ok(id) = IdPrefix::parse("id", &params.search)
    {
        lookups.push(store.tasks().find(&id).await);
    }

    let mut tasks = Vec::new();
    for lookup in lookups {
        match lookup {
            Ok(task) => tasks.push(task),
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(tasks)
}
