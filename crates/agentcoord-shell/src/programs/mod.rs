//! What we know about individual programs: which ones start others, and which files they write.

mod copying;
mod find;
mod formatters;
mod git;
pub(crate) mod options;
mod patching;
pub(crate) mod read_only;
mod scripts;
pub(crate) mod shells;
pub(crate) mod wrappers;
mod writers;

use self::wrappers::Call;
use crate::effects::Effects;
use crate::expansion::Scope;
use crate::syntax::Command;

/// Adds the effects of a call, which is part of `command`. A program that we don't know has none.
pub(crate) fn add_effects(call: &Call, command: &Command, scope: &Scope<'_>, effects: &mut Effects) {
    let words = call.arguments.as_slice();

    match call.program.as_str() {
        "git" => git::add_effects(words, command, scope, effects),
        "gh" => git::add_gh_effects(words, scope, effects),
        "patch" => effects.files.extend(patching::predict_patch(words, command, scope)),
        "apply_patch" => effects
            .files
            .extend(patching::predict_apply_patch(words, command, scope)),
        "find" => find::check_actions(words, scope, effects),
        "fd" | "fdfind" => find::check_fd_commands(words, scope),
        program => {
            scripts::add_mentioned_files(program, words, command, scope, effects);
            writers::add_effects(program, words, scope, effects);
            effects.files.extend(formatters::formatted_files(program, words, scope));
        }
    }
}
