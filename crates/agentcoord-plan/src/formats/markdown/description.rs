//! Extracts a task's description: everything in its block except the title and any nested tasks.

use std::iter;

use super::blocks::Block;

pub(super) fn extract_description<'a>(
    text: &str,
    block: &Block,
    nested_tasks: impl Iterator<Item = &'a Block>,
) -> Option<String> {
    let description = dedent(&cut_out_nested_tasks(text, block, nested_tasks));
    (!description.trim().is_empty()).then_some(description)
}

fn cut_out_nested_tasks<'a>(text: &str, block: &Block, nested_tasks: impl Iterator<Item = &'a Block>) -> String {
    let mut remaining = String::new();
    let mut position = block.description_start;

    for task in nested_tasks {
        // A more deeply nested task has already been cut out along with its parent.
        if task.range.start < position {
            continue;
        }

        remaining.push_str(&text[position..task.range.start]);
        if text[task.range.clone()].ends_with("\n\n") {
            remaining.push('\n');
        }
        position = task.range.end;
    }

    remaining.push_str(text.get(position..block.range.end).unwrap_or_default());
    remaining
}

/// Removes the common indentation, trailing whitespace, and any surrounding blank lines.
fn dedent(text: &str) -> String {
    // The text may start in the middle of a line, so the first line says nothing about indentation.
    let (first_line, rest) = text.split_once('\n').unwrap_or((text, ""));

    let indent = rest
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(|line| line.len() - line.trim_start_matches(' ').len())
        .min()
        .unwrap_or(0);
    let dedented = rest
        .lines()
        .map(|line| line.get(indent..).unwrap_or_default().trim_end());

    let lines: Vec<&str> = iter::once(first_line.trim()).chain(dedented).collect();
    lines.join("\n").trim_matches('\n').to_owned()
}
