//! Programs that write the files named in their arguments, such as `rm`, `cp` and `sed -i`.

use std::path::{Path, PathBuf};

use agentcoord_git::checkout_roots;

use super::copying::Transfer;
use super::options::{Arguments, Syntax};
use crate::effects::Effects;
use crate::expansion::Scope;

/// A group of programs that treat their arguments alike.
struct Writer {
    names: &'static [&'static str],
    syntax: Syntax,
    action: Action,
}

/// What a program does with its arguments.
#[derive(Clone, Copy)]
enum Action {
    /// Writes each operand.
    Write,
    /// Replaces each operand, unless it's told to append.
    Overwrite,
    /// Rewrites the operands after the first `skip`, unless it's given one of the `read_only` options.
    Rewrite {
        skip: usize,
        read_only: &'static str,
    },
    /// Changes the mode of the operands that are files.
    Chmod,
    Remove,
    /// Copies or links the operands to the last one.
    Copy,
    Move,
    Rsync,
    /// Rewrites the operands if it's given `in_place`. Unless it's given `script`, the first one is its script.
    Edit {
        in_place: &'static str,
        script: &'static str,
    },
    /// Rewrites the operands if it's given `-i inplace`.
    Awk,
    /// Writes the values of these options.
    Output(&'static str),
    /// Writes the operand that starts with `of=`.
    Dd,
}

/// Builds a row of the table. `short` and `long` list the program's options in the notation of [`Syntax`].
const fn writer(names: &'static [&'static str], action: Action, short: &'static str, long: &'static str) -> Writer {
    let syntax = Syntax::new(short, long);
    Writer { names, syntax, action }
}

/// No file name is longer than this.
const MAX_SUFFIX_BYTES: usize = 255;

/// The entries of `.git` that a repository can't do without.
const VITAL_GIT_ENTRIES: &[&str] = &["HEAD", "objects", "refs"];

/// What listing a repository's checkouts takes from the budget.
const LIST_CHECKOUTS_COST: usize = 4_096;

const COPY_OPTIONS: &str = "target-directory= no-target-directory suffix= mode= owner= group=";

#[rustfmt::skip]
const WRITERS: &[Writer] = &[
    writer(&["rm", "unlink", "rimraf", "trash"], Action::Remove, "", ""),
    writer(&["shred"], Action::Remove, "n:s:", "iterations= size="),
    writer(&["tee", "sponge"], Action::Overwrite, "", ""),
    writer(
        &["dos2unix", "unix2dos", "mac2unix", "unix2mac"],
        Action::Rewrite { skip: 0, read_only: "-i --info -O --to-stdout --help --version" },
        // `a::` keeps the letters of `-ascii` from counting as options.
        "a::c:i::",
        "convmode=",
    ),
    writer(&["sd"], Action::Rewrite { skip: 2, read_only: "-p --preview" }, "f:n:", "flags= max-replacements="),
    writer(&["ed", "ex"], Action::Write, "c:p:", ""),
    writer(&["touch"], Action::Write, "d:r:t:", "date= reference= time="),
    writer(&["chmod"], Action::Chmod, "", "reference="),
    writer(&["truncate"], Action::Overwrite, "r:s:", "reference= size="),
    writer(&["cp", "ln"], Action::Copy, "S:t:", COPY_OPTIONS),
    writer(&["install"], Action::Copy, "g:m:o:S:t:", COPY_OPTIONS),
    writer(&["mv"], Action::Move, "S:t:", COPY_OPTIONS),
    writer(&["rsync"], Action::Rsync, "e:f:", "exclude= exclude-from= include= files-from= filter= rsh= chmod="),
    // The value of `-I` is separate, but only macOS has it. There, so is the value of `-i`, which is nearly always empty.
    writer(
        &["sed", "gsed"],
        Action::Edit { in_place: "-i -I --in-place", script: "-e -f --expression --file" },
        "e:f:i::I:l:",
        "expression= file= in-place line-length=",
    ),
    writer(&["perl"], Action::Edit { in_place: "-i", script: "-e -E" }, "+0#l#e:E:I:i::C::D::F::m::M::V::x::", ""),
    writer(&["ruby"], Action::Edit { in_place: "-i", script: "-e" }, "+0#e:r:C:E:I:i::F::W::x::", ""),
    writer(&["yq"], Action::Edit { in_place: "-i --inplace --in-place", script: "" }, "I:o:p:", ""),
    writer(&["awk", "gawk"], Action::Awk, "+e:f:F:i:v:", "assign= field-separator= file= include= source="),
    writer(&["sort"], Action::Output("-o --output"), "k:o:S:t:T:", "output="),
    writer(&["curl"], Action::Output("-o --output"), "A:b:c:d:e:F:H:m:o:T:u:w:x:X:", "output="),
    writer(&["wget"], Action::Output("-O --output-document"), "o:O:P:t:T:U:", "output-document="),
    writer(&["dd"], Action::Dd, "", ""),
];

