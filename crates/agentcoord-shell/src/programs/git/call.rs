//! Parses a git command line into its directory, subcommand and operands.

use std::path::{Path, PathBuf};

use super::queries::tracked_files;
use crate::effects::RepoCommand;
use crate::expansion::Scope;
use crate::programs::arguments::Arguments;

/// Options before the subcommand that take a separate value.
const GLOBAL_OPTIONS_WITH_VALUE: &[&str] = &["-c", "--git-dir", "--work-tree", "--namespace", "--exec-path"];

/// Pathspecs that match every file.
const MATCH_ALL_PATHSPECS: &[&str] = &[".", "./", ":/", ":/.", "*"];

/// Subcommands that change the files matched by their pathspecs.
const PATHSPEC_SUBCOMMANDS: &[&str] = &["checkout", "mv", "restore", "rm", "stash", "update-index"];

/// One call to git.
pub(super) struct GitCall {
    /// The directory that git runs in, after any `-C`.
    pub(super) dir: PathBuf,
    pub(super) subcommand: String,
    /// The arguments after the subcommand.
    pub(super) arguments: Arguments,
    /// The values of its operands, with pathspec patterns replaced by the files that they match.
    pub(super) operands: Vec<String>,
}

impl GitCall {
    /// Returns `None` if there's no subcommand, or if the directory is unknown.
    pub(super) fn parse(arguments: &Arguments, scope: &Scope<'_>) -> Option<Self> {
        let mut dir = scope.resolve_path(".");
        let mut remaining = arguments.iter();

        let subcommand = loop {
            let argument = remaining.next()?;
            match argument.word.as_str() {
                "-C" => {
                    dir = match (dir, remaining.next()?.values.first()) {
                        (Some(dir), Some(target)) => Some(dir.join(target)),
                        (None, Some(target)) => scope.resolve_path(target),
                        (_, None) => None,
                    };
                }
                option if GLOBAL_OPTIONS_WITH_VALUE.contains(&option) => {
                    remaining.next();
                }
                _ if argument.is_option() => {}
                subcommand => break subcommand,
            }
        };

        let dir = dir?;
        let arguments: Arguments = remaining.cloned().collect();
        let mut operands = arguments.operand_values();
        if PATHSPEC_SUBCOMMANDS.contains(&subcommand) {
            operands = operands
                .into_iter()
                .flat_map(|operand| expand_pathspec(&dir, operand))
                .collect();
        }

        Some(Self {
            dir,
            subcommand: subcommand.to_owned(),
            arguments,
            operands,
        })
    }

    pub(super) fn first_operand(&self) -> Option<&str> {
        self.operands.first().map(String::as_str)
    }

    /// Returns whether an operand such as `.` matches every file.
    pub(super) fn matches_all_files(&self) -> bool {
        self.operands
            .iter()
            .any(|operand| MATCH_ALL_PATHSPECS.contains(&operand.as_str()))
    }

    /// Returns whether an operand names a file, possibly a deleted one, rather than a revision.
    pub(super) fn is_path(&self, operand: &str) -> bool {
        self.dir.join(operand).exists() || !tracked_files(&self.dir, operand).is_empty()
    }

    pub(super) fn resolve_paths(&self, names: impl IntoIterator<Item = impl AsRef<Path>>) -> Vec<PathBuf> {
        names.into_iter().map(|name| self.dir.join(name)).collect()
    }

    /// Describes the call by its subcommand and, optionally, the argument that makes it notable.
    pub(super) fn describe(&self, argument: Option<&str>) -> RepoCommand {
        let command = match argument {
            Some(argument) => format!("git {} {argument}", self.subcommand),
            None => format!("git {}", self.subcommand),
        };

        RepoCommand {
            dir: self.dir.clone(),
            command,
        }
    }
}

/// Expands a pattern that the shell passed on for git to match. Anything else is returned as it is.
fn expand_pathspec(dir: &Path, operand: String) -> Vec<String> {
    if MATCH_ALL_PATHSPECS.contains(&operand.as_str()) {
        return vec![operand];
    }

    let is_pattern = operand.starts_with(':') || (operand.contains(['*', '?', '[']) && !dir.join(&operand).exists());
    if is_pattern {
        tracked_files(dir, &operand)
    } else {
        vec![operand]
    }
}
