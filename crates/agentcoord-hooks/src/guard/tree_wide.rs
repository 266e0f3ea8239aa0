//! Refuses commands that affect a whole checkout, such as `git reset --hard`, while other agents are editing it.
//!
//! A command whose effects are in doubt could change any file too, but that only earns a warning.

use std::path::Path;

use agentcoord::monitoring::outcome::Refusal;
use agentcoord_commit::EndangeredFile;
use agentcoord_git::{Git, RepoPath};
use agentcoord_shell::{Doubt, Extent, TreeWideCommand};
use agentcoord_util::escape::mention;
use agentcoord_util::text::summarize;

use super::inheritance::is_inherited;
use super::objection::Objection;
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::event::targets::find_subdirectory;

pub(super) const MAX_LISTED_FILES: usize = 5;

/// Returns an objection if the event's command affects a whole checkout or directory in which others hold files. If it
/// only starts a branch there, that's added to `warnings`.
pub(crate) async fn check_tree_wide(
    agent: &Agent,
    checkouts: Checkouts<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<Objection>> {
    for (root, changes) in checkouts.changed {
        if changes.tree_wide_commands.is_empty() {
            continue;
        }
        let held = list_endangered_files(agent, checkouts, root).await?;
        if held.is_empty() {
            continue;
        }

        for tree_wide in &changes.tree_wide_commands {
            if tree_wide.extent == Extent::NewBranch {
                warnings.push(format!(
                    "Other agents are editing files in this checkout: {}. Their commits will go on your new branch \
                     too, and you can't leave it until they've finished.",
                    summarize(&held, MAX_LISTED_FILES)
                ));
            } else if let Some(objection) = check_command(agent, checkouts, root, tree_wide, &held) {
                return Ok(Some(objection));
            }
        }
    }
    Ok(None)
}

fn check_command(
    agent: &Agent,
    checkouts: Checkouts<'_>,
    root: &Path,
    tree_wide: &TreeWideCommand,
    held: &[EndangeredFile],
) -> Option<Objection> {
    let directory = find_subdirectory(root, tree_wide);
    let mut files: Vec<&EndangeredFile> = held.iter().collect();
    if let Some(directory) = &directory {
        files.retain(|file| file.path.overlaps(directory));
    }
    if tree_wide.extent == Extent::IgnoredFiles {
        keep_ignored_files(root, &mut files);
    }

    let first = files.first()?;
    let same_holder = files.iter().filter(|file| file.lock.name == first.lock.name);
    tracing::debug!(root = %root.display(), "a tree-wide command would affect other agents' files");

    let part = match &directory {
        Some(directory) => format!("all of {}", mention(directory)),
        None => "the whole checkout".to_owned(),
    };
    let place = if root == checkouts.own_root {
        String::new()
    } else {
        format!(" ({})", root.display())
    };
    Some(Objection {
        problem: format!(
            "`{}` affects {part}{place}, where other agents are editing files: {}.",
            tree_wide.command,
            summarize(&files, MAX_LISTED_FILES)
        ),
        advice: agent.audience.offer_own_worktree("Name individual files"),
        cause: Refusal {
            paths: same_holder.map(|file| file.path.to_string()).collect(),
            holder: first.lock.name.clone(),
            lock: Some(first.lock.number),
            command: None,
        },
    })
}

/// Drops the files that git doesn't ignore. If it can't tell, as for a path in a submodule, they all stay.
fn keep_ignored_files(root: &Path, files: &mut Vec<&EndangeredFile>) {
    let to_path = |file: &EndangeredFile| RepoPath::new(file.path.as_str());
    let paths: Vec<RepoPath> = files.iter().map(|file| to_path(file)).collect();

    if let Ok(ignored) = Git::at(root).select_ignored(&paths) {
        files.retain(|file| ignored.contains(&to_path(file)));
    }
}

/// Returns a warning for a command that may change more than we could check.
pub(crate) async fn warn_of_doubt(agent: &Agent, checkouts: Checkouts<'_>, doubt: Doubt) -> Result<Option<String>> {
    let files = list_endangered_files(agent, checkouts, checkouts.own_root).await?;

    let problem = match doubt {
        // This is common, so it's only worth mentioning if there's something to lose.
        Doubt::UnknownTargets if files.is_empty() => return Ok(None),
        Doubt::UnknownTargets => "AgentCoord can't tell which files this command changes, so it wasn't fully checked.",
        Doubt::TooComplex => "This command is too large or complex for AgentCoord, so it wasn't fully checked.",
    };
    if files.is_empty() {
        return Ok(Some(format!(
            "{problem} The files that it changes may not be locked for you."
        )));
    }
    Ok(Some(format!(
        "{problem} Make sure that it leaves other agents' files alone: {}.",
        summarize(&files, MAX_LISTED_FILES)
    )))
}

pub(super) async fn list_endangered_files(
    agent: &Agent,
    checkouts: Checkouts<'_>,
    root: &Path,
) -> Result<Vec<EndangeredFile>> {
    let store = agent.store().await?;
    let own_path = agent.owner_path(&store).await?;
    let mut files = agentcoord_commit::list_endangered_files(&store, &own_path, &checkouts.id(root)?).await?;

    // What one subagent has left behind doesn't block the next.
    files.retain(|file| {
        !(own_path.starts_with(&file.lock.owner) && is_inherited(checkouts.state_dir, &file.lock, &file.path))
    });
    Ok(files)
}