/// Adds what a call writes and removes, if the program is in the table.
pub(super) fn add_effects(program: &str, words: &[String], scope: &Scope<'_>, effects: &mut Effects) {
    let Some(writer) = WRITERS.iter().find(|writer| writer.names.contains(&program)) else {
        return;
    };
    let arguments = Arguments::parse(words, &writer.syntax);
    let operands = arguments.operands.iter().copied();

    match writer.action {
        Action::Overwrite if !arguments.has("-a --append") => effects.add_overwritten(resolve(operands, scope)),
        Action::Write | Action::Overwrite => effects.files.extend(resolve(operands, scope)),
        Action::Rewrite { skip, read_only } => {
            // `dos2unix -iso` selects a character set, although it parses as the read-only `-i` with the value `so`.
            if !arguments.has(read_only) || arguments.value("-i") == Some("so") {
                effects.files.extend(resolve(operands.skip(skip), scope));
            }
        }
        Action::Chmod => effects
            .files
            .extend(resolve(operands, scope).into_iter().filter(|path| path.is_file())),
        Action::Remove => {
            let removed = add_removed(&arguments.operands, scope, effects);
            if program != "trash" {
                effects.destroyed.extend(removed);
            }
        }
        // `install -d` only creates directories.
        Action::Copy if program == "install" && arguments.has("-d --directory") => {}
        Action::Copy | Action::Move => add_transfer_effects(program, writer.action, &arguments, scope, effects),
        Action::Rsync => add_rsync_effects(&arguments, scope, effects),
        Action::Edit { in_place, script } if arguments.has(in_place) => {
            let files = edited_files(&arguments, script, scope);
            effects
                .files
                .extend(existing_backups(&files, arguments.value(in_place)));
            effects.files.extend(files);
        }
        Action::Awk if arguments.values("-i --include").any(|library| library == "inplace") => {
            effects
                .files
                .extend(edited_files(&arguments, "-e -f --file --source", scope));
        }
        Action::Edit { .. } | Action::Awk => {}
        Action::Output(options) => {
            let files = arguments.values(options).filter(|name| *name != "-");
            effects.add_overwritten(resolve(files, scope));
        }
        Action::Dd => {
            let files = operands.filter_map(|operand| operand.strip_prefix("of="));
            effects.add_overwritten(resolve(files, scope));
        }
    }
}

/// Adds paths that are removed or moved away, and returns them.
///
/// Those that don't exist are left out. `rm -f` often names them, and locking them would only get in others' way.
pub(super) fn add_removed(names: &[&str], scope: &Scope<'_>, effects: &mut Effects) -> Vec<PathBuf> {
    let mut removed = Vec::new();
    for path in resolve(names.iter().copied(), scope) {
        scope.listings().record_removal(&path);
        let Ok(metadata) = path.symlink_metadata() else {
            continue;
        };

        if metadata.is_dir() {
            effects.removed_dirs.push(path.clone());
        }
        if let Some(git_dir) = find_ruined_git_dir(&path) {
            effects.files.extend(git_dir.parent().map(Path::to_owned));
            if scope.budget().try_spend(LIST_CHECKOUTS_COST) {
                effects.files.extend(checkout_roots(git_dir));
            }
        }
        // Without its `.git`, a repository has lost its commits.
        removed.push(
            find_ruined_git_dir(&path)
                .and_then(Path::parent)
                .unwrap_or(&path)
                .to_owned(),
        );
        effects.files.push(path);
    }
    removed
}

