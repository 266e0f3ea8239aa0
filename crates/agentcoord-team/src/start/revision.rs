//! Turns the [decision](super::decision) into the record for the coming run, without storing it.

use std::collections::{BTreeSet, HashMap};

use agentcoord::backend::Store;
use agentcoord::core::task::Task;
use agentcoord_git::CommitId;
use agentcoord_plan::Part;

use super::decision::{Decision, Verdict, decide};
use super::earlier::{EarlierWork, Treatment, list_earlier_work};
use super::split::Division;
use super::survey::Survey;
use crate::agent::Cost;
use crate::error::{Remedies, Result, TeamError};
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::{Entry, EntryKind, Outcome, RunRecord};
use crate::state::{LastStop, list_left_out};
use crate::team::Team;

const MAX_RETIRED: usize = 500;

/// The record for the coming run.
#[derive(Debug)]
pub(super) struct Revision {
    pub(super) record: RunRecord,
    /// The tasks that the queue already has for it, by mark.
    pub(super) tasks: HashMap<Mark, Task>,
    /// The open entries whose work has landed, but is neither on the target nor merged.
    pub(super) missing: Vec<Entry>,
    /// What becomes of finished work, unless the run simply continues.
    pub(super) earlier: Vec<EarlierWork>,
    /// The titles of the tasks that leave the run before an agent has read what a person has sent them.
    pub(super) unheard: Vec<String>,
    /// Whether an agent has yet to split some of the plan.
    pub(super) is_provisional: bool,
    /// Whether the last run has ended, and there's nothing new to do.
    pub(super) is_over: bool,
}

impl Team {
    /// Works out the record for the coming run from today's plan and from what became of the last run.
    pub(super) async fn revise(&self, store: &Store, survey: &Survey) -> Result<Revision> {
        let Division {
            parts,
            rulings,
            is_provisional,
        } = self.divide_work(survey)?;
        let (left_out, parts): (Vec<Part>, Vec<Part>) = parts.into_iter().partition(|part| part.left_out.is_some());
        let head = self.refs.git().find_head()?;
        let copy = self.refs.name_copy()?;
        let facts = self.gather_facts(survey, &parts, rulings, &copy)?;

        let decision = decide(&facts);

        let mut entries = build_entries(&decision, head.as_ref(), &copy);
        let mut tasks = survey.tasks.clone();
        self.adopt_tasks(store, &mut entries, &mut tasks).await?;
        entries.extend(self.continue_follow_ups(&survey.record, decision.has_ended));
        let unheard = survey.record.pass_on_messages(&mut entries);

        // An adopted task may be finished already, so only now is it clear whether there's anything to do.
        let is_settled = |entry: &Entry| entry.is_finished() && !needs_another_turn(entry);
        let is_over = decision.has_ended && !is_provisional && entries.iter().all(is_settled);
        if !is_over {
            set_earlier_work_aside(&mut entries, decision.has_ended, &survey.list_missing());
        }

        // Before the split, the list would only be a guess.
        let mut earlier = list_earlier_work(&decision, self.options.starts_over);
        if is_provisional || self.simply_continues(&survey.record, &earlier) {
            earlier.clear();
        }

        let mut record = self.build_record(survey, entries, left_out);
        if !is_over {
            record.merged_at = None;
        }
        let is_new_run = self.options.starts_over || (decision.has_ended && !is_over);
        let last_start = LastStop::read(&self.dir(), &survey.record).unwrap_or_default().cost;
        record.cost = Some(if is_new_run {
            Cost::default()
        } else {
            survey.record.read_cost(last_start)
        });

        Ok(Revision {
            earlier,
            unheard,
            record,
            tasks,
            missing: decision.missing.into_iter().cloned().collect(),
            is_provisional,
            is_over,
        })
    }

    /// Returns whether the run picks up where it left off, so that there's nothing to say about `earlier` work.
    fn simply_continues(&self, old: &RunRecord, earlier: &[EarlierWork]) -> bool {
        if self.is_plan_edited(old) || !self.overrulings.is_empty() {
            return false;
        }
        let stays_finished =
            |work: &EarlierWork| matches!(work.treatment, Treatment::DoneEarlier | Treatment::Cancelled);
        earlier.iter().all(stays_finished)
    }

