//! Renders the list of tasks, with its tabs and the links to its other pages.

use agentcoord::core::task::Task;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_history::queue::StateCounts;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::output::ago;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::reply::group_digits;
use agentcoord_views::tasks::view::TaskView;
use agentcoord_views::tasks::view::highlights::Highlights;
use agentcoord_views::tasks::view::row::TaskRow;
use maud::{Html, html};

use super::charts::clip;
use super::prose::{render_prose, render_prose_block};
use super::steps::format_length;
use super::style::render_agent_link;
use crate::task_filter::{FINISHED, TASKS, UNFINISHED};
use crate::view::{ViewParams, details_url};

const MAX_TAGS: usize = 3;

/// The unfinished tasks on a page, or the finished ones.
pub(crate) struct TaskSection {
    /// The value of `state` that selects all of its kind.
    pub(crate) name: &'static str,
    pub(crate) tasks: Vec<TaskView>,
    pub(crate) cursor: Option<String>,
    pub(crate) stopped_early: bool,
}

/// Which of the optional columns have a value.
struct Columns {
    has_keys: bool,
    has_groups: bool,
    has_tags: bool,
    has_agents: bool,
    has_endings: bool,
}

pub(super) fn format_count(number: usize) -> String {
    group_digits(number as u64)
}

/// The class that gives a state its color.
pub(super) fn state_class(state: TaskState) -> String {
    format!("task-{}", state.word())
}

pub(crate) fn render_state_tabs(counts: &StateCounts, params: &ViewParams) -> Html {
    let is_current = |word: &str| (params.state == word).then_some("true");
    let is_shown = |state: &TaskState| counts.get(*state) > 0 || params.state == state.word();
    let is_other = !params.state.is_empty() && TaskState::ALL.iter().all(|state| state.word() != params.state);
    // The counts are for the whole queue.
    let has_counts = !params.filters_tasks();

    html! {
        div.state-tabs role="group" aria-label="State" {
            a href=(params.tasks_url("")) aria-current=[is_current("")] {
                span { "all" }
                @if has_counts { " " b { (format_count(counts.sum(&TaskState::ALL))) } }
            }
            @if is_other {
                a href=(params.tasks_url(&params.state)) aria-current="true" {
                    span { (clip(&params.state.replace(',', " or "))) }
                }
            }
            @for state in TaskState::ALL.into_iter().filter(is_shown) {
                @let word = state.word();
                a class=(state_class(state)) href=(params.tasks_url(word)) aria-current=[is_current(word)] {
                    span { (word) }
                    @if has_counts { " " b { (format_count(counts.get(state))) } }
                }
            }
        }
    }
}

/// Renders the line below a task's title, which has its state and ID, and leads to the rest of its group.
pub(crate) fn render_identity(task: &Task, view: &Highlights) -> Html {
    html! {
        div.related {
            span class={ "pill " (state_class(view.state)) } { (view.word) }
            code { (task.key) }
            @if let Some(group) = task.facts().group() {
                a.link href=(ViewParams::for_group(group).tasks_url("")) { "All tasks in " (escape_line(group)) }
            }
        }
    }
}

pub(crate) fn render_payload_and_error(view: &Highlights) -> Html {
    let has_failed = matches!(view.state, TaskState::Failed | TaskState::Dead);
    let heading = match view.state {
        TaskState::Cancelled => "Reason",
        _ if has_failed => "Error",
        _ => "Last error",
    };

    html! {
        @if let Some(payload) = &view.payload {
            section.payload { h2 { "Payload" } pre tabindex="0" { (escape_block(payload)) } }
        }
        @if let Some(error) = &view.error {
            section.reason.alarming[has_failed] {
                h2 { (heading) @if let Some(step) = &view.error_step { small { "in step " (escape_line(step)) } } }
                pre.prose tabindex="0" { (render_prose_block(error)) }
                @if let Some(location) = &view.error_location { code { "Raised at " (escape_line(location)) } }
            }
        }
    }
}

/// Links to the list of each state that has tasks.
pub(crate) fn render_state_links(counts: &StateCounts) -> Html {
    html! {
        div.state-tabs {
            @for state in TaskState::ALL.into_iter().filter(|state| counts.get(*state) > 0) {
                a class=(state_class(state)) href=(ViewParams::default().tasks_url(state.word())) {
                    span { (state.word()) } " " b { (format_count(counts.get(state))) }
                }
            }
        }
    }
}

