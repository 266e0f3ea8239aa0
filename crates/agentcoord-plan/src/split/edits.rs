//! Compares two versions of a plan by their words, wherever those are. Nothing here goes by similarity.

use std::collections::{BTreeMap, BTreeSet};

use similar::TextDiff;

use super::file::PlanFile;
use super::part::Part;

/// What the checkboxes of a part say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boxes {
    /// At least one is open.
    Open,
    /// All are ticked.
    Ticked,
    /// It has none.
    Absent,
}

impl PlanFile {
    /// Like [`Self::tick`], for the parts of an `earlier` version. Their checkboxes are also found around new steps, and
    /// under other headings.
    #[must_use]
    pub fn tick_edited(&self, parts: &[&Part], earlier: &Self) -> Option<Vec<u8>> {
        // Under another heading, and next to other work, "Update the changelog" may well be about that work.
        let known: BTreeSet<String> = earlier.read_items().into_values().collect();
        let mut items = self.read_items().into_iter();
        let has_new_item = items.any(|(index, words)| self.lines[index].is_open && !known.contains(&words));
        let is_safe = |part: &Part, boxes: &[usize]| {
            let has_moved = earlier.find(part).is_none_or(|old| {
                let mut pairs = earlier.list_boxes(&old).zip(boxes);
                pairs.any(|(old, new)| earlier.lines[old].context != self.lines[*new].context)
            });
            !has_moved || !has_new_item
        };

        let found: Vec<Option<Vec<usize>>> = parts.iter().map(|part| self.find_boxes(part, Some(earlier))).collect();
        let is_all_there = found.iter().all(Option::is_some);
        let mut boxes = Vec::new();
        for (part, found) in parts.iter().zip(found) {
            match (self.find_unmoved_boxes(part, Some(earlier)), found) {
                (Some(unmoved), _) => boxes.extend(unmoved),
                (None, Some(followed)) if is_all_there && is_safe(part, &followed) => boxes.extend(followed),
                (None, _) => {}
            }
        }
        self.tick_boxes(boxes.into_iter())
    }

    /// Ticks the checkboxes that have been ticked between two other versions, unless they belong to one of `except`.
    #[must_use]
    pub fn copy_ticks(&self, [before, after]: [&Self; 2], except: &[&Part]) -> Option<Vec<u8>> {
        let list_ticked = |version: &Self| -> BTreeSet<(String, String)> {
            let items = version.list_items_outside(except).into_iter();
            items
                .filter(|(index, _)| version.lines[*index].is_ticked)
                .map(|(_, item)| item)
                .collect()
        };
        let new_ticks = &list_ticked(after) - &list_ticked(before);

        let items = self.list_items_outside(except).into_iter();
        self.tick_boxes(
            items
                .filter(|(_, item)| new_ticks.contains(item))
                .map(|(index, _)| index),
        )
    }

    /// Lists the index, the context and the words of each checkbox that belongs to none of the parts.
    fn list_items_outside(&self, parts: &[&Part]) -> Vec<(usize, (String, String))> {
        let found = parts.iter().filter_map(|part| self.find(part));
        let taken: BTreeSet<usize> = found.flat_map(|part| part.lines).collect();
        let items = self
            .read_items()
            .into_iter()
            .filter(|(index, _)| !taken.contains(index));
        items
            .map(|(index, words)| (index, (self.lines[index].context.clone(), words)))
            .collect()
    }

    /// Reads the checkboxes of a part of the `earlier` version, if all its text is still here.
    #[must_use]
    pub fn read_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<Boxes> {
        let boxes = self.find_boxes(part, earlier)?;
        Some(if boxes.is_empty() {
            Boxes::Absent
        } else if boxes.iter().any(|index| self.lines[*index].is_open) {
            Boxes::Open
        } else {
            Boxes::Ticked
        })
    }

    fn find_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<Vec<usize>> {
        self.find_unmoved_boxes(part, earlier)
            .or_else(|| self.follow_boxes(part, earlier?))
    }