/// Returns the `.git` that stops working without `path`. Its checkouts lose their history and their locks.
fn find_ruined_git_dir(path: &Path) -> Option<&Path> {
    let is_vital = VITAL_GIT_ENTRIES.iter().any(|entry| path.ends_with(entry));
    let git_dir = if is_vital { path.parent()? } else { path };
    git_dir.ends_with(".git").then_some(git_dir)
}

/// Adds the effects of `cp`, `mv`, `ln` or `install`.
fn add_transfer_effects(
    program: &str,
    action: Action,
    arguments: &Arguments<'_>,
    scope: &Scope<'_>,
    effects: &mut Effects,
) {
    let target_dir = match arguments.value("-t --target-directory") {
        // With a single operand, `ln` creates the link in the working directory.
        None if program == "ln" && arguments.operands.len() == 1 => Some("."),
        given => given,
    };
    let Some(mut transfer) = Transfer::new(&arguments.operands, target_dir) else {
        return;
    };

    // `cp -rT a b` copies the entries of `a` into `b`, instead of creating `b/a`.
    if arguments.has("-T --no-target-directory") {
        transfer.copies_entries = |_| true;
    }
    if matches!(action, Action::Move) {
        add_removed(transfer.sources, scope, effects);
    }
    let written = transfer.written_paths(scope);
    if arguments.has("-n --no-clobber -b --backup") {
        effects.files.extend(written);
    } else if program == "cp" {
        effects.add_overwritten(written);
    } else {
        // The others replace a link itself.
        effects
            .destroyed
            .extend(written.iter().filter(|path| path.is_file()).cloned());
        effects.files.extend(written);
    }
}

fn add_rsync_effects(arguments: &Arguments<'_>, scope: &Scope<'_>, effects: &mut Effects) {
    let Some(mut transfer) = Transfer::new(&arguments.operands, None) else {
        return;
    };
    // On Windows, a single letter before the colon is a drive.
    let is_remote = transfer
        .destination
        .split_once(':')
        .is_some_and(|(host, _)| host.len() > 1 && !host.contains('/'));
    if is_remote || arguments.has("-n --dry-run") {
        return;
    }

    transfer.copies_entries = |source| source == "." || source.ends_with("/.") || source.ends_with('/');
    effects.add_overwritten(transfer.written_paths(scope));

    let deletes = arguments.has("--del --delete --delete-after --delete-before --delete-during --delete-excluded");
    if deletes && transfer.sources.iter().any(|source| (transfer.copies_entries)(source)) {
        let mirrored = add_removed(&[transfer.destination], scope, effects);
        effects.cleaned.extend(mirrored);
    }
}

/// Lists the files that an in-place editor rewrites.
fn edited_files(arguments: &Arguments<'_>, script_options: &str, scope: &Scope<'_>) -> Vec<PathBuf> {
    // Unless an option gives the script, the first operand is the script. An empty operand is the suffix in
    // `sed -i ''`.
    let script_count = usize::from(!arguments.has(script_options));
    let names = arguments.operands.iter().copied().filter(|name| !name.is_empty());

    // An operand that looks like a path into a missing directory is really a script, such as `s/a/b/`.
    let mut files = resolve(names.skip(script_count), scope);
    files.retain(|file| file.parent().is_some_and(|dir| dir.is_dir()) && !file.is_dir());
    files
}

/// Lists the backups that `-i.bak` overwrites. A new backup isn't anyone's work, so it isn't worth a lock.
fn existing_backups(files: &[PathBuf], suffix: Option<&str>) -> Vec<PathBuf> {
    let Some(suffix) = suffix.filter(|suffix| (1..=MAX_SUFFIX_BYTES).contains(&suffix.len())) else {
        return Vec::new();
    };

    let backups = files.iter().map(|file| {
        let mut backup = file.clone();
        backup.as_mut_os_string().push(suffix);
        backup
    });
    backups.filter(|backup| backup.exists()).collect()
}

fn resolve<'a>(names: impl Iterator<Item = &'a str>, scope: &Scope<'_>) -> Vec<PathBuf> {
    names.filter_map(|name| scope.resolve_target(name)).collect()
}