pub(crate) fn render_task_table(sections: &[TaskSection], params: &ViewParams) -> Html {
    let rows = Vec::from_iter(
        sections
            .iter()
            .map(|section| Vec::from_iter(section.tasks.iter().map(TaskView::to_row))),
    );
    let any = |test: fn(&TaskRow<'_>) -> bool| rows.iter().flatten().any(test);
    let columns = Columns {
        has_keys: any(|row| row.key.is_some()),
        has_groups: any(|row| row.group.is_some()),
        has_tags: any(|row| !row.tags.is_empty()),
        has_agents: any(|row| row.claimed_by.is_some()),
        has_endings: any(|row| row.completed_at.is_some()),
    };
    let headings = [
        ("state", true),
        ("task", true),
        ("id", true),
        ("key", columns.has_keys),
        ("group", columns.has_groups),
        ("tags", columns.has_tags),
        ("agent", columns.has_agents),
        ("added", true),
        ("took", columns.has_endings),
    ];
    let headings = Vec::from_iter(
        headings
            .into_iter()
            .filter_map(|(name, is_shown)| is_shown.then_some(name)),
    );

    html! {
        @if any(|_| true) {
            table.task-list {
                thead {
                    tr {
                        @for name in &headings {
                            th class={ "of-" (name) } scope="col" { @if *name == "id" { "ID" } @else { (name) } }
                        }
                    }
                }
                @for (section, rows) in sections.iter().zip(&rows).filter(|(_, rows)| !rows.is_empty()) {
                    tbody {
                        @if sections.len() > 1 {
                            tr.group {
                                th colspan=(headings.len()) scope="rowgroup" { (render_section_heading(section, params)) }
                            }
                        }
                        @for row in rows { (render_row(row, &columns, params)) }
                    }
                }
            }
        }
        (render_pager(sections, params))
    }
}

fn render_section_heading(section: &TaskSection, params: &ViewParams) -> Html {
    html! {
        span { (section.name) } @if section.name == FINISHED { small { "latest first" } }
        @if section.cursor.is_some() && params.state.is_empty() {
            a.link href=(params.tasks_url(section.name)) { "See all" }
        }
    }
}

fn render_pager(sections: &[TaskSection], params: &ViewParams) -> Html {
    let next_url = |section: &TaskSection| {
        let state = if params.state.is_empty() {
            section.name
        } else {
            &params.state
        };
        Some(TASKS.url_with(&ViewParams {
            state: state.to_owned(),
            cursor: section.cursor.clone()?,
            ..params.clone()
        }))
    };

    html! {
        @for section in sections.iter().filter(|section| section.stopped_early) {
            p.note.stopped {
                "The search stopped early, so there may be more matches among "
                @if section.name == UNFINISHED { "the unfinished" } @else { "older finished" } " tasks. "
                a href=[next_url(section)] { "Keep searching" }
            }
        }
        div.pager {
            @if !params.cursor.is_empty() { a href=(params.tasks_url(&params.state)) { "First page" } }
            @for section in sections.iter().filter(|section| !section.stopped_early) {
                @if let Some(url) = next_url(section) {
                    a rel="next" href=(url) {
                        @if sections.len() == 1 { "Next page" } @else { "More " (section.name) }
                    }
                }
            }
        }
    }
}

fn render_row(row: &TaskRow<'_>, columns: &Columns, params: &ViewParams) -> Html {
    let group_url = |group: &str| {
        ViewParams {
            group: group.to_owned(),
            ..params.clone()
        }
        .tasks_url(&params.state)
    };
    let tag_url = |tag: &str| {
        ViewParams {
            tag: tag.to_owned(),
            ..params.clone()
        }
        .tasks_url(&params.state)
    };

    html! {
        tr {
            td.of-state { span class={ "pill " (state_class(row.state)) } { (row.word) } }
            td.of-task {
                a href=(details_url(RowKind::Task, row.id)) { (render_prose(&row.title)) }
                @if let Some(payload) = row.payload { small.payload { (escape_line(payload)) } }
                @if let Some(error) = row.error { small.bad { (clip(error)) } }
                @if let Some(remark) = &row.remark { small { (clip(remark)) } }
            }
            td.of-id { (row.id) }
            @if columns.has_keys { td.of-key { (escape_line(row.key.unwrap_or_default())) } }
            @if columns.has_groups {
                td.of-group { @if let Some(group) = row.group { a href=(group_url(group)) { (escape_line(group)) } } }
            }
            @if columns.has_tags {
                td.of-tags {
                    @for tag in row.tags.iter().take(MAX_TAGS) { a.tag href=(tag_url(tag)) { (escape_line(tag)) } }
                    @if row.tags.len() > MAX_TAGS { "+" (row.tags.len() - MAX_TAGS) }
                }
            }
            @if columns.has_agents { td.of-agent { @if let Some(name) = row.claimed_by { (render_agent_link(name)) } } }
            td.of-added title=(row.created_at.local()) { (ago(row.created_at)) }
            @if columns.has_endings {
                td.of-took title=[row.completed_at.map(|at| format!("Ended {}", at.local()))] {
                    @if let Some(end) = row.completed_at { (format_length(end.0.saturating_sub(row.created_at.0))) }
                }
            }
        }
    }
}
