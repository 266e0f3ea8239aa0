//! A call of a program: its arguments, and the files that it writes.

use std::path::{Path, PathBuf};

use super::expand::Surroundings;
use super::words::{Command, Word};

/// What a shell command changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::commands::hook) struct Writes {
    /// Files and directories.
    pub(in crate::commands::hook) files: Vec<PathBuf>,
    /// Commands that change files all over a checkout, or its branch, with a directory in that checkout.
    pub(in crate::commands::hook) sweeps: Vec<(PathBuf, String)>,
    /// What it takes from git's stash: the command, and the number of the entry; none for all entries.
    pub(in crate::commands::hook) unstashes: Vec<(PathBuf, String, Option<usize>)>,
    /// Commands that go on with a rebase, a merge or the like that is under way.
    pub(in crate::commands::hook) commits: Vec<(PathBuf, String)>,
    /// Commands that drop or replace commits, with the commit that stays.
    pub(in crate::commands::hook) rewrites: Vec<(PathBuf, String, String)>,
    /// Whether something goes on when the command has ended.
    pub(in crate::commands::hook) stays: bool,
}

/// Which of its operands a program writes.
#[derive(Clone, Copy)]
enum Operands {
    All,
    /// All that are there: they are removed.
    Removed,
    /// All but the last one, if they are there.
    Sources,
    /// The last one. If it is a directory, the files in it with the names of the others.
    Last,
    /// All after the scripts: one, or one for each `-e`.
    AfterScripts,
}

type Words = &'static [&'static str];

/// Programs that write files; options of which one makes them write, unless they always do; and what they write.
const WRITERS: [(Words, Words, Operands); 6] = [
    (&["rm", "unlink", "shred"], &[], Operands::Removed),
    (&["tee", "touch", "truncate", "sponge", "ed", "ex"], &[], Operands::All),
    (&["mv"], &[], Operands::Sources),
    (&["mv", "cp", "install", "ln", "rsync"], &[], Operands::Last),
    (&["sed", "gsed"], &["-i", "--in-place"], Operands::AfterScripts),
    (&["perl", "ruby"], &["-i"], Operands::AfterScripts),
];

/// Programs that rewrite those of their operands that are files, and find other files themselves; options of which one makes
/// them write, unless they always do; and options with which they do not.
const FORMATTERS: [(Words, Words, Words); 9] = [
    (
        &["rustfmt", "black", "isort", "stylua", "swiftformat"],
        &[],
        &["--check", "--diff", "-c"],
    ),
    (&["gofmt", "goimports", "gofumpt", "shfmt"], &["-w"], &[]),
    (&["prettier"], &["-w", "--write"], &[]),
    (
        &["eslint", "stylelint", "oxlint", "rubocop"],
        &["--fix", "-a", "-A"],
        &["--fix-dry-run"],
    ),
    (&["biome"], &["--write", "--fix", "--apply"], &[]),
    (&["ruff"], &["--fix", "format"], &["--check", "--diff"]),
    (&["clang-format", "autopep8", "yapf"], &["-i", "--in-place"], &[]),
    (
        &["dart", "terraform", "taplo"],
        &["fmt", "format"],
        &["-check", "--check"],
    ),
    (&["patch"], &[], &["--dry-run"]),
];

pub(super) fn is_writer(name: &str) -> bool {
    WRITERS.iter().any(|(names, ..)| names.contains(&name))
}

pub(super) fn is_formatter(name: &str) -> bool {
    FORMATTERS.iter().any(|(names, ..)| names.contains(&name))
}

/// Returns what a command reads from a here-document or a file.
pub(super) fn input(command: &Command, around: &Surroundings) -> String {
    let files = command
        .sources
        .iter()
        .flat_map(|word| around.expand(word))
        .filter_map(|file| around.path(&file));
    let texts = files.filter_map(|file| agentcoord::read_named("input", &file).ok());
    texts.fold(command.document.clone(), |all, text| {
        all + &String::from_utf8_lossy(&text)
    })
}

/// An argument of a command.
#[derive(Clone)]
pub(super) struct Argument {
    pub(super) word: Word,
    /// What the command gets; nothing when the text does not show it.
    pub(super) texts: Vec<String>,
}