    /// A part is still found if lines have been added right after it, but under a checkbox, those ask for more. And if
    /// a checkbox has gained a twin, it's unclear which of them is the part's.
    fn find_unmoved_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<Vec<usize>> {
        let describe = |version: &Self| -> Option<Vec<(String, usize)>> {
            let (part, items) = (version.find(part)?, version.read_items());
            let count_twins = |index: usize| {
                let context = &version.lines[index].context;
                let twins = items.iter().filter(|(_, words)| **words == items[&index]);
                twins
                    .filter(|(twin, _)| version.lines[**twin].context == *context)
                    .count()
            };
            Some(
                version
                    .list_boxes(&part)
                    .map(|index| (items[&index].clone(), count_twins(index)))
                    .collect(),
            )
        };

        let now = describe(self)?;
        if earlier.and_then(describe).is_some_and(|before| before != now) {
            return None;
        }
        Some(self.list_boxes(&self.find(part)?).collect())
    }

    /// Returns whether `part` has exactly the words that `old` had in the `earlier` version, apart from headings.
    pub(super) fn has_words_of(&self, part: &Part, old: &Part, earlier: &Self) -> bool {
        let read = |version: &Self, part: &Part| -> String {
            version.list_body(part).map(|index| version.words_of(index)).collect()
        };
        let words = read(self, part);
        !words.is_empty() && earlier.find(old).is_some_and(|old| read(earlier, &old) == words)
    }

    /// Lists the open checkboxes of `part` whose own words `old` didn't have, in the `earlier` version or in this one.
    pub(super) fn list_reworded_boxes(&self, part: &Part, old: &Part, earlier: Option<&Self>) -> Vec<usize> {
        let mut known: Vec<String> = match self.locate(old, earlier) {
            Some((version, old)) => old.lines.iter().map(|index| version.own_words(*index)).collect(),
            // The title is all that's left of it.
            None => vec![old.title.split_whitespace().collect()],
        };

        let mut reworded = Vec::new();
        for index in self.list_boxes(part).filter(|index| self.lines[*index].is_open) {
            let words = self.own_words(index);
            match known.iter().position(|known| *known == words) {
                Some(position) => drop(known.swap_remove(position)),
                None => reworded.push(index),
            }
        }
        reworded
    }

    /// Returns whether `part` has an open checkbox that was ticked in `old`, which is a part of the `earlier` version.
    #[must_use]
    pub fn reopens(&self, part: &Part, old: &Part, earlier: &Self) -> bool {
        let Some(old) = earlier.find(old) else { return false };
        let (ticked, open): (Vec<usize>, Vec<usize>) = earlier
            .list_boxes(&old)
            .partition(|index| earlier.lines[*index].is_ticked);
        let has = |boxes: &[usize], words: &str| boxes.iter().any(|index| earlier.own_words(*index) == words);

        self.list_boxes(part)
            .filter(|index| self.lines[*index].is_open)
            .map(|index| self.own_words(index))
            .any(|words| has(&ticked, &words) && !has(&open, &words))
    }

    /// Returns whether `part` asks for everything that `old` did, as when only a heading has changed.
    #[must_use]
    pub fn repeats(&self, part: &Part, old: &Part, earlier: Option<&Self>) -> bool {
        if part.bare_title() == old.bare_title() {
            return true;
        }
        let Some((version, old)) = self.locate(old, earlier) else {
            return false;
        };

        let asked: BTreeSet<&str> = self.list_body(part).map(|index| self.words_of(index)).collect();
        let done: BTreeSet<&str> = version.list_body(&old).map(|index| version.words_of(index)).collect();
        !done.is_empty() && done.is_subset(&asked)
    }

