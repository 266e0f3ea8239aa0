//! `board search`.

use agentcoord::core::board::{Hit, Place, Search};
use agentcoord_views::board::view::ThreadView;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::{Grid, Page, Render, Tone, items};
use serde::Serialize;

use crate::number;

/// The maximum number of pages that one call reads. The next call can continue from there.
const MAX_PAGES: usize = 10;

/// What to look for.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Searches the titles, tags and messages of open and resolved threads for this exact text, ignoring \
     case. Each call scans up to 10,000 messages, then prints a cursor to continue from."
)]
pub(crate) struct Args {
    /// The text to find
    text: String,
    /// Show at most this many threads
    #[arg(long, value_name = "N", default_value = "20", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed by the previous search
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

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
pub(crate) struct View {
    items: Vec<HitView>,
    cursor: Option<String>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = if self.cursor.is_some() {
            "nothing found yet"
        } else {
            "nothing found"
        };

        let mut grid = Grid::new(["ID", "TITLE", "WHERE", "TEXT"])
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
            );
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
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let store = context.store().await?;
    let mut search = Search {
        text: args.text,
        limit: args.limit.into(),
        cursor: args.cursor,
    };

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
