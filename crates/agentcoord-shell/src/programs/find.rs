//! Notices when `find` or `fd` changes the files that it finds. Which ones those are isn't predicted.

use super::formatters::is_formatter;
use super::wrappers::find_call;
use super::writers;
use crate::effects::{Doubt, Effects};
use crate::expansion::Scope;
use crate::syntax::Dialect;
use crate::syntax::word::UNKNOWN;

const EXEC_ACTIONS: &[&str] = &["-exec", "-execdir", "-ok", "-okdir"];

const FD_EXEC_OPTIONS: &[&str] = &["--exec", "--exec-batch"];
const FD_PLACEHOLDERS: &[&str] = &["{}", "{/}", "{//}", "{.}", "{/.}"];

/// The operators with which an action can apply to files that fail an earlier test.
const OPERATORS: &[&str] = &["!", "(", ",", "-not", "-o", "-or"];

/// The names of caches, which are never anyone's work.
#[rustfmt::skip]
const CACHE_NAMES: &[&str] = &[
    "*.py[co]", "*.pyc", "*.pyo", ".DS_Store", ".mypy_cache", ".pytest_cache", ".ruff_cache", "Thumbs.db", "__pycache__",
];

/// Raises a doubt if an action of `find` writes files.
pub(super) fn check_actions(words: &[String], scope: &Scope<'_>) {
    let finds_only_caches = finds_only_caches(words);
    if !finds_only_caches && words.iter().any(|word| word == "-delete") {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }

    for action in words.split(|word| EXEC_ACTIONS.contains(&word.as_str())).skip(1) {
        let command = action.iter().take_while(|word| !matches!(word.as_str(), ";" | "+"));
        let removes_cache = finds_only_caches && command.clone().filter(|word| !word.starts_with('-')).eq(["rm", "{}"]);

        if !removes_cache {
            let command: Vec<String> = command.map(|word| word.replace("{}", &UNKNOWN.to_string())).collect();
            check_command(&command, scope);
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
    for part in words.split(|word| word == ";") {
        let Some(start) = part.iter().position(|word| is_fd_exec_option(word)) else {
            continue;
        };

        let attached = part[start].split_once('=').map(|(_, program)| program);
        let given = attached.into_iter().chain(part[start + 1..].iter().map(String::as_str));
        let has_placeholder = |word: &str| FD_PLACEHOLDERS.iter().any(|placeholder| word.contains(placeholder));

        let mut command: Vec<String> = given
            .clone()
            .map(|word| {
                if has_placeholder(word) {
                    UNKNOWN.into()
                } else {
                    word.to_owned()
                }
            })
            .collect();
        if !given.into_iter().any(has_placeholder) {
            command.push(UNKNOWN.into());
        }
        check_command(&command, scope);
    }
}

fn is_fd_exec_option(word: &str) -> bool {
    let name = word.split('=').next().unwrap_or(word);
    // A cluster such as `-Hx` ends with it. In `-tx` and `-etsx`, the letter is part of a value.
    let flags = name
        .strip_prefix('-')
        .and_then(|cluster| cluster.strip_suffix(['x', 'X']));
    FD_EXEC_OPTIONS.contains(&name) || flags.is_some_and(|flags| flags.chars().all(|flag| "aFgHiILpsu".contains(flag)))
}

fn check_command(command: &[String], scope: &Scope<'_>) {
    let Some(call) = find_call(command) else { return };

    let mut effects = Effects::default();
    writers::add_effects(&call.program, &call.arguments, scope, &mut effects);

    let may_write = call.program == "git" || is_formatter(&call.program) || Dialect::for_shell(&call.program).is_some();
    if may_write || !effects.files.is_empty() {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }
}