    /// Finds the checkboxes of a part of the `earlier` version, although it's under another heading, or has been cut in
    /// two. Returns their indices, unless any of its text is gone or it's unclear which they are.
    fn follow_boxes(&self, old: &Part, earlier: &Self) -> Option<Vec<usize>> {
        let old = earlier.find(old)?;
        let present: BTreeSet<&str> = (0..self.lines.len()).map(|index| self.words_of(index)).collect();
        if !earlier
            .list_body(&old)
            .all(|index| present.contains(earlier.words_of(index)))
        {
            return None;
        }

        // Steps such as "Run the tests" recur, so they're told apart by their order.
        let (before, now) = (earlier.read_items(), self.read_items());
        let follow = |index: usize| {
            let list_twins = |items: &BTreeMap<usize, String>| -> Vec<usize> {
                let twins = items.iter().filter(|(_, words)| **words == before[&index]);
                twins.map(|(twin, _)| *twin).collect()
            };
            let (old_twins, new_twins) = (list_twins(&before), list_twins(&now));
            let position = old_twins.iter().position(|twin| *twin == index)?;
            (old_twins.len() == new_twins.len()).then(|| new_twins[position])
        };
        earlier.list_boxes(&old).map(follow).collect()
    }

    /// Counts the lines outside `parts` that may ask for new work: open checkboxes, and text that `earlier` lacks.
    #[must_use]
    pub fn count_new_lines(&self, parts: &[Part], earlier: Option<&Self>) -> usize {
        let old: BTreeSet<&str> = earlier
            .iter()
            .flat_map(|version| version.lines.iter().map(|line| line.words.as_str()))
            .collect();
        let is_new = |index: &usize| match &self.lines[*index] {
            line if line.is_open => true,
            line if line.is_heading || line.checkbox.is_some() => false,
            line => !old.contains(line.words.as_str()),
        };
        self.list_rest(parts).filter(is_new).count()
    }

    /// Counts the ticked checkboxes of the `earlier` version, outside its `parts`, that are still here, and that aren't.
    #[must_use]
    pub fn count_earlier_ticks(&self, earlier: &Self, parts: &[Part]) -> (usize, usize) {
        let present: BTreeSet<&str> = self.lines.iter().map(|line| line.words.as_str()).collect();
        let parts: Vec<Part> = parts.iter().filter_map(|part| earlier.find(part)).collect();
        let ticked = earlier
            .list_rest(&parts)
            .filter(|index| earlier.lines[*index].is_ticked);
        let (kept, gone): (Vec<usize>, Vec<usize>) =
            ticked.partition(|index| present.contains(earlier.words_of(*index)));
        (kept.len(), gone.len())
    }

    /// Returns what has changed since the `earlier` version, as a unified diff.
    pub(super) fn diff(&self, earlier: &Self) -> String {
        let [old, new] = [earlier, self].map(|version| version.text.join("\n") + "\n");
        TextDiff::from_lines(&old, &new).unified_diff().to_string()
    }

    /// Finds an earlier part in this version if it's unchanged, and otherwise in the one that it came from.
    fn locate<'a>(&'a self, old: &Part, earlier: Option<&'a Self>) -> Option<(&'a Self, Part)> {
        let mut versions = std::iter::once(self).chain(earlier);
        versions.find_map(|version| Some((version, version.find(old)?)))
    }

    /// Lists the indices of a part's checkboxes, open or ticked.
    pub(super) fn list_boxes(&self, part: &Part) -> impl Iterator<Item = usize> {
        let lines = part.lines.iter().copied();
        lines.filter(|index| self.lines[*index].checkbox == Some(*index))
    }

    /// Lists the indices of a part's lines, without headings and blank lines.
    pub(super) fn list_body(&self, part: &Part) -> impl Iterator<Item = usize> {
        let lines = part.lines.iter().copied();
        lines.filter(|index| !self.lines[*index].is_heading && !self.words_of(*index).is_empty())
    }

    /// Returns the words of the paragraph that starts on a line, however it's wrapped.
    fn own_words(&self, index: usize) -> String {
        let following = self.lines[index + 1..].iter();
        let wrapped = following.take_while(|line| line.title.is_none() && !line.words.is_empty());
        let lines = std::iter::once(&self.lines[index]).chain(wrapped);
        lines.map(|line| line.words.as_str()).collect()
    }

    /// Returns the words of each checkbox and of everything below it, apart from other checkboxes, by its index.
    fn read_items(&self) -> BTreeMap<usize, String> {
        let mut items: BTreeMap<usize, String> = BTreeMap::new();
        for line in &self.lines {
            if let Some(checkbox) = line.checkbox {
                items.entry(checkbox).or_default().push_str(&line.words);
            }
        }
        items
    }
}
