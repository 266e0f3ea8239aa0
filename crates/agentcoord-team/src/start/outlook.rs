//! Describes a run that's about to start.

use std::collections::HashMap;

use agentcoord_git::branch_ref;
use agentcoord_land::LandContext;
use agentcoord_plan::Part;
use agentcoord_util::text::summarize_paths;
use serde::Serialize;

use super::earlier::EarlierWork;
use super::revision::Revision;
use super::survey::{Base, Role, Survey};
use crate::error::{Result, TeamError};
use crate::record::Records;
use crate::state::{Delivery, LeftOutItem, Tips, list_left_out, read_state};
use crate::team::Team;
use crate::team::prompt::{ATTACHMENTS_DIR, Briefing, Prompt};

/// What a run would do.
#[derive(Debug, Serialize)]
pub struct Outlook {
    /// The branch that it starts from.
    pub base: Option<String>,
    /// The tasks that are left to do.
    pub tasks: Vec<PlannedTask>,
    /// Whether those are only the importer's, because an agent has yet to split the plan.
    #[serde(rename = "provisional")]
    pub is_provisional: bool,
    /// What becomes of the open items that were finished before, unless the run simply continues.
    pub earlier: Vec<EarlierWork>,
    /// The parts of the plan that get no task.
    pub left_out: Vec<LeftOutItem>,
    /// The headings of the text that no task has.
    pub unassigned: Vec<String>,
    /// Anything else that the person should know.
    pub notes: Vec<String>,
    /// The prompt for the first task.
    pub prompt: String,
    /// The titles of the tasks that have failed.
    #[serde(skip)]
    pub failed: Vec<String>,
    /// Whether the last run has ended, and there's nothing new to do.
    #[serde(skip)]
    pub is_over: bool,
}

/// A task that's left to do.
#[derive(Debug, Serialize)]
pub struct PlannedTask {
    /// What it's called.
    pub title: String,
    /// The titles of the tasks that it waits for.
    pub after: Vec<String>,
}

impl Team {
    /// Works out what a run would do. This leaves the run as it is, and starts no agent.
    pub async fn look_ahead(&self, context: LandContext<'_>) -> Result<Outlook> {
        let survey = self.survey(context, Role::First).await?;
        self.ensure_plan_is_current(&survey)?;
        let warning = self.guard_pull_request(context, &survey)?;
        let revision = self.revise(&context.invocation.store().await?, &survey).await?;
        self.ensure_runnable(&survey, &revision)?;

        let mut outlook = self.describe(context, &survey, &revision)?;
        outlook.notes.extend(warning);
        Ok(outlook)
    }

    pub(super) fn describe(&self, context: LandContext<'_>, survey: &Survey, revision: &Revision) -> Result<Outlook> {
        let record = &revision.record;
        let open: Vec<&Part> = record
            .entries
            .iter()
            .filter(|entry| entry.outcome.is_none())
            .map(|entry| &entry.part)
            .collect();
        let titles: HashMap<_, _> = open.iter().map(|part| (&part.key, &part.title)).collect();
        let describe = |part: &&Part| PlannedTask {
            title: part.title.clone(),
            after: part
                .after
                .iter()
                .filter_map(|key| titles.get(key).copied().cloned())
                .collect(),
        };

        let first = open.first();
        let briefing = Briefing {
            title: first.map_or("(the task)", |part| &part.title).to_owned(),
            description: first.and_then(|part| part.task.as_ref()?.description.clone()),
            dir: ATTACHMENTS_DIR.into(),
            ..Briefing::default()
        };
        let unassigned = match self.work.file() {
            Some(file) if self.splits_with_agent() && !revision.is_provisional => {
                file.list_unused_headings(&record.list_parts())
            }
            _ => Vec::new(),
        };
        let failed = record
            .entries
            .iter()
            .filter(|entry| entry.has_failed())
            .chain(survey.record.find_catch_up().filter(|entry| entry.has_failed()));

        Ok(Outlook {
            base: record.base.clone(),
            tasks: open.iter().map(describe).collect(),
            is_provisional: revision.is_provisional && self.splits_with_agent(),
            earlier: revision.earlier.clone(),
            left_out: list_left_out(record),
            unassigned,
            notes: if revision.is_over {
                Vec::new()
            } else {
                self.list_notes(context, survey, revision)?
            },
            prompt: Prompt::write(self, record, &self.options.agents[0], &briefing).text,
            failed: failed.map(|entry| entry.part.title.clone()).collect(),
            is_over: revision.is_over,
        })
    }

    fn list_notes(&self, context: LandContext<'_>, survey: &Survey, revision: &Revision) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        notes.extend(self.note_uncommitted_changes()?);

        if let Some(base) = &survey.base {
            notes.extend(self.list_notes_on_base(base)?);
            notes.extend(self.list_notes_on_vanished_plans(context)?);
            notes.extend(self.list_notes_on_review(survey, base));
            if self.builds_on_other_work(survey, revision) {
                notes.push(format!(
                    "{} has earlier work that isn't merged into {}, and this run builds on it",
                    self.target, base.branch
                ));
            }
        }
        Ok(notes)
    }