    /// The plan has no say about follow-ups, so they stay until the run ends or starts over.
    fn continue_follow_ups(&self, old: &RunRecord, has_ended: bool) -> Vec<Entry> {
        let mut follow_ups = Vec::new();
        for entry in old.entries.iter().filter(|entry| entry.kind() == EntryKind::FollowUp) {
            let outcome = match entry.outcome {
                _ if self.options.starts_over => continue,
                Some(Outcome::Failed { .. }) if self.options.retries => None,
                // The person has merged the run without it.
                Some(Outcome::Failed { .. }) if has_ended => continue,
                _ => entry.outcome.clone(),
            };
            follow_ups.push(Entry {
                outcome,
                ..entry.clone()
            });
        }
        follow_ups
    }

    fn build_record(&self, survey: &Survey, entries: Vec<Entry>, left_out: Vec<Part>) -> RunRecord {
        let mut record = RunRecord {
            base: survey.base.as_ref().map(|base| base.branch.clone()),
            target: self.target.clone(),
            is_pushed: self.refs.remote.is_some(),
            retired: list_retired(&survey.record, &entries),
            entries,
            ..survey.record.clone()
        };

        // A run can be continued without naming its plan, and then keeps what it knew about that.
        if let Some(plan) = &self.options.plan {
            record.plan = Some(plan.clone());
            record.digest.clone_from(&self.digest);
            record.left_out = left_out;
        }
        if self.splits_with_agent()
            && let Some(file) = self.work.file()
        {
            record.rest = file.digest_rest(&record.list_parts());
        }
        // The person may have ticked an item that had a message waiting.
        record.open_follow_ups();
        record
    }

    /// Refuses a run that has no tasks, or that would have to guess what became of some.
    pub(super) fn ensure_runnable(&self, survey: &Survey, revision: &Revision) -> Result<()> {
        self.ensure_nothing_is_missing(survey, revision)?;
        self.ensure_has_work(revision)
    }

    /// Work that has landed and then disappeared is only done again if the person has asked for that.
    fn ensure_nothing_is_missing(&self, survey: &Survey, revision: &Revision) -> Result<()> {
        if revision.missing.is_empty() || self.options.repeats_missing {
            return Ok(());
        }

        let tip = survey.target.tip.as_ref();
        let trailers = match tip {
            Some(tip) => Trailers::scan(self.refs.git(), tip)?,
            None => Trailers::default(),
        };
        let commits = revision.missing.iter().filter_map(Entry::commit);
        let last_known = revision.record.tip.as_ref().or(revision.missing[0].commit());
        let is_changed = |entry: &Entry| {
            survey
                .state
                .find_task(&entry.mark)
                .is_some_and(|task| task.fate.is_changed_by_hand())
        };
        // Once the run has been merged without the work, bringing its branch back would change nothing.
        let is_restorable = survey.record.merged_at.is_none() && !revision.missing.iter().all(is_changed);
        let can_be_dropped = |entry: &&Entry| survey.keeps_target && survey.tasks.contains_key(&entry.mark);
        let droppable = revision.missing.iter().filter(can_be_dropped);
        let remedies = Remedies {
            droppable: droppable.map(|entry| entry.id.clone()).collect(),
            commit: if is_restorable { last_known.cloned() } else { None },
            reverts: commits
                .filter_map(|commit| trailers.find_revert(commit).cloned())
                .collect(),
            may_be_present: revision.missing.iter().any(is_changed),
            has_branch: tip.is_some() || survey.target.local.is_some(),
            remote: self.refs.remote.clone(),
        };
        Err(TeamError::WorkMissing {
            branch: self.target.clone(),
            titles: revision.missing.iter().map(|entry| entry.part.title.clone()).collect(),
            remedies: Box::new(remedies),
        })
    }

