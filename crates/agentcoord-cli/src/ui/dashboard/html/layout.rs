//! Whole pages: the menu, the search, and the view below them.

use agentcoord::escape::escape_line;
use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::view::{Choice, View};

/// What a page shows below its menu.
#[derive(Clone, Default)]
pub(super) struct Content {
    /// The heading, when it is not the title of the view.
    pub(super) heading: Option<String>,
    pub(super) main: Markup,
}

/// Returns what changes on a page: the menu, what is wrong, and the view.
pub(super) fn frame(
    (view, choice): (&View, &Choice),
    name: &str,
    needs: usize,
    trouble: Option<&str>,
    content: &Content,
) -> Markup {
    let list = view.list();
    let heading = escape_line(content.heading.as_deref().unwrap_or(view.title()));
    let count = if needs > 0 {
        format!("({needs}) ")
    } else {
        String::new()
    };
    html! {
        div #page data-title={ (count) (if *view == View::Overview { name } else { &heading }) " · AgentCoord" } {
            header {
                strong { (escape_line(name)) }
                nav aria-label="Views" {
                    @for other in View::menu() {
                        @let current = (other == list).then_some("page");
                        a href=(other.address()) aria-current=[current] {
                            (other.title()) @if other == View::Overview && needs > 0 { " " b { (needs) } }
                        }
                    }
                }
                @if !matches!(view, View::Row(..)) {
                    input #find type="search" placeholder="Search" aria-label="Search" value=(choice.find) autocomplete="off";
                }
            }
            @if let Some(trouble) = trouble { p.trouble role="alert" { (trouble) } }
            main {
                @if *view != list { a.back href=(list.address()) { (list.title()) } }
                h1 { (heading) }
                (content.main)
            }
        }
    }
}

/// Returns the page for a browser without the cookie.
pub(super) fn sign_in() -> Markup {
    let text = "Open the address that agentcoord serve shows in its terminal. It signs in one browser.";
    page(&html! { main { h1 { "AgentCoord" } p { (text) } } }.into_string(), "")
}

/// Returns a whole page with a frame, which is HTML. `mark` tells this form of the frame from others.
pub(super) fn page(frame: &str, mark: &str) -> Markup {
    let lost = "Not live. The page connects again by itself. If agentcoord serve was started again, open the address that \
                it shows.";
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { "AgentCoord" }
                // Browsers would otherwise ask for `/favicon.ico`.
                link rel="icon" href="data:,";
                link rel="stylesheet" href="/page.css";
                script src="/page.js" defer {}
            }
            // `page.js` sends the mark back, and gets an answer when there is another form.
            body data-shown=(mark) {
                (PreEscaped(frame))
                p #lost role="status" hidden { (lost) }
                div #said role="status" {}
            }
        }
    }
}
