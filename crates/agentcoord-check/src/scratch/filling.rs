//! Fills a scratch worktree: the tree first, and then the ignored files or the installation that it needs.
//!
//! Worktrees are reused, so each run leaves an [`Inventory`] of what it has put there. The next run reads that to
//! decide what it can keep.

use std::cell::RefCell;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::backend::state_file::DurableFile;
use agentcoord_git::{Checkout, Git, Interrupt, RepoPath, ScratchWorktree};
use agentcoord_system::files;
use agentcoord_util::text::summarize_paths;
use serde::{Deserialize, Serialize};
use walkdir::WalkDir;

use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::imports::Imports;
use super::installation::{Installation, hash_inputs};
use super::mirror::{self, Mirror, is_behind_link};
use super::python;
use super::relocate::Relocator;
use super::settings::{Contents, Purpose, ScratchSettings, matches};
use super::tracked::TrackedFiles;
use super::variables::{Overrides, choose_overrides};
use crate::error::{CheckError, Result};

/// Smaller files are simply copied again each time.
const MIN_KEPT_FILE_BYTES: u64 = 1 << 20;
/// A setup that takes this long is worth skipping.
const SLOW_SETUP: Duration = Duration::from_secs(5);

/// The path of a copy, and a fingerprint of its original. The fingerprint is only ever compared, never parsed.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CopySource(RepoPath, String);

impl CopySource {
    fn of(entry: &IgnoredEntry) -> Self {
        // The file's ID shows if the original has been replaced since the last run. An original that's gone has none.
        let id = files::id(&entry.source).ok();
        let fingerprint = format!("{:?} {id:?} {:?}", entry.source, entry.treatment);
        Self(entry.path.clone(), fingerprint)
    }

    fn path(&self) -> &RepoPath {
        &self.0
    }
}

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
    /// Whether the user has been told about `setup_inputs`. Not every project can list them, so once is enough.
    #[serde(default)]
    has_suggested_inputs: bool,
}

impl Inventory {
    /// Removes the links that lead out of the worktree at `root`, unless the settings ask for them.
    fn remove_unwanted_links(&self, root: &Path, settings: &ScratchSettings) -> Result<()> {
        for path in self.sources.iter().map(CopySource::path) {
            let copy = path.under(root);
            if matches(&settings.link, path) || ignored::is_dependency(path, &copy) || is_behind_link(root, path) {
                continue;
            }

            // A linked directory is a real one that's full of links.
            let entries = WalkDir::new(copy).follow_root_links(false).max_depth(1);
            for file in entries.into_iter().flatten().map(walkdir::DirEntry::into_path) {
                let leads_outside = |target: PathBuf| target.is_absolute() && !target.starts_with(root);
                if file.read_link().is_ok_and(leads_outside) {
                    mirror::remove(&file).map_err(CheckError::io("remove", &file))?;
                }
            }
        }
        Ok(())
    }
}

/// What has been put into a scratch worktree for one run.
#[derive(Debug)]
pub(super) struct Filling {
    pub(super) settings: ScratchSettings,
    inventory: Inventory,
    /// The tree's submodules, whether or not they're checked out.
    pub(super) gitlinks: Vec<RepoPath>,
    /// The ignored files that it was given.
    pub(super) imports: Imports,
    /// Whether the setup command has to run, because there's no installation to reuse.
    pub(super) needs_setup: bool,
    /// The hash of the setup command's inputs, if the project lists them.
    setup_inputs: Option<String>,
    /// The changes to the environment of a command that runs there.
    pub(super) variables: Overrides,
    /// What the user should know about the worktree, because it could affect the result of a check.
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
        let previous: Inventory = inventory_file(&worktree.git_dir).read()?.unwrap_or_default();
        previous.remove_unwanted_links(&worktree.root, settings)?;
        let entries = checkout.git.list_tree(contents.tree)?;
        let tracked = TrackedFiles::new(checkout, worktree, purpose, settings, entries);
        let relocator = Relocator::new(checkout, &worktree.root);
        let classifier = Classifier {
            settings,
            relocator: &relocator,
            has_setup: contents.setup.is_some(),
            allows_build_output: *purpose == Purpose::Hooks,
        };
        let filler = Filler {
            checkout,
            purpose,
            contents,
            tracked: &tracked,
            classifier: &classifier,
            previous: &previous,
            interrupt,
        };

