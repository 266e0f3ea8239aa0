//! The shell's own commands that change its working directory or variables.

use std::path::Path;

use crate::expansion::Scope;
use crate::programs::options::{Arguments, Syntax};
use crate::syntax::word::{Word, is_variable_char, is_variable_name, split_assignment};

/// Commands whose arguments are assignments.
const DECLARATIONS: &[&str] = &["declare", "export", "local", "readonly", "typeset"];

/// Applies the assignments of a command such as `export NAME=value`. Returns whether it is one.
pub(crate) fn apply_declaration(words: &[Word], scope: &mut Scope<'_>) -> bool {
    let is_declaration = words.first().is_some_and(|word| DECLARATIONS.contains(&word.as_str()));
    if is_declaration {
        apply_assignments(words, scope);
    }
    is_declaration
}

/// Applies each word that's an assignment.
pub(crate) fn apply_assignments(words: &[Word], scope: &mut Scope<'_>) {
    for (name, value) in words.iter().filter_map(|word| split_assignment(word)) {
        let value = scope.expand_text(&value);
        scope.set_variable(name, vec![value]);
    }
}

/// Applies a command that changes the directory or variables. Returns whether it is one.
///
/// `can_enter` predicts whether changing to a directory succeeds.
pub(crate) fn apply_builtin(
    program: &str,
    words: &[String],
    can_enter: impl Fn(&Path) -> bool,
    scope: &mut Scope<'_>,
) -> bool {
    match program {
        "cd" | "pushd" => change_dir(program, words, can_enter, scope),
        "popd" => scope.pop_dir(),
        "read" | "mapfile" | "readarray" | "getopts" | "unset" => {
            forget_variables(words.iter().map(String::as_str), scope);
        }
        "printf" if words.first().is_some_and(|first| first == "-v") => {
            forget_variables(words.get(1).map(String::as_str), scope);
        }
        "let" => {
            let assigns = |expression: &&String| ["=", "++", "--"].iter().any(|operator| expression.contains(operator));
            for expression in words.iter().filter(assigns) {
                forget_variables(expression.split(|c| !is_variable_char(c)), scope);
            }
        }
        _ => return false,
    }
    true
}

fn change_dir(program: &str, words: &[String], can_enter: impl Fn(&Path) -> bool, scope: &mut Scope<'_>) {
    let target = match Arguments::parse(words, &Syntax::FLAGS).operands.first() {
        None => scope.expand_text("~"),
        Some(&"-") => scope.expand_text("${OLDPWD}"),
        Some(dir) => (*dir).to_owned(),
    };

    let cwd = scope.resolve_path(&target);
    if cwd.as_deref().is_some_and(|cwd| !can_enter(cwd)) {
        return;
    }

    if program == "pushd" {
        scope.push_dir();
    }
    let previous = scope.expand_text("${PWD}");
    scope.set_variable("OLDPWD", vec![previous]);
    scope.set_cwd(cwd);
}

fn forget_variables<'a>(words: impl IntoIterator<Item = &'a str>, scope: &mut Scope<'_>) {
    for name in words.into_iter().filter(|word| is_variable_name(word)) {
        scope.forget_variable(name);
    }
}
