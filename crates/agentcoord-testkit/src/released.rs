//! The lists in `compat/lists`, which record the JSON that users' programs read.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

/// Compares a list with what the current version provides, and updates it if they differ.
///
/// # Panics
/// If the list has changed, so that the change gets reviewed and committed.
pub fn check(list: &str, found: impl IntoIterator<Item = String>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/lists")
        .join(list)
        .with_extension("txt");
    let stored = fs::read_to_string(&path).unwrap_or_default();
    let stored: BTreeSet<String> = stored.lines().map(str::to_owned).collect();
    let found: BTreeSet<String> = found.into_iter().collect();

    if stored == found {
        return;
    }

    let lines: Vec<_> = found.iter().map(String::as_str).collect();
    fs::write(&path, lines.join("\n") + "\n").expect("the list can be written");
    panic!(
        "compat/lists/{list}.txt has changed, so review and commit it. If the manual showed a removed name, add an \
         upgrade step to the changelog.\nremoved: {:#?}\nadded: {:#?}",
        Vec::from_iter(stored.difference(&found)),
        Vec::from_iter(found.difference(&stored))
    );
}

/// Returns the path of each value in a JSON document, such as `data.items[].id`.
#[must_use]
pub fn fields(value: &Value) -> Vec<String> {
    match value {
        Value::Object(object) => object
            .iter()
            .flat_map(|(key, value)| nested_fields(key, value))
            .collect(),
        Value::Array(items) => items.iter().flat_map(|item| nested_fields("[]", item)).collect(),
        _ => Vec::new(),
    }
}

fn nested_fields(name: &str, value: &Value) -> Vec<String> {
    let join = |field: String| {
        if field.starts_with("[]") {
            name.to_owned() + &field
        } else {
            format!("{name}.{field}")
        }
    };

    std::iter::once(name.to_owned())
        .chain(fields(value).into_iter().map(join))
        .collect()
}
