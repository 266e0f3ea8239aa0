//! Loads the board, and searches it.

use agentcoord::core::board::{Search, ThreadFilter, ThreadStatus};
use agentcoord_views::board::list::list_threads;
use agentcoord_views::board::search::search_threads;
use agentcoord_views::error::CliError;
use agentcoord_views::panes::Pane;
use maud::{Html, html};

use super::ContentLoader;
use crate::html::filters::{render_filter_form, render_list_or_error, render_state_choices};
use crate::html::output::{find_grid, render_part, to_full_page};
use crate::html::table::render_table;
use crate::view::{View, ViewParams, nonempty};

const BOARD: View = View::Pane(Pane::Board);
const PAGE_SIZE: usize = 50;

impl ContentLoader<'_> {
    pub(super) async fn load_board(&self, params: &ViewParams) -> Result<Html, CliError> {
        if !params.search.is_empty() {
            return self.search_board(params, PAGE_SIZE).await;
        }

        let filter = ThreadFilter {
            statuses: Vec::from_iter(ThreadStatus::parse(&params.state).ok()),
            tag: nonempty(&params.tag),
            link: nonempty(&params.about),
            posted_by: nonempty(&params.agent),
            limit: PAGE_SIZE,
            cursor: nonempty(&params.cursor),
        };
        let list = list_threads(self.context, filter).await.map(|list| {
            let page = to_full_page(&list);
            html! { @for part in page.parts() { (render_part(part)) } (render_next_link(list.cursor, params)) }
        });

        Ok(html! {
            (render_state_choices(&BOARD, params, "open", &["waiting", "resolved"]))
            (render_filter_form(&BOARD, params, &["tag", "about", "agent"]))
            (render_list_or_error(list)?)
        })
    }

    /// Renders nothing if it's certain that no thread matches.
    pub(super) async fn search_board(&self, params: &ViewParams, limit: usize) -> Result<Html, CliError> {
        let Some(text) = nonempty(params.search.trim()) else {
            return Ok(Html::default());
        };
        let cursor = nonempty(&params.cursor);
        let found = search_threads(self.context, Search { text, limit, cursor }).await?;
        let page = to_full_page(&found);
        let grid = find_grid(&page).filter(|grid| grid.len() > 0);

        Ok(html! {
            @if grid.is_some() || found.cursor.is_some() { h2 { "Board" } }
            @if let Some(grid) = grid { (render_table(grid, &Vec::from_iter(grid.rows()))) }
            (render_next_link(found.cursor, params))
        })
    }
}

fn render_next_link(cursor: Option<String>, params: &ViewParams) -> Html {
    html! {
        @if let Some(cursor) = cursor {
            div.pager { a rel="next" href=(BOARD.url_with(&ViewParams { cursor, ..params.clone() })) { "More threads" } }
        }
    }
}
