//! Fills a scratch worktree: the tree first, and then the ignored files or the installation that it needs.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::{Duration, SystemTime};

use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree, state_file, summarize_paths};
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use super::copies::{find_unmatched_manifests, why_not_relocatable};
use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::installation::{Installation, hash_inputs};
use super::mirror::Mirror;
use super::python;
use super::relocate::Relocator;
use super::settings::{Contents, Purpose, ScratchSettings};
use super::tracked::TrackedFiles;
use super::variables::{Overrides, choose_overrides};
use crate::digest::digest;
use crate::error::{CheckError, Result};
use crate::manifest::Manifest;

const INVENTORY_FILE: &str = "inventory.json";
/// Smaller files are simply copied again each time.
const MIN_KEPT_FILE_BYTES: u64 = 1 << 20;
/// A setup that takes this long is worth skipping.
const SLOW_SETUP: Duration = Duration::from_secs(5);

const SETUP_ADVICE: &str = "add a `setup` command to .agentcoord/config.toml; `agentcoord init` can suggest one";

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
    /// The hash of the setup command's inputs, if the project lists them.
    setup_inputs: Option<String>,
    manifests: Vec<(Manifest, RepoPath)>,
    /// The manifests that the copied dependencies may not have been installed for.
    pub(super) unmatched_manifests: Vec<RepoPath>,
    pub(super) variables: Overrides,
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

        let setup_inputs = contents.setup.and_then(|setup| hash_inputs(setup, &tracked.entries));
        let is_current = |installation: &Installation| installation.is_current(&worktree.root, setup_inputs.as_deref());
        let installation = previous.installation.filter(is_current);

        let paths = tracked.entries.iter().map(|file| &file.path);
        let manifests = paths.filter_map(|path| Some((Manifest::recognize(path)?, path.clone())));
        let mut filling = Self {
            settings: settings.clone(),
            relocator,
            setup_inputs,
            manifests: manifests.collect(),
            unmatched_manifests: Vec::new(),
            inventory: Inventory {
                filters,
                submodules,
                installation,
                ..Inventory::default()
            },
            ignored: Vec::new(),
            has_setup: contents.setup.is_some(),
            variables: Overrides::new(),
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
        if filling.needs_setup() {
            filling.touch_python_projects()?;
        }

        state_file::write(&inventory_file, &filling.inventory)?;
        Ok(filling)
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = self.notes.clone();

        if !self.unmatched_manifests.is_empty() {
            notes.push(format!(
                "the check used the worktree's dependencies, which may not match {}. To install them for each check, \
                 {SETUP_ADVICE}",
                summarize_paths(&self.unmatched_manifests)
            ));
        }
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
        if !self.has_setup && !self.manifests.is_empty() && !self.ignored.iter().any(IgnoredEntry::is_dependency) {
            return Some(format!(
                "your worktree has no dependencies to copy. If they're needed, install them there, or {SETUP_ADVICE}"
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

    pub(super) fn needs_setup(&self) -> bool {
        self.has_setup && self.inventory.installation.is_none()
    }

    /// Records what the setup command has just installed, so that the next run can keep it.
    pub(super) fn record_setup(&mut self, worktree: &ScratchWorktree, duration: Duration) -> Result<()> {
        let root = &worktree.root;
        let Some(inputs) = self.setup_inputs.clone() else {
            if duration >= SLOW_SETUP {
                self.notes.push(format!(
                    "`setup` took {}s, and runs before every check. To skip it until a file that it depends on \
                     changes, list those files in the setting `setup_inputs`",
                    duration.as_secs()
                ));
            }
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
            entries.extend(classifier.list_dependencies(&root)?);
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

        if matches!(purpose, Purpose::Landing(_)) && !self.has_setup && !self.manifests.is_empty() {
            let (own, mut others): (Vec<_>, Vec<_>) = entries.into_iter().partition(IgnoredEntry::is_dependency);
            let mut dependencies = self.find_matching_dependencies(&classifier, &own).unwrap_or(own);
            dependencies.retain(|entry| !tracked.occupies(&entry.path));
            self.unmatched_manifests = find_unmatched_manifests(&dependencies, &self.manifests, &self.relocator);

            others.retain(|entry| !dependencies.iter().any(|dir| entry.path.starts_with(&dir.path)));
            entries = [dependencies, others].concat();
        }
        self.ignored = entries;
        Ok(())
    }

    /// Finds dependencies that were installed for the tree's manifests: the agent's `own`, or another checkout's.
    fn find_matching_dependencies(
        &self,
        classifier: &Classifier<'_>,
        own: &[IgnoredEntry],
    ) -> Option<Vec<IgnoredEntry>> {
        let is_usable = |entry: &IgnoredEntry| why_not_relocatable(entry, &self.relocator).is_none();
        let can_replace_own = |theirs: &Vec<IgnoredEntry>| {
            let has_counterpart = |entry: &IgnoredEntry| theirs.iter().any(|other| other.path == entry.path);
            own.iter().all(has_counterpart) && theirs.iter().all(is_usable)
        };
        let is_match = |dependencies: &Vec<IgnoredEntry>| {
            !dependencies.is_empty()
                && find_unmatched_manifests(dependencies, &self.manifests, &self.relocator).is_empty()
        };

        // A checkout that can't be read has nothing to offer.
        let others = self.relocator.roots().iter();
        let others = others.filter_map(|root| classifier.list_dependencies(root).ok());
        std::iter::once(own.to_vec())
            .chain(others.filter(can_replace_own))
            .find(is_match)
    }

    fn ensure_relocatable(&self, checkout: &Checkout) -> Result<()> {
        for entry in self.ignored.iter().filter(|entry| entry.is_dependency()) {
            if let Some(reason) = why_not_relocatable(entry, &self.relocator) {
                let (path, root) = (entry.path.clone(), checkout.root.clone());
                return Err(CheckError::NeedsSetup { path, reason, root });
            }
        }
        Ok(())
    }

    /// uv reuses the wheel that it built from a directory for as long as the `pyproject.toml` there looks the same.
    fn touch_python_projects(&self) -> Result<()> {
        let paths = self
            .manifests
            .iter()
            .map(|(_, path)| path.under(&self.relocator.scratch));
        for file in paths.filter(|file| file.ends_with("pyproject.toml") && file.is_file() && !file.is_symlink()) {
            files::set_modified(&file, SystemTime::now()).map_err(CheckError::io("touch", &file))?;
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
                Err(error) if error.kind() == ErrorKind::PermissionDenied && !entry.is_dependency() => {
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

    fn paths_where(&self, is_wanted: impl Fn(&IgnoredEntry) -> bool) -> Vec<RepoPath> {
        self.ignored
            .iter()
            .filter(|entry| is_wanted(entry))
            .map(|entry| entry.path.clone())
            .collect()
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

    fn redirect_variables(&self, tracked: &TrackedFiles<'_>) -> Overrides {
        let variables = &self.settings.variables;
        let has_python = tracked
            .entries
            .iter()
            .any(|file| file.path.as_bytes().ends_with(b".py"));

        let is_environment =
            |entry: &&IgnoredEntry| entry.treatment == Treatment::Link || python::is_virtual_env(&entry.source);
        let provided = self.ignored.iter().filter(is_environment);
        let python_paths = if has_python {
            python::shadow_installs(variables, provided.map(|entry| entry.source.as_path()), &self.relocator)
        } else {
            Vec::new()
        };
        choose_overrides(variables, &self.relocator, &python_paths, self.has_setup)
    }
}

fn is_worth_keeping(entry: &IgnoredEntry) -> bool {
    let is_large = |found: std::fs::Metadata| found.is_dir() || found.len() >= MIN_KEPT_FILE_BYTES;
    entry.treatment != Treatment::Skip && entry.source.metadata().is_ok_and(is_large)
}
