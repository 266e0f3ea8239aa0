//! Deals with what a call is about to remove or replace whole, and a scan doesn't save.
//!
//! Ignored files are only copied now, and never enter the inventory, since they may be secrets. Their change is recorded
//! before the call, so that it's there even if no hook runs again. Other work that can't be copied is reported as a doomed
//! [`Gap`], for which the call is refused.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::time::Instant;

use agentcoord_git::{Git, GitError, RepoPath};
use agentcoord_system::files::{has_dot_git, is_executable};

use crate::call::{OpenCall, Origin, Suspects, Target};
use crate::change::{Change, ChangeKind, FileChange};
use crate::error::Result;
use crate::gap::{Gap, GapReason};
use crate::limits::{COPYING_TIMEOUT, MAX_CHECKOUT_BYTES, MAX_CHECKOUT_FILES, MAX_FILE_BYTES};
use crate::listing::Listing;
use crate::periods::Periods;
use crate::place::Place;
use crate::store::{LOSSES, LockedStore, VERSIONS, read_json, remove};
use crate::verdict::{has_lost_words, is_temporary};
use crate::version::Version;
use crate::words::is_binary;
use crate::working_file;

/// How many files are looked at in the directories that a call removes.
const MAX_SEARCHED_FILES: usize = 5 * MAX_CHECKOUT_FILES;

/// What a file or directory seems to be for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    /// Dependencies, a cache or a large build, which is never copied.
    Disposable,
    /// It's copied unless an agent has made it, but it's never a loss or a reason to refuse a call.
    BuildOutput,
    /// Anything else.
    Work,
}

/// Copies the ignored files that a call will destroy, and adds the doomed gaps to those of its scan.
pub(crate) fn prepare_for_destruction(
    store: &LockedStore<'_>,
    open: &mut OpenCall,
    listings: &[(Place, Listing)],
    classify: &dyn Fn(&Path, &RepoPath) -> Nature,
    gaps: &mut Vec<Gap>,
) -> Result<()> {
    let deadline = Instant::now() + COPYING_TIMEOUT / 2;
    for (place, listing) in listings {
        let Some(target) = open.find_target(&place.root).cloned() else {
            continue;
        };
        let unsaved = Vec::from_iter(gaps.iter().filter(|gap| gap.root == place.root).cloned());

        // What an edit has listed isn't ignored, so an ordinary edit stops here.
        let mut paths = Vec::from_iter(target.destroyed.union(&target.cleaned).cloned());
        paths.retain(|path| !(open.call.is_edit && listing.files.contains(path)));
        if paths.is_empty() && unsaved.is_empty() {
            continue;
        }

        let doomed = Doomed {
            store,
            place,
            target: &target,
            classify,
            periods: Periods::read(store)?,
            deadline,
        };
        let mut add_gap = |reason, files: Vec<RepoPath>, is_doomed: bool| {
            gaps.extend((!files.is_empty()).then(|| Gap {
                root: place.root.clone(),
                reason,
                files,
                is_news: !is_doomed,
                is_doomed,
            }));
        };

        let mut repositories = BTreeSet::new();
        for gap in unsaved {
            if matches!(gap.reason, GapReason::TooLarge | GapReason::TooMany) {
                add_gap(gap.reason, doomed.select_persons_files(gap.files)?, true);
            } else if gap.reason == GapReason::Repository {
                // Git doesn't ignore these, so they count even among dependencies.
                let is_removed = |path: &RepoPath| target.destroyed.iter().any(|dir| path.starts_with(dir));
                repositories.extend(gap.files.into_iter().filter(is_removed));
            }
        }

        let (files, found) = doomed.search(paths.clone());
        repositories.extend(found);
        repositories.retain(|path| doomed.has_irreplaceable_work(path));
        add_gap(GapReason::Repository, Vec::from_iter(repositories), true);

        match doomed.copy_ignored_files(open, &files) {
            Ok(too_large) => add_gap(GapReason::TooLarge, too_large, true),
            Err(error) => add_gap(GapReason::Failed(error.to_string()), paths, false),
        }
    }
    Ok(())
}

