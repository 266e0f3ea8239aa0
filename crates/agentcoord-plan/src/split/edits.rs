//! Compares two versions of a plan by their words, wherever those are. Nothing here goes by similarity.
//!
//! A line's *words* are its text without whitespace, list marker or checkbox. Its *context* is the headings and list
//! items that it's under. Checkboxes with the same words are *twins*, and are identified by the indices of their lines.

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

/// Where the checkboxes of an earlier part are now.
enum FoundBoxes {
    /// The part is unchanged.
    InPlace(Vec<usize>),
    /// The part has moved or been cut in two, so its checkboxes were found by their words.
    Followed(Vec<usize>),
}

/// Identifies a checkbox in any version of the plan.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct BoxText {
    context: String,
    words: String,
}

/// What has to stay the same about a checkbox for it to count as unchanged.
#[derive(PartialEq, Eq)]
struct BoxShape {
    words: String,
    /// How many checkboxes have these words in the same context, including this one.
    twins: usize,
}

impl PlanFile {
    /// Like [`Self::tick`], for the parts of an `earlier` version. Their checkboxes are also found around new steps,
    /// and under other headings.
    #[must_use]
    pub fn tick_edited(&self, parts: &[&Part], earlier: &Self) -> Option<Vec<u8>> {
        let found: Vec<Option<FoundBoxes>> = parts.iter().map(|part| self.find_boxes(part, Some(earlier))).collect();
        let is_all_there = found.iter().all(Option::is_some);
        let has_new_work = self.has_new_open_box(earlier);

        let mut boxes = Vec::new();
        for (part, found) in parts.iter().zip(found) {
            match found {
                Some(FoundBoxes::InPlace(indices)) => boxes.extend(indices),
                Some(FoundBoxes::Followed(indices)) => {
                    // Under another heading, and next to new work, "Update the changelog" may well be about that work.
                    let may_be_new_work = has_new_work && self.has_changed_context(part, &indices, earlier);
                    if is_all_there && !may_be_new_work {
                        boxes.extend(indices);
                    }
                }
                None => {}
            }
        }
        self.tick_boxes(boxes.into_iter())
    }

    /// Returns whether there's an open checkbox whose words the `earlier` version didn't have.
    fn has_new_open_box(&self, earlier: &Self) -> bool {
        let known: BTreeSet<String> = earlier.read_items().into_values().collect();
        let mut items = self.read_items().into_iter();
        items.any(|(index, words)| self.lines[index].is_open && !known.contains(&words))
    }

    /// Returns whether any of a part's checkboxes, which are now at `boxes`, had another context in the `earlier`
    /// version.
    fn has_changed_context(&self, part: &Part, boxes: &[usize], earlier: &Self) -> bool {
        let Some(old_part) = earlier.find(part) else {
            return true;
        };

        let mut pairs = earlier.list_boxes(&old_part).zip(boxes);
        pairs.any(|(old, new)| earlier.lines[old].context != self.lines[*new].context)
    }

    /// Ticks the checkboxes that have been ticked between two other versions, unless they belong to one of `except`.
    #[must_use]
    pub fn copy_ticks(&self, [before, after]: [&Self; 2], except: &[&Part]) -> Option<Vec<u8>> {
        let ticked_before = before.list_ticks_outside(except);
        let ticked_after = after.list_ticks_outside(except);

        let boxes = self.list_boxes_outside(except).into_iter();
        let newly_ticked = boxes.filter(|(_, text)| ticked_after.contains(text) && !ticked_before.contains(text));
        self.tick_boxes(newly_ticked.map(|(index, _)| index))
    }

    /// Lists the ticked checkboxes that belong to none of the parts.
    fn list_ticks_outside(&self, parts: &[&Part]) -> BTreeSet<BoxText> {
        let boxes = self.list_boxes_outside(parts).into_iter();
        let ticked = boxes.filter(|(index, _)| self.lines[*index].is_ticked);
        ticked.map(|(_, text)| text).collect()
    }

