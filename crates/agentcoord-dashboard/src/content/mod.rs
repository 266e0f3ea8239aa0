//! Loads the content of each view.

mod board;
mod flow;
mod overview;
mod task_page;
mod tasks;

use agentcoord_history::story::Subject;
use agentcoord_views::agents::list::read_agents;
use agentcoord_views::approvals::draft::Draft;
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::approvals::vote::has_voted;
use agentcoord_views::audit;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::events::Line;
use agentcoord_views::locks::listing::LockList;
use agentcoord_views::locks::show::read_locks;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::Stamp;
use agentcoord_views::output::grid::{Row, RowKind};
use agentcoord_views::output::inbox::Inbox;
use agentcoord_views::output::page::Part;
use agentcoord_views::panes::actions::{Access, ActionKind, available_actions};
use agentcoord_views::panes::{MAX_SEARCHED_ROWS, Pane, read_details};
use agentcoord_views::tasks::view::step::WholeStep;
use jiff::tz::TimeZone;
use maud::{Html, html};
use tokio::sync::watch;

use crate::commits::load_commits;
use crate::histories::Histories;
use crate::html::decisions::{DEAD_LETTER, render_decisions, render_filters};
use crate::html::filters::{render_filter_form, render_list_or_error, render_state_choices};
use crate::html::forms::{ActionForms, render_revoke_forms};
use crate::html::graph::render_graph;
use crate::html::layout::Content;
use crate::html::merge_queue::render_merge_queue;
use crate::html::output::{self, DetailsPage};
use crate::html::reply::render_reply_form;
use crate::html::story::{render_agent_story, render_check_output};
use crate::html::timeline::render_timeline;
use crate::html::{lists, locks, log, table};
use crate::merge_queue::MergeQueue;
use crate::monitor::Observed;
use crate::runs::RunLoader;
use crate::task_filter::parse_time;
use crate::timeline::Chart;
use crate::view::{View, ViewParams, nonempty};

const MAX_RESULTS_PER_LIST: usize = 10;
const MAX_DECISIONS: u16 = 100;
/// A search runs again with every change, so it can't read a long log to its start.
const MAX_SEARCHED_DECISIONS: u64 = 3_000;

/// Loads the content of views for one refresh.
pub(crate) struct ContentLoader<'a> {
    pub(crate) context: &'a Context,
    pub(crate) access: Access,
    /// What needs a person, which all views share.
    pub(crate) inbox: &'a Result<Inbox, CliError>,
    /// Recent events, newest first.
    pub(crate) log: &'a [Line],
    pub(crate) histories: &'a Histories,
    pub(crate) observed: &'a watch::Receiver<Observed>,
}

