//! Gives each tag that a worker names its own [`Backoff`], so that one kind's outage doesn't slow the others.
//!
//! An outage may also fail a few tasks of many tags. So failures count towards a backoff of the whole worker too, until
//! their own tag has enough of them to explain them.
//!
//! Within a tag, each group backs off by itself too. For the tag and the worker, a group's failures only count as one.

use agentcoord_core::agent::{ANY_TAG, BackoffReport};
use agentcoord_core::limits;
use agentcoord_core::task::{SkippedGroup, TaskRecord};
use tokio::time::Instant;

use super::backoff::{Backoff, PauseLimits, Suspect};
use super::group_backoffs::GroupBackoffs;
use crate::workflow::replay::RunSummary;

pub(super) struct TagBackoffs {
    /// The worker's tags. Without any, `kinds` has a single item for all tasks.
    tags: Vec<String>,
    kinds: Vec<Kind>,
    pub(super) overall: Backoff,
    /// Whether a slot is making the one claim that's allowed at a time while any group is backing off.
    has_lone_claim: bool,
}

struct Kind {
    backoff: Backoff,
    groups: GroupBackoffs,
    /// Whether a slot is claiming the one task that may start after a pause.
    is_probed: bool,
}

impl Kind {
    fn is_healthy(&self) -> bool {
        self.backoff.resume_at().is_none()
    }

    fn needs_probe(&self, now: Instant) -> bool {
        !self.is_probed && self.backoff.resume_at().is_some_and(|at| at <= now)
    }

    fn is_open(&self, now: Instant) -> bool {
        self.is_healthy() || self.needs_probe(now)
    }
}

/// How one claim differs from a claim for all the worker's tags, which it refers to by their positions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Selection {
    skipped: Vec<usize>,
    probed: Vec<usize>,
    is_lone_claim: bool,
}

impl Selection {
    pub(super) fn is_partial(&self) -> bool {
        !self.skipped.is_empty()
    }
}

impl TagBackoffs {
    pub(super) fn new(tags: Vec<String>, limits: PauseLimits) -> Self {
        let new_kind = |tag: Option<&String>| Kind {
            backoff: Backoff::new(limits, tag.cloned()),
            groups: GroupBackoffs::new(limits, tag.cloned()),
            is_probed: false,
        };
        let kinds = match tags.len() {
            ..=1 => vec![new_kind(None)],
            _ => tags.iter().map(|tag| new_kind(Some(tag))).collect(),
        };

        Self {
            tags,
            kinds,
            overall: Backoff::new(limits, None),
            has_lone_claim: false,
        }
    }

    pub(super) fn is_backing_off(&self) -> bool {
        self.overall.resume_at().is_some() || !self.kinds.iter().all(Kind::is_healthy) || self.has_failing_group()
    }

    fn failing_groups(&self) -> impl Iterator<Item = &Backoff> {
        self.kinds.iter().flat_map(|kind| kind.groups.active())
    }

    fn has_failing_group(&self) -> bool {
        self.failing_groups().next().is_some()
    }

    /// Returns whether an idle slot has to wait for another one's claim. Otherwise, they could all get tasks from a group
    /// whose pause has just ended.
    pub(super) fn is_claim_taken(&self) -> bool {
        self.has_lone_claim && self.has_failing_group()
    }

    /// Lists the groups whose pauses haven't ended, which an idle slot's claim skips.
    pub(super) fn paused_groups(&self, now: Instant) -> Vec<SkippedGroup> {
        self.list_groups(|backoff| backoff.resume_at().is_some_and(|at| at > now))
    }

    /// Lists all the groups that are backing off, for a claim that probes nothing.
    pub(super) fn unhealthy_groups(&self) -> Vec<SkippedGroup> {
        self.list_groups(|_| true)
    }

    fn list_groups(&self, is_skipped: impl Fn(&Backoff) -> bool) -> Vec<SkippedGroup> {
        let mut skipped = Vec::new();
        for (position, kind) in self.kinds.iter().enumerate() {
            let tag = self.tags.get(position).map_or(ANY_TAG, String::as_str);
            let backoffs = kind.groups.active().filter(|backoff| is_skipped(backoff));
            skipped.extend(backoffs.filter_map(|backoff| Some(SkippedGroup::new(tag, backoff.group()?))));
        }
        skipped.truncate(limits::SKIPPED_GROUPS);
        skipped
    }

    pub(super) fn report(&self, now: Instant) -> Vec<BackoffReport> {
        let all = self.kinds.iter().map(|kind| &kind.backoff).chain([&self.overall]);
        let groups = self.failing_groups().filter(|backoff| !backoff.is_stale(now));
        all.chain(groups).filter_map(|backoff| backoff.report(now)).collect()
    }

    /// Returns whether there's any tag that a new claim may ask for.
    pub(super) fn has_open_tag(&self, now: Instant) -> bool {
        self.kinds.iter().any(|kind| kind.is_open(now))
    }

    pub(super) fn needs_probe(&self, now: Instant) -> bool {
        let is_pause_over = |backoff: &Backoff| backoff.resume_at().is_some_and(|at| at <= now);
        let has_due_group = !self.has_lone_claim && self.failing_groups().any(is_pause_over);
        has_due_group || self.kinds.iter().any(|kind| kind.needs_probe(now))
    }

    /// Returns when the next of the tags' pauses ends.
    pub(super) fn next_resume_at(&self, now: Instant) -> Option<Instant> {
        let ends = self.kinds.iter().filter_map(|kind| kind.backoff.resume_at());
        ends.filter(|at| *at > now).min()
    }

