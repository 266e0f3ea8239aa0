//! Programs that write the files named in their arguments, such as `rm`, `sed -i` and formatters.

use std::path::{Path, PathBuf};

use super::arguments::{Argument, Arguments};
use crate::expansion::Scope;

type Words = &'static [&'static str];

/// A group of programs that write some of their operands.
struct Writer {
    names: Words,
    /// They only write if one of these options is given. If this is empty, they always do.
    enabled_by: Words,
    writes: Operands,
}

/// Which operands a program writes.
#[derive(Clone, Copy)]
enum Operands {
    All,
    /// Those that exist, because it removes them.
    Removed,
    /// Those before the last one that exist, because it moves them.
    Sources,
    /// The last one. If that's a directory, the files in it that are named like the other operands.
    Destination,
    /// Those after the scripts. There's one script, or one for each `-e`.
    AfterScripts,
}

const WRITERS: &[Writer] = &[
    Writer {
        names: &["rm", "unlink", "shred"],
        enabled_by: &[],
        writes: Operands::Removed,
    },
    Writer {
        names: &["tee", "touch", "truncate", "sponge", "ed", "ex"],
        enabled_by: &[],
        writes: Operands::All,
    },
    Writer {
        names: &["mv"],
        enabled_by: &[],
        writes: Operands::Sources,
    },
    Writer {
        names: &["mv", "cp", "install", "ln", "rsync"],
        enabled_by: &[],
        writes: Operands::Destination,
    },
    Writer {
        names: &["sed", "gsed"],
        enabled_by: &["-i", "--in-place"],
        writes: Operands::AfterScripts,
    },
    Writer {
        names: &["perl", "ruby"],
        enabled_by: &["-i"],
        writes: Operands::AfterScripts,
    },
];

/// A group of programs that rewrite the operands that are files. The files that they find on their own, such as those in
/// a directory, aren't predicted.
struct Formatter {
    names: Words,
    /// They only write if one of these arguments is given. If this is empty, they write by default.
    enabled_by: Words,
    /// They don't write if one of these options is given.
    disabled_by: Words,
}

const FORMATTERS: &[Formatter] = &[
    Formatter {
        names: &["rustfmt", "black", "isort", "stylua", "swiftformat"],
        enabled_by: &[],
        disabled_by: &["--check", "--diff", "-c"],
    },
    Formatter {
        names: &["gofmt", "goimports", "gofumpt", "shfmt"],
        enabled_by: &["-w"],
        disabled_by: &[],
    },
    Formatter {
        names: &["prettier"],
        enabled_by: &["-w", "--write"],
        disabled_by: &[],
    },
    Formatter {
        names: &["eslint", "stylelint", "oxlint", "rubocop"],
        enabled_by: &["--fix", "-a", "-A"],
        disabled_by: &["--fix-dry-run"],
    },
    Formatter {
        names: &["biome"],
        enabled_by: &["--write", "--fix", "--apply"],
        disabled_by: &[],
    },
    Formatter {
        names: &["ruff"],
        enabled_by: &["--fix", "format"],
        disabled_by: &["--check", "--diff"],
    },
    Formatter {
        names: &["clang-format", "autopep8", "yapf"],
        enabled_by: &["-i", "--in-place"],
        disabled_by: &[],
    },
    Formatter {
        names: &["dart", "terraform", "taplo"],
        enabled_by: &["fmt", "format"],
        disabled_by: &["-check", "--check"],
    },
    Formatter {
        names: &["patch"],
        enabled_by: &[],
        disabled_by: &["--dry-run"],
    },
];

pub(super) fn is_writer(program: &str) -> bool {
    WRITERS.iter().any(|writer| writer.names.contains(&program))
}

pub(super) fn is_formatter(program: &str) -> bool {
    FORMATTERS.iter().any(|formatter| formatter.names.contains(&program))
}

/// Lists the files that a call writes. The list is empty if the program isn't in the tables.
pub(crate) fn written_files(program: &str, arguments: &Arguments, scope: &Scope<'_>) -> Vec<PathBuf> {
    let is_enabled = |options: Words| options.is_empty() || arguments.has_any_option(options);

    let formats_files = FORMATTERS.iter().any(|formatter| {
        formatter.names.contains(&program)
            && is_enabled(formatter.enabled_by)
            && !arguments.has_any_option(formatter.disabled_by)
    });
    if formats_files {
        let mut files = resolve_paths(&arguments.operands(), scope);
        files.retain(|path| path.is_file());
        return files;
    }

    WRITERS
        .iter()
        .filter(|writer| writer.names.contains(&program) && is_enabled(writer.enabled_by))
        .flat_map(|writer| select_files(writer.writes, arguments, scope))
        .collect()
}

fn select_files(selection: Operands, arguments: &Arguments, scope: &Scope<'_>) -> Vec<PathBuf> {
    let operands = arguments.operands();

    match selection {
        Operands::All => resolve_paths(&operands, scope),
        Operands::Removed => existing_paths(&operands, scope),
        Operands::Sources => existing_paths(&operands[..operands.len().saturating_sub(1)], scope),
        Operands::Destination => destination_files(&operands, scope),
        Operands::AfterScripts => resolve_paths(operands.get(count_scripts(arguments)..).unwrap_or_default(), scope),
    }
}

/// Lists the files that copying or moving to the last operand creates.
pub(super) fn destination_files(operands: &[&Argument], scope: &Scope<'_>) -> Vec<PathBuf> {
    let [sources @ .., destination] = operands else {
        return Vec::new();
    };
    if sources.is_empty() {
        return Vec::new();
    }

    let source_names = sources
        .iter()
        .flat_map(|source| &source.values)
        .filter_map(|source| Path::new(source).file_name());

    // Inside a loop, the destination can have several values.
    let mut files = Vec::new();
    for path in resolve_paths(&[destination], scope) {
        if path.is_dir() {
            files.extend(source_names.clone().map(|name| path.join(name)));
        } else {
            files.push(path);
        }
    }
    files
}

/// Counts the operands of `sed` or `perl` that are scripts rather than files.
///
/// The value of each `-e` or `-f` looks like an operand. Without such an option, the first operand is the script.
fn count_scripts(arguments: &Arguments) -> usize {
    let script_options = arguments
        .iter()
        .filter(|argument| argument.is_option() && argument.word.ends_with(['e', 'f']))
        .count();

    if arguments.has_any_option(&["--expression", "--file"]) {
        script_options
    } else {
        script_options.max(1)
    }
}

/// Leaves out files that don't exist. `rm -f` often names them, and locking them would only get in others' way.
fn existing_paths(operands: &[&Argument], scope: &Scope<'_>) -> Vec<PathBuf> {
    let mut paths = resolve_paths(operands, scope);
    paths.retain(|path| path.symlink_metadata().is_ok());
    paths
}

fn resolve_paths(operands: &[&Argument], scope: &Scope<'_>) -> Vec<PathBuf> {
    operands
        .iter()
        .flat_map(|operand| &operand.values)
        .filter_map(|name| scope.resolve_path(name))
        .collect()
}