/// Records what has become of the ignored files that were copied for a call. Unless it's still running, those that it has
/// left alone are taken out.
pub(crate) fn review_copies(store: &LockedStore<'_>, open: &OpenCall, is_running: bool) -> Result<()> {
    for path in open
        .copies
        .iter()
        .flat_map(|id| [LOSSES, VERSIONS].map(|folder| store.dir.join(folder).join(id)))
    {
        let Some(mut change) = read_json::<Change>(&path)? else {
            continue;
        };
        let root = change.root().to_owned();

        change.files.retain_mut(|file| {
            // If there's no telling what's there now, the copy is all the more worth keeping.
            let (after, content) = working_file::read(&root, &file.path).unwrap_or_default();
            if after == file.before {
                return is_running;
            }

            file.replacement = after.version().cloned();
            if file.replacement.is_some() {
                let before = file
                    .before
                    .version()
                    .and_then(|version| store.read_object(version).ok());
                file.is_settled |=
                    before.is_some_and(|before| !is_binary(&before) && !has_lost_words(&before, &content));
                // A person may have denied the call, and then changed the file themselves.
                file.origins.retain(|_| !open.is_abandoned);
            }
            true
        });

        if change.files.is_empty() {
            remove(&path)?;
        } else {
            store.write_change(&change)?;
        }
    }
    Ok(())
}

/// What one call destroys in one checkout.
struct Doomed<'a> {
    store: &'a LockedStore<'a>,
    place: &'a Place,
    target: &'a Target,
    classify: &'a dyn Fn(&Path, &RepoPath) -> Nature,
    periods: Periods,
    deadline: Instant,
}

