//! Renders the output of any command as HTML.

use agentcoord_util::escape::{escape_block, shorten_principal};
use agentcoord_util::text::shorten_title;
use maud::{Markup, html};

use super::prose::{render_prose, render_prose_block, render_row_text};
use super::style::{label_class, render_agent_link, tone_class};
use super::table::render_table;
use crate::output::page::Part;
use crate::output::{Answer, Grid, Label, Page, Tone};
use crate::ui::dashboard::view::details_url;

/// Wide enough that nothing is truncated. The browser does the layout.
const PAGE_COLUMNS: usize = 1000;

/// The details of a row, split into its title and everything else.
pub(in crate::ui::dashboard) struct DetailsPage<'a> {
    pub(in crate::ui::dashboard) title: &'a str,
    pub(in crate::ui::dashboard) body: Markup,
}

/// Lays out a command's output with all its rows. Suggested commands are left out, since links and buttons replace them.
pub(in crate::ui::dashboard) fn to_full_page(output: &dyn Answer) -> Page {
    let mut page = Page::new(PAGE_COLUMNS, None).with_command_hints(|_| String::new());
    output.table(&mut page);
    page
}

/// Finds the first table on a page.
pub(in crate::ui::dashboard) fn find_grid(page: &Page) -> Option<&Grid> {
    page.parts().iter().find_map(|part| match part {
        Part::Table(grid, _) => Some(grid),
        _ => None,
    })
}

/// Renders the details of a row. Its ID is used as the title if there's no better one.
pub(in crate::ui::dashboard) fn render_details<'a>(page: &'a Page, show_command: &str, id: &'a str) -> DetailsPage<'a> {
    let [Part::Fields(fields), rest @ ..] = page.parts() else {
        return DetailsPage {
            title: id,
            body: render_row_parts(show_command, page.parts()),
        };
    };

    let title_field = fields.iter().find(|(label, _)| label.is_title());
    let other_fields = fields
        .iter()
        .filter(|field| Some(*field) != title_field)
        .filter(|(label, value)| !matches!(label, Label::Id(_)) && value != id)
        // A task's state is always shown next to its title.
        .filter(|(label, _)| !(show_command == "tasks show" && matches!(label, Label::Status(_))));

    DetailsPage {
        title: match title_field {
            Some((_, title)) if show_command == "tasks show" => shorten_title(title),
            Some((_, title)) => title,
            None => id,
        },
        body: html! { (render_fields(show_command, other_fields)) (render_row_parts(show_command, rest)) },
    }
}

pub(in crate::ui::dashboard) fn render_part(part: &Part) -> Markup {
    match part {
        Part::Line(tone, line) => html! { p class=(tone_class(*tone)) { (render_prose(&shorten_principals(line))) } },
        Part::Gap => Markup::default(),
        Part::Fields(fields) => render_fields("", fields.iter()),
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
fn render_row_parts(show_command: &str, parts: &[Part]) -> Markup {
    html! {
        @for part in parts {
            @match part {
                Part::Line(tone, line) => p class=(tone_class(*tone)) { (render_value(show_command, line)) },
                Part::Fields(fields) => (render_fields(show_command, fields.iter())),
                // Other blocks may be data, such as a task's payload.
                Part::Block(_, text) if show_command == "board show" => pre tabindex="0" { (render_prose_block(text)) },
                _ => (render_part(part)),
            }
        }
    }
}

fn render_value(show_command: &str, text: &str) -> Markup {
    render_row_text(show_command, &shorten_principals(text))
}

fn render_fields<'a>(show_command: &str, fields: impl Iterator<Item = &'a (Label, String)>) -> Markup {
    html! {
        dl {
            @for (label, value) in fields.filter(|(label, _)| !matches!(label, Label::Implied(_))) {
                div class=(label_class(label.name())) {
                    dt { (label.name()) }
                    @match label {
                        Label::Agent(_) => dd { (render_agent_link(value)) },
                        Label::Task(_) => dd { (render_link("tasks show", value.split(' ').next(), value)) },
                        Label::Approval(_) => dd { (render_link("approvals show", value.rsplit(' ').next(), value)) },
                        _ => dd { (render_value(show_command, value)) },
                    }
                }
            }
        }
    }
}

fn render_link(show_command: &str, id: Option<&str>, text: &str) -> Markup {
    html! { a.link href=(details_url(show_command, id.unwrap_or_default())) { (render_row_text(show_command, text)) } }
}

/// Colors the lines of a diff. Adjacent lines with the same tone share an element.
pub(super) fn render_diff(diff: &str) -> Markup {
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
