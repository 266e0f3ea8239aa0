//! Notices when `find` changes the files that it finds. Which ones those are isn't predicted.

use super::formatters::is_formatter;
use super::wrappers::find_call;
use super::writers;
use crate::effects::{Doubt, Effects};
use crate::expansion::Scope;
use crate::syntax::Dialect;
use crate::syntax::word::UNKNOWN;

const EXEC_ACTIONS: &[&str] = &["-exec", "-execdir", "-ok", "-okdir"];

/// Raises a doubt if an action writes files.
pub(super) fn check_actions(words: &[String], scope: &Scope<'_>) {
    if words.iter().any(|word| word == "-delete") {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }

    for action in words.split(|word| EXEC_ACTIONS.contains(&word.as_str())).skip(1) {
        let command = action.iter().take_while(|word| !matches!(word.as_str(), ";" | "+"));
        let command: Vec<String> = command.map(|word| word.replace("{}", &UNKNOWN.to_string())).collect();
        let Some(call) = find_call(&command) else { continue };

        let mut effects = Effects::default();
        writers::add_effects(&call.program, &call.arguments, scope, &mut effects);

        let may_write =
            call.program == "git" || is_formatter(&call.program) || Dialect::for_shell(&call.program).is_some();
        if may_write || !effects.files.is_empty() {
            scope.budget().raise_doubt(Doubt::UnknownTargets);
        }
    }
}
