//! Compares a checkout with its inventory, saves the new versions, and records what they've replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::path::Path;
use std::time::Instant;

use agentcoord_git::{CommitId, RepoPath, read_head};
use agentcoord_system::files;
use agentcoord_util::duration::now_millis;

use crate::call::{OpenCall, Suspects};
use crate::change::{Change, ChangeKind, FileChange};
use crate::error::{Result, SnapshotError};
use crate::gap::{Gap, GapReason};
use crate::inventory::{Entry, Inventory, Step, add_steps, list_origins};
use crate::limits::{MAX_CHECKOUT_BYTES, MAX_CHECKOUT_FILES, MAX_FILE_BYTES};
use crate::listing::{Listing, Scope};
use crate::store::LockedStore;
use crate::verdict::{Arrival, Departure, Judge, Verdict};
use crate::version::{State, Version};
use crate::working_file::{self, Stamp};

/// One scan of one checkout.
pub(crate) struct Scan<'a> {
    store: &'a LockedStore<'a>,
    inventory: &'a mut Inventory,
    calls: &'a [OpenCall],
    /// The call that has just finished.
    finished: Option<&'a OpenCall>,
    deadline: Instant,
    head: Option<CommitId>,
    entries: BTreeMap<RepoPath, Entry>,
    departures: Vec<Departure<'a>>,
    /// The versions that are still on disk, but have been committed or ignored.
    retired: Vec<Entry>,
    arrivals: Vec<Arrival>,
    /// The files that have appeared or gone without replacing a saved version.
    uncopied: Vec<(Suspects<'a>, FileChange)>,
    gaps: Vec<Gap>,
}

