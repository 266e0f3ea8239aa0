//! Ticks the person's versions of the plan when a run lands: the base's as part of the landing, and then the one on
//! disk, whose edits stay uncommitted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, CommitId, ObjectId, RepoPath, TreeEntry};
use agentcoord_land::PlanUpdate;
use agentcoord_plan::{Boxes, Part, PartKey, PlanFile, replace_content};

use crate::error::{Result, TeamError};
use crate::plan::{SavedPlan, Ticker, TrackedPlan, Versions, parse, to_repo_path};
use crate::record::{Entry, Records, RunRecord};
use crate::refs::Refs;

/// The plan of a run that's about to land.
#[derive(Debug)]
pub(super) struct LandedPlan {
    name: String,
    /// The checkout of the base if there is one, and otherwise the caller's.
    refs: Refs,
    /// What that has checked out before the landing.
    head: CommitId,
    saved: Option<PlanFile>,
    /// The parts to tick.
    done: Vec<Part>,
    /// The keys of the finished parts that the person wants done again.
    reopened: BTreeSet<PartKey>,
    /// What the merge queue has to do, if the plan is inside the repository.
    pub(super) update: Option<PlanUpdate>,
    /// The commit whose own edits to the plan have lost to the person's.
    overridden: Option<CommitId>,
}

/// What has become of the plan on disk.
#[derive(Debug, Default)]
pub struct PlanOutcome {
    /// Where it is.
    pub path: String,
    /// Whether it has been ticked in place, because it isn't committed, or has uncommitted edits.
    pub is_ticked_in_place: bool,
    /// Whether it had checkboxes to tick, but has been moved or deleted.
    pub is_gone: bool,
    /// The titles of the finished tasks whose checkboxes stay open, because the file may have a new plan.
    pub left_open: Vec<String>,
    /// A commit with edits to the plan that conflicted with the person's, and have given way to them.
    pub overridden: Option<CommitId>,
}

impl LandedPlan {
    /// Works out the ticks for the `done` entries. The run is at `tip`, and its base at `base`.
    pub(super) fn prepare(
        refs: &Refs,
        dir: &Path,
        record: &RunRecord,
        done: Vec<&Entry>,
        [tip, base]: [&CommitId; 2],
    ) -> Result<Option<Self>> {
        let (Some(name), Some(branch)) = (&record.plan, &record.base) else {
            return Ok(None);
        };
        let mut holders = refs.checkout.checkouts_of(branch)?.into_iter();
        let checkout = holders.find(Checkout::is_reachable).unwrap_or(refs.checkout.clone());

        let mut plan = Self {
            name: name.clone(),
            head: checkout.git.resolve_head()?,
            refs: Refs {
                checkout,
                ..refs.clone()
            },
            saved: SavedPlan::find(refs, dir, record)?.map(|saved| saved.file),
            done: Vec::new(),
            reopened: BTreeSet::new(),
            update: None,
            overridden: None,
        };
        plan.reopened = plan.find_reopened(record, &done, [tip, base])?;
        let wanted = done
            .into_iter()
            .filter(|entry| !plan.reopened.contains(&entry.part.key));
        plan.done = wanted.map(|entry| entry.part.clone()).collect();

        if let Some(path) = to_repo_path(name) {
            plan.prepare_update(record, path, [tip, base])?;
        }
        Ok(Some(plan))
    }

    /// Returns the plan's title, as it was for the run.
    pub(super) fn title(&self) -> Option<String> {
        match &self.saved {
            Some(saved) => saved.title(),
            None => self.read_copy()?.title(),
        }
    }

