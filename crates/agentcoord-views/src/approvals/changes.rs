//! Shows how a reply differs from the payload that it started from.

use std::time::{Duration, Instant};

use agentcoord::core::json::JsonText;
use agentcoord_util::escape::escape_line;
use indexmap::IndexSet;
use similar::{Algorithm, DiffTag, capture_diff_slices_deadline, group_diff_ops};

use super::schema::split_object;

const CONTEXT_LINES: usize = 2;
/// After this long, the diff is still right, but may not be the shortest.
const MAX_DIFF_TIME: Duration = Duration::from_millis(500);

/// Returns the changes as a diff, which is empty if there are none. Objects are compared field by field.
pub fn describe_changes(old: &JsonText, new: &JsonText) -> String {
    let (Some(old_fields), Some(new_fields)) = (split_object(old), split_object(new)) else {
        return diff_values(Some(old), Some(new));
    };

    let mut diff = String::new();
    for name in IndexSet::<&String>::from_iter(old_fields.keys().chain(new_fields.keys())) {
        let lines = diff_values(old_fields.get(name), new_fields.get(name));
        if !lines.is_empty() {
            diff += &format!("@@ {}\n{lines}", escape_line(name));
        }
    }
    diff
}

fn diff_values(old: Option<&JsonText>, new: Option<&JsonText>) -> String {
    // Unless both are strings, their quotes may be all that has changed.
    let texts = match (old.and_then(JsonText::to_text), new.and_then(JsonText::to_text)) {
        (Some(old), Some(new)) => [Some(old), Some(new)],
        _ => [old, new].map(|value| value.map(JsonText::pretty)),
    };
    let [old, new] = texts
        .each_ref()
        .map(|text| Vec::from_iter(text.iter().flat_map(|text| text.split('\n'))));

    let deadline = Instant::now() + MAX_DIFF_TIME;
    let edits = capture_diff_slices_deadline(Algorithm::Myers, &old, &new, Some(deadline));

    let mut hunks = Vec::new();
    for group in group_diff_ops(edits, CONTEXT_LINES) {
        let mut hunk = String::new();
        for (tag, removed, added) in group.iter().map(|edit| edit.as_tag_tuple()) {
            if tag == DiffTag::Equal {
                hunk.extend(old[removed].iter().map(|line| format!("  {line}\n")));
            } else {
                hunk.extend(old[removed].iter().map(|line| format!("- {line}\n")));
                hunk.extend(new[added].iter().map(|line| format!("+ {line}\n")));
            }
        }
        hunks.push(hunk);
    }
    hunks.join("@@\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_is_listed() {
        for (old, new, expected) in [
            (r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#, ""),
            (r#""Hi\nBye""#, r#""Hi\nSee you""#, "  Hi\n- Bye\n+ See you\n"),
            (r#""42""#, "42", "- \"42\"\n+ 42\n"),
            (
                r#"{"a":1.10,"b":""}"#,
                r#"{"a":1.1,"c":""}"#,
                "@@ a\n- 1.10\n+ 1.1\n@@ b\n- \"\"\n@@ c\n+ \"\"\n",
            ),
        ] {
            let [old, new] = [old, new].map(JsonText::parse_or_quote);
            assert_eq!(describe_changes(&old, &new), expected);
        }
    }
}
