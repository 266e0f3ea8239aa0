//! Fills a scratch worktree: the tree first, and then the ignored files or the installation that it needs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::PathBuf;

use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree, state_file, summarize_paths};
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::mirror::Mirror;
use super::python;
use super::relocate::{Relocator, search_path};
use super::settings::{Contents, Purpose, ScratchSettings};
use super::setup::{self, Installation, suggest_setup};
use super::tracked::TrackedFiles;
use crate::digest::digest;
use crate::error::{CheckError, Result};

const INVENTORY_FILE: &str = "inventory.json";
/// Smaller files are simply copied again each time.
const MIN_KEPT_FILE_BYTES: u64 = 1 << 20;

/// What the last run put into a scratch worktree.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Inventory {
    filters: String,
    /// A hash of the source files among the copies.
    copied_code: String,
    submodules: Vec<RepoPath>,
    /// The directory that each copy came from.
    sources: Vec<(RepoPath, String)>,
    installation: Option<Installation>,
}

/// What has been put into a scratch worktree for one run.
#[derive(Debug)]
pub(super) struct Filling {
    settings: ScratchSettings,
    relocator: Relocator,
    inventory: Inventory,
    ignored: Vec<IgnoredEntry>,
    has_setup: bool,
    /// The hash of the setup command's inputs, if it has to run.
    pub(super) pending_setup: Option<String>,
    /// The environment variables to override.
    pub(super) variables: BTreeMap<OsString, OsString>,
    notes: Vec<String>,
}

impl Filling {
    pub(super) fn new(
        checkout: &Checkout,
        worktree: &ScratchWorktree,
        purpose: &Purpose,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let inventory_file = worktree.git_dir.join(INVENTORY_FILE);
        let previous: Inventory = state_file::read(&inventory_file)?.unwrap_or_default();
        let tracked = TrackedFiles::new(
            checkout,
            worktree,
            purpose,
            settings,
            checkout.git.list_tree(contents.tree)?,
        );
        let relocator = Relocator::new(checkout, &worktree.root);

        let filters = tracked.hash_filters();
        if filters != previous.filters {
            tracked.forget_index()?;
        }
        tracked.remove_old_submodules(&previous.submodules)?;
        tracked.write(contents, interrupt)?;
        let (submodules, notes) = tracked.write_submodules(contents, relocator.roots(), interrupt)?;

        let inputs = contents
            .setup
            .map(|command| setup::hash_inputs(command, &tracked.entries));
        let installation = previous.installation.filter(|installation| {
            inputs
                .as_ref()
                .is_some_and(|inputs| installation.is_current(&worktree.root, inputs))
        });
        let mut filling = Self {
            settings: settings.clone(),
            relocator,
            pending_setup: inputs.filter(|_| installation.is_none()),
            inventory: Inventory {
                filters,
                submodules,
                installation,
                ..Inventory::default()
            },
            ignored: Vec::new(),
            has_setup: contents.setup.is_some(),
            variables: BTreeMap::new(),
            notes,
        };

        filling.choose_ignored(checkout, &tracked, purpose)?;
        if *purpose != Purpose::Hooks {
            filling.ensure_relocatable(checkout)?;
        }

        // Copies look old, so a build cache wouldn't notice that one of them has changed.
        filling.inventory.copied_code = filling.hash_copied_code();
        let keeps_caches = filling.inventory.copied_code == previous.copied_code;
        tracked.clean(
            &filling.inventory.submodules,
            &filling.kept_paths(&previous.sources),
            keeps_caches,
            interrupt,
        )?;
        filling.provide_ignored(&previous.sources, interrupt)?;
        filling.variables = filling.redirect_variables(&tracked);

        if matches!(purpose, Purpose::Landing(_)) {
            filling.warn_of_outdated_dependencies(checkout, contents)?;
        }

        state_file::write(&inventory_file, &filling.inventory)?;
        Ok(filling)
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = self.notes.clone();

        let linked = self.paths_where(|entry| entry.treatment == Treatment::Link);
        if !linked.is_empty() {
            notes.push(format!(
                "the check shares these ignored paths with the worktree, through links: {}",
                summarize_paths(&linked)
            ));
        }
        let copied = self.paths_where(|entry| entry.treatment == Treatment::Copy && entry.source.is_dir());
        if !copied.is_empty() {
            notes.push(format!(
                "the check used copies of these ignored directories: {}",
                summarize_paths(&copied)
            ));
        }
        notes
    }

    pub(super) fn describe_skipped(&self) -> Option<String> {
        if !self.has_setup
            && !self.has_copied_dependencies()
            && let Some(setup) = suggest_setup(&self.relocator.scratch)
        {
            return Some(format!(
                "your worktree has no dependencies to copy. If they're needed, install them there, or add \
                 `setup = \"{setup}\"` to .agentcoord/config.toml"
            ));
        }

        let skipped = self.paths_where(|entry| entry.treatment == Treatment::Skip);
        let advice = "If they're needed, build them there or list them in the setting `scratch.copy`";
        (!skipped.is_empty()).then(|| {
            format!(
                "the scratch worktree doesn't have these ignored paths: {}. {advice}",
                summarize_paths(&skipped)
            )
        })
    }

