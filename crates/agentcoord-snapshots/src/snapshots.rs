//! What hooks and commands can do with a repository's snapshots.

use std::cmp::Reverse;
use std::path::Path;
use std::time::{Duration, Instant};

use agentcoord_git::{Git, RepoPath};
use agentcoord_util::duration::{millis, now_millis};

use crate::call::{Call, OpenCall, Party, Target, file_clock_now};
use crate::change::{Change, FileChange};
use crate::error::{Result, SnapshotError};
use crate::gap::{Gap, GapReason};
use crate::inventory::Inventory;
use crate::limits::{COPYING_TIMEOUT, LISTING_TIMEOUT, PATIENT_TIMEOUT};
use crate::listing::{Listing, Scope, Status};
use crate::place::{Place, Places};
use crate::prune::keep_within_limits;
use crate::restore::{Restoration, Restore, RestoreRequest, choose_files};
use crate::scan::Scan;
use crate::slowness::{is_resting, record_speed};
use crate::stash::Stash;
use crate::store::{CALLS, CHECKOUTS, LOSSES, LockedStore, Store, VERSIONS, is_older_than, read_json, remove};
use crate::working_file;

/// How long people are reminded of a loss.
const ALARM_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// Where releases before snapshots kept their copies.
const LEGACY_REFS: &str = "refs/agentcoord/discarded/";

/// The snapshots of one repository, with all its worktrees.
#[derive(Debug)]
pub struct Snapshots {
    store: Store,
    places: Places,
}

