//! What hooks and commands can do with a repository's snapshots.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use agentcoord_git::{Git, GitError, RepoPath, read_head};
use agentcoord_util::duration::{millis, now_millis};
use agentcoord_util::environment::Environment;

use crate::call::{Call, OpenCall, Party, Target, file_clock_now};
use crate::change::{Change, ChangeKind, FileChange};
use crate::commits::Committed;
use crate::doomed::{Nature, prepare_for_destruction, review_copies};
use crate::error::{Result, SnapshotError};
use crate::formats;
use crate::gap::{Gap, GapReason};
use crate::ignore::is_ignored;
use crate::inventory::Inventory;
use crate::limits::{COPYING_TIMEOUT, LISTING_TIMEOUT, PATIENT_TIMEOUT};
use crate::listing::{Listing, Scope, Status};
use crate::periods::Periods;
use crate::place::{Place, Places};
use crate::prune::keep_within_limits;
use crate::restore::{Restoration, Restore, RestoreRequest, RestoredFile};
use crate::scan::Scan;
use crate::slowness::{is_resting, record_speed};
use crate::stash::Stash;
use crate::store::{CALLS, CHECKOUTS, LOSSES, LockedStore, STOPPED, Store, is_older_than, read_json, remove};
use crate::working_file;

/// How long people are reminded of a loss.
const ALARM_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// The snapshots of one repository, with all its worktrees.
#[derive(Debug)]
pub struct Snapshots {
    pub(crate) store: Store,
    pub(crate) places: Places,
    pub(crate) environment: Environment,
}

/// How well a checkout is covered.
#[derive(Debug, Default)]
pub struct Coverage {
    /// How many uncommitted files have a copy.
    pub files: usize,
    /// Those that don't.
    pub gaps: Vec<Gap>,
}

