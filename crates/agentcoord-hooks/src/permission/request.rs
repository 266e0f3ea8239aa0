//! Describes a tool call for the people who are asked to approve it.

use std::path::Path;

use agentcoord::core::approval::RequestApproval;
use agentcoord::monitoring::activity::PERMISSION_ACTION;
use agentcoord_shell::APPLY_PATCH_HEADER;
use agentcoord_util::escape::escape_line;
use serde_json::{Map, Value, json};

use crate::event::ToolCall;

/// The description can be cut short, because the payload and the diff contain the whole call.
const MAX_DESCRIPTION_CHARS: usize = 500;

/// Builds an approval whose digest covers all of the call's arguments. Without a `summary`, the description shows the
/// arguments themselves.
pub(crate) fn build_approval_request(call: &ToolCall, summary: Option<String>, cwd: &Path) -> RequestApproval {
    let summary = summary.unwrap_or_else(|| call.input.to_string());
    let mut description = escape_line(&format!("{}: {summary}", call.tool));
    if let Some((end, _)) = description.char_indices().nth(MAX_DESCRIPTION_CHARS) {
        description.truncate(end);
        description.push_str("… (cut)");
    }

    let mut request = RequestApproval::new(PERMISSION_ACTION, description);
    let mut input = call.input.clone();

    if let Value::Object(arguments) = &mut input {
        request.diff = take_patch(arguments).or_else(|| take_replacement(arguments));
        // The same command does something else in another directory, so the approval has to cover that too.
        arguments.entry("cwd").or_insert_with(|| json!(cwd));
    }

    request.payload = Some(input.to_string());
    request
}

/// Removes an `apply_patch` patch from the arguments, and returns it.
fn take_patch(arguments: &mut Map<String, Value>) -> Option<String> {
    let command = arguments.get("command")?.as_str()?;
    if !command.starts_with(APPLY_PATCH_HEADER) {
        return None;
    }

    let patch = command.to_owned();
    arguments.remove("command");
    Some(patch)
}

/// Removes an edit's old and new text from the arguments, and returns them as a diff.
fn take_replacement(arguments: &mut Map<String, Value>) -> Option<String> {
    let text = |name: &str| arguments.get(name)?.as_str();
    let diff = format_diff(text("file_path")?, text("old_string")?, text("new_string")?);

    arguments.remove("old_string");
    arguments.remove("new_string");
    Some(diff)
}

/// Formats a replacement as one hunk that contains all of both texts.
fn format_diff(file: &str, old_text: &str, new_text: &str) -> String {
    let old: Vec<&str> = old_text.split('\n').collect();
    let new: Vec<&str> = new_text.split('\n').collect();

    // An edit includes unchanged lines to make its position unique. Those become the context.
    let start = count_matching(old.iter(), new.iter());
    let trailing = count_matching(old[start..].iter().rev(), new[start..].iter().rev());
    let old_end = old.len() - trailing;
    let new_end = new.len() - trailing;

    let mut diff = format!("--- {file}\n+++ {file}\n@@ @@\n");
    for (sign, lines) in [
        (' ', &old[..start]),
        ('-', &old[start..old_end]),
        ('+', &new[start..new_end]),
        (' ', &old[old_end..]),
    ] {
        diff.extend(lines.iter().map(|line| format!("{sign}{line}\n")));
    }
    diff
}

/// Counts the items before the first difference.
fn count_matching<T: PartialEq>(old: impl Iterator<Item = T>, new: impl Iterator<Item = T>) -> usize {
    old.zip(new).take_while(|(old, new)| old == new).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchanged_lines_become_context() {
        for (old, new, hunk) in [
            ("a", "b", "-a\n+b\n"),
            ("a\nb\nc", "a\nx\nc", " a\n-b\n+x\n c\n"),
            ("a", "a\na", " a\n+a\n"),
            ("a\nb", "b", "-a\n b\n"),
        ] {
            assert_eq!(format_diff("f", old, new), format!("--- f\n+++ f\n@@ @@\n{hunk}"));
        }
    }

    #[test]
    fn approval_covers_every_argument_and_the_directory() {
        let call = ToolCall {
            tool: "Edit".to_owned(),
            input: json!({"file_path": "f", "old_string": "a", "new_string": "b", "replace_all": true}),
        };

        let request = build_approval_request(&call, None, Path::new("repo"));

        let payload: Value = serde_json::from_str(&request.payload.expect("a payload")).expect("JSON");
        assert_eq!(payload, json!({"file_path": "f", "replace_all": true, "cwd": "repo"}));
        assert_eq!(request.diff, Some(format_diff("f", "a", "b")));
    }
}
