//! Brings back a loss or a version, or reverts a tool call, without losing anything that has happened since.
//!
//! Whatever is about to be replaced is first recorded as another change, so a restore can be undone even if it's killed
//! halfway. A file that can't be recorded is never replaced.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use agentcoord_git::{CommitId, Git, GitError, Mode, RepoPath, TreeEntry, find_root, read_head};
use agentcoord_system::files::has_dot_git;
use agentcoord_util::duration::now_millis;
use similar::{ChangeTag, TextDiff};

use crate::call::Suspects;
use crate::change::{Change, ChangeKind, FileChange};
use crate::error::{Result, SnapshotError};
use crate::inventory::{Entry, Inventory, add_steps, list_origins};
use crate::limits::COPYING_TIMEOUT;
use crate::place::Place;
use crate::store::LockedStore;
use crate::version::{FileKind, State, Version};
use crate::words::is_binary;
use crate::working_file::{self, find_obstacle};

/// What to restore, and how.
#[derive(Debug, Default)]
pub struct RestoreRequest {
    /// The files and directories to restore. If there are none, it's all of them.
    pub paths: Vec<RepoPath>,
    /// Whether to revert the whole call, and replace later edits instead of merging with them.
    pub overwrites: bool,
    /// Whether to only work out the differences.
    pub is_dry_run: bool,
    /// Whether those leave out the content of ignored files, which may be secrets.
    pub hides_ignored: bool,
}

/// What a restore has done.
#[derive(Debug)]
pub struct Restoration {
    /// The root of the checkout that has got the files.
    pub root: PathBuf,
    /// What has happened to each file.
    pub files: Vec<RestoredFile>,
    /// The submodules that some of them are in, but that aren't checked out. Checking one out overwrites its files.
    pub missing_submodules: Vec<RepoPath>,
    /// The change that undoes it, if it has changed anything.
    pub undo_id: Option<String>,
}

/// What a restore has done to one file.
#[derive(Debug)]
pub struct RestoredFile {
    /// The file.
    pub path: RepoPath,
    /// Its name when it was saved, which differs if it has been renamed since.
    pub saved_path: RepoPath,
    /// What has happened to it.
    pub outcome: Outcome,
    /// How many lines have gone that were neither in the saved version nor in its commit.
    pub removed_lines: usize,
    /// In a dry run, what would change.
    pub diff: Option<String>,
}

/// What a restore has done to one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It's exactly as it was.
    Restored,
    /// It's exactly as it was, in place of a newer version.
    Replaced,
    /// It has both the saved work and the later edits.
    Merged,
    /// It didn't exist before, so it's been removed.
    Removed,
    /// It was already as it should be.
    Unchanged,
    /// It already had the saved work, as well as later edits.
    Included,
    /// It conflicts with what's there now, so the saved version is at this path instead.
    Beside(RepoPath),
    /// It didn't exist before, but it stays, because its content may not survive anywhere else.
    Kept,
    /// Nothing has been done, because of this error.
    Failed(String),
}

impl RestoredFile {
    /// Whether the file is as it should be.
    pub(crate) fn is_done(&self) -> bool {
        !matches!(self.outcome, Outcome::Beside(_) | Outcome::Failed(_))
    }
}

/// What to do about one file.
struct Plan {
    outcome: Outcome,
    /// The state that its path is in, and the state to put it in.
    write: Option<(RepoPath, State, State)>,
}

pub(crate) struct Restore<'a> {
    pub(crate) store: &'a LockedStore<'a>,
    pub(crate) place: &'a Place,
    pub(crate) request: &'a RestoreRequest,
}

