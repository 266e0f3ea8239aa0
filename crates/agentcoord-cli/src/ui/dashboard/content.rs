//! Loads the content of each view, by running commands and rendering their output.

use agentcoord::escape::escape_line;
use agentcoord_plan::TaskGraph;
use jiff::tz::TimeZone;
use maud::{Markup, html};

use super::histories::Histories;
use super::html::forms::{ActionForms, render_add_task_form};
use super::html::graph::render_graph;
use super::html::layout::Content;
use super::html::merge_queue::render_merge_queue;
use super::html::output::{self, DetailsPage};
use super::html::timeline::render_timeline;
use super::html::{lists, locks, log, needs, table};
use super::merge_queue::MergeQueue;
use super::timeline::Chart;
use super::view::{View, ViewParams, command_noun};
use crate::error::CliError;
use crate::output::grid::Row;
use crate::output::page::Part;
use crate::output::{Answer, Grid};
use crate::ui::panes::actions::{Access, Input, approval_digest, available_actions};
use crate::ui::panes::{Pane, details_command};
use crate::ui::runner::{CommandResult, CommandRunner};

/// How many needs the overview shows. Any more would push the agents out of sight.
const MAX_OVERVIEW_NEEDS: usize = 15;
const MAX_OVERVIEW_AGENTS: usize = 20;

/// Loads the content of views for one refresh.
pub(super) struct ContentLoader<'a> {
    pub(super) runner: CommandRunner<'a>,
    pub(super) access: Access,
    /// The result of `inbox`, which all views share.
    pub(super) inbox: &'a CommandResult,
    /// Recent events, newest first.
    pub(super) log: &'a [String],
    pub(super) histories: &'a Histories,
}

