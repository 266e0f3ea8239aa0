//! Gathers what the [decision](super::decision) needs from the plan, the queue and git. This changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::core::task::Task;
use agentcoord_plan::{Part, PartKey, PlanFile, Ruling};
use agentcoord_util::digest::short_digest;

use super::decision::{Delivery, Facts};
use super::split::Division;
use super::survey::{Merge, Survey};
use crate::error::Result;
use crate::marks::Mark;
use crate::record::Entry;
use crate::team::{Team, Work};

impl Team {
    /// `copy` names the person's copy of the plan, which has these `parts`. `rulings` come from the agent's split.
    pub(super) fn gather_facts<'a>(
        &self,
        survey: &'a Survey,
        parts: &'a [Part],
        rulings: BTreeMap<PartKey, Ruling>,
        copy: &str,
    ) -> Result<Facts<'a>> {
        let mut facts = Facts {
            record: &survey.record,
            parts,
            delivery: self.find_delivery(survey),
            missing: survey.missing.clone(),
            unticked: BTreeSet::new(),
            rulings,
            overrulings: self.overrulings.clone(),
            has_plan: self.options.plan.is_some(),
            is_split_by_agent: self.splits_with_agent(),
            starts_over: self.options.starts_over,
            retries: self.options.retries,
        };
        if let Some(file) = self.work.file() {
            let repeats = find_repeats(file, survey, &facts);
            facts.rulings.extend(repeats);
            facts.unticked = self.find_unticked(file, survey, &facts, copy)?;
        }
        Ok(facts)
    }

    /// Lists what there is to do today, whether that comes from a plan or from the queue.
    pub(super) fn divide_work(&self, survey: &Survey) -> Result<Division> {
        match &self.work {
            Work::Plan { file, .. } => self.divide(file, survey),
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
            rulings: BTreeMap::new(),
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

    /// Lists the finished entries that were ticked in the person's own copy, its history or the target, and are open again.
    fn find_unticked(
        &self,
        file: &PlanFile,
        survey: &Survey,
        facts: &Facts<'_>,
        copy: &str,
    ) -> Result<BTreeSet<PartKey>> {
        let saved = survey
            .saved
            .as_ref()
            .filter(|saved| saved.copy.as_deref() == Some(copy));
        let mut unticked = BTreeSet::new();
        let mut candidates = Vec::new();

        for (part, entry) in facts.match_entries() {
            // A finished item may have been summed up in a sentence, which has no checkbox to be open.
            let is_open = !part.is_ticked && (part.key == entry.part.key || file.has_open_box(part));
            // A dropped item has lost its tick too, but that's no request to do it again.
            let is_dropped = !entry.is_done() && survey.record.find_dropped(entry).is_some();
            if !is_open || !entry.is_finished() || is_dropped {
                continue;
            }
            let has_reopened_step = saved.is_some_and(|saved| file.reopens(part, &entry.part, &saved.file));
            if has_reopened_step || entry.ticked_in.as_deref() == Some(copy) {
                unticked.insert(entry.part.key.clone());
            } else {
                candidates.push(entry);
            }
        }

        if let Some(plan) = self.tracked_plan() {
            unticked.extend(plan.find_ticked(candidates, &self.refs.git().resolve_head()?)?);
            if let Some(tip) = &survey.target.tip {
                let mut rejected = plan.find_rejected(&survey.record, tip)?;
                // The person's own copy has the last word.
                rejected.retain(|key| facts.parts.iter().all(|part| part.key != *key || !part.is_ticked));
                unticked.extend(rejected);
            }
        }
        Ok(unticked)
    }
}

/// Finds the new parts that ask for what a finished entry has done, as after its heading has changed. They run in any
/// case, but the person should know.
fn find_repeats(file: &PlanFile, survey: &Survey, facts: &Facts<'_>) -> BTreeMap<PartKey, Ruling> {
    let (parts, entries): (BTreeSet<&PartKey>, BTreeSet<&Mark>) = facts
        .match_entries()
        .into_iter()
        .map(|(part, entry)| (&part.key, &entry.mark))
        .unzip();
    let finished = survey.record.list_items().filter(|entry| entry.is_finished());
    let mut gone: Vec<&Entry> = finished.filter(|entry| !entries.contains(&entry.mark)).collect();

    let mut repeats = BTreeMap::new();
    for part in facts
        .parts
        .iter()
        .filter(|part| !part.is_ticked && !parts.contains(&part.key))
    {
        let is_repeated = |entry: &&Entry| file.repeats(part, &entry.part, survey.saved_plan());
        if let Some(position) = gone.iter().position(is_repeated) {
            repeats.insert(part.key.clone(), Ruling::Again(gone.remove(position).part.key.clone()));
        }
    }
    repeats
}
