//! Fills a scratch worktree: the tree first, and then the ignored files or the installation that it needs.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use agentcoord::state_file::DurableFile;
use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree};
use agentcoord_system::files;
use serde::{Deserialize, Serialize};

use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::imports::Imports;
use super::installation::{Installation, hash_inputs};
use super::mirror::Mirror;
use super::python;
use super::relocate::Relocator;
use super::settings::{Contents, Purpose, ScratchSettings};
use super::tracked::TrackedFiles;
use super::variables::{Overrides, choose_overrides};
use crate::error::{CheckError, Result};

/// Smaller files are simply copied again each time.
const MIN_KEPT_FILE_BYTES: u64 = 1 << 20;
/// A setup that takes this long is worth skipping.
const SLOW_SETUP: Duration = Duration::from_secs(5);

/// The path of a copy, and a text that identifies its original. That text is only ever compared.
type CopySource = (RepoPath, String);

/// What the last run put into a scratch worktree.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Inventory {
    /// A hash of what determines how git writes the tracked files.
    filters: String,
    /// A hash of the source files among the copies.
    copied_code: String,
    /// The submodules that were checked out.
    submodules: Vec<RepoPath>,
    /// Where each of the larger copies came from.
    sources: Vec<CopySource>,
    /// What the setup command has installed.
    installation: Option<Installation>,
}

/// What has been put into a scratch worktree for one run.
#[derive(Debug)]
pub(super) struct Filling {
    pub(super) settings: ScratchSettings,
    inventory: Inventory,
    /// The tree's submodules, whether or not they're checked out.
    pub(super) gitlinks: Vec<RepoPath>,
    pub(super) imports: Imports,
    pub(super) needs_setup: bool,
    /// The hash of the setup command's inputs, if the project lists them.
    setup_inputs: Option<String>,
    pub(super) variables: Overrides,
    pub(super) notes: Vec<String>,
}

impl Filling {
    /// Fills a worktree, reusing as much as possible of what the previous run has left there.
    pub(super) fn new(
        checkout: &Checkout,
        worktree: &ScratchWorktree,
        purpose: &Purpose,
        contents: Contents<'_>,
        settings: &ScratchSettings,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let previous = inventory_file(worktree).read()?.unwrap_or_default();
        let entries = checkout.git.list_tree(contents.tree)?;
        let tracked = TrackedFiles::new(checkout, worktree, purpose, settings, entries);
        let relocator = Relocator::new(checkout, &worktree.root);

        // Write the tracked files.
        let filters = tracked.hash_filters();
        if filters != previous.filters {
            tracked.forget_index()?;
        }
        tracked.remove_old_submodules(&previous.submodules)?;
        tracked.write(contents, interrupt)?;
        let (submodules, mut notes) = tracked.write_submodules(contents, relocator.roots(), interrupt)?;

        // Decide what else the worktree needs. The previous installation is dropped unless it's still current.
        let setup_inputs = contents.setup.and_then(|setup| hash_inputs(setup, &tracked.entries));
        let installation = previous
            .installation
            .filter(|installed| installed.is_current(&worktree.root, setup_inputs.as_deref()));

        let classifier = Classifier {
            settings,
            relocator: &relocator,
            has_setup: contents.setup.is_some(),
            allows_build_output: *purpose == Purpose::Hooks,
        };
        let imports = Imports::choose(checkout, &classifier, &tracked, &submodules, contents.tree)?;
        // Hooks prove nothing about the tree, so it doesn't matter if they run a checkout's code.
        if *purpose != Purpose::Hooks {
            imports.ensure_relocatable(checkout, &classifier)?;
        }

        // Delete everything else. Copies look old, so a build cache wouldn't notice that one of them has changed, and
        // has to be deleted too in that case.
        let kept = list_kept_paths(&imports, &previous.sources, installation.as_ref());
        let copied_code = imports.hash_copied_code();
        let keeps_caches = copied_code == previous.copied_code;
        tracked.clean(&submodules, &kept, keeps_caches, interrupt)?;

        // Bring in the ignored files.
        let sources = provide(&imports, &relocator, &previous.sources, &mut notes, interrupt)?;
        notes.extend(imports.notes(&checkout.root));
        let needs_setup = classifier.has_setup && installation.is_none();
        if needs_setup {
            tracked.touch_python_projects()?;
        }

        let inventory = Inventory {
            filters,
            copied_code,
            submodules,
            sources,
            installation,
        };
        inventory_file(worktree).write(&inventory)?;

        Ok(Self {
            settings: settings.clone(),
            variables: redirect_variables(&classifier, &tracked, &imports),
            gitlinks: tracked.list_gitlinks(),
            inventory,
            imports,
            needs_setup,
            setup_inputs,
            notes,
        })
    }