impl ContentLoader<'_> {
    pub(super) async fn load(&self, view: &View, params: &ViewParams) -> Result<Content, CliError> {
        match view {
            View::Overview => {
                let inbox = self.load_inbox(view, params, MAX_OVERVIEW_NEEDS).await?;
                let agents = self.load_overview_agents(params).await?;
                Ok(Content {
                    heading: inbox.heading,
                    body: html! { (inbox.body) (agents) },
                })
            }
            View::Pane(Pane::Inbox) => self.load_inbox(view, params, usize::MAX).await,
            View::Pane(pane) => self.load_pane(*pane, params).await.map(Content::without_heading),
            View::Timeline => self.load_timeline(params).await.map(Content::without_heading),
            View::Graph => self.load_graph(params).await.map(Content::without_heading),
            View::MergeQueue => self.load_merge_queue(params).await.map(Content::without_heading),
            View::Log => Ok(Content::without_heading(log::render_log(self.log, params))),
            View::Details { show_command, id } => self.load_details(show_command, id).await,
        }
    }

    /// Loads the first `max_rows` things that need a person, and the details of the expanded one.
    async fn load_inbox(&self, view: &View, params: &ViewParams, max_rows: usize) -> Result<Content, CliError> {
        let inbox = self.inbox.as_deref().map_err(Clone::clone)?;
        let page = output::to_full_page(inbox);
        let mut rows: Vec<&Row> = output::table_rows(&page).collect();

        let details = self.load_expanded_need(&rows, params).await;
        let heading = match rows.len() {
            0 => "Nothing needs you".to_owned(),
            1 => "1 thing needs you".to_owned(),
            count => format!("{count} things need you"),
        };

        rows.retain(|row| params.matches(&row.cells));
        let (shown, hidden) = rows.split_at(rows.len().min(max_rows));

        Ok(Content {
            heading: Some(heading),
            body: html! {
                @if !shown.is_empty() { (needs::render_needs(shown, view, params, &details)) }
                (render_more_link(&View::INBOX, params, hidden.len()))
            },
        })
    }

    async fn load_expanded_need(&self, rows: &[&Row], params: &ViewParams) -> Markup {
        let mut subjects = rows.iter().filter_map(|row| row.subject.as_ref());
        let Some(subject) = subjects.find(|subject| subject.id == params.expanded_id) else {
            return Markup::default();
        };

        match self.load_details(subject.opens, &subject.id).await {
            Ok(details) => details.body,
            // It may have disappeared since the inbox was read.
            Err(error) => html! { p.bad { (escape_line(&error.message)) } },
        }
    }

    async fn load_overview_agents(&self, params: &ViewParams) -> Result<Markup, CliError> {
        let agents = self.list_rows(Pane::Agents, params).await?;
        let agents_view = View::Pane(Pane::Agents);

        Ok(render_with_search(agents.as_ref(), params, |grid, rows| {
            let count = rows.len();
            html! {
                @if count > 0 { h2 { a href=(agents_view.url()) { "Agents" } " " b { (count) } } }
                (lists::render_agents(grid, rows, MAX_OVERVIEW_AGENTS))
                (render_more_link(&agents_view, params, count.saturating_sub(MAX_OVERVIEW_AGENTS)))
            }
        }))
    }

    async fn load_pane(&self, pane: Pane, params: &ViewParams) -> Result<Markup, CliError> {
        let list = self.list_rows(pane, params).await?;

        let body = render_with_search(list.as_ref(), params, |grid, rows| match pane {
            Pane::Agents => lists::render_agents(grid, rows, usize::MAX),
            Pane::Locks => locks::render_locks(grid, &rows),
            Pane::Tasks => lists::render_tasks(list.as_ref(), grid, rows),
            Pane::Inbox | Pane::Board => table::render_table(grid, &rows),
        });

        let can_add_task = pane == Pane::Tasks && self.access == Access::ReadWrite;
        Ok(html! { @if can_add_task { (render_add_task_form()) } (body) })
    }

    async fn load_timeline(&self, params: &ViewParams) -> Result<Markup, CliError> {
        let store = self.runner.context().store().await?;
        let timeline = self.histories.timeline(&store, params.range).await?;

        Ok(render_timeline(
            &Chart::new(&timeline, params, TimeZone::system()),
            params,
        ))
    }

    async fn load_graph(&self, params: &ViewParams) -> Result<Markup, CliError> {
        let store = self.runner.context().store().await?;
        Ok(render_graph(TaskGraph::load(&store).await?, params))
    }

    async fn load_merge_queue(&self, params: &ViewParams) -> Result<Markup, CliError> {
        let context = self.runner.context();
        let store = context.store().await?;
        let timeline = self.histories.timeline(&store, params.range).await?;

        let queue = MergeQueue::read(context, &timeline, params).await?;
        Ok(render_merge_queue(&queue, params))
    }

    /// Loads one row in full, with a form for each action on it.
    async fn load_details(&self, show_command: &str, id: &str) -> Result<Content, CliError> {
        let details = self.runner.run(&details_command(show_command, id)).await?;
        let page = output::to_full_page(details.as_ref());
        let DetailsPage { title, body } = output::render_details(&page, show_command, id);

        let actions = match self.access {
            Access::ReadWrite => available_actions(show_command, page.state()),
            Access::ReadOnly => Vec::new(),
        };
        let agent_names = if actions.iter().any(|action| action.input == Some(Input::AgentName)) {
            self.list_agent_names().await?
        } else {
            Vec::new()
        };

        let digest = approval_digest(details.as_ref());
        let forms = ActionForms {
            show_command,
            id,
            title,
            digest: digest.as_deref(),
            agent_names: &agent_names,
        };

        Ok(Content {
            heading: Some(title.to_owned()),
            body: html! { article class=(command_noun(show_command)) { (body) (forms.render(&actions)) } },
        })
    }

    async fn list_rows(&self, pane: Pane, params: &ViewParams) -> CommandResult {
        let command = if params.search.is_empty() {
            pane.list_command()
        } else {
            pane.search_command()
        };
        self.runner.run(&command).await
    }

    async fn list_agent_names(&self) -> Result<Vec<String>, CliError> {
        let agents = self.runner.run(&Pane::Agents.list_command()).await?;
        let page = output::to_full_page(agents.as_ref());

        let subjects = output::table_rows(&page).filter_map(|row| row.subject.as_ref());
        Ok(subjects.map(|subject| subject.id.clone()).collect())
    }
}

/// Renders a command's output, passing the table rows that match the search to `render_rows`.
fn render_with_search(
    list: &dyn Answer,
    params: &ViewParams,
    render_rows: impl Fn(&Grid, Vec<&Row>) -> Markup,
) -> Markup {
    let page = output::to_full_page(list);

    html! {
        @for part in page.parts() {
            @if let Part::Table(grid, _) = part {
                @let rows: Vec<&Row> = grid.rows().iter().filter(|row| params.matches(&row.cells)).collect();
                @if rows.is_empty() && !params.search.is_empty() { p.faint { "nothing found" } }
                (render_rows(grid, rows))
            } @else {
                (output::render_part(part))
            }
        }
    }
}

/// Links to the view that has the rest of the rows, if any were left out.
fn render_more_link(view: &View, params: &ViewParams, hidden_rows: usize) -> Markup {
    html! {
        @if hidden_rows > 0 {
            p.more { a href=(view.url_with(&params.collapsed())) { (hidden_rows) " more" } }
        }
    }
}
