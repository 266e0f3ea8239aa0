//! Lists threads.

use agentcoord::backend::Store;
use agentcoord::core::board::{Thread, ThreadFilter};
use agentcoord::core::principal::Principal;
use serde::Serialize;

use super::view::{ThreadView, build_grid};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::board::list_open_questions;
use crate::output::needs::NeedView;
use crate::output::{Page, Render, Total, items};

/// We stop counting matching threads at this number.
const MAX_COUNTED_THREADS: usize = 1_000;

#[derive(Debug, Serialize)]
pub struct View {
    items: Vec<ThreadView>,
    pub cursor: Option<String>,
    #[serde(flatten)]
    total: Total,
    #[serde(skip)]
    questions: Vec<NeedView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.list(
            build_grid(&self.items, page.is_terminal()).or_line("no threads"),
            self.total,
            "agentcoord board",
            self.cursor.as_deref(),
        );
        let is_listed = |question: &&NeedView| self.items.iter().any(|thread| thread.id == question.id);
        for question in self.questions.iter().filter(is_listed) {
            question.add_question(page, page.screen() / self.questions.len());
        }
    }

    items!(|thread| thread.id.clone());
}

/// Lists threads. An author without a prefix such as `human:` is an agent.
///
/// # Errors
/// `INVALID` for an invalid cursor.
pub async fn list_threads(context: &Context, mut filter: ThreadFilter) -> Result<View, CliError> {
    if let Some(name) = filter.posted_by.as_mut().filter(|name| !name.contains(':')) {
        *name = Principal::Agent(name).to_string();
    }
    let store = context.store().await?;
    let (items, cursor) = read_threads(&store, filter.clone()).await?;
    let is_complete = filter.cursor.is_none() && cursor.is_none();
    let total = if is_complete {
        Total::exactly(items.len())
    } else {
        count_threads(&store, filter).await?
    };

    Ok(View {
        items: items.into_iter().map(ThreadView::from).collect(),
        cursor,
        total,
        questions: list_open_questions(context).await?,
    })
}

/// Counts matching threads from the beginning, because a cursor doesn't record how many came before it.
async fn count_threads(store: &Store, filter: ThreadFilter) -> Result<Total, CliError> {
    let filter = ThreadFilter {
        cursor: None,
        limit: MAX_COUNTED_THREADS,
        ..filter
    };
    let (threads, cursor) = read_threads(store, filter).await?;

    match cursor {
        None => Ok(Total::exactly(threads.len())),
        Some(_) => Ok(Total::at_least(threads.len())),
    }
}

/// Returns matching threads, and the cursor to continue from.
async fn read_threads(store: &Store, mut filter: ThreadFilter) -> Result<(Vec<Thread>, Option<String>), CliError> {
    let mut items = Vec::new();
    loop {
        // The backend scans a limited number of threads per page, so a short page isn't necessarily the last.
        let page = store.board().list(&filter).await?;
        filter.limit -= page.items.len();
        items.extend(page.items);

        filter.cursor = page.cursor;
        if filter.cursor.is_none() || filter.limit == 0 {
            return Ok((items, filter.cursor));
        }
    }
}