    /// Records what the setup command has just installed, so that the next run can keep it.
    pub(super) fn record_setup(&mut self, worktree: &ScratchWorktree, duration: Duration) -> Result<()> {
        let root = &worktree.root;
        let Some(inputs) = self.setup_inputs.clone() else {
            // Without a list of inputs, there's no telling when the installation could be reused.
            if duration >= SLOW_SETUP {
                self.notes.push(format!(
                    "`setup` took {}s, and runs before every check. To skip it until a file that it depends on \
                     changes, list those files in the setting `setup_inputs`",
                    duration.as_secs()
                ));
            }
            return Ok(());
        };

        // Setup has installed whatever is untracked, apart from build caches and the files that we've provided.
        let mut paths = list_untracked(root, &self.inventory.submodules)?;
        let provided = self.imports.provided_paths();
        paths.retain(|path| !ignored::is_cache(&self.settings, path) && !provided.contains(path));

        self.inventory.installation = Some(Installation::record(root, inputs, paths));
        Ok(inventory_file(worktree).write(&self.inventory)?)
    }
}

fn inventory_file(worktree: &ScratchWorktree) -> DurableFile<Inventory> {
    DurableFile::new(worktree.git_dir.join("inventory.json"))
}

/// Lists the untracked files and directories of the worktree at `root`, including those in its `submodules`.
fn list_untracked(root: &Path, submodules: &[RepoPath]) -> Result<Vec<RepoPath>> {
    let mut paths = Vec::new();

    for repository in std::iter::once(&RepoPath::default()).chain(submodules) {
        let listing = Git::at(repository.under(root)).command(["ls-files", "--others", "--directory", "-z"]);
        let untracked = listing.list_paths()?;
        paths.extend(untracked.iter().map(|path| repository.join(path.as_bytes())));
    }
    Ok(paths)
}

/// Lists the untracked paths that survive cleaning: the earlier copies that will be brought up to date, and what the
/// setup command has installed.
fn list_kept_paths(
    imports: &Imports,
    previous_sources: &[CopySource],
    installation: Option<&Installation>,
) -> Vec<RepoPath> {
    let was_provided = |entry: &IgnoredEntry| previous_sources.iter().any(|(path, _)| *path == entry.path);
    let mut kept = imports.paths_where(|entry| is_worth_keeping(entry) && was_provided(entry));

    if let Some(installation) = installation {
        kept.extend_from_slice(&installation.paths);
    }
    kept
}

/// Copies or links the ignored files, and returns the source of each one that's worth keeping for the next run.
fn provide(
    imports: &Imports,
    relocator: &Relocator,
    previous_sources: &[CopySource],
    notes: &mut Vec<String>,
    interrupt: &Interrupt,
) -> Result<Vec<CopySource>> {
    let mut sources = Vec::new();

    for entry in &imports.entries {
        if entry.treatment == Treatment::Skip {
            continue;
        }

        // The file's ID shows if the source has been replaced since the last run. A source that's gone has none.
        let id = files::id(&entry.source).ok();
        let source = (
            entry.path.clone(),
            format!("{:?} {id:?} {:?}", entry.source, entry.treatment),
        );
        let mirror = Mirror {
            entry,
            relocator,
            interrupt,
            has_same_source: previous_sources.contains(&source),
        };

        match mirror.update() {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::Interrupted => return Err(CheckError::Cancelled),
            // A container may have written some files as another user. The check probably doesn't need them.
            Err(error) if error.kind() == ErrorKind::PermissionDenied && !entry.is_dependency() => {
                notes.push(format!("the check ran without all of {}: {error}", entry.path));
            }
            Err(error) => return Err(CheckError::io("copy", &entry.source)(error)),
        }
        if is_worth_keeping(entry) {
            sources.push(source);
        }
    }
    Ok(sources)
}

/// Chooses the environment variables that lead a command to the scratch worktree's code instead of a checkout's.
fn redirect_variables(classifier: &Classifier<'_>, tracked: &TrackedFiles<'_>, imports: &Imports) -> Overrides {
    let variables = &classifier.settings.variables;
    let relocator = classifier.relocator;
    let is_environment =
        |entry: &&IgnoredEntry| entry.treatment == Treatment::Link || python::is_virtual_env(&entry.source);
    let environments = imports.entries.iter().filter(is_environment);

    // Looking for installed packages may start an interpreter, which other projects shouldn't have to wait for.
    let has_python = tracked
        .entries
        .iter()
        .any(|file| file.path.as_bytes().ends_with(b".py"));
    let python_paths = if has_python {
        python::shadow_installs(variables, environments.map(|entry| entry.source.as_path()), relocator)
    } else {
        Vec::new()
    };
    choose_overrides(variables, relocator, &python_paths, classifier.has_setup)
}

/// Returns whether updating an entry's copy is likely to be faster than making a new one.
fn is_worth_keeping(entry: &IgnoredEntry) -> bool {
    let is_large = |found: std::fs::Metadata| found.is_dir() || found.len() >= MIN_KEPT_FILE_BYTES;
    entry.treatment != Treatment::Skip && entry.source.metadata().is_ok_and(is_large)
}
