//! Turns what one run emits into pages, and keeps them until they're stored.

use std::collections::{BTreeSet, HashMap, VecDeque};

use agentcoord_core::limits;
use agentcoord_core::stream::PageId;

use super::page::{Entry, LOST, Page, START};

/// A page takes no more entries once it's this large.
const PAGE_BYTES: usize = 64 << 10;
/// Roughly what storing an entry or a page adds to the text in it.
const ENTRY_OVERHEAD: usize = 8;
const PAGE_OVERHEAD: usize = 48;

/// How far an unsaved step that has emitted something has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Emitting,
    /// It has a gap, so its remaining values are dropped.
    Cut,
    /// Its result is on its way. Even if the step is cancelled now, it may be saved.
    Saving,
}

#[derive(Debug, Default)]
pub(crate) struct Buffer {
    token: u64,
    /// The latest page, which may be from an earlier run.
    latest: PageId,
    total_bytes: usize,
    /// The steps that the next page inherits.
    inherited: Vec<String>,
    /// The one among them that's saved.
    last_saved: Option<String>,
    unsaved: HashMap<String, Stage>,
    /// Whether a reader may have values from any step, without the stored pages showing that.
    may_repeat_any_step: bool,
    /// Whether the next step has to wait for a saved step's reset to be stored, since no replay would repeat that.
    has_withdrawal: bool,
    /// What isn't in a page yet.
    pending: VecDeque<(String, Entry)>,
    /// The first one may have been sent. If so, its number is taken.
    unstored: VecDeque<Page>,
}

impl Buffer {
    /// Starts a task's stream.
    pub(crate) fn new(token: u64) -> Self {
        Self {
            token,
            latest: START,
            ..Self::default()
        }
    }

    /// Continues a stream after its last page, and resets those of the `streamed` steps that aren't among the `saved`.
    pub(crate) fn resume(token: u64, last: Option<&Page>, streamed: &[String], saved: &[String]) -> Self {
        let last_saved = saved.iter().rev().find(|step| streamed.contains(step)).cloned();
        let unsaved = streamed.iter().filter(|step| !saved.contains(step));

        Self {
            token,
            latest: last.map_or(LOST, |page| page.id),
            total_bytes: last.map_or(0, |page| page.total_bytes),
            inherited: Vec::from_iter(last_saved.clone()),
            last_saved,
            pending: unsaved.map(|step| (step.clone(), Entry::Reset)).collect(),
            ..Self::default()
        }
    }

    /// Has each step begin with a reset. Redis has lost some pages, so it may have lost their saved steps too.
    pub(crate) fn record_lost_pages(&mut self) {
        self.may_repeat_any_step = true;
    }

    pub(crate) fn push_value(&mut self, step: &str, json: String) {
        if self.may_repeat_any_step && !self.unsaved.contains_key(step) {
            self.pending.push_back((step.to_owned(), Entry::Reset));
        }

        let stage = self.unsaved.entry(step.to_owned()).or_insert(Stage::Emitting);
        if *stage != Stage::Emitting {
            return;
        }

        let total_bytes = self.total_bytes + json.len() + ENTRY_OVERHEAD;
        if total_bytes > limits::STREAM_BYTES {
            *stage = Stage::Cut;
            self.pending.push_back((step.to_owned(), Entry::Gap));
        } else {
            self.total_bytes = total_bytes;
            self.pending.push_back((step.to_owned(), Entry::Value(json)));
        }
    }

    /// Discards what an earlier try of a step has emitted in this run.
    pub(crate) fn reset(&mut self, step: &str) {
        if self.unsaved.remove(step).is_some() {
            self.pending.push_back((step.to_owned(), Entry::Reset));
        }
    }

    /// Like [`Buffer::reset`], unless the step may have been saved. The next run finds out whether it was.
    pub(crate) fn record_failure(&mut self, step: &str) {
        if self.unsaved.get(step) != Some(&Stage::Saving) {
            self.reset(step);
        }
    }

    /// Discards what a step has emitted, even if it's saved. One that's running can then emit again, despite any gap.
    pub(crate) fn withdraw(&mut self, step: &str) {
        self.unsaved
            .entry(step.to_owned())
            .and_modify(|stage| *stage = Stage::Emitting);
        self.pending.push_back((step.to_owned(), Entry::Reset));
        self.has_withdrawal = true;
    }

