//! Gets a run ready to start, whether it's new or continues.
//!
//! A [`Team`] becomes a [`LockedTeam`], and then a [`StartedRun`]. Every start takes the same steps:
//!
//! 1. **Gather.** A [`survey`] finds out from the record, the queue and git how far the last run got. The plan is
//!    [`split`] into parts. Together, those make up the [`facts`].
//! 2. **Decide.** The [`decision`] gives each part a verdict. A [`revision`] turns those into the next record, with
//!    the [`adoption`] of any tasks that are queued already. A preview stops here, and shows the [`outlook`],
//!    in which the person can overrule what becomes of [`earlier`] work.
//! 3. **Write.** The [`catch_up`] brings the base into the target, once it has checked the result. Then the record is
//!    stored, and last the [`queue`] is made to match it.

mod adoption;
mod catch_up;
mod decision;
mod earlier;
mod facts;
mod outlook;
mod queue;
mod revision;
mod split;
pub(crate) mod started;
mod survey;
mod takeover;

use std::collections::BTreeSet;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::lock::FileLock;
use agentcoord_git::{CommitId, TreeId};
use agentcoord_land::LandContext;
use agentcoord_system::locks::LockFile;

pub use self::earlier::{EarlierWork, Treatment};
pub use self::outlook::{Outlook, PlannedTask};
use self::survey::{Role, Survey};
use crate::error::{Result, TeamError};
use crate::event::Event;
use crate::git::refs::MAX_RACES;
use crate::handover::{lock_branch, remove_worktree};
use crate::plan::SavedPlan;
use crate::record::{Entry, EntryKind, Records, RunRecord};
use crate::start::started::{Baseline, RunLocks, StartedRun};
use crate::state::{Fate, LastStop, Tips, read_state};
use crate::team::{Team, ensure_not_checked_out, lock_runner};

/// Another machine may be running the check and splitting the plan.
const MAX_START_WAIT: Duration = Duration::from_secs(24 * 3_600);

/// A team that's the plan's only runner in this clone, and so may start it.
#[derive(Debug)]
pub struct LockedTeam {
    /// The team, whose work can still be imported.
    pub team: Team,
    lock: LockFile,
    /// The trees that have passed the check, so that none is checked twice.
    passed: BTreeSet<TreeId>,
}

impl Team {
    /// Becomes the plan's only runner in this clone.
    pub fn lock_run(self) -> Result<LockedTeam> {
        self.create_dirs()?;
        let lock = lock_runner(&self.dir())?;
        // Unless someone is using it to drop a task, it's left from a command that was killed.
        if let Ok(_lock) = lock_branch(&self.dir(), &self.target) {
            remove_worktree(self.refs.git(), &self.dir());
        }
        self.announce_start()?;
        self.prune_logs();

        Ok(LockedTeam {
            team: self,
            lock,
            passed: BTreeSet::new(),
        })
    }

    /// Becomes the runner again, of a run that this team has started. The person may have used its branch since.
    pub(crate) async fn resume(&self, context: LandContext<'_>) -> Result<RunLocks> {
        let lock = lock_runner(&self.dir())?;
        let target = self.refs.locate(&self.target)?;
        let tip = target
            .tip
            .as_ref()
            .ok_or_else(|| TeamError::BranchGone(self.target.clone()))?;
        if self.options.onto.is_none() {
            ensure_not_checked_out(context, &self.name, &self.target)?;
            self.refs.ensure_review_is_kept(&target)?;
        }
        self.accept_review(context, tip).await?;

        let mut presence = None;
        if self.refs.remote.is_some() {
            // Their own commits are pushed, as at a start.
            if target.tip != target.remote {
                self.refs.move_branch(&target, tip)?;
            }
            let client = self.open_session(context).await?;
            let lock = client
                .lock_file(format!("@team/{}", self.name))
                .intent("running the plan");
            presence = Some((lock.shared().wait(MAX_START_WAIT).await?, client));
        }
        LastStop::remove(&self.dir())?;
        self.announce_start()?;
        Ok(RunLocks::new(lock, presence))
    }

    /// Records that the finished work is at `tip`. Only a start can deal with a run that has lost some, or been merged.
    async fn accept_review(&self, context: LandContext<'_>, tip: &CommitId) -> Result<()> {
        let accept = async |record: &mut RunRecord| {
            let state = read_state(context, record, Tips::read(context, record)?)?;
            if !state.takes_feedback() || state.tasks.iter().any(|task| matches!(task.fate, Fate::Missing { .. })) {
                let branch = state.target;
                let command = state.standing.command;
                return Err(TeamError::NeedsRestart { branch, command });
            }
            state.record_presence(record, tip);
            Ok(())
        };
        Records(&self.refs).update(&self.name, accept).await.map(drop)
    }

    async fn open_session(&self, context: LandContext<'_>) -> Result<CoordinationClient> {
        let connection = context.invocation.long_lived_connection().await?.clone();
        let session = CoordinationClient::session("team")
            .role("command")
            .dir(&self.settings.cwd);
        Ok(session.on(connection).await?)
    }
}

impl LockedTeam {
    /// Makes sure that what the agents would start from passes the check, before anything is spent or written.
    pub async fn check_start(&mut self, context: LandContext<'_>) -> Result<()> {
        let survey = self.team.survey(context, Role::First).await?;
        self.plan_catch_up(&survey).await.map(drop)
    }