        // Write the tree.
        let filters = tracked.hash_filters();
        filler.write_tracked_files(&filters)?;
        let (submodules, mut notes) = tracked.write_submodules(contents, relocator.roots(), interrupt)?;

        // Decide what else the worktree needs, and delete the rest.
        let setup_inputs = contents
            .setup
            .and_then(|setup| hash_inputs(setup, &settings.hash_environment(checkout), &tracked.entries));
        let installation = filler.find_reusable_installation(&worktree.root, setup_inputs.as_deref());
        let imports = filler.choose_imports(&submodules)?;
        let copied_code = imports.hash_copied_code();
        filler.remove_leftovers(&submodules, &imports, installation.as_ref(), &copied_code)?;

        // Bring in the ignored files.
        let sources = filler.provide_imports(&imports, &mut notes)?;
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
            has_suggested_inputs: previous.has_suggested_inputs,
        };
        inventory_file(&worktree.git_dir).write(&inventory)?;

        Ok(Self {
            settings: settings.clone(),
            variables: filler.redirect_variables(&imports),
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
            if duration >= SLOW_SETUP && !self.inventory.has_suggested_inputs {
                self.notes.push(format!(
                    "`setup` took {}s, and runs before every check. To skip it until a file that it depends on \
                     changes, list those files in the setting `setup_inputs`",
                    duration.as_secs()
                ));
                self.inventory.has_suggested_inputs = true;
                inventory_file(&worktree.git_dir).write(&self.inventory)?;
            }
            return Ok(());
        };

        // Setup has installed whatever is untracked, apart from build caches and the files that we've provided.
        let mut paths = list_untracked(root, &self.inventory.submodules)?;
        let provided = self.imports.provided_paths();
        paths.retain(|path| !ignored::is_cache(&self.settings, path) && !provided.contains(path));

        self.inventory.installation = Some(Installation::record(root, inputs, paths));
        Ok(inventory_file(&worktree.git_dir).write(&self.inventory)?)
    }
}

/// The steps of filling a worktree, and the inputs that they share.
struct Filler<'a> {
    checkout: &'a Checkout,
    purpose: &'a Purpose,
    contents: Contents<'a>,
    tracked: &'a TrackedFiles<'a>,
    classifier: &'a Classifier<'a>,
    /// What the last run left in the worktree.
    previous: &'a Inventory,
    interrupt: &'a Interrupt,
}

