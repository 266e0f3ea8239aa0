//! Notices when `find` or `fd` changes the files that it finds. Which ones those are is only estimated, so
//! that ignored files can be saved.

use super::formatters::is_formatter;
use super::git::find_untracked;
use super::wrappers::find_call;
use super::writers;
use crate::effects::{Doubt, Effects};
use crate::expansion::Scope;
use crate::syntax::Dialect;
use crate::syntax::word::UNKNOWN;

const EXEC_ACTIONS: &[&str] = &["-exec", "-execdir", "-ok", "-okdir"];

const FD_EXEC_OPTIONS: &[&str] = &["--exec", "--exec-batch"];
/// The short options of `fd` that take no value.
const FD_FLAGS: &str = "aFgHiILpsu";
const FD_PLACEHOLDERS: &[&str] = &["{}", "{/}", "{//}", "{.}", "{/.}"];

/// The operators with which an action can apply to files that fail an earlier test.
const OPERATORS: &[&str] = &["!", "(", ",", "-not", "-o", "-or"];

/// The names of caches, which are never anyone's work.
#[rustfmt::skip]
const CACHE_NAMES: &[&str] = &[
    "*.py[co]", "*.pyc", "*.pyo", ".DS_Store", ".mypy_cache", ".pytest_cache", ".ruff_cache", "Thumbs.db", "__pycache__",
];

/// Raises a doubt if an action of `find` writes files.
pub(super) fn check_actions(words: &[String], scope: &Scope<'_>, effects: &mut Effects) {
    let finds_only_caches = finds_only_caches(words);
    if !finds_only_caches && words.iter().any(|word| word == "-delete" || word == "rm") {
        add_cleaned(words, scope, effects);
    }
    if !finds_only_caches && words.iter().any(|word| word == "-delete") {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }

    // Each action has the form `-exec COMMAND… ;` or `-exec COMMAND… +`, and `{}` stands for the files that were found.
    for action in words.split(|word| EXEC_ACTIONS.contains(&word.as_str())).skip(1) {
        let command = action.iter().take_while(|word| !matches!(word.as_str(), ";" | "+"));
        let without_options = command.clone().filter(|word| !word.starts_with('-'));
        let removes_cache = finds_only_caches && without_options.eq(["rm", "{}"]);

        if !removes_cache {
            let command: Vec<String> = command.map(|word| word.replace("{}", &UNKNOWN.to_string())).collect();
            check_command(&command, scope);
        }
    }
}

/// Adds the untracked files with the names that `find` looks for, or else the directories that it starts from.
fn add_cleaned(words: &[String], scope: &Scope<'_>, effects: &mut Effects) {
    let is_negated = words
        .windows(2)
        .any(|pair| ["!", "-not"].contains(&pair[0].as_str()) && pair[1] == "-name");
    let tests = words.windows(2).filter(|pair| pair[0] == "-name" && !is_negated);
    let names = Vec::from_iter(tests.map(|pair| pair[1].as_str()));

    let starts = words.iter().take_while(|word| !word.starts_with(['-', '!', '(']));
    for dir in starts.filter_map(|start| scope.resolve_path(start)) {
        if names.is_empty() {
            effects.cleaned.push(dir);
        } else {
            effects.cleaned.extend(find_untracked(dir, &names, scope));
        }
    }
}

/// Returns whether every action only applies to files with the name of a cache.
fn finds_only_caches(words: &[String]) -> bool {
    let is_action = |word: &String| word == "-delete" || EXEC_ACTIONS.contains(&word.as_str());
    let tests = words.split(is_action).next().unwrap_or_default();

    let names_cache = |pair: &[String]| pair[0] == "-name" && CACHE_NAMES.contains(&pair[1].as_str());
    let may_be_operator = |word: &String| OPERATORS.contains(&word.as_str()) || word.contains(UNKNOWN);
    tests.windows(2).any(names_cache) && !words.iter().any(may_be_operator)
}

/// Raises a doubt if a command that `fd` runs writes files.
pub(super) fn check_fd_commands(words: &[String], scope: &Scope<'_>) {
    // A `;` ends a command, and another may follow.
    for part in words.split(|word| word == ";") {
        if let Some(start) = part.iter().position(|word| is_fd_exec_option(word)) {
            check_command(&build_fd_command(&part[start], &part[start + 1..]), scope);
        }
    }
}

/// Returns the command that follows an option such as `--exec`, with [`UNKNOWN`] in place of the files that `fd` finds.
fn build_fd_command(option: &str, rest: &[String]) -> Vec<String> {
    // The program may be attached to the option, as in `--exec=rm`.
    let attached = option.split_once('=').map(|(_, program)| program);

    let mut command: Vec<String> = Vec::new();
    let mut has_placeholder = false;
    for word in attached.into_iter().chain(rest.iter().map(String::as_str)) {
        if FD_PLACEHOLDERS.iter().any(|placeholder| word.contains(placeholder)) {
            has_placeholder = true;
            command.push(UNKNOWN.into());
        } else {
            command.push(word.to_owned());
        }
    }

    // Without a placeholder, `fd` appends the files.
    if !has_placeholder {
        command.push(UNKNOWN.into());
    }
    command
}

fn is_fd_exec_option(word: &str) -> bool {
    let name = word.split('=').next().unwrap_or(word);
    if FD_EXEC_OPTIONS.contains(&name) {
        return true;
    }

    // The short forms, `-x` and `-X`, may follow other flags, as in `-Hx`. In `-tx` and `-etsx`, the `x` belongs to a
    // value.
    let earlier_letters = name
        .strip_prefix('-')
        .and_then(|cluster| cluster.strip_suffix(['x', 'X']));
    earlier_letters.is_some_and(|letters| letters.chars().all(|letter| FD_FLAGS.contains(letter)))
}

/// Raises a doubt if a command that's run on the files that were found may write anything.
fn check_command(command: &[String], scope: &Scope<'_>) {
    let Some(call) = find_call(command) else { return };

    let mut effects = Effects::default();
    writers::add_effects(&call.program, &call.arguments, scope, &mut effects);

    let may_write = call.program == "git" || is_formatter(&call.program) || Dialect::for_shell(&call.program).is_some();
    if may_write || !effects.files.is_empty() {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }
}
