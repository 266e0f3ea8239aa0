//! Renders the parts that every page has: the document, the menu and the search box.

use agentcoord_util::escape::escape_line;
use agentcoord_views::output::grid::RowKind;
use maud::{DOCTYPE, Html, html};

use super::prose::{render_prose, render_row_text};
use crate::view::{View, ViewParams, details_url};

const DISCONNECTED_MESSAGE: &str =
    "Disconnected. Trying to reconnect… If you restarted agentcoord serve, open the new link that it printed.";

/// What a view shows below the menu.
#[derive(Clone, Default)]
pub(crate) struct Content {
    /// Replaces the view's title.
    pub(crate) heading: Option<String>,
    pub(crate) body: Html,
}

impl Content {
    pub(crate) fn without_heading(body: Html) -> Self {
        Self { heading: None, body }
    }
}

/// The part of a page that's kept up to date: the menu, any warning, and the content.
pub(crate) struct Frame<'a> {
    pub(crate) view: &'a View,
    pub(crate) params: &'a ViewParams,
    pub(crate) repository: &'a str,
    /// These are only linked at the foot of the page.
    pub(crate) unused_tabs: &'a [View],
    pub(crate) is_read_only: bool,
    /// How many things need a person.
    pub(crate) need_count: usize,
    /// Why the backend isn't responding, or why another one is standing in.
    pub(crate) warning: Option<&'a str>,
}

impl Frame<'_> {
    pub(crate) fn render(&self, content: &Content) -> Html {
        let heading = content.heading.as_deref().unwrap_or(self.view.title());
        let menu_entry = self.view.menu_entry();

        html! {
            div #page data-title=(self.window_title(&escape_line(heading))) {
                (self.render_header(&menu_entry))
                // Without the wrapper, a warning would take the place of `main`, and of anything that's typed there.
                div { @if let Some(warning) = self.warning { p.trouble role="alert" { (warning) } } }
                @if self.is_read_only { p.read-only { "This dashboard is read-only, because it was started without --allow-changes." } }
                main {
                    @if let View::Step(task) = self.view {
                        a.back href=(details_url(RowKind::Task, task)) { "Task " (escape_line(task)) }
                    } @else if *self.view != menu_entry {
                        a.back href=(menu_entry.url()) { (menu_entry.title()) }
                    }
                    h1 { (self.render_heading(heading)) }
                    (content.body)
                }
                footer { @for view in self.unused_tabs { a href=(view.url()) { (view.title()) } } }
            }
        }
    }

    fn render_heading(&self, heading: &str) -> Html {
        match self.view {
            View::Details { row_kind, .. } => render_row_text(*row_kind, heading),
            View::Commits(_) => render_prose(heading),
            _ => html! { (escape_line(heading)) },
        }
    }

    fn render_header(&self, current_entry: &View) -> Html {
        html! {
            header {
                strong { (escape_line(self.repository)) }
                nav aria-label="Views" {
                    @for entry in View::menu().filter(|entry| entry == current_entry || !self.unused_tabs.contains(entry)) {
                        a href=(entry.url()) aria-current=[(entry == *current_entry).then_some("page")] {
                            (entry.title())
                            @if entry == View::Overview && self.need_count > 0 { " " b { (self.need_count) } }
                        }
                    }
                }
                input #find type="search" placeholder="Search" aria-label="Search"
                    value=(self.params.search) autocomplete="off";
            }
        }
    }

    fn window_title(&self, heading: &str) -> String {
        let subject = match self.view {
            View::Overview => self.repository,
            _ => heading,
        };

        match self.need_count {
            0 => format!("{subject} · AgentCoord"),
            count => format!("({count}) {subject} · AgentCoord"),
        }
    }
}

/// Renders the page for a request without credentials. `page.js` replaces it if the browser has signed in, and
/// otherwise reveals it.
pub(crate) fn render_sign_in_page() -> Html {
    let text = "To sign in, open the link that agentcoord serve printed in its terminal. Each link works once.";
    let body = html! { div #page { main hidden { h1 { "AgentCoord" } p { (text) } } } };

    render_document(&body, "")
}

/// Wraps HTML that's already rendered in a complete document. `etag` identifies this version of it.
pub(crate) fn render_document(body: &Html, etag: &str) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { "AgentCoord" }
                // Without this, browsers would request `/favicon.ico`.
                link rel="icon" href="data:,";
                link rel="stylesheet" href="/page.css";
                link rel="stylesheet" href="/charts.css";
                link rel="stylesheet" href="/story.css";
                link rel="stylesheet" href="/tasks.css";
                script src="/page.js" defer {}
                script src="/charts.js" defer {}
            }
            // `page.js` sends the ETag back, and gets a response once there's a newer version.
            body data-shown=(etag) {
                (body)
                div #unsent {}
                p #lost role="status" hidden { (DISCONNECTED_MESSAGE) }
                div #said role="status" {}
            }
        }
    }
}