    /// Lists the finished parts that were ticked, and that the person has opened again to have them redone.
    fn find_reopened(
        &self,
        record: &RunRecord,
        done: &[&Entry],
        [tip, base]: [&CommitId; 2],
    ) -> Result<BTreeSet<PartKey>> {
        let Some(copy) = self.read_copy() else {
            return Ok(BTreeSet::new());
        };
        let is_open = |entry: &&Entry| copy.read_boxes(&entry.part, self.saved.as_ref()) == Some(Boxes::Open);
        let open: Vec<&Entry> = done.iter().copied().filter(is_open).collect();

        let copy_name = self.refs.name_copy()?;
        let ticked_here = open.iter().filter(|entry| entry.ticked_in.as_ref() == Some(&copy_name));
        let mut reopened: BTreeSet<PartKey> = ticked_here.map(|entry| entry.part.key.clone()).collect();

        // If a landing was killed at its very end, the ticks in the history are our own.
        if !self.refs.is_merged(tip, base)?
            && let Some(tracked) = TrackedPlan::new(&self.refs, &self.name, &copy)
        {
            reopened.extend(tracked.find_ticked(open, &self.head)?);
            reopened.extend(tracked.find_rejected(record, tip)?);
        }
        Ok(reopened)
    }

    /// Works out the version of the plan that the merge queue is to put on the base.
    fn prepare_update(&mut self, record: &RunRecord, old_path: RepoPath, [tip, base]: [&CommitId; 2]) -> Result<()> {
        let git = self.refs.git();
        let fork = git.merge_base(tip, base)?.unwrap_or(base.clone());
        let ancestor = git.read_file(&fork, &old_path)?;
        let from_run = git.read_file(tip, &old_path)?;

        // The person may have moved the plan since the run began.
        let mut path = old_path.clone();
        if ancestor.is_some() && git.find_object(base, &path)?.is_none() {
            let mut renames = git.renamed_paths(&fork, base)?.into_iter();
            if let Some([_, new]) = renames.find(|[old, _]| *old == old_path) {
                path = new;
            }
        }

        let mut versions = None;
        if let Some(file) = self.refs.find_file(base, &path)? {
            let from_person = git.read_blob(&file.id)?;
            let ticker = self.ticker(record);
            let (content, had_conflict) = match (&ancestor, &from_run) {
                (Some(ancestor), Some(from_run)) => {
                    let sides = Versions {
                        ancestor,
                        from_person: &from_person,
                        from_run,
                    };
                    let merged = ticker.merge(&self.refs.checkout, sides)?;
                    (Some(merged.content), merged.had_conflict)
                }
                // The run has moved or deleted the plan, and the person hasn't touched it.
                (Some(ancestor), None) if *ancestor == from_person => (None, false),
                // There's nothing to merge with, so the person's version only gets the ticks.
                _ => (Some(from_person), false),
            };

            if let Some(content) = content {
                versions = Some([file.id, git.write_blob(&ticker.tick(&content))?]);
            }
            self.overridden = had_conflict.then(|| tip.clone());
        }
        self.update = Some(PlanUpdate {
            old_path,
            path,
            versions,
        });
        Ok(())
    }

    /// Ticks the file on disk, and what's staged of it, now that the base has the run's work as of `landed`.
    pub(super) async fn finish(&self, record: &RunRecord, landed: &CommitId) -> Result<PlanOutcome> {
        let git = self.refs.git();
        let mut outcome = PlanOutcome {
            path: self
                .update
                .as_ref()
                .map_or(self.name.clone(), |update| update.path.to_string()),
            overridden: self.overridden.clone(),
            ..PlanOutcome::default()
        };
        // The ticks would claim work that this checkout doesn't have.
        let head = git.resolve_head()?;
        if self.update.is_some() && !self.refs.contains(&head, landed)? {
            return Ok(outcome);
        }
        let location = self.locate();
        let Ok(old) = std::fs::read(&location) else {
            let has_box =
                |part| self.saved.as_ref().and_then(|saved| saved.read_boxes(part, None)) == Some(Boxes::Open);
            outcome.is_gone = self.done.iter().any(has_box);
            return Ok(outcome);
        };

        let ticker = self.ticker(record);
        let new = match self.find_committed(&head)? {
            Some([before, after]) => {
                self.tick_staged(&ticker, [&before, &after])?;

                // Bring what the landing has changed in the committed version into the person's uncommitted one.
                let ancestor = git.read_as_checked_out(&before)?;
                let from_run = git.read_as_checked_out(&after)?;
                let versions = Versions {
                    ancestor: &ancestor,
                    from_person: &old,
                    from_run: &from_run,
                };
                let merged = ticker.merge(&self.refs.checkout, versions)?;
                if merged.had_conflict {
                    outcome.overridden = Some(head.clone());
                }
                // If the person has merged the run themselves, so that nothing has landed, the committed ticks are theirs.
                if head == self.head && old == from_run {
                    return Ok(outcome);
                }
                ticker.tick(&merged.content)
            }
            // The plan isn't committed.
            None => ticker.tick(&old),
        };
        if new != old {
            let is_replaced = replace_content(&location, &old, &new).map_err(TeamError::io("tick", &location))?;
            if !is_replaced {
                return Err(TeamError::PlanBeingEdited(outcome.path));
            }
            outcome.is_ticked_in_place = true;
        }

        if let Some(copy) = parse(new, &self.name) {
            let boxes = |part: &Part| copy.read_boxes(part, self.saved.as_ref());
            let open = self.done.iter().filter(|part| boxes(part) == Some(Boxes::Open));
            outcome.left_open = open.map(|part| part.title.clone()).collect();
            let ticked = self.done.iter().filter(|part| boxes(part) == Some(Boxes::Ticked));
            self.record_ticks(record, ticked.map(|part| &part.key).collect(), &head)
                .await?;
        }
        Ok(outcome)
    }

