//! Chooses the ignored files that a scratch worktree gets from the repository's checkouts, and describes them.
//!
//! A tree alone is rarely enough to run a check, which may also need `node_modules`, `.env` or generated code. We call
//! these files imports. A manifest is a file that lists dependencies, such as `package.json` or a lockfile.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, CommitId, RepoPath, TreeId};
use agentcoord_util::digest::short_digest;
use agentcoord_util::text::summarize_paths;

use super::copies::{find_unmatched_manifests, why_not_relocatable};
use super::dependencies::find_matching_dependencies;
use super::ignored::{self, Classifier, IgnoredEntry, Treatment};
use super::included::list_included;
use super::instructions::list_instructions;
use super::outdated::list_uninstalled_manifests;
use super::tracked::TrackedFiles;
use crate::error::{CheckError, Result};
use crate::manifest::advise_setup;

/// The ignored files for one run.
#[derive(Debug)]
pub(super) struct Imports {
    /// The files and directories, including those that are skipped and only mentioned in notes.
    pub(super) entries: Vec<IgnoredEntry>,
    /// The manifests that the dependencies may not have been installed for.
    unmatched_manifests: Vec<RepoPath>,
    /// Whether the tree has manifests, but there are neither dependencies to copy nor a command to install them.
    lacks_dependencies: bool,
}

impl Imports {
    /// Chooses the files for a worktree that already has the `tracked` files of `tree`.
    pub(super) fn choose(
        checkout: &Checkout,
        classifier: &Classifier<'_>,
        tracked: &TrackedFiles<'_>,
        submodules: &[RepoPath],
        tree: &TreeId,
    ) -> Result<Self> {
        let mut entries = list_candidates(checkout, classifier, tracked, submodules)?;
        remove_covered(&mut entries, tracked);

        let mut imports = Self {
            entries,
            unmatched_manifests: Vec::new(),
            lacks_dependencies: false,
        };

        // Copied dependencies only matter if the project has some, and no setup command to install them.
        let manifests = tracked.list_manifests();
        if classifier.has_setup || manifests.is_empty() {
            return Ok(imports);
        }

        if let Some(base) = tracked.landing_base() {
            imports.choose_dependencies_for_landing(checkout, classifier, &manifests, base, tree)?;
            remove_covered(&mut imports.entries, tracked);
        }
        imports.lacks_dependencies = !imports.entries.iter().any(IgnoredEntry::is_dependency);
        Ok(imports)
    }

    /// Replaces the agent's dependencies with another checkout's, if only those match the `manifests` of `tree`.
    ///
    /// A landing's tree includes other branches' work, so its manifests may not be the ones in the agent's checkout.
    /// This fails if the best ones are known to be wrong.
    fn choose_dependencies_for_landing(
        &mut self,
        checkout: &Checkout,
        classifier: &Classifier<'_>,
        manifests: &[RepoPath],
        base: &CommitId,
        tree: &TreeId,
    ) -> Result<()> {
        let entries = std::mem::take(&mut self.entries);
        let (own_dependencies, other_files): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(IgnoredEntry::is_dependency);

        if let Some(matching) = find_matching_dependencies(classifier, &own_dependencies, manifests) {
            self.entries = matching;
        } else if own_dependencies.is_empty() {
            // They're installed outside the checkouts, or by the check itself, so we can't tell what they're for.
            self.unmatched_manifests = checkout.git.changed_paths(base, tree)?;
            self.unmatched_manifests.retain(|path| manifests.contains(path));
        } else {
            self.unmatched_manifests = find_unmatched_manifests(&own_dependencies, manifests, classifier.relocator);
            self.entries = own_dependencies;
        }

        for dependency in &self.entries {
            let uninstalled = list_uninstalled_manifests(checkout, classifier.relocator, dependency, manifests, base)?;
            if !uninstalled.is_empty() {
                return Err(CheckError::WrongDependencies {
                    path: dependency.path.clone(),
                    manifests: uninstalled,
                    advice: advise_setup(&checkout.root),
                });
            }
        }

        self.entries.extend(other_files);
        Ok(())
    }

    /// Fails if a copy of the dependencies would be broken, or would run a checkout's code instead of the tree's.
    pub(super) fn ensure_relocatable(&self, checkout: &Checkout, classifier: &Classifier<'_>) -> Result<()> {
        for entry in self.entries.iter().filter(|entry| entry.is_dependency()) {
            if let Some(reason) = why_not_relocatable(entry, classifier.relocator) {
                let path = entry.path.clone();
                let root = checkout.root.clone();
                return Err(CheckError::NeedsSetup { path, reason, root });
            }
        }
        Ok(())
    }

    /// Describes what could affect the result of a check, in the project at `root`.
    pub(super) fn notes(&self, root: &Path) -> Vec<String> {
        let mut notes = Vec::new();
        notes.extend(self.describe_dependencies(root));

        let linked = self.paths_where(|entry| entry.treatment == Treatment::Link);
        if !linked.is_empty() {
            let paths = summarize_paths(&linked);
            notes.push(format!(
                "the check shares these ignored paths with the worktree, through links: {paths}"
            ));
        }

        let copied = self.paths_where(|entry| entry.treatment == Treatment::Copy && entry.source.is_dir());
        if !copied.is_empty() {
            let paths = summarize_paths(&copied);
            notes.push(format!("the check used copies of these ignored directories: {paths}"));
        }
        notes
    }

