//! Runs the `pre-commit` hook on an agent's resolution of a conflict, which no hook has seen yet.
//!
//! A plain `git commit` would also run the hooks for its message, which the agent hasn't written and can't fix.

use agentcoord_commit::lock_conflicts::OWN_COMMIT_VARIABLE;
use agentcoord_system::files::is_executable;

use crate::context::{LandContext, TeamRunner};
use crate::error::{LandError, Result};

/// Runs a hook from the worktree's root, with git's own shell. `git hook run` only came with git 2.36.
const ALIAS: &str = r#"alias.agentcoord-hook=!"$AGENTCOORD_HOOK_FILE" >&2"#;

/// Fails if the hook refuses what's staged.
pub(super) fn run_pre_commit(context: LandContext<'_>) -> Result<()> {
    let git = &context.checkout.git;
    let mut hook_git = git.with_env(OWN_COMMIT_VARIABLE, "1");
    for (name, value) in context.team.into_iter().flat_map(TeamRunner::variables) {
        hook_git = hook_git.with_env(name, value);
    }

    let file = git.hooks_dir()?.join("pre-commit");
    let configured = git.command(["config", "--get-regexp", r"^hook\..*\.event$", "^pre-commit$"]);
    let hook = if configured.run_optional()?.is_some() {
        hook_git.command(["hook", "run", "pre-commit"])
    } else if file.metadata().is_ok_and(|found| is_executable(&found)) {
        let hook_git = hook_git.with_env("AGENTCOORD_HOOK_FILE", file).with_config(&[ALIAS]);
        hook_git.command(["agentcoord-hook"])
    } else {
        return Ok(());
    };

    let staged = git.write_tree()?;
    let output = hook.supervised(&context.time_limit()).run_accepting(|_| true)?;

    // A hook that stages everything mustn't bring in untracked files, which may be secrets.
    let added = git.command([
        "diff-index",
        "--cached",
        "--name-only",
        "--no-renames",
        "--diff-filter=A",
        "-z",
    ]);
    git.reset_index(&staged, &added.arg(&staged).list_paths()?)?;

    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(LandError::ResolutionRefused(said.trim_end().to_owned()))
}
