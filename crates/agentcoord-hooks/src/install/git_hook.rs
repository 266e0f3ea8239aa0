//! Finds git's pre-commit hook, which is where we refuse commits of files that other agents hold. The rest of that hook
//! may stage more files, so the commit-msg hook repeats the check.
//!
//! Our check has to work alongside the user's own hook, and with hook managers such as Husky and pre-commit.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord::internal::Workspace;
use agentcoord_git::Git;
use agentcoord_system::files::is_executable;
use agentcoord_system::quote::shell_quote;

use super::edit::{Edit, PreCommitLines, runs_commit_check};
use super::error::ConfigError;

/// The line that users can add to a hook themselves. It only stops a commit for a held file, not for any other failure.
const MANUAL_LINE: &str = "agentcoord commit --check || [ $? -ne 4 ] || exit 1";

/// The configuration files of hook managers, any of which may already run our check.
const HOOK_MANAGER_FILES: [&str; 7] = [
    "lefthook.yml",
    "lefthook.yaml",
    ".lefthook.yml",
    ".lefthook.yaml",
    ".pre-commit-config.yaml",
    ".overcommit.yml",
    "package.json",
];

/// A repository's pre-commit hook, which may not exist yet.
pub(super) struct GitHook {
    /// The file that git runs.
    entry_point: PathBuf,
    /// The file that our lines belong in. It's the entry point, unless Husky manages that.
    pub(super) script: PathBuf,
    /// Whether the script belongs to this repository, rather than to a directory that several of them share.
    is_in_repository: bool,
    /// Whether a hook manager is configured to run our check.
    is_run_by_manager: bool,
}

impl GitHook {
    /// Finds the hook, honouring `core.hooksPath`. Returns `None` if git doesn't work here, so there are no commits to
    /// protect.
    pub(super) fn locate(workspace: &Workspace) -> Option<Self> {
        let root = &workspace.root;
        let hooks_dir = Git::at(root)
            .hooks_dir()
            .inspect_err(|error| tracing::debug!(%error, "could not find git's hooks directory"))
            .ok()?;

        // Husky regenerates this directory, and its hooks call the user's scripts one level up.
        let scripts_dir = if hooks_dir.ends_with(".husky/_") {
            hooks_dir.parent()?
        } else {
            &hooks_dir
        };
        let is_in_git_dir = workspace
            .git_dir
            .as_ref()
            .is_some_and(|dir| scripts_dir.starts_with(dir));

        let entry_point = hooks_dir.join("pre-commit");
        let is_run_by_manager =
            entry_point.exists() && HOOK_MANAGER_FILES.iter().any(|file| file_runs_check(&root.join(file)));

        Some(Self {
            entry_point,
            script: scripts_dir.join("pre-commit"),
            is_in_repository: scripts_dir.starts_with(root) || is_in_git_dir,
            is_run_by_manager,
        })
    }

    /// Returns whether the hook runs our check, directly or through a hook manager.
    pub(super) fn is_installed(&self) -> bool {
        self.is_run_by_manager || file_runs_check(&self.script) || file_runs_check(&self.legacy_script())
    }

    /// Fails if our lines can't be added, or would have no effect.
    pub(super) fn check_usable(&self) -> Result<(), ConfigError> {
        if !self.is_installed() && !self.is_in_repository {
            return Err(ConfigError::SharedGitHooks { line: MANUAL_LINE });
        }

        if self
            .entry_point
            .metadata()
            .is_ok_and(|metadata| !is_executable(&metadata))
        {
            let quoted_path = shell_quote(&self.entry_point.to_string_lossy());
            return Err(ConfigError::NotExecutable { quoted_path });
        }
        Ok(())
    }

    /// Lists the scripts that run our check and are ours to edit.
    pub(super) fn installed_files(&self) -> Vec<PathBuf> {
        // Hooks that several repositories share mustn't be changed for the sake of one.
        if !self.is_in_repository {
            return Vec::new();
        }
        [
            self.script.clone(),
            self.legacy_script(),
            self.message_script(),
            self.message_script().with_extension("legacy"),
        ]
        .into_iter()
        .filter(|file| file_runs_check(file))
        .collect()
    }

    /// Lists the scripts that should have an up-to-date copy of our lines.
    pub(super) fn files_to_install(&self) -> Vec<PathBuf> {
        let mut files = self.installed_files();
        if self.is_in_repository && !self.is_installed() {
            files.insert(0, self.script.clone());
        }

        // The check works without the second hook, so one that can't take our lines is no reason to fail.
        let script = self.message_script();
        if !self.is_in_repository || !can_take_our_lines(&script) {
            return files;
        }

        // It may already be in the list, either as `commit-msg` or as `commit-msg.legacy`.
        let is_listed = files.iter().any(|file| file.with_extension("") == script);
        if !is_listed {
            files.push(script);
        }
        files
    }

    fn message_script(&self) -> PathBuf {
        self.script.with_file_name("commit-msg")
    }

    /// Returns where the pre-commit tool moves an existing hook, which its own hook then calls.
    fn legacy_script(&self) -> PathBuf {
        self.script.with_extension("legacy")
    }
}

/// Returns whether a hook is a shell script that we can edit, or doesn't exist yet.
fn can_take_our_lines(script: &Path) -> bool {
    match fs::read_to_string(script) {
        Ok(text) => !script.is_symlink() && PreCommitLines.add_to(Some(&text)).is_ok(),
        // Anything else that can't be read, such as a binary or a broken link, has to be left alone.
        Err(_) => script.symlink_metadata().is_err(),
    }
}

fn file_runs_check(file: &Path) -> bool {
    fs::read_to_string(file).is_ok_and(|text| runs_commit_check(&text))
}