    /// Lists the index and the text of each checkbox that belongs to none of the parts.
    fn list_boxes_outside(&self, parts: &[&Part]) -> Vec<(usize, BoxText)> {
        let found = parts.iter().filter_map(|part| self.find(part));
        let taken: BTreeSet<usize> = found.flat_map(|part| part.lines).collect();

        let mut boxes = Vec::new();
        for (index, words) in self.read_items() {
            if !taken.contains(&index) {
                let context = self.lines[index].context.clone();
                boxes.push((index, BoxText { context, words }));
            }
        }
        boxes
    }

    /// Reads the checkboxes of a part of the `earlier` version, if all its text is still here.
    #[must_use]
    pub fn read_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<Boxes> {
        let (FoundBoxes::InPlace(boxes) | FoundBoxes::Followed(boxes)) = self.find_boxes(part, earlier)?;
        Some(if boxes.is_empty() {
            Boxes::Absent
        } else if boxes.iter().any(|index| self.lines[*index].is_open) {
            Boxes::Open
        } else {
            Boxes::Ticked
        })
    }

    fn find_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<FoundBoxes> {
        match self.find_unmoved_boxes(part, earlier) {
            Some(boxes) => Some(FoundBoxes::InPlace(boxes)),
            None => self.follow_boxes(part, earlier?).map(FoundBoxes::Followed),
        }
    }

    /// Finds the checkboxes of a part, provided that both it and they are unchanged.
    fn find_unmoved_boxes(&self, part: &Part, earlier: Option<&Self>) -> Option<Vec<usize>> {
        let found = self.find(part)?;

        // Finding the part isn't enough. Lines may have been added under its last checkbox, and those ask for more. And
        // if a checkbox has gained a twin, it's unclear which of the two belongs to the part.
        if let Some(earlier) = earlier
            && let Some(old) = earlier.find(part)
            && earlier.describe_boxes(&old) != self.describe_boxes(&found)
        {
            return None;
        }
        Some(self.list_boxes(&found).collect())
    }

    /// Describes each checkbox of a part of this version.
    fn describe_boxes(&self, part: &Part) -> Vec<BoxShape> {
        let items = self.read_items();
        let describe = |index: usize| {
            let words = items[&index].clone();
            let mut twins = list_twins(&items, &words);
            twins.retain(|&twin| self.lines[twin].context == self.lines[index].context);
            BoxShape {
                words,
                twins: twins.len(),
            }
        };
        self.list_boxes(part).map(describe).collect()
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
                // Each old line accounts for only one checkbox, so an added twin counts as new.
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
        // If a twin was open already, today's open checkbox may be that one.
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
        let has_all_text = earlier
            .list_body(&old)
            .all(|index| present.contains(earlier.words_of(index)));
        if !has_all_text {
            return None;
        }

        // Steps such as "Run the tests" recur, so they're told apart by their order. That only works if there are as
        // many of them as before.
        let old_items = earlier.read_items();
        let new_items = self.read_items();
        let mut boxes = Vec::new();
        for index in earlier.list_boxes(&old) {
            let words = &old_items[&index];
            let old_twins = list_twins(&old_items, words);
            let new_twins = list_twins(&new_items, words);
            if old_twins.len() != new_twins.len() {
                return None;
            }

            let position = old_twins.iter().position(|&twin| twin == index)?;
            boxes.push(new_twins[position]);
        }
        Some(boxes)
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

    /// Counts the ticked checkboxes of the `earlier` version, outside its `parts`. Returns how many of them are still
    /// here, and how many are gone.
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

/// Lists the indices of the checkboxes that have these words. `items` comes from [`PlanFile::read_items`].
fn list_twins(items: &BTreeMap<usize, String>, words: &str) -> Vec<usize> {
    let twins = items.iter().filter(|(_, other)| other.as_str() == words);
    twins.map(|(index, _)| *index).collect()
}
