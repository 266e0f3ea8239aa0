//! Answers of commands as HTML.

use agentcoord::escape::{escape_block, escape_line};
use maud::{Markup, html};

use super::{html, table};
use crate::output::grid::Row;
use crate::output::page::Part;
use crate::output::{Answer, Page, Tone};

/// The names of the field that says what a row is about.
const TITLES: [&str; 4] = ["title", "what", "name", "path"];

/// Returns an answer as a page without limits. Links and buttons do what its commands do.
pub(super) fn whole(answer: &dyn Answer) -> Page {
    let mut page = Page::new(1000, None).with_ways(|_| String::new());
    answer.table(&mut page);
    page
}

pub(super) fn rows(page: &Page) -> impl Iterator<Item = &Row> {
    page.parts().iter().flat_map(|part| {
        if let Part::Table(grid, _) = part {
            grid.rows()
        } else {
            &[]
        }
    })
}

/// Returns the title of a row in full, and everything else about it.
pub(super) fn titled<'a>(row: &'a str, page: &'a Page) -> (&'a str, Markup) {
    let [Part::Fields(fields), others @ ..] = page.parts() else {
        return (row, parts(page.parts()));
    };
    let title = fields.iter().find(|(name, _)| TITLES.contains(&name.as_str()));
    let is_new = |field: &&(String, String)| Some(*field) != title && field.1 != row && field.0 != "id";
    (
        title.map_or(row, |(_, title)| title),
        html! { (list(fields.iter().filter(is_new))) (parts(others)) },
    )
}

pub(super) fn parts(parts: &[Part]) -> Markup {
    html! {
        @for part in parts {
            @match part {
                Part::Line(tone, line) => p class=(html::class(*tone)) { (fact(line)) },
                Part::Gap => {},
                Part::Fields(fields) => (list(fields.iter())),
                Part::Block(_, lines) => pre tabindex="0" { (escape_block(lines)) },
                Part::Diff(_, lines) => pre.diff tabindex="0" { (diff(lines)) },
                Part::Table(grid, _) => (table::of(grid, &grid.rows().iter().collect::<Vec<_>>())),
            }
        }
    }
}

fn list<'a>(fields: impl Iterator<Item = &'a (String, String)>) -> Markup {
    // A button says that one vote decides.
    let fields = fields.filter(|(name, value)| (name.as_str(), value.as_str()) != ("votes", "0 of 1"));
    html! {
        dl {
            @for (name, value) in fields {
                div class=(html::name(name)) { dt { (name) } dd { (fact(value)) } }
            }
        }
    }
}

/// Returns a text with the names of agents as people know them. Records write `agent:NAME`.
fn fact(text: &str) -> String {
    let words: Vec<&str> = text
        .split(' ')
        .map(|word| word.strip_prefix("agent:").unwrap_or(word))
        .collect();
    escape_line(&words.join(" "))
}

/// Returns the lines of a diff. Neighbours of one tone share an element.
fn diff(lines: &str) -> Markup {
    let lines = escape_block(lines);
    let lines: Vec<(Tone, &str)> = lines
        .split_inclusive('\n')
        .map(|line| (Tone::of_diff(line), line))
        .collect();
    html! {
        @for run in lines.chunk_by(|a, b| a.0 == b.0) {
            span class=(html::class(run[0].0)) { @for (_, line) in run { (line) } }
        }
    }
}
