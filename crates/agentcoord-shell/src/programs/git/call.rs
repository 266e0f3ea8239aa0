//! Parses a git command line into its directory, subcommand and arguments.

use std::path::PathBuf;

use super::queries::Repository;
use crate::effects::{Doubt, Extent, RepoCommand};
use crate::expansion::Scope;
use crate::programs::options::{Arguments, Syntax};
use crate::summary::MAX_FILES;
use crate::syntax::word::UNKNOWN;

/// The options before the subcommand.
const GLOBAL_SYNTAX: Syntax = Syntax::new("+C:c:", "git-dir= work-tree= namespace= config-env=");

/// The subcommands that change something we care about, and their options.
#[rustfmt::skip]
const SUBCOMMANDS: &[(&[&str], Syntax)] = &[
    (&["add", "am", "bisect", "mv", "read-tree", "checkout-index", "update-index"], Syntax::FLAGS),
    (&["apply"], Syntax::new("p:C:", "directory= exclude= include= whitespace=")),
    (&["checkout"], Syntax::new("b:B:", "orphan= conflict= detach force pathspec-from-file=")),
    (&["cherry-pick", "revert"], Syntax::new("m:X:S::", "mainline= strategy=")),
    (&["clean"], Syntax::new("e:", "exclude= dry-run force")),
    (&["commit"], Syntax::new("c:C:F:m:t:S::u::", "amend author= date= file= fixup= message= no-verify squash= trailer=")),
    (&["merge", "pull"], Syntax::new("F:m:s:X:S::", "autostash file= message= strategy= strategy-option=")),
    (&["rebase"], Syntax::new("s:x:X:S::", "autostash exec= interactive onto= strategy= strategy-option=")),
    (&["reset"], Syntax::new("", "hard keep merge pathspec-from-file=")),
    (&["restore"], Syntax::new("s:", "source= staged worktree conflict= pathspec-from-file=")),
    (&["rm"], Syntax::new("", "cached dry-run pathspec-from-file=")),
    (&["stash"], Syntax::new("m:", "message= pathspec-from-file=")),
    (&["switch"], Syntax::new("c:C:", "create= force force-create= orphan= conflict= detach")),
    (&["symbolic-ref", "update-ref"], Syntax::new("m:", "")),
    (&["worktree"], Syntax::new("b:B:", "reason=")),
];

/// Pathspecs that match every file.
const MATCH_ALL_PATHSPECS: &[&str] = &[".", "./", ":/", ":/.", "*"];

/// The ones among them that only reach below the directory that git runs in.
const CURRENT_DIR_PATHSPECS: &[&str] = &[".", "./", "*"];

/// One call to git.
pub(super) struct GitCall<'a> {
    pub(super) repository: Repository<'a>,
    /// The shell's state, with the directory that git runs in after any `-C`.
    pub(super) scope: Scope<'a>,
    pub(super) subcommand: &'a str,
    /// The arguments after the subcommand.
    pub(super) arguments: Arguments<'a>,
}

impl<'a> GitCall<'a> {
    /// Returns `None` if the call changes nothing, or if its subcommand or directory is unknown.
    pub(super) fn parse(words: &'a [String], scope: &Scope<'a>) -> Option<Self> {
        let global = Arguments::parse(words, &GLOBAL_SYNTAX);
        let (subcommand, rest) = words[words.len() - global.operands.len()..].split_first()?;
        if subcommand.contains(UNKNOWN) {
            scope.budget().raise_doubt(Doubt::UnknownTargets);
        }
        let (_, syntax) = SUBCOMMANDS
            .iter()
            .find(|(names, _)| names.contains(&subcommand.as_str()))?;

        let arguments = Arguments::parse(rest, syntax);
        // `git bisect run` passes its options on to another program.
        let is_passed_on = subcommand == "bisect" && arguments.operands.first() == Some(&"run");
        let asks_for_help = arguments.has("-h --help") && rest.iter().any(|word| word == "-h" || word == "--help");
        if global.has("-h --help") || (asks_for_help && !is_passed_on) {
            return None;
        }

        let mut scope = scope.clone();
        for dir in global.values("-C").chain(global.value("--work-tree")) {
            scope.set_cwd(scope.resolve_path(dir));
        }

        Some(Self {
            repository: Repository {
                dir: scope.resolve_target(".")?,
                budget: scope.budget(),
            },
            scope,
            subcommand,
            arguments,
        })
    }

