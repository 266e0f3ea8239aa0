//! Breaks a line of prose between words, but never inside a command that someone may want to copy.

use tabled::grid::util::string::get_line_width;

/// What the commands that we suggest start with.
const PROGRAMS: [&str; 5] = ["agentcoord ", "git ", "cd ", "export ", "less "];

/// Returns the rows that `line` takes. They all have its indentation.
pub fn wrap(line: &str, width: usize) -> Vec<String> {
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
    for (index, word) in split_words(text).into_iter().enumerate() {
        // The first word stays on the first row, however long it is.
        let fits = get_line_width(&row) + get_line_width(word.trim_end()) <= width;
        if index > 0 && !fits {
            rows.push(row.trim_end().to_owned());
            row = margin.to_owned();
        }
        row += word;
    }
    rows.push(row);
    rows
}

/// Recognizes `note: ` and the like, and the symbol in front of an event.
fn has_label(text: &str) -> bool {
    let first = text.split(' ').next().unwrap_or(text);
    first.ends_with(':') || !first.contains(char::is_alphanumeric)
}

/// Splits text into the pieces that mustn't be broken, each with the spaces after it. Text in backticks is one piece,
/// and so is a suggested command, which runs to the end of the line.
///
/// For example, `try this: git switch main` becomes `try `, `this: ` and `git switch main`.
fn split_words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut word_start = 0;
    let mut is_in_backticks = false;

    for (index, character) in text.char_indices() {
        if is_in_backticks {
            is_in_backticks = character != '`';
            continue;
        }

        let (before, rest) = text.split_at(index);
        if character != ' ' && before.ends_with(' ') {
            words.push(&text[word_start..index]);
            word_start = index;
        }
        if starts_command(before, rest) {
            break;
        }

        // A backtick that's never closed is just a character.
        is_in_backticks = character == '`' && rest[1..].contains('`');
    }
    words.push(&text[word_start..]);
    words
}

/// Whether `rest` is a suggested command. Those come at the start of a line, after a colon, or in a column of their own.
fn starts_command(before: &str, rest: &str) -> bool {
    let follows_separator = before.ends_with(": ") || before.ends_with("  ");
    let may_be_command = before.is_empty() || follows_separator;
    may_be_command && PROGRAMS.iter().any(|program| rest.starts_with(program))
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
