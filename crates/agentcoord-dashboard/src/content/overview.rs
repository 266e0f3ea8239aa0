//! Loads the overview and the inbox.

use agentcoord::core::task::TaskFilter;
use agentcoord::monitoring::backlog::ReadyBacklog;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::session::expired::list_expired;
use agentcoord_git::Checkout;
use agentcoord_history::queue::StateCounts;
use agentcoord_plan::GraphProgress;
use agentcoord_team::RunState;
use agentcoord_util::escape::escape_line;
use agentcoord_views::agents::view::summarize_expired;
use agentcoord_views::error::CliError;
use agentcoord_views::output::backlog::BacklogView;
use agentcoord_views::output::inbox::Inbox;
use agentcoord_views::output::needs::{NeedView, to_row_kind};
use agentcoord_views::output::pause::{MAX_LISTED_PAUSES, PauseView};
use agentcoord_views::output::text::count;
use agentcoord_views::panes::Pane;
use agentcoord_views::tasks::view::TaskView;
use agentcoord_views::tasks::view::row::load_payloads;
use maud::{Html, html};

use super::{ContentLoader, render_more_link};
use crate::html::flow::render_pause_list;
use crate::html::graph::render_progress;
use crate::html::incidents::render_incidents;
use crate::html::layout::Content;
use crate::html::merge_queue::render_queue_summary;
use crate::html::run::render_runs;
use crate::html::service::{render_tags, render_throughput, render_vitals};
use crate::html::tag_health::{render_recent_runs, render_unwell_tags};
use crate::html::tasks::{TaskSection, render_state_links, render_task_table};
use crate::html::{lists, needs, output};
use crate::merge_queue::MergeQueue;
use crate::runs::narrow_to_current_runs;
use crate::task_filter::{TASKS, UNFINISHED};
use crate::view::{View, ViewParams};

/// How many incidents, and how many requests, the overview shows. Any more would push the tasks out of sight.
const MAX_OVERVIEW_NEEDS: usize = 8;
const MAX_OVERVIEW_AGENTS: usize = 20;
const MAX_OVERVIEW_WAITS: usize = 5;

