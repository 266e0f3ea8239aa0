//! Builds the `git commit` command. Unlike our other calls to git, it runs on the user's terminal, where hooks and
//! signing programs can print and prompt.

use std::path::{Path, PathBuf};
use std::process::Command;

use agentcoord_check::PreparedWorktree;
use agentcoord_git::{GitError, RepoPath, pathspec_file};
use agentcoord_system::programs;

use super::request::CommitRequest;
use crate::error::Result;
use crate::files::lock_conflicts::OWN_COMMIT_VARIABLE;

/// This cleans up the message as `git commit -m` does by default, whatever `commit.cleanup` says.
const COMMIT_ARGS: [&str; 4] = ["commit", "--quiet", "--cleanup=whitespace", "--message"];

/// Builds the command that commits the selected files in the checkout itself. `temp_dir` must exist until it has run.
pub(super) fn for_checkout(request: &CommitRequest<'_>, temp_dir: &Path) -> Result<Command> {
    let checkout = request.selection.checkout();

    let mut command = checkout.git.program(find_git(request));
    command
        .args(COMMIT_ARGS)
        .arg(request.message)
        .env(OWN_COMMIT_VARIABLE, "1");

    // Only a repository's first commit gets here with modes that aren't on disk.
    if !request.selection.changes().modes.is_empty() {
        let index = temp_dir.join("index");
        let tree = request.selection.write_tree()?;
        checkout
            .git
            .with_index(&index)
            .command(["read-tree", tree.as_str()])
            .run()?;
        command.env("GIT_INDEX_FILE", index);
        return Ok(command);
    }

    // The list may be too long for a command line, and stdin is the user's terminal.
    let list = temp_dir.join("paths");
    std::fs::write(&list, pathspec_file(request.selection.files())).map_err(GitError::io("write", &list))?;

    // Files that are named are committed alone, whatever others have staged.
    command.args(["--pathspec-file-nul", "--pathspec-from-file"]).arg(list);
    Ok(command)
}

/// Builds the command that commits what's staged in a scratch worktree.
pub(super) fn for_scratch_worktree(request: &CommitRequest<'_>, worktree: &PreparedWorktree) -> Result<Command> {
    let checkout = request.selection.checkout();
    let mut command = worktree.command(find_git(request));

    // We'll look for the commit in HEAD's reflog, which the user may have turned off.
    command
        .args(["-c", "core.logAllRefUpdates=true", "-c", "gc.auto=0"])
        .env_remove("GIT_REFLOG_ACTION");

    // Git would look for these hooks in the scratch worktree, which lacks the ones that aren't committed.
    let git = &checkout.git;
    if git
        .command(["config", "--get", "core.hooksPath"])
        .run_optional()?
        .is_some()
    {
        command.args(["-c", &format!("core.hooksPath={}", git.hooks_dir()?.display())]);
    }

    let excludes_file = write_excludes_file(request, &worktree.provided_paths())?;
    command.args(["-c", &format!("core.excludesFile={}", excludes_file.display())]);

    command
        .args(COMMIT_ARGS)
        .arg(request.message)
        .envs(request.hook_variables.clone())
        .env(OWN_COMMIT_VARIABLE, "1");
    Ok(command)
}

fn find_git(request: &CommitRequest<'_>) -> PathBuf {
    programs::startable("git", &request.settings.environment().search_path())
}

/// Writes a file that makes git ignore the `provided` paths, as well as what the user's own excludes name. The rules
/// that hide them in the checkout may not be committed, and a hook that runs `git add --all` must not pick up a secret.
fn write_excludes_file(request: &CommitRequest<'_>, provided: &[RepoPath]) -> Result<PathBuf> {
    let checkout = request.selection.checkout();
    let default_file = || Some(request.settings.environment().config_home()?.join("git/ignore"));
    let user_file = checkout.git.config_path("core.excludesFile")?.or_else(default_file);

    // Like git, we don't mind if the user's file doesn't exist.
    let mut rules = user_file.and_then(|file| std::fs::read(file).ok()).unwrap_or_default();
    for path in provided {
        rules.push(b'\n');
        rules.extend(path.ignore_pattern().as_encoded_bytes());
    }

    let file = checkout.private_dir("")?.join("hook-excludes");
    std::fs::write(&file, rules).map_err(GitError::io("write", &file))?;
    Ok(file)
}
