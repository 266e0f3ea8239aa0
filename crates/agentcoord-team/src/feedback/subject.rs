//! Finds the run that a person's feedback is about, and stores their changes to it.

use std::collections::HashMap;
use std::path::PathBuf;

use agentcoord::backend::Store;
use agentcoord::core::task::Task;
use agentcoord_git::CommitId;
use agentcoord_land::LandContext;

use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::marks::Mark;
use crate::record::{Entry, Records, RunRecord};
use crate::state::standing::{RunStanding, read_standing};
use crate::state::{Presence, Tips, find_presence, read_state};

/// A run, with its latest outcomes.
pub(super) struct Subject<'a> {
    pub(super) context: LandContext<'a>,
    pub(super) refs: Refs,
    pub(super) store: Store,
    pub(super) record: RunRecord,
    /// Its tasks in the queue, by mark.
    pub(super) tasks: HashMap<Mark, Task>,
    /// Where its target is, unless that's gone.
    pub(super) tip: Option<CommitId>,
    /// Where its base is, if it has one.
    pub(super) base: Option<CommitId>,
}

/// Returns the name of the run that someone means by its branch or the path of its plan.
pub fn find_run_name(context: LandContext<'_>, branch: &str, plan: &str) -> Result<Option<String>> {
    let refs = Refs::new(context);
    let current = refs.git().current_branch()?;
    let mut records = Records(&refs).list()?;
    records.retain(|record| record.target == branch || record.plan.as_deref() == Some(plan));

    // Several branches may each have had a run of the same plan. A run whose target is `branch` comes first, and then
    // one that started from the current branch.
    let best = records
        .into_iter()
        .max_by_key(|record| (record.target == branch, record.base == current));
    Ok(best.map(|record| record.name))
}

impl<'a> Subject<'a> {
    pub(super) async fn open(context: LandContext<'a>, name: &str) -> Result<Self> {
        let refs = Refs::new(context);
        let record = Records(&refs).read(name)?;
        let mut subject = Self {
            store: context.invocation.store().await?,
            record: record.ok_or_else(|| TeamError::DamagedRecord(name.to_owned()))?,
            tasks: HashMap::new(),
            tip: None,
            base: None,
            context,
            refs,
        };
        // The run may have been merged on the remote.
        if let Some(base) = &subject.record.base {
            subject.base = subject.refs.fetch_branch(base)?;
        }
        subject.refresh().await?;
        Ok(subject)
    }

    /// Opens the run that has, or once had, a task.
    pub(super) async fn open_for(context: LandContext<'a>, task: &Task) -> Result<Self> {
        let refs = Refs::new(context);
        Records(&refs).fetch()?;
        match Records(&refs).find_by_mark(&Mark::of_task(task))? {
            Some(record) => Self::open(context, &record.name).await,
            None => Err(TeamError::NotInRun(task.into())),
        }
    }

    /// Brings the record, the tasks and the tip up to date, without a change of our own.
    pub(super) async fn refresh(&mut self) -> Result<()> {
        self.update(|_| Ok(())).await
    }

    /// Changes the latest version of the record, and then makes the queue match it.
    pub(super) async fn update(&mut self, change: impl Fn(&mut RunRecord) -> Result<()>) -> Result<()> {
        let position = self.refs.locate(&self.record.target)?;
        self.tip = position.tip.or(position.local);

        let records = Records(&self.refs);
        self.record = records
            .amend(self.context, &self.record.name, self.tip.as_ref(), change)
            .await?;
        self.tasks = self.record.list_tasks(&self.store).await?;
        Ok(())
    }

    /// Returns the entry with this mark, unless a start has just taken it out of the run.
    pub(super) fn find_entry(&self, mark: &Mark) -> Result<&Entry> {
        self.record.find_entry(mark).ok_or(TeamError::Overtaken)
    }

    /// Fails if it's too late to change the run or this `entry`, because the branch has been merged or deleted.
    pub(super) fn ensure_open(&self, entry: Option<&Entry>) -> Result<()> {
        let record = &self.record;
        let tips = Tips::read(self.context, record)?.at(self.tip.as_ref(), self.base.as_ref());
        let is_earlier = entry.map_or(Ok(false), |entry| self.is_from_earlier_run(entry))?;
        let state = read_state(self.context, record, tips)?;

        if is_earlier || !state.takes_feedback() {
            return Err(TeamError::AlreadyMerged {
                branch: record.target.clone(),
                plan: record.plan.clone(),
                command: state.standing.command,
            });
        }
        Ok(())
    }

    /// Returns whether an entry's work belongs to a run that has ended. For a retired entry, only git can tell.
    pub(super) fn is_from_earlier_run(&self, entry: &Entry) -> Result<bool> {
        match &self.base {
            Some(base) if !entry.is_earlier && self.record.find_entry(&entry.mark).is_none() => {
                Ok(find_presence(&self.refs, &self.record, entry, base)? == Some(Presence::Present))
            }
            _ => Ok(entry.is_earlier),
        }
    }

    pub(super) fn dir(&self) -> PathBuf {
        self.record.dir(&self.refs.checkout)
    }

    /// Returns whether a team is going to see the changes.
    ///
    /// A runner first says that it has stopped, and then reads the record one last time. This asks in the opposite
    /// order, so a change is never missed by both.
    pub(super) async fn close(&self) -> Result<RunStanding> {
        read_standing(self.context, &self.record).await
    }
}
