//! Gathers what the [decision](super::decision) needs from the plan, the queue and git. This changes nothing.

use std::collections::BTreeSet;

use agentcoord::core::task::Task;
use agentcoord_plan::{Part, PartKey};
use agentcoord_util::digest::short_digest;

use super::decision::{Delivery, Facts, list_open_keys};
use super::split::Division;
use super::survey::{Merge, Survey};
use crate::error::Result;
use crate::marks::Mark;
use crate::record::{Entry, RunRecord};
use crate::team::{Team, Work};

impl Team {
    /// `copy` names the person's copy of the plan, which has these `parts`.
    pub(super) fn gather_facts<'a>(&self, survey: &'a Survey, parts: &'a [Part], copy: &str) -> Result<Facts<'a>> {
        Ok(Facts {
            record: &survey.record,
            parts,
            delivery: self.find_delivery(survey),
            missing: survey.missing.clone(),
            unticked: self.find_unticked(&survey.record, parts, copy)?,
            has_plan: self.options.plan.is_some(),
            starts_over: self.options.starts_over,
            retries: self.options.retries,
        })
    }

    /// Lists what there is to do today, whether that comes from a plan or from the queue.
    pub(super) fn divide_work(&self, survey: &Survey) -> Result<Division> {
        match &self.work {
            Work::Plan { file, .. } => self.divide(file, &survey.record),
            Work::Tasks(tasks) => Ok(self.divide_tasks(tasks, survey)),
        }
    }

    fn divide_tasks(&self, tasks: &[Task], survey: &Survey) -> Division {
        let old = &survey.record;
        let awaits_import = self.options.plan.is_some() && tasks.is_empty();
        let mut parts = Vec::new();
        let mut known = BTreeSet::new();

        // Without a plan, or before it's imported, nothing says that an entry is no longer wanted.
        if (self.options.plan.is_none() || awaits_import) && !self.options.starts_over {
            for entry in old.list_items() {
                let is_lost = old.plan.is_none() && !entry.is_done() && !survey.tasks.contains_key(&entry.mark);
                if !is_lost {
                    parts.push(entry.part.clone());
                }
            }
            known.extend(old.entries.iter().map(|entry| &entry.mark));
        }

        let new = tasks.iter().filter(|task| !known.contains(&Mark::of_task(task)));
        parts.extend(new.map(|task| Part::named(self.derive_key(task), &task.title)));
        Division {
            parts,
            is_provisional: awaits_import,
        }
    }

    /// An issue or a JSON line is the same each time it's imported. Any other task exists only once.
    pub(super) fn derive_key(&self, task: &Task) -> PartKey {
        let id = task.id.as_str();
        let line_key = task
            .record
            .key
            .as_deref()
            .filter(|key| task.issue.is_none() && !key.contains(id));
        PartKey::new(match self.options.plan {
            Some(_) => short_digest([line_key.unwrap_or(id), &task.title]),
            None => short_digest([id, &task.created_at.to_string()]),
        })
    }

    fn find_delivery(&self, survey: &Survey) -> Delivery {
        let is_own_branch = survey.base.is_some() && self.target == format!("team/{}", self.name);
        match survey.merge {
            Merge::Edited | Merge::Complete => Delivery::Merged,
            Merge::Unmerged if self.options.onto.is_some() && !is_own_branch => Delivery::Direct,
            Merge::Unmerged => Delivery::Pending,
        }
    }

    /// Lists the open parts that were finished, and then ticked in the person's own copy or its history.
    fn find_unticked(&self, old: &RunRecord, parts: &[Part], copy: &str) -> Result<BTreeSet<PartKey>> {
        if self.work.file().is_none() {
            return Ok(BTreeSet::new());
        }
        let open = list_open_keys(parts);
        let finished = old.entries.iter().filter(|entry| entry.is_finished());
        let candidates: Vec<&Entry> = finished.filter(|entry| open.contains(&entry.part.key)).collect();

        let ticked_here = candidates
            .iter()
            .filter(|entry| entry.ticked_in.as_deref() == Some(copy));
        let mut unticked: BTreeSet<PartKey> = ticked_here.map(|entry| entry.part.key.clone()).collect();
        if let Some(plan) = self.tracked_plan() {
            unticked.extend(plan.find_ticked(candidates, &self.refs.git().resolve_head()?)?);
        }
        Ok(unticked)
    }
}
