//! Turns the pages of a listing into one list.

use agentcoord::Result;
use agentcoord::core::page::Page;

use crate::convert::not_negative;

const PAGE_SIZE: usize = 1_000;

/// Converts a `limit` argument, where `None` asks for everything.
pub(super) fn parse_limit(limit: Option<i64>) -> Result<usize> {
    limit.map_or(Ok(usize::MAX), |limit| not_negative("limit", limit))
}

/// Calls `read_page` with a cursor and a page size until there are `limit` items, or no more.
pub(super) async fn collect_pages<T, F>(
    limit: Option<i64>,
    read_page: impl Fn(Option<String>, usize) -> F,
) -> Result<Vec<T>>
where
    F: Future<Output = Result<Page<T>>>,
{
    let limit = parse_limit(limit)?;
    let mut items = Vec::new();
    let mut cursor = None;

    while items.len() < limit {
        let page = read_page(cursor, PAGE_SIZE.min(limit - items.len())).await?;
        items.extend(page.items);

        cursor = page.cursor;
        if cursor.is_none() {
            break;
        }
    }
    Ok(items)
}
