//! Resolves the files that an event names to repositories, checkouts and lock paths.
//!
//! A file belongs to the checkout that contains it, wherever the agent is working. That may be another worktree, one
//! nested in the agent's own, a submodule, or a different repository altogether.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use agentcoord::core::lock::LockPath;
use agentcoord::core::redact;
use agentcoord::internal::Workspace;
use agentcoord_git::checkout_roots;
use agentcoord_shell::{
    Discard, Doubt, Effects, Extent, HistoryRewrite, RepoCommand, ShellEnv, StashUse, TreeWideCommand,
};
use agentcoord_system::files::real;
use agentcoord_util::environment::Environment;
use indexmap::IndexMap;

use super::Event;
use super::change::{Change, ShellCommand};
use super::nested_checkouts::search_for_checkouts;
use crate::integrations::EventKind;

/// What an event changes in one repository, or in a directory that isn't in one.
#[derive(Debug, Default)]
pub(crate) struct RepoChanges {
    /// The directory whose settings apply.
    pub(crate) directory: PathBuf,
    /// The changes to files, by the root of their checkout.
    pub(crate) checkouts: BTreeMap<PathBuf, CheckoutChanges>,
    /// The same files and directories, along with those that can't be locked and the links that lead to them.
    pub(crate) files: BTreeSet<PathBuf>,
    /// See [`Effects::destroyed`]. It may include paths in other repositories.
    pub(crate) destroyed: Vec<PathBuf>,
    /// See [`Effects::cleaned`]. It may include paths in other repositories.
    pub(crate) cleaned: Vec<PathBuf>,
    /// See [`Effects::index_only`]. It may include paths in other repositories.
    pub(crate) index_only: Vec<PathBuf>,
    /// See [`Effects::removed_by_git`]. It may include paths in other repositories.
    pub(crate) removed_by_git: Vec<PathBuf>,
    pub(crate) discards: Vec<Discard>,
    /// The directories from which a command could write to any file.
    pub(crate) work_dirs: Vec<PathBuf>,
    /// See [`Effects::script_files`]. It's only set for the conversation's own repository.
    pub(crate) script_files: Option<Vec<PathBuf>>,
    pub(crate) stash_uses: Vec<StashUse>,
    pub(crate) commits: Vec<RepoCommand>,
    pub(crate) rewrites: Vec<HistoryRewrite>,
    /// Whether a command may still be running when its tool returns.
    pub(crate) runs_in_background: bool,
    /// Why a command may change more than this. It's only set for the conversation's own repository.
    pub(crate) doubt: Option<Doubt>,
}

impl RepoChanges {
    pub(crate) fn has_tree_wide_command(&self) -> bool {
        let mut checkouts = self.checkouts.values();
        checkouts.any(|changes| !changes.tree_wide_commands.is_empty())
    }
}

/// How much work goes into predicting a command.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Effort {
    Full,
    /// Only what the command spells out counts, because there's no time for more.
    LiteralOnly,
}

/// What an event changes in one checkout.
#[derive(Debug, Default)]
pub(crate) struct CheckoutChanges {
    pub(crate) paths: BTreeSet<LockPath>,
    /// Commands that change files all over the checkout, or switch its branch.
    pub(crate) tree_wide_commands: Vec<TreeWideCommand>,
}

impl CheckoutChanges {
    /// Whether the event could change this file of the checkout at `root`, going by its name alone.
    pub(crate) fn may_affect(&self, root: &Path, file: &LockPath) -> bool {
        let reaches_file = |command: &TreeWideCommand| {
            !matches!(command.extent, Extent::NewBranch | Extent::IgnoredFiles)
                && find_subdirectory(root, command).is_none_or(|directory| directory.overlaps(file))
        };
        self.tree_wide_commands.iter().any(reaches_file) || self.paths.iter().any(|path| path.overlaps(file))
    }
}

/// Returns the directory that a command is limited to, unless that's the whole checkout.
pub(crate) fn find_subdirectory(root: &Path, tree_wide: &TreeWideCommand) -> Option<LockPath> {
    if !matches!(tree_wide.extent, Extent::Directory | Extent::IgnoredFiles) {
        return None;
    }
    // If the directory can't be resolved, assume the worst.
    let dir = real(&tree_wide.dir).ok().filter(|dir| dir != root)?;
    to_lock_path(root, &dir)
}