impl Argument {
    pub(super) fn of(word: &Word, around: &Surroundings) -> Self {
        Self {
            word: word.clone(),
            texts: around.expand(word),
        }
    }

    pub(super) fn is_option(&self) -> bool {
        self.word.starts_with('-') && self.word.len() > 1
    }
}

/// A call of a program.
pub(super) struct Call<'a> {
    pub(super) arguments: Vec<Argument>,
    pub(super) around: &'a Surroundings,
}

impl Call<'_> {
    /// Returns whether an option is there: a long one, or a short one, which may stand in a group or before its value.
    pub(super) fn has(&self, option: &str) -> bool {
        let is_it = |word: &str| match option.strip_prefix('-').filter(|short| short.len() == 1) {
            Some(short) => {
                // A capital letter takes the rest as its value.
                let group = word
                    .strip_prefix('-')
                    .map(|group| group.split(|c: char| !c.is_ascii_lowercase()));
                group
                    .and_then(|mut group| group.next())
                    .is_some_and(|group| group.contains(short))
                    || word == option
            }
            None => word.split('=').next() == Some(option),
        };
        self.arguments.iter().any(|argument| is_it(&argument.word))
    }

    pub(super) fn has_one(&self, options: &[&str]) -> bool {
        options.iter().any(|option| self.has(option))
    }

    pub(super) fn operands(&self) -> Vec<&Argument> {
        let end = self.arguments.iter().position(|argument| argument.word == "--");
        let is_operand = |(at, argument): &(usize, &Argument)| match end {
            Some(end) if *at >= end => *at > end,
            _ => !argument.is_option() && !argument.word.is_empty(),
        };
        self.arguments
            .iter()
            .enumerate()
            .filter(is_operand)
            .map(|(_, argument)| argument)
            .collect()
    }

    pub(super) fn written(&self, name: &str) -> Vec<PathBuf> {
        let is_it = |names: Words, with: Words| names.contains(&name) && (with.is_empty() || self.has_one(with));
        let operands = self.operands();
        let all = |operands: &[&Argument]| -> Vec<PathBuf> {
            operands
                .iter()
                .flat_map(|operand| &operand.texts)
                .filter_map(|file| self.around.path(file))
                .collect()
        };
        if FORMATTERS
            .iter()
            .any(|(names, with, without)| is_it(names, with) && !self.has_one(without))
        {
            return all(&operands).into_iter().filter(|path| path.is_file()).collect();
        }
        // `rm -f` may name files that do not exist, and a lock on them would only hinder others.
        let there = |mut paths: Vec<PathBuf>| {
            paths.retain(|path| path.symlink_metadata().is_ok());
            paths
        };
        let kinds = WRITERS
            .iter()
            .filter(|(names, with, _)| is_it(names, with))
            .map(|(.., kind)| *kind);
        let files = |kind: Operands| match kind {
            Operands::All => all(&operands),
            Operands::Removed => there(all(&operands)),
            Operands::Sources => there(all(&operands[..operands.len().saturating_sub(1)])),
            Operands::AfterScripts => {
                // Nothing tells here which options have a value, so the text after `-e` is an operand. Without such an
                // option, the first operand is the script.
                let is_script = |argument: &&Argument| argument.is_option() && argument.word.ends_with(['e', 'f']);
                let has_script = self.has_one(&["--expression", "--file"]);
                let scripts = self
                    .arguments
                    .iter()
                    .filter(is_script)
                    .count()
                    .max(usize::from(!has_script));
                all(operands.get(scripts..).unwrap_or_default())
            }
            Operands::Last => self.copies(&operands),
        };
        kinds.flat_map(files).collect()
    }

    pub(super) fn copies(&self, operands: &[&Argument]) -> Vec<PathBuf> {
        let Some((target, sources)) = operands.split_last().filter(|(_, sources)| !sources.is_empty()) else {
            return Vec::new();
        };
        let names = || {
            sources
                .iter()
                .flat_map(|source| &source.texts)
                .filter_map(|file| Path::new(file).file_name())
        };
        // In a loop, the target has several values.
        let targets = target.texts.iter().filter_map(|target| self.around.path(target));
        targets
            .flat_map(|to| {
                if to.is_dir() {
                    names().map(|name| to.join(name)).collect()
                } else {
                    vec![to]
                }
            })
            .collect()
    }
}