/// How well a checkout is covered.
#[derive(Debug)]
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
    pub fn open(state_dir: &Path, root: &Path) -> Option<Self> {
        Some(Self {
            places: Places::discover(root, state_dir)?,
            store: Store {
                dir: state_dir.join("snapshots"),
            },
        })
    }

    /// Saves what a call could erase, and returns what has been left out.
    pub fn begin(&self, call: Call) -> Result<Vec<Gap>> {
        let listings = self.list_files(&call)?;
        let store = self.store.lock(LISTING_TIMEOUT)?;

        // A call without an ID of its own may be taken for an earlier one that was denied.
        remove(&store.call_path(&call))?;
        let gaps = self.scan(&store, &listings, Occasion::Before(&call))?;
        store.write_call(&OpenCall::new(call, file_clock_now()))?;

        keep_within_limits(&store, false)?;
        Ok(gaps)
    }

    /// Saves what a call has left, and returns the losses that have been found while it ran.
    pub fn finish(&self, call: Call, is_in_background: bool) -> Result<Vec<Change>> {
        let path = self.store.call_path(&call);
        let open: OpenCall = match read_json(&path)? {
            Some(open) => open,
            // Some coding agents only report an edit afterward.
            None if call.is_edit && !call.targets.is_empty() => OpenCall::new(call, 0),
            None => return Ok(Vec::new()),
        };

        let listings = self.list_files(&open.call)?;
        let store = self.store.lock(LISTING_TIMEOUT)?;
        self.scan(&store, &listings, Occasion::After(&open))?;

        let mut open: OpenCall = read_json(&path)?.unwrap_or(open);
        let mut losses = Vec::new();
        for id in std::mem::take(&mut open.losses) {
            losses.extend(store.read_change(&id)?);
        }

        if is_in_background {
            open.is_detached = true;
            store.write_call(&open)?;
        } else {
            remove(&path)?;
        }

        if let Err(error) = keep_within_limits(&store, true) {
            tracing::debug!(%error, "could not prune the snapshots");
        }
        Ok(self.keep_outstanding(losses))
    }

    /// Forgets a call that won't run.
    pub fn forget_call(&self, call: &Call) -> Result<()> {
        remove(&self.store.call_path(call))
    }

    /// Forgets the calls of an agent whose turn is over. Without a name, it stands for its whole conversation.
    pub fn forget_calls_of(&self, agent: &Party) -> Result<()> {
        for open in self.store.read_all::<OpenCall>(CALLS)? {
            let caller = &open.call.agent;
            let may_be_same = caller.name == agent.name || caller.name.is_none() || agent.name.is_none();
            if may_be_same && caller.conversation == agent.conversation {
                self.forget_call(&open.call)?;
            }
        }
        Ok(())
    }

    /// Takes a snapshot of this checkout now, as a hook would before a command.
    pub fn refresh(&self) -> Result<Coverage> {
        let target = Target {
            root: self.places.home.clone(),
            ..Target::default()
        };
        let listings = self.list_checkouts(&[target], false)?;

        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let gaps = self.scan(&store, &listings, Occasion::Request)?;
        keep_within_limits(&store, true)?;

        let mut files = 0;
        for (place, _) in &listings {
            files += store.read_inventory(place)?.entries.len();
        }
        Ok(Coverage { files, gaps })
    }

    /// Whether anything has ever been saved.
    pub fn exist(&self) -> bool {
        self.store.dir.exists()
    }

    /// Lists the work that's still missing, newest first.
    pub fn list_losses(&self) -> Result<Vec<Change>> {
        Ok(self.keep_outstanding(self.store.read_all(LOSSES)?))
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
        let mut changes: Vec<Change> = self.store.read_all(LOSSES)?;
        changes.extend(self.store.read_all::<Change>(VERSIONS)?);

        for change in &mut changes {
            change.files.retain(|file| file.path.starts_with(path));
        }
        changes.retain(|change| !change.files.is_empty());
        changes.sort_by_key(|change| Reverse(change.at));
        Ok(changes)
    }

    /// Whether an earlier release has kept copies in git.
    pub fn has_legacy_copies(&self) -> bool {
        let refs = Git::at(&self.places.home).list_refs(LEGACY_REFS);
        refs.is_ok_and(|refs| !refs.is_empty())
    }

    /// Takes a change back. If its worktree has been removed, the files go to this checkout.
    pub fn restore(&self, id: &str, request: &RestoreRequest) -> Result<Restoration> {
        let missing = || SnapshotError::NoSuchChange(id.to_owned());
        if !self.exist() {
            return Err(missing());
        }

        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let change = store.read_change(id)?.ok_or_else(missing)?;
        let place = self.places.locate(&change.place);
        let place = place
            .or_else(|| self.places.identify(&self.places.home))
            .ok_or_else(missing)?;

        // What has happened to these files since the last scan is a change of its own.
        let listing = Listing {
            files: change.files.iter().map(|file| file.path.clone()).collect(),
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
        restore.run(change, &mut inventory)
    }

    /// Takes some files of a loss off the list, or all of them. They can still be restored. Returns their paths.
    pub fn dismiss(&self, id: &str, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let missing = || SnapshotError::NoSuchChange(id.to_owned());
        if !self.exist() {
            return Err(missing());
        }

        let store = self.store.lock(PATIENT_TIMEOUT)?;
        let mut change = store.read_change(id)?.ok_or_else(missing)?;
        let mut dismissed = Vec::new();
        for index in choose_files(&change, paths)? {
            change.files[index].is_settled = true;
            dismissed.push(change.files[index].path.clone());
        }
        store.write_change(&change)?;
        Ok(dismissed)
    }

    /// Lists the files that a call could change.
    fn list_files(&self, call: &Call) -> Result<Vec<(Place, Listing)>> {
        if !call.is_edit {
            return self.list_checkouts(&call.targets, true);
        }

        let list = |target: &Target| Some((self.places.identify(&target.root)?, Listing::for_edit(target)));
        Ok(call.targets.iter().filter_map(list).collect())
    }

    /// Runs `git status` in all the checkouts at once.
    fn list_checkouts(&self, targets: &[Target], skips_slow: bool) -> Result<Vec<(Place, Listing)>> {
        let deadline = Instant::now() + LISTING_TIMEOUT;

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

        for (place, listing) in listings {
            let mut inventory = store.read_inventory(place)?;
            let findings = Scan::new(store, &mut inventory, &calls, finished, deadline).run(listing)?;
            note_losses(store, &calls, &findings.changes)?;

            for mut gap in findings.gaps {
                gap.is_news = matches!(occasion, Occasion::Before(_)) && inventory.mark_told(&gap);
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