/// Splits an event's changes by repository. There's always at least one entry. `home` is the conversation's workspace.
pub(crate) fn group_by_repo(
    event: &Event,
    home: Option<Workspace>,
    environment: &Environment,
    effort: Effort,
) -> Vec<RepoChanges> {
    let mut grouper = Grouper::new(&event.cwd, home);

    match &event.change {
        // A prompt belongs to the conversation's repository, so that a tool can't pick its approvers by naming a file.
        _ if event.kind == EventKind::PermissionRequest => {}
        Change::Files(files) => {
            for file in files {
                let target = grouper.add_path(&event.cwd.join(file), "this edit");
                grouper
                    .destroyed
                    .extend(target.filter(|_| event.destroyed_files.contains(file)));
            }
        }
        Change::Shell(shell) => {
            // A coding agent gives its hooks and its shells the same environment.
            let lookup_variable = |name: &str| environment.variable(name);
            let directory = event.tool_dir();
            let shell_env = ShellEnv::new(&directory, &lookup_variable);

            let predict = |env| agentcoord_shell::effects(&shell.command, shell.dialect, &env);
            let effects = match effort {
                Effort::Full => predict(shell_env),
                Effort::LiteralOnly => Effects {
                    doubt: Some(Doubt::TooComplex),
                    ..predict(shell_env.literal_only())
                },
            };
            grouper.add_command(shell, effects, &event.cwd);
        }
        Change::Nothing | Change::UnknownFiles => {}
    }

    // An event that changes nothing is handled in the conversation's own repository.
    if grouper.repos.is_empty() {
        grouper.repo_changes(&event.cwd);
    }
    for repo in grouper.repos.values_mut() {
        repo.destroyed.clone_from(&grouper.destroyed);
        repo.cleaned.clone_from(&grouper.cleaned);
    }
    grouper.repos.into_values().collect()
}

/// Collects changes by repository.
struct Grouper {
    /// The conversation's workspace.
    home: Option<Workspace>,
    /// The workspace of each directory that's been looked up.
    workspace_cache: HashMap<PathBuf, Option<Workspace>>,
    /// Keyed by state directory, which all worktrees of a repository share. `None` is anywhere outside a workspace.
    repos: IndexMap<Option<PathBuf>, RepoChanges>,
    destroyed: Vec<PathBuf>,
    cleaned: Vec<PathBuf>,
}

impl Grouper {
    fn new(cwd: &Path, home: Option<Workspace>) -> Self {
        let mut workspace_cache = HashMap::new();

        // Discovering a workspace reads a dozen files, so reuse the one that we already know for the conversation's
        // directory. That isn't possible if its state directory is outside the repository, since discovery would find
        // a different one.
        if let Some(home) = &home
            && let Some(git_dir) = &home.git_dir
            && home.state_dir.starts_with(git_dir)
        {
            workspace_cache.insert(cwd.to_owned(), Some(home.clone()));
        }

        Self {
            home,
            workspace_cache,
            repos: IndexMap::new(),
            destroyed: Vec::new(),
            cleaned: Vec::new(),
        }
    }

    fn add_command(&mut self, shell: &ShellCommand, effects: Effects, cwd: &Path) {
        // The conversation's own repository comes first, and tracks the command even if it changes nothing there.
        let own_repo = self.repo_changes(cwd);
        own_repo.runs_in_background = effects.runs_in_background || shell.runs_in_background;
        own_repo.doubt = effects.doubt;
        own_repo.script_files = effects.script_files;
        if effects.may_write_anything || effects.doubt.is_some() {
            own_repo.work_dirs.push(cwd.to_owned());
        }

        (self.destroyed, self.cleaned) = (effects.destroyed, effects.cleaned);
        let command = redact::command(&shell.command);
        for file in &effects.files {
            self.add_path(file, &command);
        }
        for repo in self.repos.values_mut() {
            repo.index_only.clone_from(&effects.index_only);
            repo.removed_by_git.clone_from(&effects.removed_by_git);
        }
        self.add_removed_checkouts(&effects.removed_dirs, &command);

        for tree_wide in effects.tree_wide {
            if let Some(workspace) = self.find_workspace(&tree_wide.dir) {
                self.checkout_changes(&workspace).tree_wide_commands.push(tree_wide);
            }
        }

        for discard in effects.discards {
            self.repo_changes(&discard.dir).discards.push(discard);
        }
        for stash_use in effects.stash_uses {
            self.repo_changes(&stash_use.dir).stash_uses.push(stash_use);
        }
        for rewrite in effects.rewrites {
            self.repo_changes(&rewrite.dir).rewrites.push(rewrite);
        }
        for commit in effects.commits {
            self.repo_changes(&commit.dir).commits.push(commit);
        }

        // Merely running a program creates no state in a repository, which may be a dependency that a build has cloned.
        for dir in effects.work_dirs {
            let state_dir = self.find_workspace(&dir).map(|workspace| workspace.state_dir);
            if self.repos.contains_key(&state_dir) || state_dir.is_some_and(|state_dir| state_dir.exists()) {
                self.repo_changes(&dir).work_dirs.push(dir);
            }
        }
    }