impl Filler<'_> {
    /// Writes the tree's files, apart from submodules. If the `filters` have changed, every file is written again.
    fn write_tracked_files(&self, filters: &str) -> Result<()> {
        if filters != self.previous.filters {
            self.tracked.forget_index()?;
        }
        self.tracked.remove_old_submodules(&self.previous.submodules)?;
        self.tracked.write(self.contents, self.interrupt)
    }

    /// Returns what the setup command installed last time, unless it or the setup's inputs have changed since.
    fn find_reusable_installation(&self, root: &Path, setup_inputs: Option<&str>) -> Option<Installation> {
        let installation = self.previous.installation.as_ref()?;
        installation
            .is_current(root, setup_inputs)
            .then(|| installation.clone())
    }

    /// Chooses the ignored files to bring in. This fails if a check couldn't rely on copies of the dependencies.
    fn choose_imports(&self, submodules: &[RepoPath]) -> Result<Imports> {
        let tree = self.contents.tree;
        let imports = Imports::choose(self.checkout, self.classifier, self.tracked, submodules, tree)?;

        // Hooks prove nothing about the tree, so it doesn't matter if they run a checkout's code.
        if *self.purpose != Purpose::Hooks {
            imports.ensure_relocatable(self.checkout, self.classifier)?;
        }
        Ok(imports)
    }

    /// Deletes the untracked files, except for the earlier copies that will be brought up to date, the `installation`,
    /// and the build caches that are still valid.
    fn remove_leftovers(
        &self,
        submodules: &[RepoPath],
        imports: &Imports,
        installation: Option<&Installation>,
        copied_code: &str,
    ) -> Result<()> {
        let was_provided = |path: &RepoPath| self.previous.sources.iter().any(|source| source.path() == path);
        let mut kept = imports.paths_where(|entry| is_worth_keeping(entry) && was_provided(&entry.path));
        if let Some(installation) = installation {
            kept.extend_from_slice(&installation.paths);
        }

        // Copies are given old modification times, so a build tool wouldn't notice that copied code has changed. When
        // it has, the build caches have to go too.
        let keeps_caches = copied_code == self.previous.copied_code;
        self.tracked.clean(submodules, &kept, keeps_caches, self.interrupt)
    }

    /// Copies or links the ignored files, and returns the source of each one that's worth keeping for the next run.
    fn provide_imports(&self, imports: &Imports, notes: &mut Vec<String>) -> Result<Vec<CopySource>> {
        let mut sources = Vec::new();
        let unfollowed_links = RefCell::default();

        for entry in &imports.entries {
            if entry.treatment == Treatment::Skip {
                continue;
            }

            let source = CopySource::of(entry);
            let mirror = Mirror {
                entry,
                relocator: self.classifier.relocator,
                interrupt: self.interrupt,
                has_same_source: self.previous.sources.contains(&source),
                unfollowed_links: &unfollowed_links,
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

        let links = unfollowed_links.into_inner();
        if !links.is_empty() {
            let links: Vec<_> = links.iter().map(|link| link.display()).collect();
            let links = summarize_paths(&links);
            notes.push(format!(
                "the check ran without these links out of the repository: {links}"
            ));
        }
        Ok(sources)
    }

    /// Chooses the environment variables that lead a command to the scratch worktree's code instead of a checkout's.
    fn redirect_variables(&self, imports: &Imports) -> Overrides {
        let variables = &self.classifier.settings.variables;
        let python_paths = self.list_python_paths(imports);
        choose_overrides(
            variables,
            self.classifier.relocator,
            &python_paths,
            self.classifier.has_setup,
        )
    }

    /// Lists the directories to add to `PYTHONPATH`, so that they override packages installed from a checkout.
    fn list_python_paths(&self, imports: &Imports) -> Vec<PathBuf> {
        // Looking for installed packages may start an interpreter, which other projects shouldn't have to wait for.
        let has_python = self
            .tracked
            .entries
            .iter()
            .any(|file| file.path.as_bytes().ends_with(b".py"));
        if !has_python {
            return Vec::new();
        }

        let may_hold_environment =
            |entry: &&IgnoredEntry| entry.treatment == Treatment::Link || python::is_virtual_env(&entry.source);
        let entries = imports.entries.iter().filter(may_hold_environment);
        let dirs = entries.map(|entry| entry.source.as_path());
        python::shadow_installs(&self.classifier.settings.variables, dirs, self.classifier.relocator)
    }
}

/// Removes the links to a checkout's files from a worktree that's used again without being filled. Earlier releases
/// linked whatever was large.
pub fn remove_unwanted_links(worktree: &Checkout, settings: &ScratchSettings) -> Result<()> {
    let inventory = inventory_file(&worktree.git_dir).read()?.unwrap_or_default();
    inventory.remove_unwanted_links(&worktree.root, settings)
}

fn inventory_file(git_dir: &Path) -> DurableFile<Inventory> {
    DurableFile::new(git_dir.join("inventory.json"))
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

/// Returns whether updating an entry's copy is likely to be faster than making a new one.
fn is_worth_keeping(entry: &IgnoredEntry) -> bool {
    let is_large = |found: std::fs::Metadata| found.is_dir() || found.len() >= MIN_KEPT_FILE_BYTES;
    entry.treatment != Treatment::Skip && entry.source.metadata().is_ok_and(is_large)
}
