//! Gets a run ready to start, whether it's new or continues.
//!
//! Every start takes the same steps. A [`survey`] finds out from the record, the queue and git how far the last run got.
//! The [`catch_up`] brings the base into the target, and checks the result. The plan is [`split`], and compared with the
//! record in a [`revision`]. Only then is anything written: the target, the record, and last the [`queue`].

mod catch_up;
mod outlook;
mod queue;
mod revision;
mod split;
mod survey;

use std::time::Duration;

use agentcoord::{CoordinationClient, FileLock};
use agentcoord_land::LandContext;

pub use self::outlook::{Outlook, PlannedTask};
use self::survey::Survey;
use crate::error::{Result, TeamError};
use crate::event::Event;
use crate::handover::remove_worktree;
use crate::record::{EntryKind, Records, RunRecord};
use crate::refs::MAX_RACES;
use crate::team::{Team, lock_runner};

/// Another machine may be running the check and splitting the plan.
const MAX_START_WAIT: Duration = Duration::from_secs(24 * 3_600);

impl Team {
    /// Becomes the plan's only runner in this clone.
    pub fn lock_run(&mut self) -> Result<()> {
        self.create_dirs()?;
        self.lock = Some(lock_runner(&self.dir())?);
        remove_worktree(self.refs.git(), &self.dir());
        self.prune_logs();
        Ok(())
    }

    /// Makes sure that what the agents would start from passes the check, before anything is spent or written.
    pub async fn check_start(&mut self, context: LandContext<'_>) -> Result<()> {
        let survey = self.survey(context).await?;
        self.plan_catch_up(&survey).await.map(drop)
    }

    /// Splits the plan, updates the target and the record, and queues the tasks. Returns what's about to be done.
    pub async fn start(&mut self, context: LandContext<'_>, report: &mut dyn FnMut(Event)) -> Result<Outlook> {
        if self.refs.remote.is_none() {
            return self.start_alone(context, report).await;
        }

        // Machines take turns, so that the later ones find the split in the record.
        let connection = context.invocation.long_lived_connection().await?.clone();
        let session = CoordinationClient::session("team")
            .role("command")
            .dir(&self.settings.cwd);
        let client = session.on(connection).await?;

        match self.start_in_turn(context, &client, report).await {
            Ok((outlook, presence)) => {
                self.presence = Some((presence, client));
                Ok(outlook)
            }
            Err(error) => {
                // The session ends with this process in any case.
                drop(client.close().await);
                Err(error)
            }
        }
    }

    async fn start_in_turn(
        &mut self,
        context: LandContext<'_>,
        client: &CoordinationClient,
        report: &mut dyn FnMut(Event),
    ) -> Result<(Outlook, FileLock)> {
        let turn = client
            .lock_file(format!("@team-start/{}", self.name))
            .intent("starting a run");
        let turn = turn.wait(MAX_START_WAIT).await?;

        let presence = client
            .lock_file(format!("@team/{}", self.name))
            .intent("running the plan");
        self.is_joining = match presence.clone().wait(Duration::ZERO).await {
            Err(agentcoord::Error::Held { .. }) => true,
            lock => lock?.release().await.map(|()| false)?,
        };

        let outlook = self.start_alone(context, report).await?;
        let presence = presence.shared().wait(MAX_START_WAIT).await?;
        turn.release().await?;
        Ok((outlook, presence))
    }

    async fn start_alone(&mut self, context: LandContext<'_>, report: &mut dyn FnMut(Event)) -> Result<Outlook> {
        for _ in 0..MAX_RACES {
            Records(&self.refs).fetch()?;
            self.split(context, report).await?;
            match self.try_start(context, report).await {
                Err(TeamError::Overtaken) => {}
                started => return started,
            }
        }
        Err(TeamError::Overtaken)
    }

    async fn try_start(&mut self, context: LandContext<'_>, report: &mut dyn FnMut(Event)) -> Result<Outlook> {
        let store = context.invocation.store().await?;
        let survey = self.survey(context).await?;
        let mut revision = self.revise(&store, &survey).await?;
        if revision.is_provisional {
            return Err(TeamError::Overtaken);
        }
        self.ensure_runnable(&survey, &revision)?;

        let outlook = self.describe(&survey, &revision)?;
        if self.is_joining && survey.target.tip.is_some() {
            self.join(&survey, &mut revision.record)?;
        } else if !revision.is_over {
            let catch_up = self.plan_catch_up(&survey).await?;
            for text in self.apply_catch_up(&survey, catch_up, &mut revision.record)? {
                report(Event::Note { text });
            }
        }
        Records(&self.refs).write(&mut revision.record)?;
        self.forget_split()?;

        self.is_over = revision.is_over;
        self.unqueued = self.queue_tasks(context, &mut revision).await?;
        self.record = revision.record;
        Ok(outlook)
    }

    /// Leaves the target and the tasks as the machines that are running have them. New tasks may be added.
    fn join(&self, survey: &Survey, record: &mut RunRecord) -> Result<()> {
        if survey
            .record
            .list_items()
            .any(|old| !old.is_earlier && record.entries.iter().all(|new| new.mark != old.mark))
        {
            return Err(TeamError::RunningElsewhere);
        }

        record.retired.clone_from(&survey.record.retired);
        let added = survey
            .record
            .entries
            .iter()
            .filter(|entry| entry.kind() != EntryKind::Item);
        record.entries.splice(..0, added.cloned());
        self.refs.pull(&survey.target)
    }
}