    fn ensure_has_work(&self, revision: &Revision) -> Result<()> {
        let record = &revision.record;
        // A plan that has yet to be split may still turn out to have tasks.
        if !record.entries.is_empty() || revision.is_provisional {
            return Ok(());
        }
        // A required part that's left out is still work, even though it gets no task.
        let is_required = |part: &Part| !part.is_ticked && part.left_out.as_ref().is_some_and(|one| one.is_required);
        if record.left_out.iter().any(is_required) {
            return Ok(());
        }

        let plan = self.options.plan.clone().unwrap_or_else(|| "the queue".to_owned());
        let items: Vec<_> = list_left_out(record)
            .into_iter()
            .map(|item| (item.title, item.reason))
            .collect();
        if items.is_empty() {
            return Err(TeamError::NoTasks(plan));
        }
        Err(TeamError::AllLeftOut { plan, items })
    }
}

/// Carries out the verdicts. The person has `head` checked out, and `copy` names their copy of the plan.
fn build_entries(decision: &Decision<'_>, head: Option<&CommitId>, copy: &str) -> Vec<Entry> {
    let mut entries = Vec::new();
    for &(part, verdict) in &decision.verdicts {
        entries.push(match verdict {
            Verdict::Skip => continue,
            Verdict::Add => Entry::new(part.clone(), head.cloned()),
            Verdict::Redo(old) => Entry {
                repeats: old.is_done().then(|| old.mark.clone()),
                ..Entry::new(part.clone(), head.cloned())
            },
            // Any tick that it has lost so far is forgotten, or the next start would undo the person's choice.
            Verdict::Accept(old) => Entry {
                ticked_in: None,
                added_at: head.cloned(),
                ..continue_entry(old, part, old.outcome.clone(), copy)
            },
            Verdict::Keep(old) => continue_entry(old, part, old.outcome.clone(), copy),
            Verdict::Retry(old) => continue_entry(old, part, None, copy),
            Verdict::Close(old) => {
                let reason = "it's ticked in the plan".to_owned();
                continue_entry(old, part, Some(Outcome::Unchanged { reason }), copy)
            }
        });
    }

    // If an entry repeats finished work, any tick in the history so far was for the first time that it was done. So
    // only the commits after `head` may count as having ticked it.
    for entry in entries
        .iter_mut()
        .filter(|entry| entry.repeats.is_some() && !entry.is_done())
    {
        entry.added_at = head.cloned();
    }
    entries
}

fn continue_entry(old: &Entry, part: &Part, outcome: Option<Outcome>, copy: &str) -> Entry {
    let mut entry = Entry {
        part: part.clone(),
        outcome,
        ..old.clone()
    };
    // A cancelled task of an earlier run may have been retried.
    entry.is_earlier &= entry.is_finished();
    // If this copy loses the tick later, the person wants the work done again.
    if part.is_ticked && entry.ticked_in.is_none() {
        entry.ticked_in = Some(copy.to_owned());
    }
    entry
}

/// Keeps the coming run from taking credit for a run that has ended, or for `missing` work.
fn set_earlier_work_aside(entries: &mut Vec<Entry>, has_ended: bool, missing: &BTreeSet<Mark>) {
    for entry in entries.iter_mut().filter(|entry| entry.is_finished()) {
        if has_ended || missing.contains(&entry.mark) {
            entry.is_earlier = true;
        }
    }
    entries.retain(|entry| !can_be_forgotten(entry));
}

/// Returns whether an entry is from an earlier run, and the record no longer needs it to prevent a repeat.
fn can_be_forgotten(entry: &Entry) -> bool {
    if !entry.is_earlier || needs_another_turn(entry) {
        return false;
    }
    // Once an item is ticked, the plan itself says that it's done. And nothing would ask for a follow-up again.
    entry.part.is_ticked || entry.kind() == EntryKind::FollowUp
}

/// Returns whether an entry is done, but its agent is still owed a turn.
fn needs_another_turn(entry: &Entry) -> bool {
    entry.is_done() && entry.is_owed_a_turn()
}

/// Lists the latest retired entries, including any that `old` has and `entries` lacks.
fn list_retired(old: &RunRecord, entries: &[Entry]) -> Vec<Entry> {
    let marks: BTreeSet<&Mark> = entries.iter().map(|entry| &entry.mark).collect();
    let dropped = old.entries.iter().filter(|entry| !marks.contains(&entry.mark));

    let mut retired: Vec<Entry> = old.retired.iter().chain(dropped).cloned().collect();
    retired.drain(..retired.len().saturating_sub(MAX_RETIRED));
    retired
}