    pub(super) fn first_operand(&self) -> Option<&'a str> {
        self.arguments.operands.first().copied()
    }

    /// Returns whether an operand names a file, possibly a deleted one, rather than a revision.
    pub(super) fn is_path(&self, operand: &str) -> bool {
        let path = self.scope.resolve_target(operand);
        path.is_some_and(|path| path.exists() || !self.repository.tracked_files(&[operand]).is_empty())
    }

    /// Splits the operands of `git stash` into its action and the rest. Without an action, it pushes.
    pub(super) fn split_stash_action(&self) -> (&str, &[&str]) {
        match self.arguments.operands.split_first() {
            Some((action, rest)) if self.arguments.operands_before_dashes != Some(0) => (action, rest),
            _ => ("push", &self.arguments.operands),
        }
    }

    /// Returns the revision of the stash entry that `git stash pop` and the like use. The default is the newest one.
    pub(super) fn find_stash_entry(&self) -> String {
        let operand = match self.split_stash_action() {
            ("branch", operands) => operands.get(1),
            (_, operands) => operands.first(),
        };

        match operand.filter(|operand| !operand.contains(UNKNOWN) && !operand.starts_with('-')) {
            Some(index) if index.parse::<usize>().is_ok() => format!("stash@{{{index}}}"),
            Some(revision) => (*revision).to_owned(),
            None => "stash@{0}".to_owned(),
        }
    }

    /// Returns how many operands of `git checkout` come before its pathspecs.
    pub(super) fn count_revisions(&self) -> usize {
        match (self.arguments.operands_before_dashes, self.first_operand()) {
            (Some(count), _) => count,
            (None, Some(first)) if !self.is_path(first) => 1,
            (None, _) => 0,
        }
    }

    /// Resolves the operands if each one names a file or directory, rather than a pattern.
    pub(super) fn named_paths(&self) -> Option<Vec<PathBuf>> {
        let resolve = |pathspec: &&str| {
            let is_plain = !MATCH_ALL_PATHSPECS.contains(pathspec) && !is_pattern(pathspec) && !pathspec.is_empty();
            self.scope.resolve_path(pathspec).filter(|_| is_plain)
        };
        self.arguments.operands.iter().map(resolve).collect()
    }

    /// Lists the files that pathspecs match. Returns `None` if they match every file.
    pub(super) fn match_pathspecs(&self, pathspecs: &[&str]) -> Option<Vec<String>> {
        // An exclusion only has a meaning together with the other pathspecs.
        if pathspecs.iter().copied().any(is_exclusion) && !pathspecs.iter().any(|pathspec| pathspec.contains(UNKNOWN)) {
            let files = self.list_matches(&self.complete_pathspecs(pathspecs));
            // An empty list may only mean that git couldn't be asked, and a long one would be cut short.
            if (1..=MAX_FILES).contains(&files.len()) {
                return Some(files);
            }
        }
        if pathspecs.iter().any(|pathspec| MATCH_ALL_PATHSPECS.contains(pathspec)) {
            return None;
        }

        let mut files = Vec::new();
        if self.arguments.has("--pathspec-from-file") {
            files.push(UNKNOWN.into());
        }

        for &pathspec in pathspecs {
            if is_pattern(pathspec) && self.scope.resolve_path(pathspec).is_some_and(|path| !path.exists()) {
                files.extend(self.list_matches(&[pathspec]));
            } else {
                files.push(pathspec.to_owned());
            }
        }
        Some(files)
    }

    /// Asks git which files the pathspecs match. A stash can take untracked ones too.
    fn list_matches(&self, pathspecs: &[&str]) -> Vec<String> {
        let mut files = self.repository.tracked_files(pathspecs);
        let option = match self.subcommand {
            // This keeps a directory of dependencies from being listed file by file.
            "stash" if self.arguments.has("-a --all") => "--directory",
            "stash" if self.arguments.has("-u --include-untracked") => "--exclude-standard",
            _ => return files,
        };
        let untracked = self.repository.untracked_paths(&[option], pathspecs);
        files.extend(untracked.iter().map(|path| path.display().to_string()));
        files
    }

    /// Adds what the pathspecs are subtracted from, if they're all exclusions. For most commands that's the whole
    /// checkout, whereas `git ls-files` would only look below its directory.
    pub(super) fn complete_pathspecs<'p>(&self, pathspecs: &[&'p str]) -> Vec<&'p str> {
        let base = if matches!(self.subcommand, "clean" | "rm") {
            "."
        } else {
            ":/"
        };
        let base = pathspecs.iter().copied().all(is_exclusion).then_some(base);
        base.into_iter().chain(pathspecs.iter().copied()).collect()
    }

    /// Describes the call by its subcommand and, optionally, the argument that makes it notable.
    pub(super) fn describe(&self, argument: Option<&str>) -> RepoCommand {
        let command = match argument {
            Some(argument) => format!("git {} {argument}", self.subcommand),
            None => format!("git {}", self.subcommand),
        };

        RepoCommand {
            dir: self.repository.dir.clone(),
            command,
        }
    }
}

/// Returns how far pathspecs reach, if their files aren't listed.
pub(super) fn find_extent(pathspecs: &[&str]) -> Extent {
    if pathspecs
        .iter()
        .all(|pathspec| CURRENT_DIR_PATHSPECS.contains(pathspec) || is_exclusion(pathspec))
    {
        Extent::Directory
    } else {
        Extent::Checkout
    }
}

fn is_exclusion(pathspec: &str) -> bool {
    match pathspec.strip_prefix(":(").and_then(|rest| rest.split_once(')')) {
        Some((magic, _)) => magic.split(',').any(|word| word == "exclude"),
        None => pathspec
            .strip_prefix(':')
            .is_some_and(|rest| rest.trim_start_matches('/').starts_with(['!', '^'])),
    }
}

fn is_pattern(pathspec: &str) -> bool {
    pathspec.starts_with(':') || pathspec.contains(['*', '?', '['])
}
