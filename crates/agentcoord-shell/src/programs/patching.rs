//! Programs that apply a patch.

use std::path::PathBuf;

use super::options::{Arguments, Syntax};
use crate::effects::Doubt;
use crate::expansion::Scope;
use crate::input::{read_file, read_stdin};
use crate::patch::patched_files;
use crate::syntax::Command;
use crate::syntax::word::UNKNOWN;

const PATCH_SYNTAX: Syntax = Syntax::new(
    "B:d:D:F:i:o:p:r:V:z:",
    "directory= dry-run fuzz= input= output= reject-file= strip= suffix=",
);

/// Lists the files that `patch [FILE [PATCH]]` changes.
pub(super) fn predict_patch(words: &[String], command: &Command, scope: &Scope<'_>) -> Vec<PathBuf> {
    let arguments = Arguments::parse(words, &PATCH_SYNTAX);
    if arguments.has("--dry-run") {
        return Vec::new();
    }

    let mut patch_scope = scope.clone();
    if let Some(dir) = arguments.value("-d --directory") {
        patch_scope.set_cwd(scope.resolve_path(dir));
    }
    if let Some(file) = arguments.value("-o --output").or(arguments.operands.first().copied()) {
        return Vec::from_iter(patch_scope.resolve_target(file));
    }

    let patch = match arguments.value("-i --input") {
        Some(file) => read_file(file, &patch_scope),
        None => read_stdin(command, scope),
    };
    resolve_patched_files(&patch, &patch_scope)
}

/// Lists the files that `apply_patch` changes. Its patch is an argument, or else on stdin.
pub(super) fn predict_apply_patch(words: &[String], command: &Command, scope: &Scope<'_>) -> Vec<PathBuf> {
    match words.first() {
        Some(patch) => resolve_patched_files(patch, scope),
        None => resolve_patched_files(&read_stdin(command, scope), scope),
    }
}

pub(super) fn resolve_patched_files(patch: &str, scope: &Scope<'_>) -> Vec<PathBuf> {
    let files = patched_files(patch);
    if files.is_empty() && patch.contains(UNKNOWN) {
        scope.budget().raise_doubt(Doubt::UnknownTargets);
    }

    files.iter().filter_map(|file| scope.resolve_target(file)).collect()
}