/// Why checkouts are being scanned.
#[derive(Clone, Copy)]
enum Occasion<'a> {
    Before(&'a Call),
    After(&'a OpenCall),
    /// A person has asked.
    Request,
}

impl Snapshots {
    /// Opens them from the checkout at `root`. Returns `None` if that isn't a git repository.
    pub fn open(state_dir: &Path, root: &Path, environment: &Environment) -> Option<Self> {
        Some(Self {
            environment: environment.clone(),
            places: Places::discover(root, state_dir)?,
            store: Store {
                dir: state_dir.join("snapshots"),
            },
        })
    }

    /// Saves what a call could erase, and returns what has been left out. `classify` takes a checkout and a path in it.
    pub fn begin(&self, mut call: Call, classify: &dyn Fn(&Path, &RepoPath) -> Nature) -> Result<Vec<Gap>> {
        for target in &mut call.targets {
            let is_absent = |path: &&RepoPath| path.under(&target.root).symlink_metadata().is_err();
            target.absent = target.named.iter().filter(is_absent).cloned().collect();
        }
        let listings = self.list_files(&mut call)?;

        // A call without an ID of its own may be taken for an earlier one that was denied.
        self.forget_call(&call)?;
        let store = self.store.lock(LISTING_TIMEOUT)?;
        let mut gaps = self.scan(&store, &listings, Occasion::Before(&call))?;

        let mut open = OpenCall::new(call, 0);
        prepare_for_destruction(&store, &mut open, &listings, classify, &mut gaps)?;
        open.started_at = file_clock_now();
        store.write_call(&open)?;

        keep_within_limits(&store, false)?;
        Ok(gaps)
    }

    /// Saves what a call has left, and returns the losses that have been found while it ran, and any gaps.
    pub fn finish(&self, call: Call, is_in_background: bool) -> Result<(Vec<Change>, Vec<Gap>)> {
        let open = match read_json(&self.store.call_path(&call))? {
            Some(open) => open,
            // Some coding agents only report an edit afterward.
            None if call.is_edit && !call.targets.is_empty() => OpenCall::new(call, 0),
            None => return Ok((Vec::new(), Vec::new())),
        };
        self.catch_up(open, is_in_background, true)
    }

    /// Like [`Self::finish`], for the calls of an agent whose turn is over. They've been denied or interrupted, or are in
    /// the background. An agent without a name stands for its whole conversation, and announces nothing.
    pub fn finish_calls_of(&self, agent: &Party, may_have_background_work: bool) -> Result<Vec<Change>> {
        let mut losses = Vec::new();
        for mut open in self.store.read_all::<OpenCall>(CALLS)? {
            let caller = &open.call.agent;
            let may_be_same = caller.name == agent.name || caller.name.is_none() || agent.name.is_none();
            if !may_be_same || caller.conversation != agent.conversation {
                continue;
            }

            if open.call.is_edit || (open.is_in_background && open.has_expired()) {
                self.forget_call(&open.call)?;
            } else {
                let is_running = open.is_in_background && may_have_background_work;
                open.is_abandoned = true;
                losses.extend(self.catch_up(open, is_running, agent.name.is_some())?.0);
            }
        }
        Ok(losses)
    }

    /// Forgets a call that won't run.
    pub fn forget_call(&self, call: &Call) -> Result<()> {
        let path = self.store.call_path(call);
        let Some(mut open) = read_json::<OpenCall>(&path)? else {
            return Ok(());
        };

        if !open.copies.is_empty() {
            open.is_abandoned = true;
            review_copies(&self.store.lock(LISTING_TIMEOUT)?, &open, false)?;
        }
        remove(&path)
    }

    /// Records what a call has done so far, and forgets the call unless it's still running.
    fn catch_up(&self, mut open: OpenCall, is_running: bool, announces: bool) -> Result<(Vec<Change>, Vec<Gap>)> {
        let now = file_clock_now();
        let listings = self.list_files(&mut open.call)?;
        let store = self.store.lock(LISTING_TIMEOUT)?;
        let gaps = self.scan(&store, &listings, Occasion::After(&open))?;
        review_copies(&store, &open, is_running)?;

        // An edit's file has its author in the inventory, unless it's ignored.
        if !open.call.is_edit || (open.started_at > 0 && listings.iter().any(|(_, listing)| listing.files.is_empty())) {
            Periods::record(&store, &open, now)?;
        }

        let path = store.call_path(&open.call);
        let mut losses = Vec::new();
        open.losses.clear();
        for id in read_json::<OpenCall>(&path)?
            .into_iter()
            .flat_map(|stored| stored.losses)
        {
            if let Some(mut loss) = read_json::<Change>(&store.dir.join(LOSSES).join(id))? {
                losses.push(loss.clone());
                loss.is_announced |= announces && loss.is_foreign_to(&open.call.agent);
                store.write_change(&loss)?;
            }
        }

        if is_running {
            open.is_in_background = true;
            store.write_call(&open)?;
        } else {
            remove(&path)?;
        }

        if let Err(error) = keep_within_limits(&store, true) {
            tracing::debug!(%error, "could not prune the snapshots");
        }
        Ok((self.keep_outstanding(losses), gaps))
    }

    /// Takes a snapshot of this checkout now, as a hook would before a command, unless the hooks have been removed.
    pub fn refresh(&self) -> Result<Coverage> {
        if self.store.dir.join(STOPPED).exists() {
            return Ok(Coverage::default());
        }
        let target = Target {
            root: self.places.home.clone(),
            ..Target::default()
        };
        let listings = self.list_with_submodules(&mut vec![target], false)?;

        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let gaps = self.scan(&store, &listings, Occasion::Request)?;
        keep_within_limits(&store, true)?;

        let mut files = 0;
        for (place, _) in &listings {
            files += store.read_inventory(place)?.entries.len();
        }
        Ok(Coverage { files, gaps })
    }

    /// Checks that git can say what's been committed. Otherwise, losses go unreported.
    pub fn check_git(&self) -> Result<(), GitError> {
        let heads = read_head(&self.places.home).into_iter().collect();
        Committed::read(&self.places.home, heads, &[&RepoPath::new(".gitignore")]).map(drop)
    }

    /// Deletes what's too old, without taking a snapshot.
    pub fn expire(&self) -> Result<()> {
        if self.exist() {
            keep_within_limits(&self.store.lock(LISTING_TIMEOUT)?, true)?;
        }
        Ok(())
    }

    /// Whether anything has ever been saved.
    pub fn exist(&self) -> bool {
        self.store.dir.exists()
    }

    /// Lists the work that's still missing, newest first.
    pub fn list_losses(&self) -> Result<Vec<Change>> {
        Ok(self.keep_outstanding(self.store.read_all(LOSSES)?))
    }

    /// Lists the calls that have removed or replaced uncommitted files without causing one of these `losses`.
    pub fn list_other_calls(&self, losses: &[Change]) -> Result<Vec<Change>> {
        let mut parts: BTreeMap<String, Vec<Change>> = BTreeMap::new();
        for mut change in self.store.read_changes()? {
            change.files.retain(|file| !file.is_settled);
            let is_other = !change.files.is_empty() && losses.iter().all(|loss| loss.call != change.call);
            if is_other
                && change.kind == ChangeKind::Ordinary
                && let Some(call) = change.call.clone()
            {
                parts.entry(call).or_default().push(change);
            }
        }

        let mut calls = Vec::from_iter(parts.iter().filter_map(|(id, parts)| Change::combine(id, parts)));
        calls.sort_by_key(|call| Reverse(call.at));
        Ok(calls)
    }

    /// Lists the recent losses that people should hear about, newest first.
    pub fn list_alarms(&self) -> Result<Vec<Change>> {
        let mut losses: Vec<Change> = Vec::new();
        for path in self.store.list(LOSSES)? {
            if !is_older_than(&path, ALARM_PERIOD) {
                losses.extend(read_json::<Change>(&path)?);
            }
        }

        losses.retain(|loss| loss.is_alarming() && now_millis().saturating_sub(loss.at) < millis(ALARM_PERIOD));
        let mut alarms = self.keep_outstanding(losses);
        alarms.retain(Change::is_alarming);
        Ok(alarms)
    }

    /// Lists every change to a file or directory, newest first.
    pub fn list_history(&self, path: &RepoPath) -> Result<Vec<Change>> {
        let mut changes = self.list_changes()?;
        for change in &mut changes {
            change.files.retain(|file| file.path.starts_with(path));
        }
        changes.retain(|change| !change.files.is_empty());
        Ok(changes)
    }

    /// Whether an earlier release has kept copies in git.
    pub fn has_legacy_copies(&self) -> bool {
        formats::has_legacy_copies(&self.places)
    }

    /// Brings back a loss or a version, or reverts a call. If its worktree has gone, the files go to this checkout.
    pub fn restore(&self, id: &str, request: &RestoreRequest) -> Result<Restoration> {
        let (store, mut change, parts) = self.select(id, &request.paths, request.overwrites)?;
        let place = self.places.locate(&change.place);
        let place = place
            .or_else(|| self.places.identify(&self.places.home))
            .ok_or_else(|| SnapshotError::NoSuchChange(id.to_owned()))?;

        // What has happened to these files since the last scan is a change of its own.
        let unignored = change.files.iter().filter(|file| !file.is_ignored);
        let paths = unignored.map(|file| file.path.clone());
        let listing = Listing {
            files: paths.filter(|path| !place.has_in_submodule(path)).collect(),
            scope: Scope::OnlyListed,
            problem: None,
        };
        let mut inventory = store.read_inventory(&place)?;
        let calls = list_running_calls(&store, Occasion::Request)?;
        Scan::new(&store, &mut inventory, &calls, None, Instant::now() + PATIENT_TIMEOUT).run(&listing)?;
        store.write_inventory(&inventory)?;

        let restore = Restore {
            store: &store,
            place: &place,
            request,
        };
        let restoration = restore.run(change.clone(), &mut inventory)?;

        // The files are back by now, and the caller has to hear that. At worst, the loss stays on the list.
        let mut outcomes = restoration.files.iter();
        change
            .files
            .retain(|_| outcomes.next().is_some_and(RestoredFile::is_done));
        // If checking out a submodule overwrites a file, its loss comes back on the list.
        let is_at_risk = |path: &RepoPath| restoration.missing_submodules.iter().any(|dir| path.starts_with(dir));
        change.files.retain(|file| !is_at_risk(&file.path));
        if !request.is_dry_run
            && let Err(error) = settle(&store, parts, &change.files)
        {
            tracing::debug!(%error, "could not record a restore");
        }
        Ok(restoration)
    }

    /// Takes some files of a call off the list, or all of them. They can still be restored. Returns their paths.
    pub fn dismiss(&self, id: &str, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let (store, change, parts) = self.select(id, paths, true)?;
        settle(&store, parts, &change.files)?;
        Ok(change.files.into_iter().map(|file| file.path).collect())
    }

    /// Finds what an ID stands for, and the changes that it's made of. If there are `paths`, it only has those files.
    fn select(&self, id: &str, paths: &[RepoPath], is_whole: bool) -> Result<(LockedStore<'_>, Change, Vec<Change>)> {
        let missing = || SnapshotError::NoSuchChange(id.to_owned());
        if !self.exist() {
            return Err(missing());
        }
        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let mut parts = self.list_changes()?;

        // A loss leads to the rest of its call, but a version from a file's history only stands for itself.
        let own_part = parts.iter().find(|part| part.id == id);
        let kind = own_part.map_or(ChangeKind::Ordinary, |part| part.kind);
        let call = match own_part {
            None => Some(id.to_owned()),
            Some(part) if part.kind == ChangeKind::Ordinary => None,
            Some(part) => part.call.clone(),
        };
        parts.retain(|part| part.id == id || (call.is_some() && part.call == call));
        let mut change = Change::combine(id, &parts).ok_or_else(missing)?;
        change.call = call;
        change.kind = kind;

        // Anyone may have changed the other files while the call was running.
        if kind.is_loss() && !is_whole {
            let is_calls_doing = |part: &&Change| part.kind.is_loss() || part.is_named || part.is_discarded;
            let files = parts.iter().filter(is_calls_doing).flat_map(|part| &part.files);
            let wanted: BTreeSet<&RepoPath> = files.map(|file| &file.path).chain(paths).collect();
            change
                .files
                .retain(|file| file.was_clean || wanted.contains(&file.path));
        }

        let has_file = |path: &RepoPath| change.files.iter().any(|file| file.path.starts_with(path));
        if let Some(path) = paths.iter().find(|path| !has_file(path)).cloned() {
            return Err(SnapshotError::NoSuchFile { id: change.id, path });
        }
        change
            .files
            .retain(|file| paths.is_empty() || paths.iter().any(|path| file.path.starts_with(path)));
        Ok((store, change, parts))
    }

    pub(crate) fn list_changes(&self) -> Result<Vec<Change>> {
        let mut changes = self.store.read_changes()?;
        formats::upgrade_changes(&mut changes, &self.places);
        Ok(changes)
    }

    /// Lists the files that a call could change.
    fn list_files(&self, call: &mut Call) -> Result<Vec<(Place, Listing)>> {
        if !call.is_edit {
            return self.list_with_submodules(&mut call.targets, true);
        }

        let list = |target: &Target| {
            let is_ignored = |file: &RepoPath| is_ignored(&self.store, &self.environment, &target.root, file);
            Some((
                self.places.identify(&target.root)?,
                Listing::for_edit(target, is_ignored),
            ))
        };
        Ok(call.targets.iter().filter_map(list).collect())
    }

    /// Lists some checkouts, and adds their submodules to `targets`. Those come afterward, and each has its own
    /// `git status`, so that a slow or broken one can't cost its parent a snapshot.
    fn list_with_submodules(&self, targets: &mut Vec<Target>, skips_slow: bool) -> Result<Vec<(Place, Listing)>> {
        let deadline = Instant::now() + LISTING_TIMEOUT;
        let mut listings = Vec::new();
        let mut listed = 0;

        while listed < targets.len() {
            let round = self.list_checkouts(&targets[listed..], skips_slow, deadline)?;
            listed = targets.len();

            for (place, _) in &round {
                // If `.gitmodules` can't be read, git's submodule commands fail too.
                for path in Git::at(&place.root).list_declared_submodules().unwrap_or_default() {
                    let root = path.under(&place.root);
                    if targets.iter().all(|known| known.root != root) {
                        targets.push(Target {
                            root,
                            ..Target::default()
                        });
                    }
                }
            }
            listings.extend(round);
        }
        Ok(listings)
    }

    /// Runs `git status` in all the checkouts at once.
    fn list_checkouts(&self, targets: &[Target], skips_slow: bool, deadline: Instant) -> Result<Vec<(Place, Listing)>> {
        let mut started = Vec::new();
        for target in targets {
            if let Some(place) = self.places.identify(&target.root) {
                let is_skipped = skips_slow && is_resting(&self.store, &place)?;
                let status = (!is_skipped).then(|| Status::start(&target.root, Vec::new()));
                started.push((target, place, status));
            }
        }

        let mut listings = Vec::new();
        for (target, place, status) in started {
            let was_tried = status.is_some();
            let listed = status.map_or(Err(GapReason::Slow), |status| status.into_listing(target, deadline));
            if was_tried {
                record_speed(&self.store, &place, matches!(listed, Err(GapReason::Slow)))?;
            }

            let fall_back = |problem| Listing::for_named(target, problem, Instant::now() + LISTING_TIMEOUT / 3);
            listings.push((place, listed.unwrap_or_else(fall_back)));
        }
        Ok(listings)
    }

    fn scan(&self, store: &LockedStore<'_>, listings: &[(Place, Listing)], occasion: Occasion<'_>) -> Result<Vec<Gap>> {
        let (call, finished, patience) = match occasion {
            Occasion::Before(call) => (Some(call), None, COPYING_TIMEOUT),
            Occasion::After(open) => (Some(&open.call), Some(open), COPYING_TIMEOUT),
            Occasion::Request => (None, None, PATIENT_TIMEOUT),
        };
        let deadline = Instant::now() + patience;
        let calls = list_running_calls(store, occasion)?;
        let mut gaps = Vec::new();
        if call.is_some() {
            remove(&store.dir.join(STOPPED))?;
        }

        for (place, listing) in listings {
            let mut inventory = store.read_inventory(place)?;
            if let Occasion::Before(call) = occasion
                && let Some(target) = call.targets.iter().find(|target| target.root == place.root)
            {
                inventory.withheld.retain(|file| !target.destroys(&file.path));
            }
            let findings = Scan::new(store, &mut inventory, &calls, finished, deadline).run(listing)?;
            note_losses(store, &calls, &findings.changes)?;

            for mut gap in findings.gaps {
                // Missing copies matter before a call, and missing verdicts after it.
                let is_due = match gap.reason {
                    GapReason::Uncompared(_) => finished.is_some(),
                    _ => matches!(occasion, Occasion::Before(_)),
                };
                gap.is_news = is_due && inventory.mark_told(&gap);
                gaps.push(gap);
            }
            store.write_inventory(&inventory)?;
        }
        if call.is_some_and(|call| call.is_edit) {
            return Ok(gaps);
        }

        for mut inventory in self.list_removed_checkouts(listings)? {
            let scan = Scan::new(store, &mut inventory, &calls, finished, deadline);
            note_losses(store, &calls, &scan.run_on_removed_checkout(&self.places.home)?.changes)?;
            remove(&store.inventory_path(&inventory.place))?;
        }

        let stash = Stash {
            store,
            places: &self.places,
            calls: &calls,
            deadline,
        };
        let is_about_to_drop = matches!(occasion, Occasion::Before(call) if call.drops_stash);
        note_losses(store, &calls, &stash.scan(is_about_to_drop)?)?;
        Ok(gaps)
    }

    fn list_removed_checkouts(&self, scanned: &[(Place, Listing)]) -> Result<Vec<Inventory>> {
        let mut paths = self.store.list(CHECKOUTS)?;
        paths.retain(|path| !scanned.iter().any(|(place, _)| path.ends_with(&place.key)));
        if !paths.is_empty() {
            let worktrees = self.places.list();
            paths.retain(|path| !worktrees.iter().any(|place| path.ends_with(&place.key)));
        }

        let mut inventories: Vec<Inventory> = Vec::new();
        for path in paths {
            inventories.extend(read_json::<Inventory>(&path)?);
        }
        inventories.retain(|inventory| self.places.locate(&inventory.place).is_none());
        Ok(inventories)
    }

    /// Keeps the losses' files that haven't been restored or dismissed, and haven't come back in any other way.
    fn keep_outstanding(&self, mut changes: Vec<Change>) -> Vec<Change> {
        changes.retain(|change| change.kind.is_loss());

        for change in &mut changes {
            let place = self.places.locate(&change.place);
            let is_back = |file: &FileChange| {
                let found = place
                    .as_ref()
                    .and_then(|place| working_file::read(&place.root, &file.path).ok());
                let versions = found
                    .as_ref()
                    .and_then(|(state, _)| state.version())
                    .zip(file.before.version());
                versions.is_some_and(|(found, saved)| found.has_same_content(saved))
            };
            change.files.retain(|file| !file.is_settled && !is_back(file));
        }

        changes.retain(|change| !change.files.is_empty());
        changes.sort_by_key(|change| Reverse(change.at));
        changes
    }
}

/// Takes these versions off the list.
fn settle(store: &LockedStore<'_>, changes: Vec<Change>, done: &[FileChange]) -> Result<()> {
    for mut change in changes {
        for file in &mut change.files {
            file.is_settled |= done
                .iter()
                .any(|done| done.path == file.path && done.before == file.before);
        }
        store.write_change(&change)?;
    }
    Ok(())
}

fn list_running_calls(store: &Store, occasion: Occasion<'_>) -> Result<Vec<OpenCall>> {
    let mut calls: Vec<OpenCall> = store.read_all(CALLS)?;
    calls.retain(|open| !open.has_expired());

    if let Occasion::After(finished) = occasion {
        let path = store.call_path(&finished.call);
        calls.retain(|open| store.call_path(&open.call) != path);
        calls.push(finished.clone());
    }
    calls.sort_by_key(|open| open.started_at);
    Ok(calls)
}

/// Adds each loss to the calls that were running, so that their agents hear of it when they finish.
fn note_losses(store: &LockedStore<'_>, calls: &[OpenCall], changes: &[Change]) -> Result<()> {
    for loss in changes.iter().filter(|change| change.kind.is_loss()) {
        for open in calls {
            let Call { agent, action, .. } = &open.call;
            if loss
                .running
                .iter()
                .any(|running| running.agent == *agent && running.action == *action)
            {
                let mut open: OpenCall = read_json(&store.call_path(&open.call))?.unwrap_or_else(|| open.clone());
                open.losses.push(loss.id.clone());
                store.write_call(&open)?;
            }
        }
    }
    Ok(())
}