impl Restore<'_> {
    pub(crate) fn run(&self, mut change: Change, inventory: &mut Inventory) -> Result<Restoration> {
        let saved_paths: Vec<RepoPath> = change.files.iter().map(|file| file.path.clone()).collect();
        let renames = self.list_renames(&change);
        for file in &mut change.files {
            let rename = renames
                .iter()
                .find(|[old, new]| *old == file.path && !saved_paths.contains(new));
            self.consult_commits(file, rename.map(|[_, new]| new));
        }

        let mut plans = Vec::new();
        for file in &change.files {
            plans.push(self.plan(&change, file).unwrap_or_else(|error| Plan {
                outcome: Outcome::Failed(error.to_string()),
                write: None,
            }));
        }
        if change.kind != ChangeKind::Restore && !self.request.overwrites {
            keep_only_copies(&change, &mut plans);
        }

        let undo_id = if self.request.is_dry_run {
            None
        } else {
            self.record_undo(&change, &plans, inventory)?
        };

        let mut files = Vec::new();
        for ((file, saved_path), plan) in change.files.iter().zip(saved_paths).zip(plans) {
            let mut restored = RestoredFile {
                path: file.path.clone(),
                saved_path,
                outcome: plan.outcome.clone(),
                removed_lines: self.count_removed_lines(file, &plan).unwrap_or_default(),
                diff: None,
            };

            if self.request.is_dry_run {
                restored.diff = self.describe(file, &plan);
            } else if let Err(error) = self.carry_out(file, &plan, inventory) {
                restored.outcome = Outcome::Failed(error.to_string());
            }
            files.push(restored);
        }

        // The files are back by now, and the caller has to hear that. At worst, the next scan finds them again.
        if let Err(error) = self.store.write_inventory(inventory) {
            tracing::debug!(%error, "could not record a restore");
        }

        let mut missing_submodules = Git::at(self.root()).list_declared_submodules().unwrap_or_default();
        missing_submodules.retain(|dir| {
            let is_inside = |file: &RestoredFile| file.path.starts_with(dir);
            files.iter().any(is_inside) && !has_dot_git(&dir.under(self.root()))
        });
        Ok(Restoration {
            root: self.place.root.clone(),
            files,
            missing_submodules,
            undo_id,
        })
    }

    fn root(&self) -> &Path {
        &self.place.root
    }

    /// Lists the old and new name of each file that a loss has left in place, but that has been renamed since.
    fn list_renames(&self, change: &Change) -> Vec<[RepoPath; 2]> {
        let gone = change.files.iter().filter(|file| file.replacement.is_some());
        let gone: Vec<&FileChange> = gone.filter(|file| !file.path.under(self.root()).is_file()).collect();
        let head = gone.first().and_then(|file| file.head_after.as_ref());
        let Some(head) = head.filter(|_| change.kind.is_loss()) else {
            return Vec::new();
        };

        // If git can't tell, the files come back under their old names.
        let git = Git::at(self.root());
        let mut renames = git.renamed_since(head).unwrap_or_default();
        renames.retain(|[old, _]| gone.iter().any(|file| file.path == *old));

        // Git doesn't see a plain `mv`, so an untracked file with exactly the same content counts too.
        let untracked = git.command(["ls-files", "-z", "--others", "--exclude-standard"]);
        for path in untracked.list_paths().unwrap_or_default() {
            let size = path.under(self.root()).metadata().map_or(0, |found| found.len());
            let is_same = |left: &Version| {
                size > 0 && left.size == size && self.read(&path).is_ok_and(|(state, _)| state.version() == Some(left))
            };
            let mut sources = gone
                .iter()
                .filter(|file| file.replacement.as_ref().is_some_and(is_same));
            if let (Some(source), None) = (sources.next(), sources.next()) {
                renames.push([source.path.clone(), path.clone()]);
            }
        }
        renames
    }

    /// Fills in what git knows about a file, and forgets what the change has left if a commit may have brought that.
    fn consult_commits(&self, file: &mut FileChange, new_name: Option<&RepoPath>) {
        let full_path = file.path.under(self.root());
        let root = full_path.parent().and_then(find_root).unwrap_or(self.root());
        let git = Git::at(root);
        let find = |head: &Option<CommitId>| -> Result<Option<TreeEntry>, GitError> {
            let name = RepoPath::relative(root, &full_path).unwrap_or_default();
            head.as_ref().map_or(Ok(None), |head| git.find_file(head, &name))
        };

        if file.replacement.is_some()
            && file.head_before != file.head_after
            && !matches!((find(&file.head_before), find(&file.head_after)), (Ok(old), Ok(new)) if old == new)
        {
            file.replacement = None;
        }

        if let Some(name) = new_name {
            file.path = name.clone();
        }

        // Without its base, a version can still be restored, but it's merged less well.
        if file.base.is_none()
            && (file.was_clean || file.path.under(self.root()).symlink_metadata().is_ok())
            && let Ok(Some(entry)) = find(&file.head_before)
            && let Ok(content) = git.read_as_checked_out(&entry)
        {
            let kind = match entry.mode {
                Mode::Symlink => FileKind::Link,
                Mode::Executable => FileKind::File(0o755),
                Mode::File | Mode::Submodule => FileKind::File(0o644),
            };
            let base = Version::new(&content, kind);
            file.base = self.store.write_object(&base, &content).is_ok().then_some(base);
        }
        if file.was_clean {
            file.before = file.base.clone().map_or(State::Unsaved, State::Saved);
        }
    }

    fn plan(&self, change: &Change, file: &FileChange) -> Result<Plan> {
        let current = self.secure(&file.path)?;
        let replace = |outcome, wanted| Plan {
            outcome,
            write: Some((file.path.clone(), current.clone(), wanted)),
        };
        let leave = |outcome| Plan { outcome, write: None };

        let Some(saved) = file.before.version() else {
            return Ok(match &current {
                State::Missing => leave(Outcome::Unchanged),
                State::Saved(found) if file.replacement.as_ref() == Some(found) || self.request.overwrites => {
                    replace(Outcome::Removed, State::Missing)
                }
                State::Saved(_) | State::Unsaved => leave(Outcome::Kept),
            });
        };
        self.store.read_object(saved)?;

        let found = match &current {
            State::Missing if find_obstacle(self.root(), &file.path).is_none() => {
                return Ok(replace(Outcome::Restored, file.before.clone()));
            }
            State::Missing | State::Unsaved => return self.plan_beside(file, saved),
            State::Saved(found) if found == saved => return Ok(leave(Outcome::Unchanged)),
            State::Saved(_) if self.request.overwrites => return Ok(replace(Outcome::Replaced, file.before.clone())),
            State::Saved(found) => found,
        };

        // Permissions that have been set since the change stay.
        let after = file.replacement.as_ref();
        let with_mode = |version: Version| {
            let keeps_mode =
                !found.is_link() && !version.is_link() && after.is_some_and(|left| left.kind != found.kind);
            let kind = if keeps_mode { found.kind } else { version.kind };
            State::Saved(Version { kind, ..version })
        };
        let is_at = |version: Option<&Version>| version.is_some_and(|version| version.has_same_content(found));

        // A version that equals its commit has no changes that a merge could bring back.
        let base = file.base.as_ref().filter(|base| !base.has_same_content(saved));
        let is_version = change.kind == ChangeKind::Ordinary && change.call.is_none();
        let merge_base = if is_version {
            // The next version still had the work. Merging from there would keep whatever has erased it since.
            base
        } else if change.running.is_empty() {
            // Without a call, what was left may include later edits.
            base.or(after)
        } else {
            // All that a call did to the file is taken back.
            after.or(base)
        };

        let (outcome, wanted) = if is_at(Some(saved)) || is_at(base) {
            (Outcome::Restored, with_mode(saved.clone()))
        } else if file.is_ignored && !is_at(after) {
            return self.plan_beside(file, saved);
        } else if change.kind.is_loss()
            && let Some(merged) = self.merge(found, self.find_common_base(file)?.as_ref(), saved)?
        {
            (Outcome::Merged, with_mode(merged))
        } else if is_at(merge_base) {
            (Outcome::Replaced, with_mode(saved.clone()))
        } else if let Some(merged) = self.merge(found, merge_base, saved)?
            // If the next version has only added to this one, all that's left to do is to step back.
            && !(is_version && is_at(after) && is_at(Some(&merged)))
        {
            (Outcome::Merged, with_mode(merged))
        } else if is_at(after) {
            (Outcome::Replaced, with_mode(saved.clone()))
        } else {
            return self.plan_beside(file, saved);
        };

        Ok(match outcome {
            _ if wanted != current => replace(outcome, wanted),
            Outcome::Merged => leave(Outcome::Included),
            _ => leave(Outcome::Unchanged),
        })
    }

    /// Plans to put the saved version next to whatever is in its way.
    fn plan_beside(&self, file: &FileChange, saved: &Version) -> Result<Plan> {
        // Git may not ignore the other name, and someone could commit the secret.
        if file.is_ignored {
            return Err(SnapshotError::IgnoredConflict(file.path.clone()));
        }
        let obstacle = find_obstacle(self.root(), &file.path).unwrap_or_else(|| file.path.clone());
        let (start, rest) = file.path.as_bytes().split_at(obstacle.as_bytes().len());

        let mut suffix = ".restored".to_owned();
        let mut number = 1;
        loop {
            let path = RepoPath::new([start, suffix.as_bytes(), rest].concat());
            let (state, _) = self.read(&path)?;
            let outcome = Outcome::Beside(path.clone());

            if state.version() == Some(saved) {
                return Ok(Plan { outcome, write: None });
            }
            if state == State::Missing && find_obstacle(self.root(), &path).is_none() {
                let write = Some((path, state, file.before.clone()));
                return Ok(Plan { outcome, write });
            }
            number += 1;
            suffix = format!(".restored-{number}");
        }
    }

    /// Finds the base of a merge that keeps both the lost work and the call's own. If the file wasn't committed, that's
    /// the lines that the call has left alone.
    fn find_common_base(&self, file: &FileChange) -> Result<Option<Version>> {
        let (None, Some(saved), Some(left)) = (&file.base, file.before.version(), &file.replacement) else {
            return Ok(file.base.clone());
        };
        // If either can't be read as text, the call is reverted instead.
        let read = |version| String::from_utf8(self.store.read_object(version).ok()?).ok();
        let (Some(old), Some(new)) = (read(saved), read(left)) else {
            return Ok(None);
        };

        let diff = TextDiff::configure().timeout(COPYING_TIMEOUT).diff_lines(&*old, &*new);
        let common = diff.iter_all_changes().filter(|line| line.tag() == ChangeTag::Equal);
        let content: String = common.map(|line| line.value()).collect();

        let base = Version::new(content.as_bytes(), saved.kind);
        self.store.write_object(&base, content.as_bytes())?;
        Ok(Some(base))
    }

    /// Returns `None` if the versions conflict, or aren't text.
    fn merge(&self, current: &Version, base: Option<&Version>, saved: &Version) -> Result<Option<Version>> {
        let Some(base) = base else { return Ok(None) };
        let versions = [current, base, saved];
        for version in versions {
            if version.is_link() || is_binary(&self.store.read_object(version)?) {
                return Ok(None);
            }
        }

        // The exit code is the number of conflicts.
        let merge = Git::at(self.root()).command(["merge-file", "--stdout", "--quiet"]);
        let output = merge
            .args(versions.map(|version| self.store.object_path(version)))
            .run_accepting(|code| code < 128)?;
        if !output.status.success() {
            return Ok(None);
        }

        let merged = Version::new(&output.stdout, saved.kind);
        self.store.write_object(&merged, &output.stdout)?;
        Ok(Some(merged))
    }

    fn read(&self, path: &RepoPath) -> Result<(State, Vec<u8>)> {
        working_file::read(self.root(), path).map_err(SnapshotError::io("read", &path.under(self.root())))
    }

    /// Makes sure that the store has what's at a path.
    fn secure(&self, path: &RepoPath) -> Result<State> {
        let (state, content) = self.read(path)?;
        if let Some(version) = state.version() {
            self.store.secure_object(version, &content)?;
        }
        Ok(state)
    }

    fn record_undo(&self, change: &Change, plans: &[Plan], inventory: &Inventory) -> Result<Option<String>> {
        let seed = format!("{} {} {}", change.id, now_millis(), std::process::id());
        let mut undo = Change::new(ChangeKind::Restore, self.place, &Suspects::default(), &seed);

        for (path, current, wanted) in plans.iter().filter_map(|plan| plan.write.clone()) {
            let entry = inventory.entries.iter().find(|entry| entry.path == path);
            undo.files.push(FileChange {
                is_ignored: change.files.iter().any(|file| file.is_ignored && file.path == path),
                origins: entry.map(|entry| list_origins(&entry.steps)).unwrap_or_default(),
                path,
                before: current,
                replacement: wanted.version().cloned(),
                ..FileChange::default()
            });
        }

        if undo.files.is_empty() {
            return Ok(None);
        }
        self.store.secure_change(&undo)?;
        Ok(Some(undo.id))
    }

    fn carry_out(&self, file: &FileChange, plan: &Plan, inventory: &mut Inventory) -> Result<()> {
        let Some((path, current, wanted)) = &plan.write else {
            return Ok(());
        };

        let result = match wanted.version() {
            Some(version) => {
                let content = self.store.read_object(version)?;
                working_file::write(self.root(), path, current, version.kind, &content)
            }
            None => working_file::remove(self.root(), path, current),
        };
        if !result.map_err(SnapshotError::io("write", &path.under(self.root())))? {
            return Err(SnapshotError::ChangedMeanwhile(path.clone()));
        }

        // Otherwise the next scan would take this for somebody's edit, or for another loss.
        inventory.deleted.remove(path);
        let index = inventory.entries.iter().position(|entry| entry.path == *path);
        let old = index.map(|index| inventory.entries.remove(index));
        if let Some(version) = wanted
            .version()
            .filter(|_| !file.is_ignored && !self.place.has_in_submodule(path))
        {
            let merged_with = old.filter(|_| plan.outcome == Outcome::Merged);
            let mut steps = merged_with.map(|old| old.steps).unwrap_or_default();
            add_steps(&mut steps, file.origins.iter().cloned(), version);

            inventory.entries.push(Entry {
                path: path.clone(),
                version: version.clone(),
                stamp: None,
                saved_at: now_millis(),
                head: read_head(self.root()),
                steps,
            });
        }
        Ok(())
    }

    fn count_removed_lines(&self, file: &FileChange, plan: &Plan) -> Option<usize> {
        let (_, current, wanted) = plan.write.as_ref()?;
        let read = |version: Option<&Version>| self.store.read_object(version?).ok();
        let current = read(current.version()).filter(|content| !is_binary(content))?;
        let kept = [read(wanted.version())?, read(file.base.as_ref()).unwrap_or_default()].join(&b'\n');

        let kept: HashSet<&[u8]> = kept.split(|byte| *byte == b'\n').collect();
        let lines = current.split(|byte| *byte == b'\n');
        Some(lines.filter(|line| !kept.contains(line)).count())
    }

    /// Returns the diff from the file as it is. After a conflict, that leads to the saved version.
    fn describe(&self, file: &FileChange, plan: &Plan) -> Option<String> {
        let wanted = match (&plan.outcome, &plan.write) {
            (Outcome::Beside(_), _) => &file.before,
            (_, Some((_, _, wanted))) => wanted,
            (_, None) => return None,
        };

        if file.is_ignored && self.request.hides_ignored {
            return Some(format!("Ignored file {} differs; only people can see how\n", file.path));
        }

        // Planning has just read both.
        let (state, old) = self.read(&file.path).ok()?;
        let new = wanted
            .version()
            .map_or(Ok(Vec::new()), |version| self.store.read_object(version))
            .ok()?;
        if state == State::Unsaved || is_binary(&old) || is_binary(&new) {
            return Some(format!("Binary or large file {} differs\n", file.path));
        }

        let name = |side: &str, state: &State| match state.version().map(|version| version.kind) {
            None => "/dev/null".to_owned(),
            Some(FileKind::Link) => format!("{side}/{} (link)", file.path),
            Some(FileKind::File(_)) => format!("{side}/{}", file.path),
        };
        let old = String::from_utf8_lossy(&old);
        let new = String::from_utf8_lossy(&new);
        let diff = TextDiff::configure().timeout(COPYING_TIMEOUT).diff_lines(&*old, &*new);
        Some(
            diff.unified_diff()
                .header(&name("a", &state), &name("b", wanted))
                .to_string(),
        )
    }
}

/// Drops each removal, unless the file's content has been committed, or is about to come back under another name.
fn keep_only_copies(change: &Change, plans: &mut [Plan]) {
    let writes = plans.iter().filter_map(|plan| plan.write.as_ref());
    let restored: Vec<Version> = writes.filter_map(|(_, _, wanted)| wanted.version().cloned()).collect();

    for (file, plan) in change.files.iter().zip(plans) {
        let is_copy = |other: &Version| {
            file.replacement
                .as_ref()
                .is_some_and(|left| left.has_same_content(other))
        };
        if plan.outcome == Outcome::Removed && !restored.iter().chain(&file.base).any(is_copy) {
            plan.outcome = Outcome::Kept;
            plan.write = None;
        }
    }
}