/// What a scan has found.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// They're already in the store.
    pub(crate) changes: Vec<Change>,
    pub(crate) gaps: Vec<Gap>,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(
        store: &'a LockedStore<'a>,
        inventory: &'a mut Inventory,
        calls: &'a [OpenCall],
        finished: Option<&'a OpenCall>,
        deadline: Instant,
    ) -> Self {
        let entries = std::mem::take(&mut inventory.entries).into_iter();
        Self {
            head: read_head(&inventory.place.root),
            entries: entries.map(|entry| (entry.path.clone(), entry)).collect(),
            store,
            inventory,
            calls,
            finished,
            deadline,
            departures: Vec::new(),
            retired: Vec::new(),
            arrivals: Vec::new(),
            uncopied: Vec::new(),
            gaps: Vec::new(),
        }
    }

    /// Updates the inventory, which the caller has to store.
    pub(crate) fn run(mut self, listing: &Listing) -> Result<Findings> {
        let root = self.inventory.place.root.clone();
        if let Some(problem) = &listing.problem {
            self.find_gap(problem.clone());
        }

        let chosen = self.choose_files(&root, &listing.files);
        let mut others: BTreeSet<RepoPath> = match listing.scope {
            Scope::OnlyListed => listing
                .files
                .iter()
                .filter(|path| self.entries.contains_key(path))
                .cloned()
                .collect(),
            Scope::Partial | Scope::Complete(_) => self.entries.keys().cloned().collect(),
        };
        for (path, metadata) in &chosen {
            others.remove(path);
            self.examine(&root, path, Some(metadata), false);
        }

        let listed: BTreeSet<&RepoPath> = listing.files.iter().filter(|path| others.contains(path)).collect();
        for path in &others {
            // If it's been listed, that error has been reported. Otherwise its copy is all the more worth keeping.
            let Ok(metadata) = working_file::inspect(&root, path) else {
                continue;
            };
            // Git can't have seen a change that was made after it started.
            let was_seen = matches!(listing.scope, Scope::Complete(listed_at)
                if metadata.as_ref().is_some_and(|found| files::changed(found) <= listed_at));

            let is_examined = self.examine(&root, path, metadata.as_ref(), was_seen && !listed.contains(path));
            if is_examined && was_seen {
                let entry = self.entries.remove(path);
                let has_arrived = self.arrivals.last().is_some_and(|arrival| arrival.path == *path);
                self.retired.extend(entry.filter(|_| !has_arrived));
            }
        }

        self.track_absences(&root, listing);
        if matches!(listing.scope, Scope::Complete(_)) {
            self.rebase_entries();
            self.inventory
                .withheld
                .retain(|file| listing.files.contains(&file.path));
        }
        self.conclude(&root)
    }

    /// Records that the checkout has been removed with all its files. Git is run in `other_root` instead.
    pub(crate) fn run_on_removed_checkout(mut self, other_root: &Path) -> Result<Findings> {
        // A submodule's commits have nothing to do with its parent's.
        if self.inventory.place.parent.is_none() {
            self.head = read_head(other_root);
        }
        let suspects = Suspects::select(self.calls, |_| false, |_| true);

        for entry in std::mem::take(&mut self.entries).into_values() {
            self.departures.push(Departure {
                entry,
                after: State::Missing,
                is_clean: false,
                suspects: suspects.clone(),
            });
        }
        self.conclude(other_root)
    }

    /// Picks the files that exist and are within the limits, smallest first.
    fn choose_files(&mut self, root: &Path, listed: &[RepoPath]) -> Vec<(RepoPath, Metadata)> {
        let mut chosen = Vec::new();
        for (index, path) in listed.iter().enumerate() {
            if chosen.len() == MAX_CHECKOUT_FILES {
                self.find_gap(GapReason::TooMany).extend_from_slice(&listed[index..]);
                break;
            }
            match working_file::inspect(root, path) {
                // A nested worktree has a file instead.
                Ok(None) if path.under(root).join(".git").is_dir() => {
                    self.find_gap(GapReason::Repository).push(path.clone());
                }
                Ok(None) => {}
                Ok(Some(found)) if self.inventory.withholds(path, &found) => {}
                Ok(Some(found)) if found.len() > MAX_FILE_BYTES => {
                    self.find_gap(GapReason::TooLarge).push(path.clone());
                }
                Ok(Some(found)) => chosen.push((path.clone(), found)),
                Err(error) => self.find_gap(GapReason::Failed(error.to_string())).push(path.clone()),
            }
        }

        chosen.sort_by_key(|(_, found)| found.len());
        let mut bytes = 0;
        chosen.retain(|(path, found)| {
            bytes += found.len();
            if bytes > MAX_CHECKOUT_BYTES {
                self.find_gap(GapReason::TooMany).push(path.clone());
            }
            bytes <= MAX_CHECKOUT_BYTES
        });
        chosen
    }

    /// Brings one file's entry up to date. Returns false if it has to stay as it is for now.
    fn examine(&mut self, root: &Path, path: &RepoPath, metadata: Option<&Metadata>, is_clean: bool) -> bool {
        let known_stamp = self.entries.get(path).and_then(|entry| entry.stamp);
        if metadata.is_some_and(|found| Some(Stamp::new(found)) == known_stamp) {
            return true;
        }

        // The time has to be checked before the file is read.
        let stamp = metadata.and_then(Stamp::if_reliable);
        let state = match metadata {
            None => State::Missing,
            Some(_) if Instant::now() > self.deadline => {
                self.find_gap(GapReason::OutOfTime).push(path.clone());
                return false;
            }
            Some(_) => match self.save(root, path) {
                Ok(state) => state,
                Err(error) => {
                    self.find_gap(GapReason::Failed(error.to_string())).push(path.clone());
                    return false;
                }
            },
        };

        if let Some(entry) = self.entries.get_mut(path)
            && state.version() == Some(&entry.version)
        {
            entry.stamp = stamp;
            return true;
        }

        let mut suspects = Suspects::find(self.calls, root, path);
        // Until a command reports back, it may be waiting for permission while a person goes on editing.
        let has_run = self
            .finished
            .is_some_and(|open| !open.is_detached() && open.discards(root, path));
        suspects.is_discarded &= has_run || is_clean || state == State::Missing;
        if self.is_being_written(&suspects, &state) {
            return false;
        }

        let old = self.entries.remove(path);
        if let Some(version) = state.version() {
            let mut steps = Vec::new();
            add_steps(
                &mut steps,
                suspects.list_origins(metadata.map_or(0, files::changed)),
                version,
            );
            self.add_entry(path, version, stamp, steps);
            self.arrivals.push(Arrival {
                path: path.clone(),
                version: version.clone(),
                replaced: old.as_ref().map(|old| old.version.clone()),
            });
        }
        self.departures.extend(old.map(|entry| Departure {
            entry,
            after: state,
            is_clean,
            suspects,
        }));
        true
    }

    /// Finds the deletions that have been undone, and the files that a call has named and created.
    fn track_absences(&mut self, root: &Path, listing: &Listing) {
        let known = self.inventory.deleted.clone();
        let is_missing = |path: &RepoPath| matches!(working_file::inspect(root, path), Ok(None));
        let is_in_scope = |path: &RepoPath| listing.scope != Scope::OnlyListed || listing.files.contains(path);
        self.inventory
            .deleted
            .retain(|path| !is_in_scope(path) || is_missing(path));

        for path in &known - &self.inventory.deleted {
            // If there's no telling what has come back, a restore leaves it alone and says so.
            let found = working_file::read(root, &path).unwrap_or_default().0;
            self.add_creation(
                root,
                path,
                found.version().cloned(),
                self.inventory.deleted_from.clone(),
            );
        }

        if matches!(listing.scope, Scope::Complete(_)) {
            let deleted = listing.files.iter().filter(|path| is_missing(path));
            self.inventory.deleted = deleted.take(MAX_CHECKOUT_FILES).cloned().collect();
            self.record_clean_deletions(root, &known);
            self.inventory.deleted_from.clone_from(&self.head);
        }

        // A new file may be the new name of a clean one, which has no copy to bring back in its place.
        let departed: BTreeSet<&RepoPath> = self.departures.iter().map(|one| &one.entry.path).collect();
        if departed.is_empty()
            || self
                .inventory
                .deleted
                .difference(&known)
                .any(|path| !departed.contains(path))
        {
            return;
        }
        for Arrival {
            path,
            version,
            replaced,
        } in self.arrivals.clone()
        {
            if replaced.is_none() && Suspects::find(self.calls, root, &path).found_nothing_at(root, &path) {
                self.add_creation(root, path, Some(version), self.head.clone());
            }
        }
    }

    /// Records the clean files that a call has removed along with uncommitted work, by name or with their directory.
    fn record_clean_deletions(&mut self, root: &Path, known: &BTreeSet<RepoPath>) {
        let departed: BTreeSet<&RepoPath> = self.departures.iter().map(|one| &one.entry.path).collect();
        let mut removed: BTreeSet<RepoPath> = departed.iter().flat_map(|path| path.parents()).collect();
        removed.retain(|dir| !dir.under(root).exists());
        let may_be_renamed = self.arrivals.iter().any(|arrival| arrival.replaced.is_none());

        for path in self.inventory.deleted.difference(known) {
            let suspects = Suspects::find(self.calls, root, path);
            let is_inside = path.parents().any(|dir| removed.contains(&dir));
            let is_named = suspects.is_named && !departed.is_empty() && !may_be_renamed;
            if (is_inside || is_named) && !departed.contains(path) && !suspects.calls.is_empty() {
                let file = FileChange {
                    path: path.clone(),
                    before: State::Unsaved,
                    was_clean: true,
                    head_before: self.inventory.deleted_from.clone(),
                    ..FileChange::default()
                };
                self.uncopied.push((suspects, file));
            }
        }
    }

    fn add_creation(&mut self, root: &Path, path: RepoPath, replacement: Option<Version>, head: Option<CommitId>) {
        let suspects = Suspects::find(self.calls, root, &path);
        let file = FileChange {
            path,
            replacement,
            head_before: head,
            head_after: self.head.clone(),
            ..FileChange::default()
        };
        self.uncopied.push((suspects, file));
    }

    fn save(&self, root: &Path, path: &RepoPath) -> Result<State> {
        let (state, content) = working_file::read(root, path).map_err(SnapshotError::io("read", &path.under(root)))?;
        if let Some(version) = state.version() {
            self.store.write_object(version, &content)?;
        }
        Ok(state)
    }

    /// Whether another call's edit may have emptied the file, and not filled it yet.
    fn is_being_written(&self, suspects: &Suspects<'_>, state: &State) -> bool {
        let is_unfinished_edit = |open: &&OpenCall| {
            open.call.is_edit && self.finished.is_none_or(|finished| finished.call.id != open.call.id)
        };
        state.version().is_some_and(|version| version.size == 0) && suspects.calls.iter().any(is_unfinished_edit)
    }

    fn add_entry(&mut self, path: &RepoPath, version: &Version, stamp: Option<Stamp>, steps: Vec<Step>) {
        let entry = Entry {
            path: path.clone(),
            version: version.clone(),
            stamp,
            saved_at: now_millis(),
            head: self.head.clone(),
            steps,
        };
        self.entries.insert(path.clone(), entry);
    }

    /// Records that the remaining files are still uncommitted, whatever has been committed meanwhile.
    fn rebase_entries(&mut self) {
        for entry in self.entries.values_mut() {
            entry.head.clone_from(&self.head);
        }
    }

    /// Returns the list of the files that have been left out for a reason.
    fn find_gap(&mut self, reason: GapReason) -> &mut Vec<RepoPath> {
        let is_alike = |gap: &Gap| std::mem::discriminant(&gap.reason) == std::mem::discriminant(&reason);
        let index = self.gaps.iter().position(is_alike).unwrap_or(self.gaps.len());
        if index == self.gaps.len() {
            self.gaps.push(Gap {
                root: self.inventory.place.root.clone(),
                reason,
                files: Vec::new(),
                is_news: false,
                is_doomed: false,
            });
        }
        &mut self.gaps[index].files
    }

    fn conclude(mut self, git_root: &Path) -> Result<Findings> {
        let judge = Judge {
            store: self.store,
            root: git_root,
            head: self.head.as_ref(),
            arrivals: &self.arrivals,
            deadline: self.deadline,
        };
        let verdicts = judge.judge_all(&self.departures).unwrap_or_else(|error| {
            self.find_gap(GapReason::Uncompared(error.to_string()));
            self.departures.iter().map(|_| Verdict::Harmless).collect()
        });

        self.pass_on_steps(&verdicts);
        let mut changes = self.build_changes(verdicts);
        changes.extend(self.record_retired());
        for change in &mut changes {
            change.move_to_checkout();
            self.store.write_change(change)?;
        }

        // Without `git status`, nothing else would ever drop the files that have been committed.
        let mut entries: Vec<Entry> = self.entries.into_values().collect();
        if entries.len() > 2 * MAX_CHECKOUT_FILES {
            entries.sort_by_key(|entry| std::cmp::Reverse(entry.saved_at));
            entries.truncate(2 * MAX_CHECKOUT_FILES);
        }
        self.inventory.entries = entries;

        Ok(Findings {
            changes,
            gaps: self.gaps,
        })
    }

    /// Gives each new version the owners of the one that it has come from.
    fn pass_on_steps(&mut self, verdicts: &[Verdict]) {
        let mut moved = BTreeMap::new();

        for (departure, verdict) in self.departures.iter().zip(verdicts) {
            let old = &departure.entry;
            if departure.is_gone() {
                moved.insert(&old.version.hash, &old.steps);
                self.inventory.record_departure(old);
            } else if verdict.may_keep_work()
                && let Some(new) = self.entries.get_mut(&old.path)
            {
                let own_steps = std::mem::replace(&mut new.steps, old.steps.clone());
                if !new.version.has_same_content(&old.version) {
                    add_steps(
                        &mut new.steps,
                        own_steps.into_iter().map(|step| step.origin),
                        &new.version,
                    );
                }
            }
        }

        for arrival in self.arrivals.iter().filter(|arrival| arrival.version.size > 0) {
            let earlier = moved.get(&arrival.version.hash).map(|steps| steps.as_slice());
            if let Some(steps) = earlier.or_else(|| self.inventory.find_departed(&arrival.path, &arrival.version))
                && let Some(entry) = self.entries.get_mut(&arrival.path)
            {
                entry.steps = steps.to_vec();
            }
        }
    }

    /// Keeps the retired versions in their files' history, since a commit can be reset and an ignored file removed.
    fn record_retired(&self) -> Option<Change> {
        let first = self.retired.first()?;
        let seed = format!("retired {:?} {} {}", first.path, first.version.hash, first.saved_at);
        let mut change = Change::new(ChangeKind::Ordinary, &self.inventory.place, &Suspects::default(), &seed);

        change.files.extend(self.retired.iter().map(|entry| FileChange {
            path: entry.path.clone(),
            origins: list_origins(&entry.steps),
            before: State::Saved(entry.version.clone()),
            head_before: entry.head.clone(),
            ..FileChange::default()
        }));
        Some(change)
    }

    /// Groups the departures by their verdict and their suspects.
    fn build_changes(&self, verdicts: Vec<Verdict>) -> Vec<Change> {
        let mut changes: BTreeMap<_, Change> = BTreeMap::new();
        let mut add = |kind, suspects: &Suspects<'_>, file: FileChange, saved_at: u64| {
            let calls: Vec<String> = suspects.calls.iter().map(|open| open.call.id.clone()).collect();
            // A loss is reported as a whole, but only brings back those of the other files that the call was aimed at.
            let is_aimed_at = kind == ChangeKind::Ordinary && suspects.is_discarded;
            let change = changes
                .entry((kind, suspects.is_named, is_aimed_at, calls))
                .or_insert_with(|| {
                    let seed = format!("{:?} {:?} {saved_at}", file.path, file.before);
                    Change::new(kind, &self.inventory.place, suspects, &seed)
                });
            change.is_discarded |= suspects.is_discarded;
            change.files.push(file);
        };

        for (departure, verdict) in self.departures.iter().zip(verdicts) {
            let Departure { entry, suspects, .. } = departure;
            let (kind, origins) = match verdict {
                Verdict::Lost(loss) if loss.is_confirmed => (ChangeKind::Loss, list_origins(&loss.steps)),
                Verdict::Lost(loss) => (ChangeKind::PossibleLoss, list_origins(&loss.steps)),
                Verdict::Harmless | Verdict::Superseded => (ChangeKind::Ordinary, list_origins(&entry.steps)),
            };
            let replacement = departure.after.version().cloned();
            let is_at_base = departure.is_clean && entry.head == self.head;

            let file = FileChange {
                path: entry.path.clone(),
                origins,
                before: State::Saved(entry.version.clone()),
                base: if is_at_base { replacement.clone() } else { None },
                replacement,
                head_before: entry.head.clone(),
                head_after: self.head.clone(),
                ..FileChange::default()
            };
            add(kind, suspects, file, entry.saved_at);
        }
        for (suspects, file) in &self.uncopied {
            add(ChangeKind::Ordinary, suspects, file.clone(), now_millis());
        }

        let mut changes: Vec<Change> = changes.into_values().collect();
        for change in &mut changes {
            change.files.sort_by(|one, other| one.path.cmp(&other.path));

            // Empty files are only worth mentioning along with others.
            let is_empty = |file: &FileChange| file.before.version().is_some_and(|version| version.size == 0);
            if change.files.iter().all(is_empty) {
                change.kind = ChangeKind::Ordinary;
            }
        }
        changes
    }
}