    /// Adds a file or directory that changes. `cause` names the command or edit, in case it's a whole checkout.
    /// Returns its real path, if it exists.
    fn add_path(&mut self, path: &Path, cause: &str) -> Option<PathBuf> {
        // Naming a link to a directory changes the link, not what's in the directory.
        let is_link = path.is_symlink();
        if is_link && let Some(workspace) = path.parent().and_then(|dir| self.find_workspace(dir)) {
            self.repo_changes(&workspace.root).files.insert(path.to_owned());
        }
        if is_link && path.is_dir() {
            return None;
        }

        // Writing to a link changes its target, so try that first. If it can't be locked, for example because it's
        // outside every checkout, try the path as it was given.
        let target = real(path).ok();
        for candidate in target.as_deref().into_iter().chain([path]) {
            let Some(workspace) = self.find_enclosing_workspace(candidate) else {
                continue;
            };

            let is_whole_checkout = target.as_ref() == Some(&workspace.root);
            if is_whole_checkout {
                self.add_tree_wide_command(&workspace, cause.to_owned());
                break;
            }

            self.repo_changes(&workspace.root).files.insert(candidate.to_owned());
            if let Some(lock_path) = to_lock_path(&workspace.root, candidate) {
                self.checkout_changes(&workspace).paths.insert(lock_path);
                break;
            }
        }
        target
    }

    /// Adds every checkout inside the directories that a command removes or moves.
    fn add_removed_checkouts(&mut self, dirs: &[PathBuf], cause: &str) {
        if dirs.is_empty() {
            return;
        }
        // A directory that can't be resolved can't be removed either.
        let dirs: Vec<PathBuf> = dirs.iter().filter_map(|dir| real(dir).ok()).collect();

        // Searching the disk stops after a while, so also ask git, which knows its worktrees however deep they are.
        let mut roots = self.list_known_checkouts();
        roots.retain(|root| dirs.iter().any(|dir| root.starts_with(dir)));
        roots.extend(search_for_checkouts(&dirs));

        for root in roots {
            // Nobody holds anything in a repository without state, such as a dependency that a build has cloned.
            if let Some(workspace) = self.find_workspace(&root)
                && workspace.state_dir.exists()
            {
                self.add_tree_wide_command(&workspace, cause.to_owned());
            }
        }
    }

    /// Lists the roots of all worktrees of the repositories that have come up so far.
    fn list_known_checkouts(&self) -> BTreeSet<PathBuf> {
        let workspaces = self.workspace_cache.values().flatten().chain(&self.home);
        let git_dirs: BTreeSet<&PathBuf> = workspaces.filter_map(|workspace| workspace.git_dir.as_ref()).collect();
        git_dirs.into_iter().flat_map(|dir| checkout_roots(dir)).collect()
    }

    fn add_tree_wide_command(&mut self, workspace: &Workspace, command: String) {
        let tree_wide = TreeWideCommand {
            dir: workspace.root.clone(),
            command,
            extent: Extent::Checkout,
        };
        self.checkout_changes(workspace).tree_wide_commands.push(tree_wide);
    }

    fn checkout_changes(&mut self, workspace: &Workspace) -> &mut CheckoutChanges {
        let checkouts = &mut self.repo_changes(&workspace.root).checkouts;
        checkouts.entry(workspace.root.clone()).or_default()
    }

    /// Returns the entry for the repository that contains `directory`, creating it if needed.
    fn repo_changes(&mut self, directory: &Path) -> &mut RepoChanges {
        let state_dir = self.find_workspace(directory).map(|workspace| workspace.state_dir);

        self.repos.entry(state_dir).or_insert_with(|| RepoChanges {
            directory: directory.to_owned(),
            ..RepoChanges::default()
        })
    }

    /// Finds the workspace of a file or directory that may not exist yet.
    fn find_enclosing_workspace(&mut self, path: &Path) -> Option<Workspace> {
        let closest_dir = path.ancestors().find(|ancestor| ancestor.is_dir())?;
        self.find_workspace(closest_dir)
    }

    fn find_workspace(&mut self, directory: &Path) -> Option<Workspace> {
        self.workspace_cache
            .entry(directory.to_owned())
            .or_insert_with(|| discover_workspace(directory, self.home.as_ref()))
            .clone()
    }
}

/// Outside a repository, a directory only has a workspace if it's inside the conversation's.
fn discover_workspace(directory: &Path, home: Option<&Workspace>) -> Option<Workspace> {
    if let Ok(workspace) = Workspace::discover(directory, None) {
        return Some(workspace);
    }

    let home = home?;
    let is_inside_home = home.git_dir.is_none() && real(directory).is_ok_and(|dir| dir.starts_with(&home.root));
    is_inside_home.then(|| home.clone())
}

/// Returns `None` for a path that can't be locked, such as one that isn't Unicode.
fn to_lock_path(root: &Path, path: &Path) -> Option<LockPath> {
    agentcoord::internal::lock_path(root, root, path.to_str()?).ok()
}
