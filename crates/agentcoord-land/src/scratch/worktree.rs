//! A scratch worktree that's ready for a check or for hooks.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::process::Command;

use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree, checkout_roots};
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::mirror::Mirror;
use super::python;
use super::relocate::{Relocator, search_path};
use super::settings::{Contents, Purpose, ScratchSettings};
use super::setup::{self, Installation, suggest_setup};
use super::tracked::TrackedFiles;
use crate::error::{LandError, Result, list};
use crate::json_file;

const INVENTORY_FILE: &str = "inventory.json";
/// Smaller files are simply copied again each time.
const MIN_KEPT_FILE_BYTES: u64 = 1 << 20;

/// What the last run put into a scratch worktree.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Inventory {
    filters: String,
    submodules: Vec<RepoPath>,
    /// The directory that each copy came from.
    sources: Vec<(RepoPath, String)>,
    installation: Option<Installation>,
}

/// A scratch worktree that holds exactly one tree, along with its dependencies and build caches.
#[derive(Debug)]
pub struct PreparedWorktree {
    worktree: ScratchWorktree,
    state: State,
}

#[derive(Debug)]
struct State {
    settings: ScratchSettings,
    relocator: Relocator,
    inventory: Inventory,
    ignored: Vec<IgnoredEntry>,
    /// The hash of the setup command's inputs, if it has to run.
    pending_setup: Option<String>,
    notes: Vec<String>,
}

impl PreparedWorktree {
    /// Fills a scratch worktree, taking ignored files from `checkout`.
    pub fn new(
        checkout: &Checkout,
        purpose: &Purpose,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let (parent, name, former_name) = match purpose {
            Purpose::Landing(_) => (&checkout.common_dir, "land", "landed"),
            Purpose::Try => (&checkout.git_dir, "try", "check"),
            Purpose::Hooks => (&checkout.git_dir, "hooks", "second"),
        };
        ScratchWorktree::retire_pool(&parent.join("agentcoord").join(former_name));
        let pool = parent.join("agentcoord/scratch").join(name);

        loop {
            let worktree = ScratchWorktree::acquire(checkout, &pool, &settings.homes)?;
            let is_reused = worktree.git_dir.join("index").exists();

            match State::fill(checkout, &worktree, purpose, contents, settings, interrupt) {
                Ok(state) => return Ok(Self { worktree, state }),
                Err(error @ (LandError::NeedsSetup { .. } | LandError::UnpublishedSubmodule { .. })) => {
                    worktree.release();
                    return Err(error);
                }
                Err(error) => {
                    // It may have filled the disk, or an earlier check may have left something that git can't remove.
                    worktree.discard();
                    if !is_reused || error.is_cancellation() {
                        return Err(error);
                    }
                    tracing::info!("starting over with a new scratch worktree: {error}");
                }
            }
        }
    }

    /// Runs git in the worktree.
    pub fn git(&self) -> &Git {
        &self.worktree.git
    }