    /// Splits the plan, updates the target and the record, and queues the tasks. Also returns what's about to be done.
    pub async fn start(
        mut self,
        context: LandContext<'_>,
        report: &mut dyn FnMut(Event),
    ) -> Result<(StartedRun, Outlook)> {
        if self.team.refs.remote.is_none() {
            let (baseline, outlook) = self.start_as(context, Role::First, report).await?;
            return Ok((self.into_run(baseline, None), outlook));
        }

        let client = self.team.open_session(context).await?;
        match self.start_in_turn(context, &client, report).await {
            Ok((baseline, outlook, presence)) => Ok((self.into_run(baseline, Some((presence, client))), outlook)),
            Err(error) => {
                // The session ends with this process in any case.
                drop(client.close().await);
                Err(error)
            }
        }
    }

    fn into_run(mut self, baseline: Baseline, presence: Option<(FileLock, CoordinationClient)>) -> StartedRun {
        // This start only gets what the earlier ones have left.
        if let (Some(budget), Some(spent)) = (&mut self.team.options.limits.cost, &baseline.record.cost) {
            *budget -= spent.dollars.unwrap_or_default();
        }
        StartedRun {
            team: self.team,
            baseline,
            locks: RunLocks::new(self.lock, presence),
        }
    }

    /// Machines take turns, so that the later ones find the split in the record. Each then keeps a shared lock.
    async fn start_in_turn(
        &mut self,
        context: LandContext<'_>,
        client: &CoordinationClient,
        report: &mut dyn FnMut(Event),
    ) -> Result<(Baseline, Outlook, FileLock)> {
        let name = &self.team.name;
        let turn = client.lock_file(format!("@team-start/{name}")).intent("starting a run");
        let turn = turn.wait(MAX_START_WAIT).await?;

        // Every machine that's running the plan shares this lock, so it can only be taken exclusively if none is.
        let presence = client.lock_file(format!("@team/{name}")).intent("running the plan");
        let role = match presence.clone().wait(Duration::ZERO).await {
            Err(agentcoord::Error::Held { .. }) => Role::Joining,
            lock => {
                lock?.release().await?;
                Role::First
            }
        };

        let (baseline, outlook) = self.start_as(context, role, report).await?;
        let presence = presence.shared().wait(MAX_START_WAIT).await?;
        turn.release().await?;
        Ok((baseline, outlook, presence))
    }

    /// Begins again whenever someone else has changed the record or the target in the meantime.
    async fn start_as(
        &mut self,
        context: LandContext<'_>,
        role: Role,
        report: &mut dyn FnMut(Event),
    ) -> Result<(Baseline, Outlook)> {
        for _ in 0..MAX_RACES {
            Records(&self.team.refs).fetch()?;
            self.team.split_as(context, role, report).await?;
            match self.try_start(context, role, report).await {
                // Try again with what the other machine has written.
                Err(TeamError::Overtaken) => {}
                started => return started,
            }
        }
        Err(TeamError::Overtaken)
    }

    async fn try_start(
        &mut self,
        context: LandContext<'_>,
        role: Role,
        report: &mut dyn FnMut(Event),
    ) -> Result<(Baseline, Outlook)> {
        let store = context.invocation.store().await?;
        let survey = self.team.survey(context, role).await?;
        let mut revision = self.team.revise(&store, &survey).await?;
        // The plan has just been split, so that must have been for an older record.
        if revision.is_provisional {
            return Err(TeamError::Overtaken);
        }
        self.team.ensure_runnable(&survey, &revision)?;
        let outlook = self.team.describe(context, &survey, &revision)?;

        if role == Role::Joining && survey.target.tip.is_some() {
            self.join(&survey, &mut revision.record)?;
        } else if !revision.is_over {
            let catch_up = self.plan_catch_up(&survey).await?;
            for text in self.team.apply_catch_up(&survey, catch_up, &mut revision.record)? {
                report(Event::Note { text });
            }
        }
        Records(&self.team.refs).write(&mut revision.record)?;
        if !revision.is_over {
            LastStop::remove(&self.team.dir())?;
        }
        for title in &revision.unheard {
            let text = format!("no agent will get your message, because this task has left the run: {title}");
            report(Event::Note { text });
        }
        if let Some(file) = self.team.work.file() {
            SavedPlan::save(&self.team.refs, &self.team.dir(), file)?;
        }
        self.team.forget_split()?;
        queue::queue_tasks(context, &revision).await?;

        let carried_over = revision
            .earlier
            .iter()
            .filter(|work| work.treatment == Treatment::DoneEarlier);
        let baseline = Baseline {
            carried_over: carried_over.map(|work| work.title.clone()).collect(),
            record: revision.record,
            is_over: revision.is_over,
        };
        Ok((baseline, outlook))
    }

    /// Leaves the target and the tasks as the machines that are running have them. New tasks may be added.
    fn join(&self, survey: &Survey, record: &mut RunRecord) -> Result<()> {
        let would_be_retired = |old: &Entry| !old.is_earlier && record.entries.iter().all(|new| new.mark != old.mark);
        if survey.record.list_items().any(would_be_retired) {
            return Err(TeamError::RunningElsewhere);
        }

        record.retired.clone_from(&survey.record.retired);
        let catch_ups = survey
            .record
            .entries
            .iter()
            .filter(|entry| entry.kind() == EntryKind::CatchUp);
        record.entries.splice(..0, catch_ups.cloned());
        self.team.refs.pull(&survey.target)
    }
}
