//! Searches the titles, tags and messages of all threads.

use agentcoord::core::board::{Hit, Place, Search};
use serde::Serialize;

use super::view::ThreadView;
use crate::context::Context;
use crate::error::CliError;
use crate::output::grid::RowKind;
use crate::output::{Grid, Label, Page, Render, Tone, items};

/// The maximum number of pages that one call reads. The next call can continue from there.
const MAX_PAGES: usize = 10;

#[derive(Debug, Serialize)]
struct HitView {
    thread: ThreadView,
    found_in: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    author: Option<String>,
    text: String,
}

impl From<Hit> for HitView {
    fn from(hit: Hit) -> Self {
        let title = hit.thread.title.clone();
        let thread = ThreadView::from(hit.thread);
        match hit.place {
            Place::Title => Self {
                thread,
                found_in: "title",
                number: None,
                author: None,
                text: title,
            },
            Place::Tag(tag) => Self {
                thread,
                found_in: "tag",
                number: None,
                author: None,
                text: tag,
            },
            Place::Message { number, author, line } => Self {
                thread,
                found_in: "message",
                number: Some(number),
                author: Some(author),
                text: line,
            },
        }
    }
}

#[derive(Debug, Serialize)]
pub struct View {
    items: Vec<HitView>,
    pub cursor: Option<String>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = if self.cursor.is_some() {
            "nothing found yet"
        } else {
            "nothing found"
        };

        let mut grid = Grid::new([Label::Id("ID"), Label::Title("TITLE"), "WHERE".into(), "TEXT".into()])
            .prose(["TEXT"])
            .or_line(none);

        for hit in &self.items {
            let place = match (&hit.number, &hit.author) {
                (Some(number), Some(author)) => format!("#{number} {author}"),
                _ => hit.found_in.to_owned(),
            };
            let text = if hit.found_in == "title" {
                String::new()
            } else {
                hit.text.clone()
            };
            grid.row(
                Tone::Plain,
                [hit.thread.id.clone(), hit.thread.title.clone(), place, text],
            )
            .about(RowKind::Thread, &hit.thread.id, hit.thread.status.word());
        }

        page.grid(grid, page.rows(), "agentcoord board search ... | less");
        if let Some(cursor) = &self.cursor {
            page.toned(Tone::Faint, format!("more   --cursor {cursor}"));
        }
    }

    items!(|hit| hit.thread.id.clone());
}

/// Searches the board.
///
/// # Errors
/// `INVALID` if the search text is empty or the cursor is invalid.
pub async fn search_threads(context: &Context, mut search: Search) -> Result<View, CliError> {
    let store = context.store().await?;

    let mut items = Vec::new();
    // The backend scans a limited number of messages per page, and a rare match may be several pages in.
    for _ in 0..MAX_PAGES {
        let page = store.board().search(&search).await?;
        search.limit -= page.items.len();
        items.extend(page.items.into_iter().map(HitView::from));
        search.cursor = page.cursor;
        if search.cursor.is_none() || search.limit == 0 {
            break;
        }
    }

    Ok(View {
        items,
        cursor: search.cursor,
    })
}