    /// Returns a command that runs in the worktree, with search paths that lead there rather than into a checkout.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = self.worktree.git.program(program);
        command.envs(self.state.variables());
        command
    }

    /// Describes what the worktree has besides the tree, where that could affect the result of a check.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = self.state.notes.clone();

        let linked = self.state.paths_where(|entry| entry.treatment == Treatment::Link);
        if !linked.is_empty() {
            notes.push(format!(
                "the check shares these ignored paths with the worktree, through links: {}",
                list(&linked)
            ));
        }
        let copied = self.state.paths_where(|entry| entry.treatment == Treatment::Copy && entry.source.is_dir());
        if !copied.is_empty() {
            notes.push(format!("the check used copies of these ignored directories: {}", list(&copied)));
        }
        notes
    }

    /// Describes what was left out, which may explain a failed check.
    pub fn describe_skipped(&self) -> Option<String> {
        let skipped = self.state.paths_where(|entry| entry.treatment == Treatment::Skip);
        let advice = "If it needs them, build them in `check` or list them in the setting `scratch.copy`";
        (!skipped.is_empty())
            .then(|| format!("the check ran without these ignored paths: {}. {advice}", list(&skipped)))
    }

    /// Keeps the worktree for the next run. Call this once every process that was started there has exited.
    pub fn release(self) {
        self.worktree.release();
    }

    pub(crate) fn needs_setup(&self) -> bool {
        self.state.pending_setup.is_some()
    }

    /// Records what the setup command has just installed, so that the next run can keep it.
    pub(crate) fn record_setup(&mut self) -> Result<()> {
        let state = &mut self.state;
        let root = &self.worktree.root;
        let Some(inputs) = state.pending_setup.take() else { return Ok(()) };

        let mut paths = Vec::new();
        for repository in std::iter::once(&RepoPath::default()).chain(&state.inventory.submodules) {
            let untracked = Git::at(repository.under(root)).command(["ls-files", "--others", "--directory", "-z"]);
            paths.extend(untracked.list_paths()?.iter().map(|path| repository.join(path.as_bytes())));
        }
        paths.retain(|path| {
            !ignored::is_cache(&state.settings, path) && !state.ignored.iter().any(|entry| entry.path == *path)
        });

        // What was built from the sources would be stale on the next branch, so such a setup runs every time.
        let is_built = |path: &RepoPath| {
            let source = path.under(root);
            ignored::is_build_output(path, &source) || python::has_installed_snapshot(&source, &state.relocator)
        };
        if paths.iter().any(is_built) {
            return Ok(());
        }

        state.inventory.installation = Some(Installation::record(root, inputs, paths));
        json_file::write(&self.worktree.git_dir.join(INVENTORY_FILE), &state.inventory)
    }
}

impl State {
    fn fill(
        checkout: &Checkout,
        worktree: &ScratchWorktree,
        purpose: &Purpose,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let inventory_file = worktree.git_dir.join(INVENTORY_FILE);
        let previous: Inventory = json_file::read(&inventory_file)?.unwrap_or_default();
        let tracked = TrackedFiles::new(checkout, worktree, purpose, settings, checkout.git.list_tree(contents.tree)?);
        let relocator = Relocator::new(checkout, &worktree.root);

        let filters = tracked.hash_filters();
        if filters != previous.filters {
            tracked.forget_index()?;
        }
        tracked.remove_old_submodules(&previous.submodules)?;
        tracked.write(contents, interrupt)?;
        let (submodules, notes) = tracked.write_submodules(contents, relocator.roots(), interrupt)?;

        let inputs = contents.setup.map(|command| setup::hash_inputs(command, &tracked.entries));
        let installation = previous.installation.filter(|installation| {
            inputs.as_ref().is_some_and(|inputs| installation.is_current(&worktree.root, inputs))
        });
        let mut state = Self {
            settings: settings.clone(),
            relocator,
            pending_setup: inputs.filter(|_| installation.is_none()),
            inventory: Inventory { filters, submodules, sources: Vec::new(), installation },
            ignored: Vec::new(),
            notes,
        };

        state.choose_ignored(checkout, &tracked, contents.setup.is_some())?;
        if *purpose != Purpose::Hooks {
            state.ensure_relocatable(checkout)?;
        }
        tracked.clean(&state.inventory.submodules, &state.kept_paths(&previous.sources), interrupt)?;
        state.provide_ignored(&previous.sources, interrupt)?;
        if matches!(purpose, Purpose::Landing(_)) {
            state.warn_of_outdated_dependencies(checkout, contents)?;
        }

        json_file::write(&inventory_file, &state.inventory)?;
        Ok(state)
    }

