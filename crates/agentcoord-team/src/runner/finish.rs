//! What a run does when it stops: it records the outcomes, ticks the plan, and sums up.

use std::collections::BTreeSet;

use agentcoord_git::CommitId;
use agentcoord_plan::Part;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::now_millis;

use crate::agent::Cost;
use crate::error::Result;
use crate::event::{Event, TaskName};
use crate::handover::review::ask_for_review;
use crate::marks::Mark;
use crate::plan::{Ticked, untick_dropped};
use crate::record::{Records, RunRecord};
use crate::run::Run;
use crate::state::{LastStop, RunFacts, RunState, Tips, derive, read_state};
use crate::views::Measurer;

/// How many remarks on one task are kept.
const MAX_REMARKS: usize = 50;

impl Run {
    pub(crate) async fn finish(&self) -> Result<RunState> {
        let mut record = self.baseline.record.clone();
        // If the target is gone, publishing fails too, and the report says so.
        if !self.baseline.is_over
            && let Ok(tip) = self.find_target()
        {
            record.tip = Some(tip);
        }

        // The work is safe in any case, and the next start does this again.
        let published = self.publish(&mut record).await;
        let last_messages = self.stop_listening(&mut record).await;

        // Even a run that ends with an error leaves a report.
        let (mut state, result) = self.read_final_state(record).await;
        if let Err(error) = published {
            state.add_gap(
                "The run's branch, ticks and record may be out of date until you run it again",
                &error,
            );
        }
        if let Err(error) = last_messages {
            state.add_gap("Messages that arrived at the very end are missing", &error);
        }
        if !self.baseline.is_over
            && let Err(error) = ask_for_review(&self.connection, &state).await
        {
            let text = format!("the report on the run may not have been saved, or put in your inbox: {error}");
            self.report(Event::Note { text });
        }
        result.map(|()| state)
    }

    /// Makes do with the facts that are available. Also returns the error that has made any of them unavailable.
    async fn read_final_state(&self, mut record: RunRecord) -> (RunState, Result<()>) {
        // A clone that hasn't joined the workspace may have run another version of the plan in the meantime.
        for entry in &self.baseline.record.entries {
            if record.find_entry(&entry.mark).is_none() && !record.has_dropped(&entry.mark) {
                record.entries.push(entry.clone());
            }
        }
        record.left_out.clone_from(&self.baseline.record.left_out);
        self.add_unrecorded_cost(&mut record, &self.team.cost.lock());

        let context = self.land_context();
        let mut facts = RunFacts::new(context, record);
        facts.last_stop = Some(LastStop {
            finished_at: now_millis(),
            stopped: self.stop.borrow().clone().flatten(),
            retired_agents: self.retired_agents.lock().clone(),
            done_earlier: self.baseline.carried_over.clone(),
            ..LastStop::default()
        });
        let queue = facts.add_queue(context, self.team.started_at).await;
        let git = Tips::read(context, &facts.record).and_then(|tips| facts.add_evidence(context, tips));
        let git = git.and_then(|()| facts.add_checkout(context));

        let mut state = derive(&facts);
        state.had_ended = self.baseline.is_over;
        Measurer::default().add_details(context, &facts, &mut state);
        if let Err(error) = &queue {
            state.add_gap("The tasks' latest states, questions and caveats are missing", error);
        }
        if let Err(error) = &git {
            state.add_gap("The branch may not have all the work that has landed", error);
        }
        (state, queue.and(git))
    }

    /// From here on, `tell` says that the team has stopped. Whatever it has accepted until now has to be in the summary.
    async fn stop_listening(&self, record: &mut RunRecord) -> Result<()> {
        // Once this process has exited, others notice that anyway.
        if let Err(error) = self.team.announce_stop() {
            tracing::info!("could not announce the end of the run: {error}");
        }
        self.locks.release_presence().await;
        if self.baseline.is_over {
            return Ok(());
        }

        self.fetch_feedback().await;
        *record = RunRecord {
            tip: record.tip.take(),
            ..RunRecord::clone(&*self.read_record()?)
        };
        Ok(())
    }

    /// Records an outcome that has no trailer, in case the runner is killed and the task is then pruned.
    pub(crate) async fn save_outcomes(&self) {
        if let Err(error) = self.update_record(None).await {
            tracing::info!("could not record an outcome before the end of the run: {error}");
        }
    }

