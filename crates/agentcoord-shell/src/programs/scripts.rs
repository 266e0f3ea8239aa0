//! Finds the files that an inline script mentions, as in `python -c` or a here-document. It may only be reading them.

use std::collections::BTreeSet;

use crate::effects::Effects;
use crate::expansion::Scope;
use crate::input::read_stdin;
use crate::syntax::Command;

const INTERPRETERS: [&str; 8] = ["bun", "deno", "node", "perl", "php", "py", "python", "ruby"];

/// The arguments that are followed by a script.
const INLINE_OPTIONS: [&str; 7] = ["-c", "-e", "-E", "-p", "-r", "--eval", "eval"];

/// How many of a script's words are looked up on disk.
const MAX_CANDIDATES: usize = 2_000;
const MAX_FILES: usize = 64;

pub(super) fn add_mentioned_files(
    program: &str,
    words: &[String],
    command: &Command,
    scope: &Scope<'_>,
    effects: &mut Effects,
) {
    if !INTERPRETERS.contains(&program.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.')) {
        return;
    }
    let stdin = if words.iter().any(|word| INLINE_OPTIONS.contains(&word.as_str())) {
        String::new()
    } else if words
        .iter()
        .find(|word| *word == "-" || !word.starts_with('-'))
        .is_none_or(|script| script == "-")
    {
        read_stdin(command, scope)
    } else {
        return;
    };

    // A name is either a whole argument, or between quotes.
    let mut seen = BTreeSet::new();
    let names = words
        .iter()
        .chain([&stdin])
        .flat_map(|text| text.split(['\'', '"', '`']));
    let names = names.filter(|name| !name.is_empty() && !name.contains('\n') && seen.insert(*name));
    let paths = names.take(MAX_CANDIDATES).filter_map(|name| scope.resolve_path(name));

    let files = effects.script_files.get_or_insert_default();
    files.extend(paths.filter(|path| path.is_file()));
    files.truncate(MAX_FILES);
}