    /// Warns that the dependencies may be outdated.
    fn describe_dependencies(&self, root: &Path) -> Option<String> {
        if self.unmatched_manifests.is_empty() {
            return None;
        }

        let paths = summarize_paths(&self.unmatched_manifests);
        Some(format!(
            "the dependencies weren't installed for the check, so they may not match {paths}. To install them each \
             time, {}",
            advise_setup(root)
        ))
    }

    /// Says that there were no dependencies to copy, unless another note already says to add a setup command.
    pub(super) fn describe_lack_of_dependencies(&self, root: &Path) -> Option<String> {
        if !self.lacks_dependencies || !self.unmatched_manifests.is_empty() {
            return None;
        }
        Some(format!(
            "the dependencies weren't installed, and your checkout has none to copy. If they're needed, {}",
            advise_setup(root)
        ))
    }

    pub(super) fn skipped_paths(&self) -> Vec<RepoPath> {
        self.paths_where(|entry| entry.treatment == Treatment::Skip)
    }

    pub(super) fn provided_paths(&self) -> Vec<RepoPath> {
        self.paths_where(|entry| entry.treatment != Treatment::Skip)
    }

    pub(super) fn paths_where(&self, is_wanted: impl Fn(&IgnoredEntry) -> bool) -> Vec<RepoPath> {
        let wanted = self.entries.iter().filter(|entry| is_wanted(entry));
        wanted.map(|entry| entry.path.clone()).collect()
    }

    /// Hashes the source files among the copies, such as generated code. Build caches are only kept while this stays
    /// the same.
    pub(super) fn hash_copied_code(&self) -> String {
        // Hidden directories hold the state of editors and other tools, which differs between checkouts.
        let is_visible_copy =
            |entry: &&IgnoredEntry| entry.treatment == Treatment::Copy && !entry.path.file_name().starts_with('.');

        let copies = self.entries.iter().filter(is_visible_copy);
        let files = copies.flat_map(|entry| ignored::find_code(&entry.source));
        // The check can't read an unreadable file either, so its content doesn't matter.
        short_digest(files.map(|file| std::fs::read(file).unwrap_or_default()))
    }
}

/// Lists the ignored files that the agent's commands can see, in order of preference.
fn list_candidates(
    checkout: &Checkout,
    classifier: &Classifier<'_>,
    tracked: &TrackedFiles<'_>,
    submodules: &[RepoPath],
) -> Result<Vec<IgnoredEntry>> {
    let relocator = classifier.relocator;

    // A coding agent always gets its instructions, so its worktree needs the listing even if it gets nothing else.
    let (mut entries, instructions) = if tracked.is_for_agent() {
        let paths = checkout.git.ignored_paths()?;
        let units = ignored::group_into_units(&RepoPath::default(), &paths);
        let instructions = list_instructions(checkout, &paths, classifier.settings);
        (classifier.classify_all(&checkout.root, units), instructions)
    } else {
        (classifier.list(&checkout.root, &RepoPath::default())?, Vec::new())
    };
    for submodule in submodules {
        if submodule.under(&checkout.root).join(".git").exists() {
            entries.extend(classifier.list(&checkout.root, submodule)?);
        }
    }

    for root in list_lending_checkouts(checkout, classifier) {
        entries.extend(classifier.list_dependencies(&root)?);
    }

    // Files such as `.env` usually exist only in the main checkout.
    entries.extend(list_included(checkout, &relocator.scratch)?);
    if let Some(main) = checkout.main_checkout()
        && main.root != checkout.root
    {
        entries.extend(list_included(&main, &relocator.scratch)?);
    }

    entries.extend(instructions);
    Ok(entries)
}

/// Lists the roots of the other checkouts whose dependencies the agent may be using.
fn list_lending_checkouts(checkout: &Checkout, classifier: &Classifier<'_>) -> BTreeSet<PathBuf> {
    let relocator = classifier.relocator;

    // A virtual environment can be activated from anywhere.
    let mut roots = BTreeSet::from_iter(relocator.checkouts_in_variables(&classifier.settings.variables));

    // Node looks for `node_modules` in the directories above, and one checkout can be inside another.
    let enclosing = relocator.roots().iter().filter(|root| checkout.root.starts_with(root));
    roots.extend(enclosing.cloned());

    roots.remove(&checkout.root);
    roots
}

/// Keeps the first entry for each path, unless it's in the tree or in a directory that's already provided.
fn remove_covered(entries: &mut Vec<IgnoredEntry>, tracked: &TrackedFiles<'_>) {
    let mut provided = BTreeSet::new();

    entries.retain(|entry| {
        if tracked.occupies(&entry.path) || entry.path.parents().any(|dir| provided.contains(&dir)) {
            return false;
        }
        // A skipped entry is only there to be mentioned, so a later one may still provide its path.
        if entry.treatment == Treatment::Skip {
            return true;
        }
        // This is false if an earlier entry provides the same path.
        provided.insert(entry.path.clone())
    });
}
