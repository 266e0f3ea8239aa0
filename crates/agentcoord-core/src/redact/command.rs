//! Summarizes a shell command.
//!
//! Any argument can be a password, and every program has its own way of taking one. So rather than look for secrets,
//! this keeps only what's known to be useful: programs, their subcommands, and the arguments of everyday tools.

use super::word::{is_label, scrub};
use super::{ELLIPSIS, MASK, Redacted};
use crate::invisible::is_invisible;

const MAX_COMMAND_CHARS: usize = 100;

const MAX_SUBCOMMANDS: usize = 2;

/// Programs whose arguments are files, targets and switches.
const EVERYDAY_TOOLS: [&str; 28] = [
    "agentcoord",
    "cargo",
    "cat",
    "cd",
    "chmod",
    "cp",
    "diff",
    "find",
    "git",
    "go",
    "head",
    "just",
    "ln",
    "ls",
    "make",
    "mkdir",
    "mv",
    "npm",
    "pnpm",
    "pytest",
    "rm",
    "rmdir",
    "sleep",
    "tail",
    "touch",
    "tsc",
    "wc",
    "yarn",
];

/// Programs whose arguments are data, such as a password on its way into a pipe.
const PRINTERS: [&str; 5] = ["echo", "printf", "write-host", "write-output", "yes"];

/// Words that are followed by another command.
const WRAPPERS: [&str; 12] = [
    "do", "else", "env", "exec", "export", "if", "nice", "nohup", "sudo", "then", "time", "timeout",
];

/// What the next word of a simple command is.
#[derive(Clone, Copy)]
enum Position {
    /// The program, or something in front of it, such as `sudo` or `NAME=value`.
    Program,
    /// An argument of an everyday tool.
    Argument,
    /// The value of an option such as `--token`.
    Secret,
    /// One of this many remaining subcommands.
    Subcommand(usize),
    /// Something that could be a secret, like everything else up to the next operator.
    Hidden,
}

/// Returns the first line of a command, with everything masked that could be a secret.
#[must_use]
pub fn command(text: &str) -> Redacted {
    let mut rest = skip_leading_comments(text);
    let mut kept: Vec<String> = Vec::new();
    let mut position = Position::Program;

    // Every word has at least one character, so this many are always enough.
    for _ in 0..MAX_COMMAND_CHARS {
        let Some((word, after)) = split_word(rest) else { break };
        rest = after;

        let (shown, next) = summarize_word(word, position);
        position = next;

        // One mask stands for any number of hidden words in a row.
        let repeats_mask = shown == MASK && kept.last().is_some_and(|last| last == MASK);
        if !repeats_mask {
            kept.push(shown);
        }
    }

    // Later lines may be the contents of a file.
    if !rest.trim().is_empty() {
        kept.push(ELLIPSIS.to_string());
    }
    Redacted::truncated(kept.join(" ").replace(is_invisible, ""), MAX_COMMAND_CHARS)
}

fn skip_leading_comments(text: &str) -> &str {
    let mut rest = text.trim_start();
    while rest.starts_with('#') {
        rest = rest.split_once('\n').map_or("", |(_, after)| after.trim_start());
    }
    rest
}

/// Splits off the next word or operator, or returns `None` at the end of the line or at a comment.
fn split_word(text: &str) -> Option<(&str, &str)> {
    let mut text = text.trim_start_matches([' ', '\t']);
    while let Some(continued) = text.strip_prefix("\\\n") {
        text = continued.trim_start_matches([' ', '\t']);
    }

    let end = match text.chars().next()? {
        '\n' | '\r' | '#' => return None,
        first if is_operator(first) => text.find(|c| !is_operator(c)),
        _ => find_word_end(text),
    };
    Some(text.split_at(end.unwrap_or(text.len())))
}

/// Quotes and parentheses keep a word together. If one is never closed, the word takes the rest of the text.
fn find_word_end(text: &str) -> Option<usize> {
    let mut quote = None;
    let mut depth = 0_usize;
    let mut chars = text.char_indices();

    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            // A backslash escapes the next character.
            (None | Some('"'), '\\') => drop(chars.next()),
            (Some(open), _) if c == open => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'' | '`') => quote = Some(c),
            (None, '(') => depth += 1,
            (None, ')') => depth = depth.saturating_sub(1),
            // `2>&1` is a redirection.
            (None, '&') if text[..at].ends_with('>') => {}
            (None, _) if depth == 0 && (matches!(c, ' ' | '\t' | '\n' | '\r') || is_operator(c)) => return Some(at),
            (None, _) => {}
        }
    }
    None
}

fn is_operator(c: char) -> bool {
    matches!(c, ';' | '|' | '&')
}

