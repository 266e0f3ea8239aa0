//! Turns the path arguments of `commit` and `try` into the files that they act on, and says what those leave out.

use std::collections::BTreeMap;
use std::path::Path;

use agentcoord::settings::keys::AGENT;
use agentcoord::settings::{Origin, Setting};
use agentcoord_caller::LockOwner;
use agentcoord_commit::{Choice, CommitError, Journal, PathMapper, Selection, to_argument};
use agentcoord_git::{Checkout, RepoPath};
use agentcoord_system::files::real;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::mention;
use agentcoord_util::text::summarize_paths;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use serde::Serialize;

/// How many files a suggested command names.
const MAX_ARGUMENTS: usize = 30;

/// Changes to the choice of files.
#[derive(Debug, clap::Args)]
pub(crate) struct Adjustments {
    /// Also take this file or directory (can be repeated)
    #[arg(long, value_name = "PATH")]
    include: Vec<String>,
    /// Leave out this file or directory (can be repeated)
    #[arg(long, value_name = "PATH")]
    exclude: Vec<String>,
}

/// The command that selects files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose<'a> {
    /// The flags are those that it needs again if it has to be repeated.
    Commit(&'a [&'a str]),
    Try,
}

/// How a selection differs from the agent's own work.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Remarks {
    /// The changed files that weren't taken, and don't belong to another agent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) left_out: Vec<String>,
    /// The files that have someone else's changes too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    mixed: Vec<MixedFile>,
    /// The files that git stops tracking, although they stay on disk.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    untracked: Vec<String>,
    #[serde(skip)]
    pub(crate) lines: Vec<String>,
}

#[derive(Debug, Serialize)]
struct MixedFile {
    path: String,
    /// The other agent. It's `None` for a person, or a command whose effects we couldn't predict.
    agent: Option<String>,
}

/// Writes commands that work in the caller's directory.
struct Advisor<'a> {
    context: &'a Context,
    checkout: &'a Checkout,
    purpose: Purpose<'a>,
    choice: &'a Choice,
}

/// Finds the changed files among `paths`, or if there are none, the ones that `owner` has changed.
pub(crate) async fn select_files(
    context: &Context,
    owner: Option<&LockOwner>,
    purpose: Purpose<'_>,
    paths: &[String],
    adjustments: &Adjustments,
) -> Result<(Selection, Remarks), CliError> {
    let checkout = &Checkout::discover(&context.settings().cwd)?;
    let choice = &Choice {
        only: resolve(context, checkout, paths)?,
        include: resolve(context, checkout, &adjustments.include)?,
        exclude: resolve(context, checkout, &adjustments.exclude)?,
    };
    let advisor = Advisor {
        context,
        checkout,
        purpose,
        choice,
    };

    let selection = Selection::new(checkout.clone(), context.invocation(), owner, choice).await;
    let selection = selection.map_err(|error| advisor.explain(error))?;
    if purpose != Purpose::Try {
        selection
            .ensure_nothing_inherited()
            .map_err(|error| advisor.explain(error))?;
    }
    let remarks = advisor.remark_on(&selection);
    Ok((selection, remarks))
}

/// Resolves arguments as `locks` does, except that a symbolic link also stands for itself, and that a file may have a
/// name that can't be locked.
fn resolve(context: &Context, checkout: &Checkout, arguments: &[String]) -> Result<Vec<RepoPath>, CliError> {
    let settings = context.settings();
    let mapper = PathMapper::new(&settings.root, &checkout.root);

    let mut paths = Vec::new();
    for argument in arguments {
        let file = settings.cwd.join(argument);
        let literal = find_literal_path(checkout, argument, &file);
        let lock_paths = context.lock_paths(std::slice::from_ref(argument));

        // Git accepts names that can't be locked, so that's only an error for a pattern.
        let is_unlockable_name = lock_paths.is_err() && !is_pattern(argument, &file);
        let is_literal = is_unlockable_name || is_misread_as_lock(argument, &file);
        if is_literal && literal.is_some() {
            paths.extend(literal);
            continue;
        }

        for path in lock_paths? {
            paths.push(mapper.require_repo_path(&path)?);
        }
        // Resolving a link has given us its target, but the link may have changed too.
        if file.is_symlink() {
            paths.extend(literal);
        }
    }
    Ok(paths)
}

/// Returns git's name for `file`, without expanding a pattern or following a final link. Returns `None` if the argument
/// is empty, or the file is outside the checkout.
fn find_literal_path(checkout: &Checkout, argument: &str, file: &Path) -> Option<RepoPath> {
    if argument.is_empty() {
        return None;
    }
    if !file.is_symlink() && real(file).is_ok_and(|dir| dir == checkout.root) {
        // The empty path stands for the whole checkout.
        return Some(RepoPath::default());
    }

    let (root, path) = Journal::locate(file)?;
    (root == checkout.root).then_some(path)
}

/// Whether `locks` would take an argument for something other than the file that git tracks. To `locks`, `@types` is a
/// named lock, and a link to a directory is that directory.
fn is_misread_as_lock(argument: &str, file: &Path) -> bool {
    let is_link_to_directory = file.is_symlink() && file.is_dir();
    argument.starts_with('@') || is_link_to_directory
}