    /// Chooses the tags of a claim. Until it's [released](Self::release), no other claim gets those that it probes.
    pub(super) fn select(&mut self, now: Instant) -> Selection {
        let mut selection = Selection {
            is_lone_claim: !self.has_lone_claim && self.has_failing_group(),
            ..Selection::default()
        };
        self.has_lone_claim |= selection.is_lone_claim;

        for (position, kind) in self.kinds.iter_mut().enumerate() {
            if kind.needs_probe(now) {
                kind.is_probed = true;
                selection.probed.push(position);
            } else if !kind.is_healthy() {
                selection.skipped.push(position);
            }
        }
        selection
    }

    pub(super) fn release(&mut self, selection: &mut Selection) {
        if selection.is_lone_claim {
            self.has_lone_claim = false;
        }
        for position in std::mem::take(selection).probed {
            self.kinds[position].is_probed = false;
        }
    }

    /// Returns whether a new claim would ask for a tag that this one skips.
    pub(super) fn can_widen(&self, selection: &Selection, now: Instant) -> bool {
        let mut skipped = selection.skipped.iter();
        skipped.any(|&position| self.kinds[position].is_open(now))
    }

    pub(super) fn selected_tags(&self, selection: &Selection) -> Vec<String> {
        self.filter_tags(|position| !selection.skipped.contains(&position))
    }

    /// Returns the tags for a claim that probes nothing, or `None` if there are none.
    pub(super) fn healthy_tags(&self) -> Option<Vec<String>> {
        let has_any = self.kinds.iter().any(Kind::is_healthy);
        has_any.then(|| self.filter_tags(|position| self.kinds[position].is_healthy()))
    }

    fn filter_tags(&self, is_wanted: impl Fn(usize) -> bool) -> Vec<String> {
        let wanted = self
            .tags
            .iter()
            .enumerate()
            .filter(|(position, _)| is_wanted(*position));
        wanted.map(|(_, tag)| tag.clone()).collect()
    }

    /// Returns the tags that a task could have been claimed by.
    fn of_task<'a>(&'a mut self, task: &'a TaskRecord) -> impl Iterator<Item = &'a mut Kind> {
        let tags = &self.tags;
        let matches = move |position: usize| tags.get(position).is_none_or(|tag| task.tags.contains(tag));
        let kinds = self.kinds.iter_mut().enumerate();
        kinds.filter_map(move |(position, kind)| matches(position).then_some(kind))
    }

    /// Updates each backoff that applies to a task.
    fn update(&mut self, task: &TaskRecord, change: impl Fn(&mut Backoff)) {
        change(&mut self.overall);
        for kind in self.of_task(task) {
            change(&mut kind.backoff);
            if let Some(backoff) = task.facts().group().and_then(|group| kind.groups.find(group)) {
                change(backoff);
            }
        }
    }

    pub(super) fn record_start(&mut self, task: &TaskRecord, now: Instant) {
        self.update(task, |backoff| backoff.record_start(now));
        for kind in &mut self.kinds {
            kind.groups.forget_stale(now);
        }
    }

    pub(super) fn record_steps(&mut self, task: &TaskRecord, summary: &RunSummary) {
        self.update(task, |backoff| backoff.record_steps(summary));
    }

    /// Records any outcome that's no sign of an outage.
    pub(super) fn record_success(&mut self, task: &TaskRecord) {
        self.update(task, Backoff::reset);
        if let Some(group) = task.facts().group() {
            self.of_task(task).for_each(|kind| drop(kind.groups.remove(group)));
        }
    }

    /// Records a failed attempt, and returns whether it starts a pause. See [`Backoff::record_failure`].
    pub(super) fn record_failure(
        &mut self,
        task: &TaskRecord,
        summary: &RunSummary,
        claimed_at: Option<Instant>,
        now: Instant,
    ) -> bool {
        let group = task.facts().group();
        let own_suspect = Suspect::Task(task.id.to_string());
        let suspect = group.map_or_else(|| own_suspect.clone(), |group| Suspect::Group(group.to_owned()));

        if let Some(group) = group {
            self.of_task(task).for_each(|kind| kind.groups.track(group));
        }
        self.record_steps(task, summary);

        let mut starts_pause = false;
        let mut is_explained = false;
        let mut has_given_up = false;
        for kind in self.of_task(task) {
            // A group that's known to be failing is no new sign of an outage, however quiet the others are.
            let own_backoff = group.and_then(|group| kind.groups.find(group));
            let is_known = own_backoff.is_some_and(|backoff| backoff.suspects_outage());
            if !is_known || kind.backoff.suspects_outage() {
                starts_pause |= kind.backoff.record_failure(&suspect, claimed_at, now);
            }
            is_explained |= is_known || kind.backoff.suspects_outage();

            if kind.backoff.has_given_up() {
                has_given_up = true;
                // The tasks are to blame, so there's no point in starting over for each group.
                kind.groups.forget_all();
            } else if let Some(backoff) = group.and_then(|group| kind.groups.find(group)) {
                starts_pause |= backoff.record_failure(&own_suspect, claimed_at, now);
                has_given_up |= backoff.has_given_up();
            }
        }

        // Failures that are explained don't lengthen the worker's pause, so nothing else would ever end it.
        if has_given_up {
            self.overall.forget();
        }
        // The tag's earlier failures no longer count either, unless the worker is already backing off.
        if is_explained && self.overall.resume_at().is_none() {
            self.overall.forget();
        }
        if !is_explained {
            starts_pause |= self.overall.record_failure(&suspect, claimed_at, now);
        }
        starts_pause
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