    fn note_uncommitted_changes(&self) -> Result<Option<String>> {
        let mut uncommitted = self.refs.git().uncommitted_files(&[])?;
        // Agents do see the plan and the files beside it, because those come with their prompts.
        if let Some(plan) = &self.options.plan {
            uncommitted.retain(|path| path.as_bytes() != plan.as_bytes());
        }
        uncommitted.retain(|path| self.siblings.iter().all(|sibling| sibling.path != *path));

        if uncommitted.is_empty() {
            return Ok(None);
        }
        let paths = summarize_paths(&uncommitted);
        Ok(Some(format!("agents won't see your uncommitted changes to {paths}")))
    }

    /// Points out the ways in which the run's starting point may not be what the person expects.
    fn list_notes_on_base(&self, base: &Base) -> Result<Vec<String>> {
        let git = self.refs.git();
        let branch = &base.branch;
        let mut notes = Vec::new();

        if git.current_branch()?.is_none() {
            notes.push(format!("HEAD is detached, so the run starts from {branch}"));
        }
        if let (Some(remote), Some(local)) = (&self.refs.remote, git.find_commit(&branch_ref(branch))?)
            && !git.is_ancestor(&local, &base.commit)?
        {
            notes.push(format!(
                "agents won't see the commits on {branch} that you haven't pushed to {remote}"
            ));
        }
        if let Some((upstream, count @ 1..)) = git.count_behind_upstream(branch, &base.commit)? {
            notes.push(format!(
                "{branch} is {count} {} behind {upstream}, which agents won't see unless you pull first",
                if count == 1 { "commit" } else { "commits" }
            ));
        }
        Ok(notes)
    }

    /// Points out what reviewers have done that the coming run won't take into account.
    fn list_notes_on_review(&self, survey: &Survey, base: &Base) -> Vec<String> {
        let target = &self.target;
        let mut notes = Vec::new();
        for task in survey.state.list_merged_drops() {
            notes.push(format!(
                "{} has the work of a task that you dropped, and this run won't remove it: {}",
                base.branch, task.name.title
            ));
        }
        if !survey.keeps_target || self.options.starts_over {
            return notes;
        }

        if let Some(remote) = &survey.ahead_remote {
            notes.push(format!(
                "{remote}/{target} has commits that {target} lacks, which agents won't see unless you pull them first"
            ));
        }
        match survey.state.delivery {
            Delivery::Unclear => notes.push(format!(
                "{} has only part of {target}, but this run builds on all of it, including any work that was rejected",
                base.branch
            )),
            Delivery::Unpulled => notes.push(format!(
                "{target} has been merged on the remote, so pull {} first",
                base.branch
            )),
            _ => {}
        }
        notes
    }

    /// Points out the unmerged runs whose plans are gone. A plan that has been both moved and edited looks like a new
    /// one, so this run may be about to repeat their work.
    fn list_notes_on_vanished_plans(&self, context: LandContext<'_>) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        for other in Records(&self.refs).list()? {
            if let Some(plan) = &other.plan
                && other.name != self.name
                && !self.settings.root.join(plan).exists()
                && other.merged_at.is_none()
                && read_state(context, &other, Tips::read(context, &other)?)?.awaits_review
            {
                notes.push(format!(
                    "{} has unmerged work for {plan}, which is gone; if this is the same plan, land that first",
                    other.target
                ));
            }
        }
        Ok(notes)
    }

    /// Returns whether the target has unmerged commits that the coming run's own tasks don't account for.
    fn builds_on_other_work(&self, survey: &Survey, revision: &Revision) -> bool {
        if !survey.keeps_target || self.options.starts_over {
            return false;
        }
        let landed_before = survey.record.list_landed().count();
        let still_in_run = revision.record.list_landed().count();

        // If none of its tasks has landed, whatever is unmerged has come from elsewhere. Otherwise, the only sign of
        // other work is that some landed tasks are leaving the run, as when they've been removed from the plan.
        still_in_run == 0 || still_in_run < landed_before
    }

    /// An outdated copy of the plan would take away the tasks that someone else has added, and repeat ticked ones.
    fn ensure_plan_is_current(&self, survey: &Survey) -> Result<()> {
        let git = self.refs.git();
        let (branch, latest) = match &survey.base {
            Some(base) => (&base.branch, Some(&base.commit)),
            None => (&self.target, survey.target.remote.as_ref()),
        };

        // Only a plan that's shared through a remote can have been changed by someone else.
        let (Some(plan), Some(latest), Some(remote)) = (self.tracked_plan(), latest, &self.refs.remote) else {
            return Ok(());
        };
        let Some(last_pulled) = git.merge_base(&git.resolve_head()?, latest)? else {
            return Ok(());
        };

        let has_changed_on_remote =
            git.find_object(&last_pulled, &plan.path)? != git.find_object(latest, &plan.path)?;
        if has_changed_on_remote {
            return Err(TeamError::PlanOutdated {
                plan: plan.path.to_string(),
                remote: remote.clone(),
                branch: branch.clone(),
            });
        }
        Ok(())
    }
}