impl ContentLoader<'_> {
    /// Nothing here reads the event log, so it costs the same however long that is.
    pub(super) async fn load_overview(&self, params: &ViewParams) -> Result<Content, CliError> {
        let inbox = self.load_inbox(&View::Overview, params, MAX_OVERVIEW_NEEDS).await?;
        if !params.search.is_empty() {
            return Ok(inbox);
        }

        let context = self.context;
        // A run that can't be read mustn't hide the inbox.
        let runs = self.runs().load_list().await;
        let tasks = self.load_overview_tasks(runs.as_deref().unwrap_or_default()).await?;
        let runs = match runs {
            Ok(runs) => render_runs(&runs),
            Err(error) => html! { p.bad { (escape_line(&error.message)) } },
        };
        let agents = self.load_overview_agents(params).await?;
        let expired = summarize_expired(&list_expired(&context.store().await?).await?);
        let pauses = Vec::from_iter(context.store().await?.pauses().await?.into_iter().map(PauseView::from));
        let unwell = self.inbox.iter().flat_map(Inbox::unwell_tags);
        let unwell = Vec::from_iter(unwell.take(MAX_OVERVIEW_NEEDS));
        let queue = MergeQueue::read(context, None, params).await?;

        Ok(Content {
            heading: inbox.heading,
            body: html! {
                (inbox.body)
                div { (render_unwell_tags(&unwell)) }
                @if let Some(expired) = expired { p.bad { (escape_line(&expired)) } }
                div { @if !pauses.is_empty() { (render_pause_list(&pauses, MAX_LISTED_PAUSES, self.access)) } }
                (runs)
                @if let Some(tasks) = &tasks { (tasks) }
                // Advice on setting up agents would be out of place after a finished run.
                @if tasks.is_none() || agents.is_some() { (agents.unwrap_or_else(render_no_agents)) }
                (render_queue_summary(&queue))
            },
        })
    }

    /// Returns `None` if there are no agents.
    async fn load_overview_agents(&self, params: &ViewParams) -> Result<Option<Html>, CliError> {
        let page = output::to_full_page(Pane::Agents.read(self.context).await?.as_ref());
        let view = View::Pane(Pane::Agents);

        Ok(output::find_grid(&page).filter(|grid| grid.len() > 0).map(|grid| {
            html! {
                h2 { a href=(view.url()) { "Agents" } " " b { (grid.len()) } }
                (lists::render_agents(grid, grid.rows().iter().collect(), MAX_OVERVIEW_AGENTS))
                (render_more_link(&view, params, grid.len().saturating_sub(MAX_OVERVIEW_AGENTS)))
            }
        }))
    }

    /// Returns `None` if there are no tasks.
    async fn load_overview_tasks(&self, runs: &[RunState]) -> Result<Option<Html>, CliError> {
        let context = self.context;
        let store = context.store().await?;
        let counts = self.count_states().await?;
        let (state, workers) = tokio::try_join!(store.state(), store.workers())?;
        let (loads, minutes) = {
            let queue = &self.observed.borrow().queue;
            (queue.by_tag(), queue.last_hour(state.clock.wall))
        };
        let waiting = self.load_waiting_tasks(&counts).await?;
        let recent_runs = render_recent_runs(&self.inbox.as_ref().map_err(Clone::clone)?.tags);

        // A plan comes to an end, so it has a share that's done. A service doesn't.
        let is_in_git = Checkout::open(&context.settings().root).is_some();
        let is_served = !workers.is_empty() || !is_in_git;
        let is_tagged = loads.iter().any(|load| !load.tag.is_empty()) && state.counts.dependencies == 0;
        let heading = html! { h2 { a href=(TASKS.url()) { "Tasks" } } };

        if runs.is_empty() && (is_served || is_tagged) && counts.sum(&TaskState::ALL) > 0 {
            let backlog = ReadyBacklog::read(&store).await?.map(BacklogView::from);
            let trend = backlog.and_then(|backlog| backlog.describe_trend());
            return Ok(Some(html! {
                (render_vitals(&minutes, &counts, &loads, workers.len(), trend))
                (render_throughput(&minutes))
                (heading)
                (render_state_links(&counts))
                (render_tags(loads, &workers))
                (waiting)
                (recent_runs)
            }));
        }

        let progress = narrow_to_current_runs(GraphProgress::read_briefly(&store).await?.0, runs);
        Ok((progress.total() > 0).then(|| {
            html! {
                (heading)
                (render_progress(&progress, counts.get(TaskState::Paused)))
                (render_tags(loads, &workers))
                (render_throughput(&minutes))
                (waiting)
                (recent_runs)
            }
        }))
    }

    /// Lists the first few waiting tasks. In the full list, their own subtasks can crowd them out.
    async fn load_waiting_tasks(&self, counts: &StateCounts) -> Result<Html, CliError> {
        let wanted = counts.get(TaskState::Waiting).min(MAX_OVERVIEW_WAITS);
        if wanted == 0 {
            return Ok(Html::default());
        }

        let filter = TaskFilter {
            statuses: TaskState::Waiting.statuses(),
            limit: wanted,
            ..TaskFilter::default()
        };
        let store = self.context.store().await?;
        let page = store
            .list_tasks_where(&filter, &|task| task.facts().wait().is_some())
            .await?;
        let mut tasks = Vec::from_iter(page.items.into_iter().map(TaskView::from));
        load_payloads(&store, &mut tasks).await?;
        let section = TaskSection {
            name: UNFINISHED,
            tasks,
            cursor: None,
            stopped_early: false,
        };
        Ok(html! { div.waiting-tasks { (render_task_table(&[section], &ViewParams::default())) } })
    }

    /// Loads up to `max_rows` incidents and as many requests, with the details of the expanded one.
    pub(super) async fn load_inbox(
        &self,
        view: &View,
        params: &ViewParams,
        max_rows: usize,
    ) -> Result<Content, CliError> {
        let inbox = self.inbox.as_ref().map_err(Clone::clone)?;
        let details = self.load_expanded_row(inbox, params).await;

        let mut incidents = Vec::from_iter(&inbox.rows);
        incidents.retain(|row| params.matches(&[row.label, &row.subject, &row.what]));
        let is_match = |need: &&NeedView| {
            let agent = need.agent.as_deref().unwrap_or_default();
            let location = need.location.as_deref().unwrap_or_default();
            params.matches(&[&need.id[..], need.label(), agent, &need.description, location])
        };
        let requests: Vec<&NeedView> = inbox.requests().filter(is_match).collect();
        let (incidents, more_incidents) = incidents.split_at(incidents.len().min(max_rows));
        let (requests, more_requests) = requests.split_at(requests.len().min(max_rows));
        let unlisted = inbox.count_unlisted_failures() as u64;

        Ok(Content {
            heading: Some(summarize(inbox)),
            // Each list keeps its place, so that a new incident doesn't wipe what's being typed into a request.
            body: html! {
                @if incidents.len() + requests.len() > 0 {
                    div {
                        @if !incidents.is_empty() { (render_incidents(incidents, view, params, &details, self.access)) }
                        (render_more_link(&View::INBOX, params, more_incidents.len()))
                        @if unlisted > 0 { p.more { (count(unlisted, "older failure")) " not shown" } }
                    }
                    div {
                        @if !requests.is_empty() { (needs::render_needs(requests, view, params, &details)) }
                        (render_more_link(&View::INBOX, params, more_requests.len()))
                    }
                }
            },
        })
    }

    async fn load_expanded_row(&self, inbox: &Inbox, params: &ViewParams) -> Html {
        let incident = inbox.rows.iter().find(|row| row.id == params.expanded_id);
        let request = inbox.requests().find(|need| need.id == params.expanded_id);
        let (command, id) = match (incident.and_then(|row| row.target()), request) {
            (Some((command, id, _)), _) => (command, id),
            (None, Some(need)) => (to_row_kind(need.kind), need.id.as_str()),
            (None, None) => return Html::default(),
        };

        match self.load_details(command, id).await {
            Ok(details) => details.body,
            // It may have disappeared since the inbox was read.
            Err(error) => html! { p.bad { (escape_line(&error.message)) } },
        }
    }
}

fn summarize(inbox: &Inbox) -> String {
    let requests = inbox.requests().count() as u64;
    let things = match (inbox.rows.len() as u64, requests) {
        (0, 0) => "Nothing".to_owned(),
        (0, _) => count(requests, "thing"),
        (incidents, 0) => count(incidents, "incident"),
        (incidents, _) => format!("{} and {}", count(incidents, "incident"), count(requests, "request")),
    };
    format!("{things} {} you", if inbox.len() > 1 { "need" } else { "needs" })
}

fn render_no_agents() -> Html {
    html! {
        p.faint {
            "No agents are running. " code.inline { "agentcoord team PLAN.md" } " starts some, and "
            code.inline { "agentcoord init" } " sets up those that you start yourself."
        }
    }
}
