//! Shortens texts and lists for messages.

/// Keeps the first `max_chars` characters, and adds an ellipsis if there were more.
pub fn truncate(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Lists the first `max_items` items and counts the rest, as in `a, b and 3 more`.
pub fn summarize(items: impl IntoIterator<Item: ToString>, max_items: usize) -> String {
    let mut items = items.into_iter().fuse();
    let listed = Vec::from_iter(items.by_ref().take(max_items).map(|item| item.to_string())).join(", ");

    match items.count() {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Lists as many paths as suit a message.
pub fn summarize_paths(paths: &[impl std::fmt::Display]) -> String {
    summarize(paths, 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_is_cut_short() {
        assert_eq!(summarize(1..=1, 5), "1");
        assert_eq!(summarize(1..=5, 5), "1, 2, 3, 4, 5");
        assert_eq!(summarize(1..=7, 5), "1, 2, 3, 4, 5 and 2 more");
    }
}