    fn choose_ignored(&mut self, checkout: &Checkout, tracked: &TrackedFiles<'_>, has_setup: bool) -> Result<()> {
        let classifier = Classifier { settings: &self.settings, roots: self.relocator.roots(), has_setup };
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
        lenders.extend(self.relocator.roots().iter().filter(|root| checkout.root.starts_with(root)).cloned());
        lenders.remove(&checkout.root);
        for root in lenders {
            let theirs = classifier.list(&root, &top)?;
            entries.extend(theirs.into_iter().filter(|entry| entry.treatment == Treatment::Dependency));
        }

        // Files such as `.env` usually exist only in the main checkout.
        entries.extend(ignored::list_included(checkout, &self.relocator.scratch)?);
        let main_root = checkout_roots(&checkout.common_dir).into_iter().find(|root| root.join(".git").is_dir());
        if let Some(main) = main_root.filter(|root| *root != checkout.root).and_then(|root| Checkout::open(&root)) {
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
        for entry in self.ignored.iter().filter(|entry| entry.treatment == Treatment::Dependency) {
            if let Some(reason) = python::why_not_relocatable(&entry.source, &self.relocator) {
                let path = entry.path.clone();
                let with_pip = || format!("python3 -m venv {path} && {path}/bin/pip install -e . pytest");
                let suggestion = suggest_setup(&checkout.root).unwrap_or_else(with_pip);
                return Err(LandError::NeedsSetup { path, reason, suggestion });
            }
        }
        Ok(())
    }

    /// Lists the untracked paths that survive cleaning: what setup installed, and copies that will be brought up to date.
    fn kept_paths(&self, previous_sources: &[(RepoPath, String)]) -> Vec<RepoPath> {
        let was_provided = |entry: &IgnoredEntry| previous_sources.iter().any(|(path, _)| *path == entry.path);
        let mut kept = self.paths_where(|entry| is_worth_keeping(entry) && was_provided(entry));
        kept.extend(self.inventory.installation.iter().flat_map(|installation| installation.paths.clone()));
        kept
    }

    fn provide_ignored(&mut self, previous_sources: &[(RepoPath, String)], interrupt: &Interrupt) -> Result<()> {
        for entry in self.ignored.iter().filter(|entry| entry.treatment != Treatment::Skip) {
            let identity = format!("{:?} {:?} {:?}", entry.source, files::id(&entry.source).ok(), entry.treatment);
            let source = (entry.path.clone(), identity);
            let has_same_source = previous_sources.contains(&source);

            match (Mirror { entry, relocator: &self.relocator, interrupt, has_same_source }).update() {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::Interrupted => return Err(LandError::Cancelled),
                // Such as files that a container has written as another user.
                Err(error)
                    if error.kind() == ErrorKind::PermissionDenied && entry.treatment != Treatment::Dependency =>
                {
                    self.notes.push(format!("the check ran without all of {}: {error}", entry.path));
                }
                Err(error) => return Err(LandError::io("copy", &entry.source)(error)),
            }
            if is_worth_keeping(entry) {
                self.inventory.sources.push(source);
            }
        }
        Ok(())
    }

    fn warn_of_outdated_dependencies(&mut self, checkout: &Checkout, contents: Contents<'_>) -> Result<()> {
        if !self.ignored.iter().any(|entry| entry.treatment == Treatment::Dependency) {
            return Ok(());
        }

        let mut manifests = checkout.git.changed_paths("HEAD", contents.tree)?;
        manifests.retain(setup::is_manifest);
        if !manifests.is_empty() {
            let example = suggest_setup(&checkout.root).unwrap_or_else(|| "COMMAND".to_owned());
            self.notes.push(format!(
                "the check used the worktree's dependencies, which may not match {}. To install them for each check, add \
                 `setup = \"{example}\"` to .agentcoord/config.toml",
                list(&manifests)
            ));
        }
        Ok(())
    }

    fn paths_where(&self, is_wanted: impl Fn(&IgnoredEntry) -> bool) -> Vec<RepoPath> {
        self.ignored.iter().filter(|entry| is_wanted(entry)).map(|entry| entry.path.clone()).collect()
    }

    /// Returns the variables to override.
    fn variables(&self) -> BTreeMap<OsString, OsString> {
        let mut overrides = self.relocator.relocate_variables(&self.settings.variables);

        let shadows = python::shadow_editable_installs(&self.settings.variables, &self.relocator);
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