    /// Returns the checkout's committed versions from before and after the landing.
    fn find_committed(&self, head: &CommitId) -> Result<Option<[TreeEntry; 2]>> {
        let Some(PlanUpdate { path, .. }) = &self.update else {
            return Ok(None);
        };
        let before = self.refs.find_file(&self.head, path)?;
        Ok(before.zip(self.refs.find_file(head, path)?).map(<[_; 2]>::from))
    }

    /// Ticks the version in the index, or else the person's next commit would take the ticks away again.
    fn tick_staged(&self, ticker: &Ticker<'_>, [before, after]: [&TreeEntry; 2]) -> Result<()> {
        let git = self.refs.git().without_hooks();
        let staged = git.command(["rev-parse", "--verify", "--quiet", &format!(":0:{}", after.path)]);
        let staged = staged.run_optional()?.map(ObjectId::parse).transpose()?;
        let Some(staged) = staged.filter(|staged| *staged != after.id) else {
            return Ok(());
        };

        let versions = Versions {
            ancestor: &git.read_blob(&before.id)?,
            from_person: &git.read_blob(&staged)?,
            from_run: &git.read_blob(&after.id)?,
        };
        let merged = ticker.merge(&self.refs.checkout, versions)?;
        let id = git.write_blob(&ticker.tick(&merged.content))?;
        Ok(git.set_index_entries(&[TreeEntry { id, ..after.clone() }])?)
    }

    /// Tells the next start which open items the person wants done again: those that this copy has had `ticked`.
    async fn record_ticks(&self, record: &RunRecord, ticked: BTreeSet<&PartKey>, head: &CommitId) -> Result<()> {
        let copy_name = self.refs.name_copy()?;
        let change = async |record: &mut RunRecord| {
            for entry in record.entries.iter_mut().filter(|entry| entry.is_done()) {
                let key = &entry.part.key;
                if ticked.contains(key) || self.reopened.contains(key) {
                    entry.ticked_in.get_or_insert_with(|| copy_name.clone());
                } else if self.update.is_some() {
                    // The committed version may have its tick, but it wasn't the person who kept that from their copy.
                    entry.added_at = Some(head.clone());
                }
            }
            Ok(())
        };
        Records(&self.refs).update(&record.name, change).await.map(drop)
    }

    fn ticker<'a>(&'a self, record: &'a RunRecord) -> Ticker<'a> {
        Ticker {
            name: &self.name,
            record,
            done: self.done.iter().collect(),
            saved: self.saved.as_ref(),
        }
    }

    fn locate(&self) -> PathBuf {
        let root = &self.refs.checkout.root;
        match &self.update {
            Some(update) => update.path.under(root),
            None => root.join(&self.name),
        }
    }

    fn read_copy(&self) -> Option<PlanFile> {
        parse(std::fs::read(self.locate()).ok()?, &self.name)
    }
}
