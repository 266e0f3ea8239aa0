//! Breaks a line of prose between words, but never inside a command that someone may want to copy.

use tabled::grid::util::string::get_line_width;

/// What the commands that we suggest start with.
const PROGRAMS: [&str; 5] = ["agentcoord ", "git ", "cd ", "export ", "less "];

/// Returns the rows that `line` takes. They all have its indentation.
pub(super) fn wrap(line: &str, width: usize) -> Vec<String> {
    if get_line_width(line) <= width {
        return vec![line.to_owned()];
    }
    let text = line.trim_start_matches([' ', '|']);
    let indent = &line[..line.len() - text.len()];
    // Without a margin, a second row would look like the next message.
    let margin = if indent.is_empty() && has_label(text) {
        "  "
    } else {
        indent
    };

    let mut rows = Vec::new();
    let mut row = indent.to_owned();
    let mut is_empty = true;
    for word in split_words(text) {
        if !is_empty && get_line_width(&row) + get_line_width(word.trim_end()) > width {
            rows.push(row.trim_end().to_owned());
            row = margin.to_owned();
        }
        row += word;
        is_empty = false;
    }
    rows.push(row);
    rows
}

/// Recognizes `note: ` and the like, and the symbol in front of an event.
fn has_label(text: &str) -> bool {
    let first = text.split(' ').next().unwrap_or(text);
    first.ends_with(':') || !first.contains(char::is_alphanumeric)
}

/// Each word keeps the spaces after it. Text in backticks is one word, and so is a command that ends the line.
fn split_words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;

    for (index, letter) in text.char_indices() {
        let (before, rest) = text.split_at(index);
        if letter != ' ' && before.ends_with(' ') && !is_quoted {
            words.push(&text[start..index]);
            start = index;
        }
        let may_be_command = before.is_empty() || before.ends_with(": ") || before.ends_with("  ");
        if may_be_command && !is_quoted && PROGRAMS.iter().any(|program| rest.starts_with(program)) {
            break;
        }
        if letter == '`' {
            // One that's never closed is just a character.
            is_quoted = !is_quoted && rest[1..].contains('`');
        }
    }
    words.push(&text[start..]);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_but_not_in_commands() {
        for (line, expected) in [
            ("short  enough", "short  enough"),
            ("one two three four five", "one two three four/five"),
            ("note: one two three four five", "note: one two three/  four five"),
            ("  | one two three four five", "  | one two three/  | four five"),
            ("now run `git switch main` again", "now run/`git switch main`/again"),
            (
                "to continue: agentcoord team PLAN.md --yes",
                "to continue:/agentcoord team PLAN.md --yes",
            ),
            (
                "  cd app && agentcoord team PLAN.md",
                "  cd app && agentcoord team PLAN.md",
            ),
            ("a ` alone changes nothing at all", "a ` alone changes/nothing at all"),
            ("日本語 日本語 日本語 日本語", "日本語 日本語 日本語/日本語"),
        ] {
            assert_eq!(wrap(line, 20).join("/"), expected);
        }
    }
}