/// Whether an argument has wildcards, and isn't the name of an existing file.
fn is_pattern(argument: &str, file: &Path) -> bool {
    argument.contains(['*', '?']) && file.symlink_metadata().is_err()
}

impl Advisor<'_> {
    fn remark_on(&self, selection: &Selection) -> Remarks {
        let mut lines = Vec::new();

        let untracked = selection.list_untracked();
        if !untracked.is_empty() {
            lines.push(format!(
                "removed from git, but still on disk: {}",
                summarize_paths(&untracked)
            ));
        }

        let mut mixed = Vec::new();
        let mut by_agent: BTreeMap<&Option<String>, Vec<RepoPath>> = BTreeMap::new();
        for (path, agent) in selection.contributors() {
            by_agent.entry(agent).or_default().push(path.clone());
        }
        for (agent, files) in by_agent {
            let who = agent
                .as_ref()
                .map_or("a person or a command such as a formatter".to_owned(), mention);
            lines.push(format!(
                "this includes changes that {who} made to {}",
                summarize_paths(&files)
            ));

            let paths = selection.to_workspace_paths(&files).into_iter();
            mixed.extend(paths.map(|path| MixedFile {
                path,
                agent: agent.clone(),
            }));
        }

        let left_out = selection.left_out();
        if !left_out.is_empty() {
            lines.push(format!("left out: {}", summarize_paths(left_out)));
            lines.push(match self.purpose {
                Purpose::Commit(_) => format!("  if that's your work, commit it too: {}", self.name_only(left_out)),
                Purpose::Try => format!(
                    "  if that's your work, check it too: {}",
                    self.repeat_with("--include", left_out)
                ),
            });
        }

        Remarks {
            left_out: selection.to_workspace_paths(left_out),
            mixed,
            untracked: selection.to_workspace_paths(&untracked),
            lines,
        }
    }

    fn explain(&self, error: CommitError) -> CliError {
        let verb = match self.purpose {
            Purpose::Commit(_) => "commit",
            Purpose::Try => "check",
        };

        match &error {
            CommitError::NoChanges { reason, left_out } => {
                let error = CliError::new(Exit::NotFound, "NOT_FOUND", format!("nothing to {verb}: {reason}"));
                if left_out.is_empty() {
                    error.next(
                        format!("specify which files to {verb}"),
                        format!("{} PATH...", self.command()),
                    )
                } else {
                    error.next(
                        format!("{verb} these changed files, if they're your work"),
                        self.name_only(left_out),
                    )
                }
            }
            CommitError::Contested(contested) => {
                let files: Vec<RepoPath> = contested.iter().map(|(path, _)| path.clone()).collect();
                let without = self.repeat_with("--exclude", &files);
                let with = self.repeat_with("--include", &files);

                CliError::from(error)
                    .next(format!("{verb} the rest of your work"), without)
                    .next(format!("once they've finished, {verb} their changes too"), with)
            }
            CommitError::Inherited(files) => {
                let without = self.repeat_with("--exclude", files);
                let with = self.repeat_with("--include", files);

                CliError::from(error)
                    .next("commit the rest of your work", without)
                    .next(
                        "if everything in `git diff HEAD` for those files is meant to be committed",
                        with,
                    )
            }
            _ => error.into(),
        }
    }

    fn command(&self) -> String {
        let command = match self.purpose {
            Purpose::Commit(_) => "agentcoord commit -m MESSAGE",
            Purpose::Try => "agentcoord try",
        };

        let agent = self.context.settings().setting(AGENT);
        match agent.filter(|agent| matches!(agent.origin, Origin::Argument(_))) {
            Some(Setting { value: Some(name), .. }) => format!("{command} --as {}", shell_quote(name)),
            _ => command.to_owned(),
        }
    }

    /// Writes a command that selects only these files.
    fn name_only(&self, files: &[RepoPath]) -> String {
        format!("{}{}", self.command(), self.format_arguments("", files))
    }

    /// Writes the caller's command, with more files after `option`.
    fn repeat_with(&self, option: &str, files: &[RepoPath]) -> String {
        let Choice { only, include, exclude } = self.choice;

        // An earlier `--exclude` that covers one of the files would contradict or repeat the new arguments.
        let mut exclude = exclude.clone();
        exclude.retain(|excluded| !files.iter().any(|file| file.starts_with(excluded)));

        let arguments = [
            ("", &only[..]),
            ("--include", include),
            ("--exclude", &exclude),
            (option, files),
        ];
        let arguments = arguments.map(|(option, paths)| self.format_arguments(option, paths));
        let command = self.command();
        let flags = match self.purpose {
            Purpose::Commit(flags) => flags,
            Purpose::Try => &[],
        };
        [&[command.as_str()], flags].concat().join(" ") + &arguments.concat()
    }

    /// Writes each file with a space and `option` before it, as in ` --include a.rs --include b.rs`. For positional
    /// arguments, `option` is empty.
    fn format_arguments(&self, option: &str, files: &[RepoPath]) -> String {
        let format_one = |file: &RepoPath| {
            let argument = to_argument(&self.checkout.root, &self.context.settings().cwd, file);
            format!(" {}", format!("{option} {argument}").trim_start())
        };
        files.iter().take(MAX_ARGUMENTS).map(format_one).collect()
    }
}
