//! What's left of a task's history when it's retried from one of its calls.

use std::collections::HashSet;

use agentcoord_core::Result;

use super::History;
use crate::replay::log::Entry;

impl History {
    /// Lists the saved calls by name, followed by the steps that have been tried and never succeeded.
    pub(crate) fn names(&self) -> Vec<&str> {
        let failed = self.failures().map(|(_, tried)| &tried.step);
        let all = self.saved.iter().chain(failed);
        let all = all.chain(self.log.forgotten.keys()).chain(self.log.starts.keys());
        let all = all.chain(self.log.sections.keys());

        let mut seen = HashSet::new();
        all.map(String::as_str).filter(|name| seen.insert(*name)).collect()
    }

    /// Forgets a call from where it began, and everything after that. Returns the steps and the entries that are left.
    pub(crate) fn cut_at(mut self, name: &str) -> Result<(Vec<String>, String)> {
        let mut calls = self.members(name);
        calls.insert(name.to_owned());

        let first_saved = self.saved.iter().position(|saved| calls.contains(saved));
        let mut place = first_saved.unwrap_or(self.saved.len());
        // A failure that has been forgotten only leaves its place.
        let forgotten = calls.iter().filter(|call| !self.is_saved(call));
        let forgotten = forgotten.filter_map(|call| self.log.forgotten.get(call).copied()).min();
        let first_try = self.failures().find(|(_, tried)| calls.contains(&tried.step));
        let first_try = first_try.map(|(index, tried)| (index, tried.saved_before));
        if let Some((index, saved_before)) = first_try {
            self.log.entries.truncate(index);
            place = place.min(saved_before);
        } else if let Some(saved_before) = forgotten {
            place = place.min(saved_before);
        }

        let start = calls.iter().filter_map(|call| self.log.starts.get(call).copied()).min();
        place = place.min(start.unwrap_or(place));
        self.saved.truncate(place);

        let saved: HashSet<String> = self.saved.iter().cloned().collect();
        let Self { log, earlier, .. } = &mut self;
        log.starts.retain(|_, start| *start < place);
        log.entries.retain(|entry| match entry {
            Entry::Failed(tried) => {
                let is_inside_cut = |step: &String| start.is_some() && !log.starts.contains_key(step);
                tried.saved_before <= place && !tried.enclosing.as_ref().is_some_and(is_inside_cut)
            }
            Entry::Started { name, .. } => saved.contains(name),
        });
        log.subtask_lists.retain(|name, _| saved.contains(name));
        log.readings.retain(|name, _| saved.contains(name));
        log.bypassed.retain(|name| saved.contains(name));
        log.places.retain(|_, name| saved.contains(name));
        log.ordered_by_log.retain(|name| saved.contains(name));
        log.sections.retain(|section, _| !calls.contains(section));
        log.kept.retain(|name, _| saved.contains(name));
        let failed: HashSet<&String> = log
            .entries
            .iter()
            .filter_map(Entry::as_failure)
            .map(|tried| &tried.step)
            .collect();
        log.unsaved.retain(|name, _| failed.contains(name));
        log.dropped_enqueues.retain(|name| saved.contains(name));
        log.misfit = None;
        log.tries.clear();
        log.charges.clear();
        log.forgotten.clear();
        log.unusable.clear();
        log.timed_out_replays = 0;
        earlier.retain(|name, _| saved.contains(name));

        self.prune_order();
        let entries = self.encode()?;
        Ok((self.saved, entries))
    }
}