impl ContentLoader<'_> {
    pub(crate) async fn load(&self, view: &View, params: &ViewParams) -> Result<Content, CliError> {
        if params.search.is_empty() {
            return self.load_view(view, params).await;
        }

        // A list keeps its matching rows. Any other page makes way for the results.
        let own = match view {
            View::Details { .. } | View::Commits(_) | View::Output(_) | View::Run(_) | View::Step(_) | View::Flow => {
                Content::default()
            }
            _ => self.load_view(view, params).await?,
        };
        let elsewhere = self.search_elsewhere(view, params).await?;
        let is_empty = html! { (own.body) (elsewhere) }.into_string().is_empty();

        Ok(Content {
            heading: Some(format!("Results for “{}”", params.search)),
            body: html! {
                (own.body)
                (elsewhere)
                @if is_empty { p.faint { "nothing found" } }
                @if *view != View::Log { (log::render_limit()) }
            },
        })
    }

    async fn load_view(&self, view: &View, params: &ViewParams) -> Result<Content, CliError> {
        match view {
            View::Overview => self.load_overview(params).await,
            View::Pane(Pane::Inbox) => self.load_inbox(view, params, usize::MAX).await,
            View::Pane(Pane::Locks) => self.load_locks(params).await.map(Content::without_heading),
            View::Pane(Pane::Tasks) => self.load_task_list(params).await.map(Content::without_heading),
            View::Pane(Pane::Agents) => self.load_agents(view, params).await.map(Content::without_heading),
            View::Pane(Pane::Board) => self.load_board(params).await.map(Content::without_heading),
            View::Flow => self.load_flow().await.map(Content::without_heading),
            View::Step(id) => self.load_step(id, &params.step).await,
            View::Timeline => self.load_timeline(params).await.map(Content::without_heading),
            View::Graph => self.load_graph(params).await.map(Content::without_heading),
            View::MergeQueue => self.load_merge_queue(params).await.map(Content::without_heading),
            View::Decisions => {
                let found = self.find_decisions(params, MAX_DECISIONS).await;
                Ok(Content::without_heading(html! {
                    (render_filters(params))
                    (render_filter_form(view, params, &["agent", "since"]))
                    (render_list_or_error(found.map(|found| render_decisions(&found, params)))?)
                }))
            }
            View::Log => Ok(Content::without_heading(log::render_log(self.log, params))),
            View::Commits(range) => load_commits(self.context, range, None),
            View::Output(name) => Ok(Content::without_heading(render_check_output(self.context, name))),
            View::Run(branch) => self.runs().load_run(branch).await,
            View::Details {
                row_kind: RowKind::Task,
                id,
            } => self.load_task_page(id).await,
            View::Details { row_kind, id } => {
                let mut content = self.load_details(*row_kind, id).await?;
                if *row_kind == RowKind::Agent {
                    let story = self.load_agent_story(id).await?;
                    content.body = html! { (content.body) (story) };
                }
                Ok(content)
            }
        }
    }

    fn runs(&self) -> RunLoader<'_> {
        RunLoader {
            context: self.context,
            histories: self.histories,
            access: self.access,
        }
    }

    /// Lists the first matches in each list that the view doesn't show itself.
    async fn search_elsewhere(&self, view: &View, params: &ViewParams) -> Result<Html, CliError> {
        // The view's own filters don't apply to other lists.
        let params = &ViewParams::for_search(&params.search);
        let mut sections = Vec::new();

        if ![View::Pane(Pane::Tasks), View::Graph].contains(view) {
            sections.push(self.search_tasks(params, MAX_RESULTS_PER_LIST).await?);
        }
        for pane in [Pane::Agents, Pane::Locks] {
            if *view == View::Pane(pane) {
                continue;
            }

            let page = output::to_full_page(pane.read(self.context).await?.as_ref());
            let Some(grid) = output::find_grid(&page) else { continue };
            let rows: Vec<&Row> = grid.rows().iter().filter(|row| params.matches(&row.cells)).collect();
            let (shown, hidden) = rows.split_at(rows.len().min(MAX_RESULTS_PER_LIST));

            sections.push(html! {
                @if !rows.is_empty() {
                    h2 { (pane.title()) " " b { (rows.len()) } }
                    (table::render_table(grid, shown))
                    (render_more_link(&View::Pane(pane), params, hidden.len()))
                }
                @if grid.len() >= MAX_SEARCHED_ROWS {
                    p.faint { "Only the first " (grid.len()) " " (pane.subcommand()) " were searched in full." }
                }
            });
        }
        if *view != View::Pane(Pane::Board) {
            sections.push(self.search_board(params, MAX_RESULTS_PER_LIST).await?);
        }
        if *view != View::Decisions {
            let found = self.find_decisions(params, MAX_RESULTS_PER_LIST as u16).await?;
            if !found.items.is_empty() || found.cursor.is_some() {
                sections.push(html! { h2 { "Decisions" } (render_decisions(&found, params)) });
            }
        }

        let events = self
            .log
            .iter()
            .filter(|line| params.matches(std::slice::from_ref(&line.text)));
        let events: Vec<&Line> = events.take(MAX_RESULTS_PER_LIST).collect();

        Ok(html! {
            @for section in sections { (section) }
            @if !events.is_empty() && *view != View::Log {
                h2 { a href=(View::Log.url_with(params)) { "Log" } }
                (log::render_lines(&events))
            }
        })
    }

    async fn find_decisions(&self, params: &ViewParams, limit: u16) -> Result<audit::list::View, CliError> {
        let search = audit::list::Search {
            decision_type: nonempty(&params.noun),
            agent: nonempty(&params.agent),
            since: parse_time("since", &params.since)?.map(Stamp),
            text: Some(params.search.clone()),
            // A bad deploy would bury everything that people have decided.
            except_type: (params.noun.is_empty() && params.search.is_empty()).then_some(DEAD_LETTER),
            cursor: params.cursor.parse().ok(),
            limit,
            max_searched: Some(MAX_SEARCHED_DECISIONS),
        };
        audit::list::search_log(self.context, search).await
    }

    async fn load_step(&self, id: &str, name: &str) -> Result<Content, CliError> {
        let task = find_task(self.context, id).await?.task;
        let step = WholeStep::read(&self.context.store().await?, &task, name).await?;
        let page = output::to_full_page(&step);
        let DetailsPage { title, body } = output::render_details(&page, None, id);

        Ok(Content {
            heading: Some(title.to_owned()),
            body: html! { article.step { div { (body) } } },
        })
    }

    async fn load_agent_story(&self, id: &str) -> Result<Html, CliError> {
        let context = self.context;
        let agent = context.store().await?.agents().find(id).await?;
        let name = agent.name;
        let since = agent.started_at;
        let subject = Subject::Agent { name, since };
        self.histories.with_story(context, subject, render_agent_story).await
    }

    /// Returns the branch of the run whose review a thread asks for.
    fn find_reviewed_branch(&self, row_kind: RowKind, id: &str) -> Option<&str> {
        let mut needs = self.inbox.as_ref().ok()?.requests();
        let need = needs.find(|need| row_kind == RowKind::Thread && need.id.starts_with(id))?;
        need.branch.as_deref()
    }

    async fn load_agents(&self, view: &View, params: &ViewParams) -> Result<Html, CliError> {
        let page = output::to_full_page(&read_agents(self.context, params.state == "all").await?);

        Ok(html! {
            (render_state_choices(view, params, "live", &["all"]))
            @for part in page.parts() {
                @if let Part::Table(grid, _) = part {
                    @let rows: Vec<&Row> = grid.rows().iter().filter(|row| params.matches(&row.cells)).collect();
                    @if rows.is_empty() && !params.search.is_empty() { p.faint { "nothing found" } }
                    (lists::render_agents(grid, rows, usize::MAX))
                } @else {
                    (output::render_part(part))
                }
            }
        })
    }

    async fn load_locks(&self, params: &ViewParams) -> Result<Html, CliError> {
        let list = LockList::read(self.context, None, MAX_SEARCHED_ROWS).await?;

        Ok(html! {
            (locks::render_locks(&list.items, params))
            @if !list.total.is(list.items.len()) { p.faint { (list.items.len()) " of " (list.total) } }
        })
    }

    async fn load_timeline(&self, params: &ViewParams) -> Result<Html, CliError> {
        let store = self.context.store().await?;
        let timeline = self.histories.timeline(&store, params.range).await?;

        Ok(render_timeline(
            &Chart::new(&timeline, params, TimeZone::system()),
            params,
        ))
    }

    async fn load_graph(&self, params: &ViewParams) -> Result<Html, CliError> {
        let store = self.context.store().await?;
        Ok(render_graph(self.histories.graph(&store).await?, params))
    }

    async fn load_merge_queue(&self, params: &ViewParams) -> Result<Html, CliError> {
        let context = self.context;
        let store = context.store().await?;
        let timeline = self.histories.timeline(&store, params.range).await?;

        let queue = MergeQueue::read(context, Some(&timeline), params).await?;
        Ok(render_merge_queue(&queue, params))
    }

    /// Loads one row in full, with a form for each action on it.
    async fn load_details(&self, row_kind: RowKind, id: &str) -> Result<Content, CliError> {
        let details = read_details(self.context, row_kind, id).await?;
        let page = output::to_full_page(details.as_ref());
        let DetailsPage { title, body } = output::render_details(&page, Some(row_kind), id);

        let review = self.find_reviewed_branch(row_kind, id);
        let mut actions = match self.access {
            // A reply would only dismiss it.
            Access::ReadWrite if review.is_some() => Vec::new(),
            Access::ReadWrite if row_kind == RowKind::Approval && has_voted(self.context, id).await? => Vec::new(),
            // Each holder gets a form of its own.
            Access::ReadWrite if row_kind == RowKind::Lock => Vec::new(),
            Access::ReadWrite => available_actions(row_kind, page.state()),
            Access::ReadOnly => Vec::new(),
        };

        let revoke_forms = match (row_kind, self.access) {
            (RowKind::Lock, Access::ReadWrite) => {
                render_revoke_forms(&read_locks(self.context, &[id.to_owned()]).await?.list_covering())
            }
            _ => Html::default(),
        };

        let digest = details.digest();
        let mut reply_form = Html::default();
        if let Some(approve) = actions.iter().position(|action| action.kind == ActionKind::Approve) {
            let detail = find_approval(self.context, id).await?;
            if let Some(draft) = Draft::read(&self.context.store().await?, &detail).await? {
                actions.remove(approve);
                reply_form = render_reply_form(&detail.approval.key, title, digest.as_deref(), &draft);
            }
        }

        let forms = ActionForms {
            row_kind,
            id,
            title,
            digest: digest.as_deref(),
            agent_names: &self.list_assignees(&actions, id).await?,
            topics: &[],
        };

        Ok(Content {
            heading: Some(title.to_owned()),
            body: html! {
                article class=(row_kind.noun()) {
                    div { (body) }
                    @if let Some(branch) = review { p { a.link href=(View::Run(branch.to_owned()).url()) { "Review the run" } } }
                    (reply_form)
                    (forms.render(&actions))
                    (revoke_forms)
                }
            },
        })
    }
}

/// Links to the view that has the rest of the rows, if any were left out.
fn render_more_link(view: &View, params: &ViewParams, hidden_rows: usize) -> Html {
    html! {
        @if hidden_rows > 0 {
            p.more { a href=(view.url_with(&params.collapsed())) { (hidden_rows) " more" } }
        }
    }
}