    pub(super) fn provided_paths(&self) -> Vec<RepoPath> {
        self.paths_where(|entry| entry.treatment != Treatment::Skip)
    }

    /// Records what the setup command has just installed, so that the next run can keep it.
    pub(super) fn record_setup(&mut self, worktree: &ScratchWorktree) -> Result<()> {
        let root = &worktree.root;
        let Some(inputs) = self.pending_setup.take() else {
            return Ok(());
        };

        let mut paths = Vec::new();
        for repository in std::iter::once(&RepoPath::default()).chain(&self.inventory.submodules) {
            let untracked = Git::at(repository.under(root)).command(["ls-files", "--others", "--directory", "-z"]);
            paths.extend(
                untracked
                    .list_paths()?
                    .iter()
                    .map(|path| repository.join(path.as_bytes())),
            );
        }
        let provided = self.provided_paths();
        paths.retain(|path| !ignored::is_cache(&self.settings, path) && !provided.contains(path));

        // Anything that was made from the sources would be stale on the next branch, so such a setup runs every time.
        let is_made_from_sources = |path: &RepoPath| {
            let made = path.under(root);
            if ignored::is_dependency(path, &made) {
                python::has_installed_snapshot(&made, &self.relocator) || setup::has_local_package_copies(&made)
            } else {
                ignored::is_build_output(path, &made) || ignored::find_code(&made).next().is_some()
            }
        };
        if paths.iter().any(is_made_from_sources) {
            return Ok(());
        }

        self.inventory.installation = Some(Installation::record(root, inputs, paths));
        Ok(state_file::write(
            &worktree.git_dir.join(INVENTORY_FILE),
            &self.inventory,
        )?)
    }

    fn choose_ignored(&mut self, checkout: &Checkout, tracked: &TrackedFiles<'_>, purpose: &Purpose) -> Result<()> {
        let classifier = Classifier {
            settings: &self.settings,
            roots: self.relocator.roots(),
            has_setup: self.has_setup,
            allows_build_output: *purpose == Purpose::Hooks,
        };
        let top = RepoPath::default();

        let mut entries = classifier.list(&checkout.root, &top)?;
        for submodule in &self.inventory.submodules {
            if submodule.under(&checkout.root).join(".git").exists() {
                entries.extend(classifier.list(&checkout.root, submodule)?);
            }
        }

        // The agent may be using another checkout's dependencies: Node looks in the directories above, and a virtual
        // environment can be activated from anywhere.
        let mut lenders = BTreeSet::from_iter(self.relocator.checkouts_in_variables(&self.settings.variables));
        lenders.extend(
            self.relocator
                .roots()
                .iter()
                .filter(|root| checkout.root.starts_with(root))
                .cloned(),
        );
        lenders.remove(&checkout.root);
        for root in lenders {
            let theirs = classifier.list(&root, &top)?;
            entries.extend(
                theirs
                    .into_iter()
                    .filter(|entry| entry.treatment == Treatment::Dependency),
            );
        }

        // Files such as `.env` usually exist only in the main checkout.
        entries.extend(ignored::list_included(checkout, &self.relocator.scratch)?);
        if let Some(main) = checkout.main_checkout().filter(|main| main.root != checkout.root) {
            entries.extend(ignored::list_included(&main, &self.relocator.scratch)?);
        }

        // The first entry for a path wins, and one inside a directory that's already provided isn't needed.
        let mut provided = BTreeSet::new();
        entries.retain(|entry| {
            let is_covered = entry.path.parents().any(|dir| provided.contains(&dir)) || tracked.occupies(&entry.path);
            !is_covered && (entry.treatment == Treatment::Skip || provided.insert(entry.path.clone()))
        });
        self.ignored = entries;
        Ok(())
    }

    fn ensure_relocatable(&self, checkout: &Checkout) -> Result<()> {
        for entry in self
            .ignored
            .iter()
            .filter(|entry| entry.treatment == Treatment::Dependency)
        {
            let has_copies = setup::has_local_package_copies(&entry.source);
            let reason = has_copies.then_some("it holds copies of the checkout's own packages");
            if let Some(reason) = reason.or_else(|| python::why_not_relocatable(&entry.source, &self.relocator)) {
                let path = entry.path.clone();
                let with_pip = || format!("python3 -m venv {path} && {path}/bin/pip install -e . pytest");
                let suggestion = suggest_setup(&checkout.root).unwrap_or_else(with_pip);
                return Err(CheckError::NeedsSetup {
                    path,
                    reason,
                    suggestion,
                });
            }
        }
        Ok(())
    }

