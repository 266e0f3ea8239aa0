//! Where an event changes files: the one way from what it names to repositories, checkouts and lock paths.
//!
//! A file belongs to the checkout that it lies in, wherever the agent stands: another worktree, one inside of this one, a
//! submodule, or another repository.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use agentcoord::Workspace;
use agentcoord::core::lock::LockPath;
use agentcoord::environment::Environment;
use agentcoord::escape::excerpt;
use agentcoord_hooks::integrations::EventKind;
use agentcoord_shell::{Effects, HistoryRewrite, RepoCommand, ShellEnv, StashUse, effects};
use agentcoord_system::files::real;

use super::change::{Change, Shell};
use super::event::Event;

/// The changes in one repository, or in a directory without one.
#[derive(Debug, Default)]
pub(super) struct Area {
    /// A directory of it. Its settings count.
    pub(super) directory: PathBuf,
    /// The changes, by the root of their checkout.
    pub(super) checkouts: BTreeMap<PathBuf, Changes>,
    /// Commands that apply or drop stash entries.
    pub(super) unstashes: Vec<StashUse>,
    /// Commands that go on with what is under way in a checkout.
    pub(super) commits: Vec<RepoCommand>,
    /// Commands that drop or replace commits, with the commit that stays.
    pub(super) rewrites: Vec<HistoryRewrite>,
    /// Whether a command may go on when its tool has answered.
    pub(super) stays: bool,
}

/// The changes in one checkout.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) paths: BTreeSet<LockPath>,
    /// Commands that change files all over the checkout, or its branch.
    pub(super) sweeps: Vec<String>,
}

/// Returns the areas that an event concerns, at least one. `home` is the workspace of the conversation.
///
/// A permission prompt concerns the directory of the conversation, so that a tool cannot choose other approvers by the files
/// that it names.
pub(super) fn of(event: &Event, home: Option<Workspace>) -> Vec<Area> {
    // Most edits are in this directory, and each search looks at a dozen files. State on another disk than the repository
    // counts only for the conversation.
    let is_beside = |home: &Workspace| home.git_dir.as_ref().is_some_and(|git| home.state_dir.starts_with(git));
    let known = home
        .clone()
        .filter(is_beside)
        .map(|home| (event.cwd.clone(), Some(home)));
    let mut places = Places {
        home,
        known: known.into_iter().collect(),
        ..Places::default()
    };
    let is_prompt = event.moment == EventKind::PermissionRequest;
    match &event.change {
        Change::Files(files) if !is_prompt => {
            files
                .iter()
                .for_each(|file| places.add(&event.cwd.join(file), "this edit"));
        }
        Change::Shell(Shell {
            command,
            language,
            stays: is_background,
            ..
        }) if !is_prompt => {
            // A coding agent gives its hooks and its shells the same environment.
            let lookup_variable = |name: &str| Environment::process().variable(name);
            let Effects {
                files,
                tree_wide,
                stash_uses,
                commits,
                rewrites,
                runs_in_background,
            } = effects(command, *language, &ShellEnv::new(&event.directory(), &lookup_variable));
            // What the agent itself does concerns the directory of the conversation first.
            places.area(&event.cwd).stays = runs_in_background || *is_background;
            let shown = excerpt(command);
            files.iter().for_each(|file| places.add(file, &shown));
            for RepoCommand { dir, command } in tree_wide {
                if let Some(workspace) = places.workspace(&dir) {
                    places.changes(&workspace).sweeps.push(command);
                }
            }
            for unstash in stash_uses {
                places.area(&unstash.dir).unstashes.push(unstash);
            }
            for rewrite in rewrites {
                places.area(&rewrite.dir).rewrites.push(rewrite);
            }
            for commit in commits {
                places.area(&commit.dir).commits.push(commit);
            }
        }
        _ => {}
    }
    if places.areas.is_empty() {
        places.area(&event.cwd);
    }
    places.areas
}

#[derive(Default)]
struct Places {
    /// The workspace of the conversation.
    home: Option<Workspace>,
    /// The workspaces of directories that were asked for.
    known: HashMap<PathBuf, Option<Workspace>>,
    areas: Vec<Area>,
    /// The state directories of the areas.
    states: Vec<PathBuf>,
}

impl Places {
    /// Returns the workspace that a directory belongs to; none outside of all repositories and of the conversation.
    fn workspace(&mut self, directory: &Path) -> Option<Workspace> {
        let home = &self.home;
        let found = self.known.entry(directory.to_owned()).or_insert_with(|| {
            let is_home = |home: &&Workspace| {
                home.git_dir.is_none() && real(directory).is_ok_and(|found| found.starts_with(&home.root))
            };
            Workspace::discover(directory, None)
                .ok()
                .or_else(|| home.as_ref().filter(is_home).cloned())
        });
        found.clone()
    }

    fn area(&mut self, directory: &Path) -> &mut Area {
        // Worktrees of a repository share its state, and are one area.
        let state = self
            .workspace(directory)
            .map(|workspace| workspace.state_dir)
            .unwrap_or_default();
        let at = self.states.iter().position(|known| *known == state).unwrap_or_else(|| {
            self.areas.push(Area {
                directory: directory.to_owned(),
                ..Area::default()
            });
            self.states.push(state);
            self.areas.len() - 1
        });
        &mut self.areas[at]
    }

    fn changes(&mut self, workspace: &Workspace) -> &mut Changes {
        self.area(&workspace.root)
            .checkouts
            .entry(workspace.root.clone())
            .or_default()
    }

    /// Adds a file or directory that changes. `command` is the text of what changes it.
    fn add(&mut self, path: &Path, command: &str) {
        // A command that names a link to a directory changes the link, and nothing in the directory.
        if path.is_symlink() && path.is_dir() {
            return;
        }
        // A link to a file is changed where it leads to, unless that is outside of all checkouts.
        let found = real(path).ok();
        for path in found.iter().map(PathBuf::as_path).chain([path]) {
            let mut directories = path.ancestors().filter(|directory| directory.is_dir());
            let Some(workspace) = directories.next().and_then(|directory| self.workspace(directory)) else {
                continue;
            };
            if real(path).is_ok_and(|found| found == workspace.root) {
                self.changes(&workspace).sweeps.push(command.to_owned());
                return;
            }
            let root = &workspace.root;
            if let Some(path) = path
                .to_str()
                .and_then(|path| agentcoord::lock_path(root, root, path).ok())
            {
                self.changes(&workspace).paths.insert(path);
                return;
            }
        }
    }
}