/// Returns what to show for a word, and the position after it.
fn summarize_word(word: &str, position: Position) -> (String, Position) {
    if word.starts_with(is_operator) {
        return (word.to_owned(), Position::Program);
    }

    match position {
        Position::Program => (scrub_argument(word), position_after_program(word)),
        // What follows `--` is for some other program, and what follows `<<` is input.
        Position::Argument if word == "--" || word.contains("<<") => (MASK.to_owned(), Position::Hidden),
        Position::Argument if is_label(word) => (scrub_argument(word), Position::Secret),
        Position::Argument => (scrub_argument(word), Position::Argument),
        Position::Secret if is_label(word) => (MASK.to_owned(), Position::Secret),
        Position::Secret => (MASK.to_owned(), Position::Argument),
        Position::Subcommand(left @ 1..) if is_subcommand(word) => {
            // A credential is likely to follow, as in `vault login hunter`, so no more subcommands are shown.
            let left = if is_label(word) || word == "login" { 0 } else { left - 1 };
            (scrub(word), Position::Subcommand(left))
        }
        Position::Subcommand(_) | Position::Hidden => (MASK.to_owned(), Position::Hidden),
    }
}

fn position_after_program(word: &str) -> Position {
    let name = word.rsplit(['/', '\\']).next().unwrap_or(word).to_ascii_lowercase();
    let name = name.trim_end_matches(".exe");
    let is_duration = word.trim_end_matches(['s', 'm', 'h']).parse::<u32>().is_ok();

    // In `CI=1 timeout 5m make`, the program is still to come after each of the first three words.
    let precedes_program = word.contains('=') || is_duration || WRAPPERS.contains(&name);
    // An option here belongs to a wrapper, as in `sudo -u ann`, so there's no telling which word is the program.
    let may_precede_secret = word.starts_with('-') || PRINTERS.contains(&name) || is_label(name);

    if precedes_program {
        Position::Program
    } else if EVERYDAY_TOOLS.contains(&name) {
        Position::Argument
    } else if may_precede_secret {
        Position::Hidden
    } else {
        Position::Subcommand(MAX_SUBCOMMANDS)
    }
}

/// Whether a word is like those in `docker compose up`, `python manage.py migrate` or `python -m pytest`.
fn is_subcommand(word: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || matches!(c, '-' | '_' | '.' | '/');
    word == "-m" || (!word.starts_with('-') && word.chars().all(is_plain))
}

/// Quoted and computed text could be anything, so only the name in front of it is kept.
fn scrub_argument(word: &str) -> String {
    match word.split_once(['"', '\'', '`', '(']) {
        Some((name, _)) if name.contains('=') => scrub(&format!("{name}{MASK}")),
        Some(_) => MASK.to_owned(),
        None => scrub(word),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everyday_commands_stay_readable() {
        for line in [
            "cargo test --workspace -p shop 2>&1 | tail -20",
            "cd web && npm run test:unit",
            "rm -rf build dist",
            "git push -u origin main",
            "timeout 60 python -m pytest",
            "docker compose up",
            "sleep 600",
        ] {
            assert_eq!(&*command(line), line);
        }
    }

    #[test]
    fn anything_that_could_be_a_secret_is_masked() {
        for (line, summary) in [
            ("ANY=abc gh pr list", "ANY=*** gh pr list"),
            ("export A='b c' D=$(echo e f); make", "export A=*** D=*** ; make"),
            (r"A=b\ c\;d make", "A=*** make"),
            ("curl -H 'X-Auth: abc' https://example.org", "curl ***"),
            ("mysql -uroot -pabc shop", "mysql ***"),
            ("sshpass -p abc ssh host", "sshpass ***"),
            ("echo abc | sudo -S ls", "echo *** | sudo -S ***"),
            ("redis-cli auth abc", "redis-cli auth ***"),
            ("vault login abc", "vault login ***"),
            ("./deploy.sh Abc1", "./deploy.sh ***"),
            (
                "cargo publish --token abc --dry-run",
                "cargo publish --token *** --dry-run",
            ),
            ("cargo run -- -p abc", "cargo run ***"),
            (
                "git clone https://ann:abc@example.org/a.git",
                "git clone https://example.org/***",
            ),
            ("git commit -m \"it's \\\" abc\" && ls", "git commit -m *** && ls"),
            ("git commit -m 'never closed; abc", "git commit -m ***"),
            ("cat > .env <<EOF\nabc\nEOF", "cat > .env *** …"),
            ("# abc\nmake \\\n  test # abc", "make test …"),
            ("$env:KEY = 'abc'", "$env:KEY ***"),
        ] {
            assert_eq!(&*command(line), summary);
        }
    }

    #[test]
    fn summary_is_short() {
        let summary = command(&format!("ls {}", "ä ".repeat(10_000)));

        assert_eq!(summary.chars().count(), MAX_COMMAND_CHARS + 1);
    }
}