impl Doomed<'_> {
    fn nature_of(&self, path: &RepoPath) -> Nature {
        (self.classify)(&self.place.root, path)
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.deadline
    }

    /// Picks the uncommitted files that the call destroys, unless they're generated or an agent has made them.
    fn select_persons_files(&self, mut files: Vec<RepoPath>) -> Result<Vec<RepoPath>> {
        let is_generated = |dir: &&RepoPath| self.nature_of(dir) != Nature::Work;
        files.retain(|file| self.target.destroys(file));
        if !files.is_empty() {
            for dir in self.target.destroyed.iter().filter(is_generated) {
                files.retain(|file| !file.starts_with(dir));
            }
        }

        let timely = files.iter().take_while(|_| self.has_time());
        let work = Vec::from_iter(timely.filter(|file| !is_generated(file)).cloned());
        if work.is_empty() {
            return Ok(work);
        }

        let mut status = Git::at(&self.place.root).status(&["--untracked-files=all"], &work)?;
        status.retain(|entry| match entry.path.under(&self.place.root).symlink_metadata() {
            Ok(found) if entry.is_untracked() => !self.periods.saw_creation(&found),
            Ok(found) => !self.periods.saw_last_change(&found),
            Err(_) => false,
        });
        Ok(status.into_iter().map(|entry| entry.path).collect())
    }

    /// Lists the files at or below `paths`, shallowest first, and the nested repositories that the call destroys.
    fn search(&self, paths: Vec<RepoPath>) -> (Vec<RepoPath>, Vec<RepoPath>) {
        let (mut files, mut repositories) = (Vec::new(), Vec::new());
        let mut pending = VecDeque::from(paths);

        while let Some(path) = pending
            .pop_front()
            .filter(|_| files.len() < MAX_SEARCHED_FILES && self.has_time())
        {
            let full_path = path.under(&self.place.root);
            let Ok(found) = full_path.symlink_metadata() else {
                continue;
            };

            if !found.is_dir() {
                files.push(path);
            } else if has_dot_git(&full_path) {
                let is_meant = self.target.destroyed.contains(&path)
                    || (self.target.destroys(&path) && self.nature_of(&path) == Nature::Work);
                repositories.extend(is_meant.then_some(path));
            } else if self.nature_of(&path) != Nature::Disposable {
                // A command can't remove what's in a directory that can't be read.
                let entries = full_path.read_dir().into_iter().flatten().flatten();
                pending.extend(entries.map(|entry| path.join(entry.file_name().as_encoded_bytes())));
            }
        }
        (files, repositories)
    }

    /// Whether a nested repository has commits or changes that exist nowhere else, and aren't just an agent's experiment.
    fn has_irreplaceable_work(&self, path: &RepoPath) -> bool {
        // A worktree or a submodule has its commits and its snapshots elsewhere.
        let root = path.under(&self.place.root);
        let Some(git_dir) = root
            .join(".git")
            .metadata()
            .ok()
            .filter(|_| root.join(".git/HEAD").is_file())
        else {
            return false;
        };

        let is_new = self.periods.saw_creation(&git_dir);
        let is_agents = |file: &RepoPath| {
            let found = file.under(&root).symlink_metadata().ok();
            is_new && found.is_none_or(|found| self.periods.saw_last_change(&found))
        };
        // If git can't read it, nothing shows that it's safe to delete.
        list_local_work(&root).map_or(!is_new, |files| !files.iter().all(is_agents))
    }

    /// Returns a person's files that the call names, but that are too large to copy.
    fn copy_ignored_files(&self, open: &mut OpenCall, files: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let mut too_large = Vec::new();
        if files.is_empty() {
            return Ok(too_large);
        }
        let root = &self.place.root;
        let suspects = Suspects::select(std::slice::from_ref(&*open), |_| true, |_| true);
        let seed = |kind| format!("ignored {kind:?} {:?}", open.key);
        let [mut loss, mut others] =
            [ChangeKind::Loss, ChangeKind::Ordinary].map(|kind| Change::new(kind, self.place, &suspects, &seed(kind)));

        let mut bytes = 0;
        let ignored = Git::at(root).select_ignored(files)?;
        for path in ignored
            .into_iter()
            .take(MAX_CHECKOUT_FILES)
            .take_while(|_| self.has_time())
        {
            let Ok(Some(found)) = working_file::inspect(root, &path) else {
                continue;
            };
            let is_agents = self.periods.saw_creation(&found) && self.periods.saw_last_change(&found);
            let change = match self.nature_of(&path) {
                Nature::Disposable => continue,
                Nature::BuildOutput if is_agents => continue,
                Nature::Work if !is_agents && !is_temporary(&path) && !path.as_bytes().ends_with(b".log") => &mut loss,
                Nature::BuildOutput | Nature::Work => &mut others,
            };

            // A program has been built, even if it isn't in a build's directory.
            let is_named_work =
                change.kind.is_loss() && self.target.destroyed.contains(&path) && !is_executable(&found);
            if is_named_work && found.len() > MAX_FILE_BYTES {
                too_large.push(path);
                continue;
            }

            // One file that's unreadable or too large is no reason to leave out the rest.
            let (before, content) = working_file::read(root, &path).unwrap_or_default();
            let fits = |version: &&Version| version.size > 0 && bytes + version.size <= MAX_CHECKOUT_BYTES;
            let Some(version) = before.version().filter(fits) else {
                continue;
            };
            self.store.write_object(version, &content)?;
            bytes += version.size;

            // Databases and whole directories are mostly generated, so they're listed without an alarm.
            let is_singled_out = self.target.destroyed.contains(&path) || self.target.cleaned.contains(&path);
            change.files.push(FileChange {
                origins: Vec::from_iter((is_singled_out && !is_binary(&content)).then_some(Origin::Unknown)),
                path,
                before,
                is_ignored: true,
                ..FileChange::default()
            });
        }

        for mut change in [loss, others].into_iter().filter(|change| !change.files.is_empty()) {
            change.move_to_checkout();
            self.store.write_change(&change)?;
            open.losses.extend(change.kind.is_loss().then(|| change.id.clone()));
            open.copies.push(change.id);
        }
        Ok(too_large)
    }
}

/// Lists a repository's uncommitted files, and its reflog if it has commits that haven't been pushed.
fn list_local_work(root: &Path) -> Result<Vec<RepoPath>, GitError> {
    let git = Git::at(root);
    let status = git.status(&["--untracked-files=all"], &[])?.into_iter();
    let mut files = Vec::from_iter(status.filter(|entry| !entry.is_missing()).map(|entry| entry.path));

    // A clone may have been made at a tag that no remote branch contains.
    for revisions in ["--branches --not --remotes", "--all --not --remotes --tags"] {
        if !git
            .command(["rev-list", "-1"])
            .args(revisions.split(' '))
            .text()?
            .is_empty()
        {
            files.push(RepoPath::new(".git/logs/HEAD"));
        }
    }
    Ok(files)
}
