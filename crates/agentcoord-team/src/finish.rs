//! What a run does when it stops: it records the outcomes, ticks the plan, and sums up.

use std::collections::HashMap;

use agentcoord::core::task::Task;
use agentcoord_git::CommitId;

use crate::error::Result;
use crate::event::Event;
use crate::record::{Records, RunRecord};
use crate::run::Run;
use crate::summary::Summary;

impl Run {
    pub(crate) async fn finish(&self) -> Result<Summary> {
        let team = &self.team;
        let store = self.connection.store().await?;

        let (record, tasks) = match self.publish().await {
            Ok(published) => published,
            // The work is safe, and the next start does this again.
            Err(error) => {
                let text = format!("the run's branch and its record may not be up to date: {error}");
                self.report(Event::Note { text });
                let mut record = team.record.clone();
                record.tip = self.find_target().ok();
                let tasks = record
                    .copy_outcomes(&store, team.refs.git(), record.tip.clone().as_ref())
                    .await?;
                (record, tasks)
            }
        };

        Ok(Summary {
            stopped: self.stop.borrow().clone().flatten(),
            ..team.summarize(&store, &self.pool, record, tasks).await?
        })
    }

    /// Records an outcome that has no trailer, in case the runner is killed and the task is then pruned.
    pub(crate) async fn save_outcomes(&self) {
        if let Err(error) = self.update_record(None).await {
            tracing::info!("could not record an outcome before the end of the run: {error}");
        }
    }

    async fn publish(&self) -> Result<(RunRecord, HashMap<String, Task>)> {
        let team = &self.team;
        if team.is_over {
            return self.update_record(None).await;
        }
        let (record, _) = self.update_record(team.refs.locate(&team.target)?.tip.as_ref()).await?;

        // Ticks would only conflict with the base that's still to be merged.
        let is_own_branch = team.options.onto.is_none() && record.find_catch_up().is_none();
        let is_ticked = match team.tracked_plan() {
            Some(plan) if is_own_branch => plan.tick(&record)?,
            _ => true,
        };
        if let Some(plan) = team.options.plan.as_ref().filter(|_| !is_ticked) {
            let text = format!(
                "{plan} has changes that {} lacks, so tick it with `agentcoord tasks tick`",
                team.target
            );
            self.report(Event::Note { text });
        }

        // Other machines may have landed since our own last landing.
        let position = team.refs.locate(&team.target)?;
        if let Some(tip) = position.tip.as_ref().filter(|_| position.tip == position.remote) {
            team.move_target(&position, tip)?;
        }
        self.update_record(position.tip.as_ref()).await
    }

    async fn update_record(&self, tip: Option<&CommitId>) -> Result<(RunRecord, HashMap<String, Task>)> {
        let refs = &self.team.refs;
        let store = self.connection.store().await?;
        let mut tasks = HashMap::new();

        let _guard = self.recording.lock().await;
        let change = async |record: &mut RunRecord| {
            tasks = record.copy_outcomes(&store, refs.git(), tip).await?;
            record.tip = tip.cloned().or(record.tip.take());
            Ok(())
        };
        let record = Records(refs).update(&self.team.name, change).await?;
        Ok((record, tasks))
    }
}