    /// Tells the person something about a task, now and in the summary.
    pub(crate) async fn remark_on(&self, task: &TaskName, mark: &Mark, remarks: Vec<String>) {
        if remarks.is_empty() {
            return;
        }
        let mut new: BTreeSet<String> = remarks.into_iter().collect();
        let change = async |record: &mut RunRecord| {
            for entry in record.entries.iter_mut().filter(|entry| entry.mark == *mark) {
                new.retain(|remark| !entry.remarks.contains(remark));
                entry.remarks.extend(new.iter().cloned());
                entry.remarks.truncate(MAX_REMARKS);
            }
            Ok(())
        };

        let _guard = self.recording.lock().await;
        if let Err(error) = Records(&self.team.refs).update(&self.team.name, change).await {
            tracing::info!("could not record a remark: {error}");
        }
        for text in new {
            let task = task.clone();
            self.report(Event::Remark { task, text });
        }
    }

    /// Ticks the plan on the target, and replaces `record` with the latest version.
    async fn publish(&self, record: &mut RunRecord) -> Result<()> {
        let team = &self.team;
        if self.baseline.is_over {
            return Ok(());
        }

        // Other machines may have landed since our own last landing.
        let position = team.refs.locate(&team.target)?;
        *record = self.update_record(position.tip.as_ref()).await?;
        team.refs.pull(&position)?;
        if let Some(commit) = untick_dropped(&team.refs, &team.dir(), record)? {
            *record = self.update_record(Some(&commit)).await?;
        }

        // Only the run's own branch is ticked, and not while the ticks would conflict with a base that's still to be
        // merged.
        if team.options.onto.is_some() || record.find_catch_up().is_some() {
            return Ok(());
        }
        let (Some(plan), Some(copy), Some(tip)) = (team.tracked_plan(), team.work.file(), &position.tip) else {
            return Ok(());
        };
        let context = self.land_context();
        let state = read_state(context, record, Tips::default().at(Some(tip), None))?;
        let done: Vec<&Part> = state
            .list_items_to_tick(record)
            .into_iter()
            .map(|entry| &entry.part)
            .collect();

        match plan.tick(&team.target, &done, copy)? {
            Ticked::At(commit) => *record = self.update_record(Some(&commit)).await?,
            Ticked::Nothing => {}
            Ticked::OtherVersion => {
                // Without a path, the command would also tick the plans of runs that haven't been merged.
                let path = team.settings.root.join(plan.path.to_string());
                let path = path.strip_prefix(&team.settings.cwd).unwrap_or(&path);
                let text = format!(
                    "{} is missing or different on {}, so its finished items will be ticked when you run `land`; \
                     if you merge another way, run `agentcoord tasks tick {}`",
                    plan.path,
                    team.target,
                    shell_quote(&path.to_string_lossy())
                );
                self.report(Event::Note { text });
            }
        }
        Ok(())
    }

    pub(crate) async fn update_record(&self, tip: Option<&CommitId>) -> Result<RunRecord> {
        let refs = &self.team.refs;
        let store = self.connection.store().await?;

        let _guard = self.recording.lock().await;
        let efforts = std::mem::take(&mut *self.efforts.lock());
        let cost = self.team.cost.lock().clone();
        let change = async |record: &mut RunRecord| {
            for entry in &mut record.entries {
                entry.effort.add(efforts.get(&entry.mark).copied().unwrap_or_default());
            }
            self.add_unrecorded_cost(record, &cost);
            record.tip = tip.cloned().or(record.tip.take());
            record.copy_outcomes(&store, refs.git(), tip).await.map(drop)
        };
        let updated = Records(refs).update(&self.team.name, change).await;
        if updated.is_ok() {
            *self.recorded_dollars.lock() = cost.dollars.unwrap_or_default();
        } else {
            // The next update gets another chance to record them.
            for (mark, effort) in efforts {
                self.add_effort(&mark, effort);
            }
        }
        updated
    }

    /// Adds to the run's total whatever it lacks of what this start has `spent`. Other machines add theirs.
    fn add_unrecorded_cost(&self, record: &mut RunRecord, spent: &Cost) {
        let mut total = record.read_cost(Cost::default());
        if let Some(dollars) = spent.dollars {
            *total.dollars.get_or_insert(0.0) += dollars - *self.recorded_dollars.lock();
        }
        total.uncounted.extend(spent.uncounted.iter().cloned());
        record.cost = Some(total);
    }
}
