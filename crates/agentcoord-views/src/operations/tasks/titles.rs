//! Looks up the titles of tasks that a result or an error only has the IDs of.

use std::collections::BTreeMap;
use std::ops::Range;

use agentcoord::Noun;
use agentcoord::backend::Store;
use serde_json::{Value, json};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::text::task_label;

/// Task titles, by short ID.
pub type Titles = BTreeMap<String, String>;

/// Reads the titles of the tasks that still exist. Without any keys, this doesn't cost a round trip.
pub async fn read_titles(store: &Store, keys: Vec<String>) -> agentcoord::Result<Titles> {
    let records = store.task_records(&keys).await?;
    let tasks = keys.into_iter().zip(records);
    Ok(tasks.filter_map(|(key, record)| Some((key, record?.title))).collect())
}

/// Adds titles to an error about a task. The backend's refusals only have IDs, and every command's errors pass through
/// here.
pub async fn add_titles(context: &Context, mut error: CliError) -> CliError {
    let details = &error.details;
    if details["noun"] != json!(Noun::Task) || details["title"].is_string() || error.exit == Exit::NotFound {
        return error;
    }

    let candidates = details["candidates"].as_array().into_iter().flatten();
    let keys = candidates.chain([&details["id"]]).filter_map(Value::as_str);
    let keys: Vec<String> = keys.map(str::to_owned).collect();

    // If the titles can't be read, the original error still matters more than why.
    let Ok(store) = context.store().await else {
        return error;
    };
    let titles = read_titles(&store, keys).await.unwrap_or_default();

    // Work from the end, so that an ID inside a title that we've just inserted is never taken for one of ours.
    let mut mentions: Vec<_> = titles
        .iter()
        .filter_map(|(key, title)| {
            let forms = [format!("`{key}`"), key.clone()];
            let found = forms.iter().find_map(|form| find_whole_id(&error.message, form));
            Some((found?, task_label(key, title)))
        })
        .collect();
    mentions.sort_by_key(|(range, _)| range.start);
    for (range, label) in mentions.into_iter().rev() {
        error.message.replace_range(range, &label);
    }

    if let Some(title) = error.details["id"].as_str().and_then(|key| titles.get(key)) {
        error.details["title"] = json!(title);
    }
    error
}

/// Finds the first mention of an ID that isn't just the start of a longer one.
fn find_whole_id(message: &str, id: &str) -> Option<Range<usize>> {
    message
        .match_indices(id)
        .map(|(start, _)| start..start + id.len())
        .find(|range| !message[range.end..].starts_with(|c: char| c.is_ascii_hexdigit()))
}