    /// Lists the untracked paths that survive cleaning: what setup installed, and copies that will be brought up to date.
    fn kept_paths(&self, previous_sources: &[(RepoPath, String)]) -> Vec<RepoPath> {
        let was_provided = |entry: &IgnoredEntry| previous_sources.iter().any(|(path, _)| *path == entry.path);
        let mut kept = self.paths_where(|entry| is_worth_keeping(entry) && was_provided(entry));
        kept.extend(
            self.inventory
                .installation
                .iter()
                .flat_map(|installation| installation.paths.clone()),
        );
        kept
    }

    fn provide_ignored(&mut self, previous_sources: &[(RepoPath, String)], interrupt: &Interrupt) -> Result<()> {
        for entry in self.ignored.iter().filter(|entry| entry.treatment != Treatment::Skip) {
            let identity = format!(
                "{:?} {:?} {:?}",
                entry.source,
                files::id(&entry.source).ok(),
                entry.treatment
            );
            let source = (entry.path.clone(), identity);
            let has_same_source = previous_sources.contains(&source);

            match (Mirror {
                entry,
                relocator: &self.relocator,
                interrupt,
                has_same_source,
            })
            .update()
            {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => return Err(CheckError::Cancelled),
                // Such as files that a container has written as another user.
                Err(error)
                    if error.kind() == ErrorKind::PermissionDenied && entry.treatment != Treatment::Dependency =>
                {
                    self.notes
                        .push(format!("the check ran without all of {}: {error}", entry.path));
                }
                Err(error) => return Err(CheckError::io("copy", &entry.source)(error)),
            }
            if is_worth_keeping(entry) {
                self.inventory.sources.push(source);
            }
        }
        Ok(())
    }

    fn warn_of_outdated_dependencies(&mut self, checkout: &Checkout, contents: Contents<'_>) -> Result<()> {
        if !self.has_copied_dependencies() {
            return Ok(());
        }

        let mut manifests = checkout.git.changed_paths("HEAD", contents.tree)?;
        manifests.retain(setup::is_manifest);
        if !manifests.is_empty() {
            let example = suggest_setup(&checkout.root).unwrap_or_else(|| "COMMAND".to_owned());
            self.notes.push(format!(
                "the check used the worktree's dependencies, which may not match {}. To install them for each check, add \
                 `setup = \"{example}\"` to .agentcoord/config.toml",
                summarize_paths(&manifests)
            ));
        }
        Ok(())
    }

    fn paths_where(&self, is_wanted: impl Fn(&IgnoredEntry) -> bool) -> Vec<RepoPath> {
        self.ignored
            .iter()
            .filter(|entry| is_wanted(entry))
            .map(|entry| entry.path.clone())
            .collect()
    }

    fn has_copied_dependencies(&self) -> bool {
        self.ignored
            .iter()
            .any(|entry| entry.treatment == Treatment::Dependency)
    }

    fn hash_copied_code(&self) -> String {
        // Hidden directories hold the state of editors and other tools, which differs between checkouts.
        let is_visible = |entry: &&IgnoredEntry| !entry.path.file_name().starts_with('.');
        let copies = self
            .ignored
            .iter()
            .filter(|entry| entry.treatment == Treatment::Copy)
            .filter(is_visible);
        digest(
            copies
                .flat_map(|entry| ignored::find_code(&entry.source))
                .map(|file| std::fs::read(file).unwrap_or_default()),
        )
    }

    fn redirect_variables(&self, tracked: &TrackedFiles<'_>) -> BTreeMap<OsString, OsString> {
        let mut overrides = self.relocator.relocate_variables(&self.settings.variables);

        if !tracked
            .entries
            .iter()
            .any(|file| file.path.as_bytes().ends_with(b".py"))
        {
            return overrides;
        }

        let is_environment =
            |entry: &&IgnoredEntry| entry.treatment == Treatment::Link || python::is_virtual_env(&entry.source);
        let provided = self
            .ignored
            .iter()
            .filter(is_environment)
            .map(|entry| entry.source.as_path());
        let shadows = python::shadow_installs(&self.settings.variables, provided, &self.relocator);
        if !shadows.is_empty() {
            let own = search_path(&self.settings.variables, "PYTHONPATH").into_iter();
            let own = own.map(|dir| self.relocator.relocate_path(&dir).unwrap_or(dir));
            let entries: Vec<PathBuf> = own.chain(shadows).collect();
            overrides.extend(std::env::join_paths(entries).map(|value| ("PYTHONPATH".into(), value)));
        }
        overrides
    }
}

fn is_worth_keeping(entry: &IgnoredEntry) -> bool {
    let is_large = |found: std::fs::Metadata| found.is_dir() || found.len() >= MIN_KEPT_FILE_BYTES;
    entry.treatment != Treatment::Skip && entry.source.metadata().is_ok_and(is_large)
}