    /// Records that a step's function has returned. Returns whether the stream has to be stored before its result.
    pub(crate) fn record_saving(&mut self, step: &str) -> bool {
        let has_emitted = self.unsaved.get_mut(step).map(|stage| *stage = Stage::Saving).is_some();
        std::mem::take(&mut self.has_withdrawal) || has_emitted
    }

    pub(crate) fn record_saved(&mut self, step: &str) {
        if self.unsaved.remove(step).is_some()
            && let Some(earlier) = self.last_saved.replace(step.to_owned())
        {
            self.inherited.retain(|step| *step != earlier);
        }
    }

    pub(crate) fn is_stored(&self) -> bool {
        self.pending.is_empty() && self.unstored.is_empty()
    }

    /// Puts everything that's pending into pages.
    pub(crate) fn seal(&mut self) {
        while !self.pending.is_empty() {
            self.add_page(false);
        }
    }

    /// Like [`Buffer::seal`], at the end of the run. The extra page lets readers notice if the last one is lost.
    pub(crate) fn close(&mut self) {
        self.seal();
        self.add_page(true);
    }

    fn add_page(&mut self, is_closing: bool) {
        let mut steps = self.inherited.clone();
        let mut entries = Vec::new();
        let mut bytes = 0;
        while bytes < PAGE_BYTES
            && let Some((step, entry)) = self.pending.pop_front()
        {
            if let Entry::Value(json) = &entry {
                bytes += json.len() + ENTRY_OVERHEAD;
            }
            let index = steps.iter().position(|other| *other == step).unwrap_or(steps.len());
            if index == steps.len() {
                steps.push(step);
            }
            entries.push((index, entry));
        }

        self.total_bytes += PAGE_OVERHEAD + steps.iter().map(String::len).sum::<usize>();
        let is_first = self.latest.token != self.token;
        let page = Page {
            id: PageId {
                token: self.token,
                number: if is_first { 1 } else { self.latest.number + 1 },
            },
            previous: (self.latest.token, self.latest.number),
            total_bytes: self.total_bytes,
            steps,
            inherited: self.inherited.len(),
            entries,
            is_closing,
        };

        self.latest = page.id;
        page.track_steps(&mut self.inherited);
        // Even if it has been withdrawn, this step stands for the ones that were saved before it.
        if let Some(step) = self.last_saved.as_ref().filter(|step| !self.inherited.contains(step)) {
            self.inherited.push(step.clone());
        }
        self.unstored.push_back(page);
    }

    /// Returns the page that has to be stored next.
    pub(crate) fn first_unstored(&self) -> Option<&Page> {
        self.unstored.front()
    }

    pub(crate) fn record_stored(&mut self, id: PageId) {
        self.unstored.retain(|page| page.id != id);
    }

    /// Gives up on the values that are waiting, because the backend has refused this page. Their steps get gaps.
    pub(crate) fn record_refusal(&mut self, id: PageId) {
        if self.unstored.front().is_none_or(|page| page.id != id) {
            return;
        }
        self.seal();

        let mut cut = BTreeSet::new();
        for page in &mut self.unstored {
            for (step, entry) in page.named_entries() {
                match entry {
                    Entry::Value(_) => cut.insert(step.clone()),
                    Entry::Reset | Entry::Gap => cut.remove(step),
                };
            }
            page.entries.retain(|(_, entry)| !matches!(entry, Entry::Value(_)));
        }

        // The gaps go in a new page, since an earlier try may have stored the refused one.
        for step in cut {
            if let Some(stage @ Stage::Emitting) = self.unsaved.get_mut(&step) {
                *stage = Stage::Cut;
            }
            self.pending.push_back((step, Entry::Gap));
        }
        self.seal();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_starts_again_in_a_full_stream_gets_another_gap() {
        let mut buffer = Buffer::new(1);
        buffer.total_bytes = limits::STREAM_BYTES;
        buffer.push_value("write", "1".to_owned());
        buffer.withdraw("write");
        buffer.push_value("write", "2".to_owned());

        let entries = Vec::from_iter(buffer.pending.iter().map(|(_, entry)| entry));
        assert!(matches!(entries[..], [Entry::Gap, Entry::Reset, Entry::Gap]));
    }
}
