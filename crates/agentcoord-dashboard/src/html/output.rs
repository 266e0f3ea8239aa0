//! Renders the output of any command as HTML.

use agentcoord_util::escape::{escape_block, escape_line, shorten_principal};
use agentcoord_util::text::shorten_title;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::page::Part;
use agentcoord_views::output::{Answer, Grid, Label, Page, Tone};
use maud::{Html, html};

use super::prose::{render_prose, render_prose_block, render_row_text};
use super::style::{label_class, render_agent_link, tone_class};
use super::table::render_table;
use crate::view::details_url;

/// Wide enough that nothing is truncated. The browser does the layout.
const PAGE_COLUMNS: usize = 1000;

/// The details of a row, split into its title and everything else.
pub(crate) struct DetailsPage<'a> {
    pub(crate) title: &'a str,
    pub(crate) body: Html,
}

/// Lays out a command's output with all its rows. Suggested commands are left out, since links and buttons replace them.
pub(crate) fn to_full_page(output: &dyn Answer) -> Page {
    let mut page = Page::new(PAGE_COLUMNS, None).with_command_hints(|_| String::new());
    output.table(&mut page);
    page
}

/// Finds the first table on a page.
pub(crate) fn find_grid(page: &Page) -> Option<&Grid> {
    page.parts().iter().find_map(|part| match part {
        Part::Table(grid, _) => Some(grid),
        _ => None,
    })
}

/// Renders the details of a row, or else of a step. Its ID is used as the title if there's no better one.
pub(crate) fn render_details<'a>(page: &'a Page, row_kind: Option<RowKind>, id: &'a str) -> DetailsPage<'a> {
    let [Part::Fields(fields), rest @ ..] = page.parts() else {
        return DetailsPage {
            title: id,
            body: render_row_parts(row_kind, page.parts()),
        };
    };

    let title_field = fields.iter().find(|(label, _)| label.is_title());
    let other_fields = fields
        .iter()
        .filter(|field| Some(*field) != title_field)
        .filter(|(label, value)| !matches!(label, Label::Id(_)) && value != id)
        // A task's state is always shown next to its title.
        .filter(|(label, _)| !(row_kind == Some(RowKind::Task) && matches!(label, Label::Status(_))));

    DetailsPage {
        title: match title_field {
            Some((_, title)) if row_kind == Some(RowKind::Task) => shorten_title(title),
            Some((_, title)) => title,
            None => id,
        },
        body: html! { (render_fields(row_kind, other_fields)) (render_row_parts(row_kind, rest)) },
    }
}

pub(crate) fn render_part(part: &Part) -> Html {
    match part {
        Part::Line(tone, line) => html! { p class=(tone_class(*tone)) { (render_prose(&shorten_principals(line))) } },
        Part::Gap => Html::default(),
        Part::Fields(fields) => render_fields(None, fields.iter()),
        Part::Block(_, text) => html! { pre tabindex="0" { (escape_block(text)) } },
        Part::Prose(_, text) => html! { pre.prose { (render_prose_block(text)) } },
        Part::Draft(_, text) => html! { pre.draft { (escape_block(text)) } },
        Part::Folded { summary, grid } => html! {
            details.folded { summary { (summary) } (render_table(grid, &grid.rows().iter().collect::<Vec<_>>())) }
        },
        Part::Diff(_, diff) => html! { pre.diff tabindex="0" { (render_diff(diff)) } },
        Part::Table(grid, _) => render_table(grid, &grid.rows().iter().collect::<Vec<_>>()),
    }
}

/// Renders the parts of a row's details.
fn render_row_parts(row_kind: Option<RowKind>, parts: &[Part]) -> Html {
    html! {
        @for part in parts {
            @match part {
                Part::Line(tone, line) => p class=(tone_class(*tone)) { (render_value(row_kind, line)) },
                Part::Fields(fields) => (render_fields(row_kind, fields.iter())),
                // Other blocks may be data, such as a task's payload.
                Part::Block(_, text) if row_kind == Some(RowKind::Thread) => pre tabindex="0" { (render_prose_block(text)) },
                _ => (render_part(part)),
            }
        }
    }
}

fn render_value(row_kind: Option<RowKind>, text: &str) -> Html {
    let text = shorten_principals(text);
    match row_kind {
        Some(kind) => render_row_text(kind, &text),
        None => html! { (escape_line(&text)) },
    }
}

fn render_fields<'a>(row_kind: Option<RowKind>, fields: impl Iterator<Item = &'a (Label, String)>) -> Html {
    html! {
        dl {
            @for (label, value) in fields.filter(|(label, _)| !matches!(label, Label::Implied(_))) {
                div class=(label_class(label.name())) {
                    dt { (label.name()) }
                    @match label {
                        Label::Agent(_) => dd { (render_agent_link(value)) },
                        Label::Task(_) => dd { (render_link(RowKind::Task, value.split(' ').next(), value)) },
                        Label::Approval(_) => dd { (render_link(RowKind::Approval, value.rsplit(' ').next(), value)) },
                        _ => dd { (render_value(row_kind, value)) },
                    }
                }
            }
        }
    }
}

fn render_link(row_kind: RowKind, id: Option<&str>, text: &str) -> Html {
    html! { a.link href=(details_url(row_kind, id.unwrap_or_default())) { (render_row_text(row_kind, text)) } }
}

/// Colors the lines of a diff. Adjacent lines with the same tone share an element.
pub(super) fn render_diff(diff: &str) -> Html {
    let diff = escape_block(diff);
    let lines: Vec<&str> = diff.split_inclusive('\n').collect();

    html! {
        @for run in lines.chunk_by(|a, b| Tone::for_diff_line(a) == Tone::for_diff_line(b)) {
            span class=(tone_class(Tone::for_diff_line(run[0]))) { (run.concat()) }
        }
    }
}

/// Shortens each `agent:NAME` to the name that people know.
fn shorten_principals(text: &str) -> String {
    let words: Vec<&str> = text.split(' ').map(shorten_principal).collect();
    words.join(" ")
}
