//! Gives each tag that a worker names its own [`Backoff`], so that one kind's outage doesn't slow the others.
//!
//! An outage may also fail a few tasks of many tags. So failures count towards a backoff of the whole worker too, until
//! their own tag has enough of them to explain them.

use agentcoord_core::agent::BackoffReport;
use tokio::time::Instant;

use super::backoff::{Backoff, PauseLimits};
use crate::workflow::replay::Headway;

pub(super) struct TagBackoffs {
    /// The worker's tags. Without any, `kinds` has a single item for all tasks.
    tags: Vec<String>,
    kinds: Vec<Kind>,
    pub(super) overall: Backoff,
}

struct Kind {
    backoff: Backoff,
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
        }
    }

    pub(super) fn is_backing_off(&self) -> bool {
        self.overall.resume_at().is_some() || !self.kinds.iter().all(Kind::is_healthy)
    }

    pub(super) fn report(&self, now: Instant) -> Vec<BackoffReport> {
        let all = self.kinds.iter().map(|kind| &kind.backoff).chain([&self.overall]);
        all.filter_map(|backoff| backoff.report(now)).collect()
    }

    /// Returns whether there's any tag that a new claim may ask for.
    pub(super) fn has_open_tag(&self, now: Instant) -> bool {
        self.kinds.iter().any(|kind| kind.is_open(now))
    }

    pub(super) fn needs_probe(&self, now: Instant) -> bool {
        self.kinds.iter().any(|kind| kind.needs_probe(now))
    }

    /// Returns when the next of the tags' pauses ends.
    pub(super) fn next_resume_at(&self, now: Instant) -> Option<Instant> {
        let ends = self.kinds.iter().filter_map(|kind| kind.backoff.resume_at());
        ends.filter(|at| *at > now).min()
    }

    /// Chooses the tags of a claim. Until it's [released](Self::release), no other claim gets those that it probes.
    pub(super) fn select(&mut self, now: Instant) -> Selection {
        let mut selection = Selection::default();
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

    /// Returns the backoffs of the tags that a task could have been claimed by.
    fn of_task<'a>(&'a mut self, task_tags: &'a [String]) -> impl Iterator<Item = &'a mut Backoff> {
        let tags = &self.tags;
        let matches = move |position: usize| tags.get(position).is_none_or(|tag| task_tags.contains(tag));
        let kinds = self.kinds.iter_mut().enumerate();
        kinds.filter_map(move |(position, kind)| matches(position).then_some(&mut kind.backoff))
    }

    pub(super) fn record_start(&mut self, task_tags: &[String], now: Instant) {
        self.overall.record_start(now);
        self.of_task(task_tags).for_each(|backoff| backoff.record_start(now));
    }

    pub(super) fn record_headway(&mut self, task_tags: &[String], headway: &Headway) {
        self.overall.record_headway(headway);
        self.of_task(task_tags)
            .for_each(|backoff| backoff.record_headway(headway));
    }

    /// Records any outcome that's no sign of an outage.
    pub(super) fn record_success(&mut self, task_tags: &[String]) {
        self.overall.reset();
        self.of_task(task_tags).for_each(Backoff::reset);
    }

    /// Records a failed attempt, and returns whether it starts a pause. See [`Backoff::record_failure`].
    pub(super) fn record_failure(
        &mut self,
        task: &str,
        task_tags: &[String],
        claimed_at: Option<Instant>,
        now: Instant,
    ) -> bool {
        let mut starts_pause = false;
        let mut is_explained = false;
        let mut has_given_up = false;
        for backoff in self.of_task(task_tags) {
            starts_pause |= backoff.record_failure(task, claimed_at, now);
            is_explained |= backoff.suspects_outage();
            has_given_up |= backoff.has_given_up();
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
            starts_pause |= self.overall.record_failure(task, claimed_at, now);
        }
        starts_pause
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// Fails one task for each of the tags in `failures`.
    fn after_failures(tags: &str, failures: &str, now: Instant) -> TagBackoffs {
        let mut backoffs = TagBackoffs::new(words(tags), PauseLimits::BATCH);
        for (task, tag) in words(failures).into_iter().enumerate() {
            backoffs.record_failure(&task.to_string(), &[tag], Some(now), now);
        }
        backoffs
    }

    #[test]
    fn failures_pause_their_own_tag_or_else_the_whole_worker() {
        // The worker's tags, the failures, the tags that are still healthy, and whether the whole worker pauses.
        let rows = [
            ("a b", "a a a a", Some("a b"), false),
            ("a b", "a a a a a", Some("b"), false),
            ("a b c", "a b c a b", Some("a b c"), true),
            ("a b c", "a a a a a b a a a", Some("b c"), false),
            ("a", "a a a a a", None, false),
            ("", "a b c d e", None, false),
        ];

        for (tags, failures, healthy, pauses_all) in rows {
            let backoffs = after_failures(tags, failures, Instant::now());
            assert_eq!(backoffs.healthy_tags(), healthy.map(words), "{failures}");
            assert_eq!(backoffs.overall.resume_at().is_some(), pauses_all, "{failures}");
        }
    }

    #[test]
    fn one_claim_at_a_time_probes_a_tag_after_its_pause() {
        let now = Instant::now();
        let mut backoffs = after_failures("a b", "a a a a a", now);
        backoffs.record_success(&words("b"));
        let early = backoffs.select(now);
        assert_eq!(backoffs.selected_tags(&early), ["b"]);

        let later = now + Duration::from_secs(1);
        assert_eq!(backoffs.next_resume_at(now), Some(later));
        let mut probe = backoffs.select(later);
        assert_eq!(backoffs.selected_tags(&probe), ["a", "b"]);
        assert!(!backoffs.can_widen(&early, later));

        // The probe has been given a task of the other tag.
        backoffs.release(&mut probe);
        backoffs.record_start(&words("b"), later);
        assert!(backoffs.can_widen(&early, later));
    }

    #[test]
    fn a_queue_of_bad_tasks_drains_whatever_their_tags() {
        let backoffs = after_failures("a b", &"a b ".repeat(100), Instant::now());
        assert!(!backoffs.is_backing_off());
    }
}
