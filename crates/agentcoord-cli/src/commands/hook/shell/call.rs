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
    /// Those that are files: a formatter finds the others itself.
    Files,
}

/// A program that writes files.
struct Writer {
    names: &'static [&'static str],
    /// Options of which one makes it write; none: it always does.
    with: &'static [&'static str],
    /// Options with which it does not.
    without: &'static [&'static str],
    writes: Operands,
}

const WRITERS: [Writer; 15] = [
    Writer { names: &["rm", "unlink", "shred"], with: &[], without: &[], writes: Operands::Removed },
    Writer {
        names: &["tee", "touch", "truncate", "sponge", "ed", "ex"],
        with: &[],
        without: &[],
        writes: Operands::All,
    },
    Writer { names: &["mv"], with: &[], without: &[], writes: Operands::Sources },
    Writer { names: &["mv", "cp", "install", "ln", "rsync"], with: &[], without: &[], writes: Operands::Last },
    Writer { names: &["sed", "gsed"], with: &["-i", "--in-place"], without: &[], writes: Operands::AfterScripts },
    Writer { names: &["perl", "ruby"], with: &["-i"], without: &[], writes: Operands::AfterScripts },
    Writer {
        names: &["rustfmt", "black", "isort", "stylua", "swiftformat"],
        with: &[],
        without: &["--check", "--diff", "-c"],
        writes: Operands::Files,
    },
    Writer { names: &["gofmt", "goimports", "gofumpt", "shfmt"], with: &["-w"], without: &[], writes: Operands::Files },
    Writer { names: &["prettier"], with: &["-w", "--write"], without: &[], writes: Operands::Files },
    Writer {
        names: &["eslint", "stylelint", "oxlint", "rubocop"],
        with: &["--fix", "-a", "-A"],
        without: &["--fix-dry-run"],
        writes: Operands::Files,
    },
    Writer { names: &["biome"], with: &["--write", "--fix", "--apply"], without: &[], writes: Operands::Files },
    Writer { names: &["ruff"], with: &["--fix", "format"], without: &["--check", "--diff"], writes: Operands::Files },
    Writer {
        names: &["clang-format", "autopep8", "yapf"],
        with: &["-i", "--in-place"],
        without: &[],
        writes: Operands::Files,
    },
    Writer {
        names: &["dart", "terraform", "taplo"],
        with: &["fmt", "format"],
        without: &["-check", "--check"],
        writes: Operands::Files,
    },
    Writer { names: &["patch"], with: &[], without: &["--dry-run"], writes: Operands::Files },
];

/// Returns whether a program is in the table, and whether it is a formatter.
pub(super) fn writer(name: &str) -> Option<bool> {
    let mut writers = WRITERS.iter().filter(|writer| writer.names.contains(&name));
    writers.next().map(|writer| matches!(writer.writes, Operands::Files))
}

/// Returns what a command reads from a here-document or a file.
pub(super) fn input(command: &Command, around: &Surroundings) -> String {
    let files = command.sources.iter().flat_map(|word| around.expand(word)).filter_map(|file| around.path(&file));
    let texts = files.filter_map(|file| agentcoord::read_named("input", &file).ok());
    texts.fold(command.document.clone(), |all, text| all + &String::from_utf8_lossy(&text))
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
        Self { word: word.clone(), texts: around.expand(word) }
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
                let group = word.strip_prefix('-').map(|group| group.split(|c: char| !c.is_ascii_lowercase()));
                group.and_then(|mut group| group.next()).is_some_and(|group| group.contains(short)) || word == option
            }
            None => word.split('=').next() == Some(option),
        };
        self.arguments.iter().any(|argument| is_it(&argument.word))
    }

    pub(super) fn operands(&self) -> Vec<&Argument> {
        let end = self.arguments.iter().position(|argument| argument.word == "--");
        let is_operand = |(at, argument): &(usize, &Argument)| match end {
            Some(end) if *at >= end => *at > end,
            _ => !argument.is_option() && !argument.word.is_empty(),
        };
        self.arguments.iter().enumerate().filter(is_operand).map(|(_, argument)| argument).collect()
    }

    pub(super) fn written(&self, name: &str) -> Vec<PathBuf> {
        let has_one = |options: &[&str]| options.iter().any(|option| self.has(option));
        let is_it = |writer: &&Writer| {
            writer.names.contains(&name) && (writer.with.is_empty() || has_one(writer.with)) && !has_one(writer.without)
        };
        let operands = self.operands();
        let all = |operands: &[&Argument]| -> Vec<PathBuf> {
            operands.iter().flat_map(|operand| &operand.texts).filter_map(|file| self.around.path(file)).collect()
        };
        // `rm -f` may name files that do not exist, and a lock on them would only hinder others.
        let there = |mut paths: Vec<PathBuf>| {
            paths.retain(|path| path.symlink_metadata().is_ok());
            paths
        };
        let kinds = WRITERS.iter().filter(is_it).map(|writer| writer.writes);
        let files = |kind: Operands| match kind {
            Operands::All => all(&operands),
            Operands::Removed => there(all(&operands)),
            Operands::Sources => there(all(&operands[..operands.len().saturating_sub(1)])),
            Operands::AfterScripts => {
                // Nothing tells here which options have a value, so the text after `-e` is an operand. Without such an
                // option, the first operand is the script.
                let is_script = |argument: &&Argument| argument.is_option() && argument.word.ends_with(['e', 'f']);
                let has_script = self.has("--expression") || self.has("--file");
                let scripts = self.arguments.iter().filter(is_script).count().max(usize::from(!has_script));
                all(operands.get(scripts..).unwrap_or_default())
            }
            Operands::Last => self.copies(&operands),
            Operands::Files => all(&operands).into_iter().filter(|path| path.is_file()).collect(),
        };
        kinds.flat_map(files).collect()
    }

    pub(super) fn copies(&self, operands: &[&Argument]) -> Vec<PathBuf> {
        let Some((target, sources)) = operands.split_last().filter(|(_, sources)| !sources.is_empty()) else {
            return Vec::new();
        };
        let names = || sources.iter().flat_map(|source| &source.texts).filter_map(|file| Path::new(file).file_name());
        // In a loop, the target has several values.
        let targets = target.texts.iter().filter_map(|target| self.around.path(target));
        targets
            .flat_map(|to| if to.is_dir() { names().map(|name| to.join(name)).collect() } else { vec![to] })
            .collect()
    }
}
