//! One version of a plan, in which parts can be found and ticked.
//!
//! Text is compared by its *words*, which leave out whitespace, list markers and checkboxes. That way, a part is still
//! found after its lines have been wrapped differently, renumbered or ticked.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::path::Path;

use agentcoord_util::digest::short_digest;

use super::part::{Part, PartKey, Passage};
use crate::diff::{Plan, describe_excerpt};
use crate::error::PlanError;
use crate::formats::markdown::{Line, read_lines, tick_lines, untick_lines};
use crate::import::Import;
use crate::order::Phases;
use crate::source::Source;
use crate::source::text::{decode_text, normalize_text};

/// The content of a plan.
#[derive(Debug)]
pub struct PlanFile {
    /// Stands for the whole text, without checkbox states or spacing.
    pub digest: String,
    pub(super) path: String,
    pub(super) text: Vec<String>,
    pub(super) lines: Vec<Line>,
    /// What the importer makes of it, if it can read the file.
    pub(super) plan: Option<Plan>,
    pub(super) items: Vec<Part>,
    item_by_key: HashMap<PartKey, usize>,
    /// The words of all lines, joined together. For the lines `- [ ] Add a` and `reader`, that's `Addareader`.
    words: String,
    /// Where each line starts in `words`, followed by the total length. In the example above, that's `[0, 4, 10]`.
    offsets: Vec<usize>,
    bytes: Vec<u8>,
}

impl PlanFile {
    /// Reads `file`, which may be relative to `cwd`. Tasks refer to it by `path`.
    pub fn read(cwd: &Path, file: &str, path: &str, phases: Phases) -> Result<Self, PlanError> {
        Self::parse(Source::open(cwd, file)?.read_all()?, path, phases)
    }

    /// Takes any text, in any encoding that an import accepts.
    pub fn parse(bytes: Vec<u8>, path: &str, phases: Phases) -> Result<Self, PlanError> {
        let text = decode_text(&bytes).map_err(|_| PlanError::NotText { file: path.to_owned() })?;
        let text = normalize_text(&text);
        let lines = read_lines(&text);
        let mut words = String::new();
        let mut offsets = vec![0];
        for line in &lines {
            words.push_str(&line.words);
            offsets.push(words.len());
        }

        let mut file = Self {
            digest: short_digest([&words]),
            path: path.to_owned(),
            text: text.lines().map(str::to_owned).collect(),
            plan: None,
            items: Vec::new(),
            item_by_key: HashMap::new(),
            lines,
            words,
            offsets,
            bytes,
        };
        let source = Source::from_reader(path, &file.bytes[..])?;
        if let Ok(Import::Plan(plan)) = Import::read(source, Some(path), phases, &()) {
            file.plan = Some(plan);
            file.items = file.list_items(&|_| false);
            file.item_by_key = file.items.iter().map(|item| item.key.clone()).zip(0..).collect();
        }
        Ok(file)
    }

    /// Lists the importer's items, whatever their state.
    #[must_use]
    pub fn items(&self) -> &[Part] {
        &self.items
    }

    /// Finds the importer's item that has this key.
    #[must_use]
    pub fn find_item(&self, key: &PartKey) -> Option<&Part> {
        self.item_by_key.get(key).map(|&index| &self.items[index])
    }

    /// Finds a part of an earlier version, if all its text is still there.
    #[must_use]
    pub fn find(&self, known: &Part) -> Option<Part> {
        if !known.is_from_agent() {
            return self.find_item(&known.key).cloned();
        }

        let find = |passage: &Passage| self.search(&passage.digest, passage.bytes).nth(passage.twins);
        let ranges: Option<Vec<_>> = known.passages.iter().map(find).collect();
        Some(self.fill_in(known.clone(), &ranges?))
    }

    /// Returns whether this version deletes, rewords or sets aside a part of an `old` one. Moving it doesn't count, and
    /// neither does adding lines to it.
    #[must_use]
    pub fn withdraws(&self, part: &Part, old: &Self) -> bool {
        let Some(part) = old.find(part) else { return false };

        // A plan can repeat a title or a line, so both are counted.
        let count_set_aside = |file: &Self, title: &str| {
            let is_set_aside = |item: &&Part| item.left_out.as_ref().is_some_and(|one| !one.is_required);
            file.items
                .iter()
                .filter(is_set_aside)
                .filter(|item| item.title == title)
                .count()
        };
        let mut own_items = old.items.iter().filter(|item| part.covers(item));
        if own_items.any(|item| count_set_aside(self, &item.title) > count_set_aside(old, &item.title)) {
            return true;
        }

        let count = |file: &Self, words: &str| file.lines.iter().filter(|line| line.words == words).count();
        let is_lost = |words: &str| !words.is_empty() && count(self, words) < count(old, words);
        let has_lost_text = part.lines.is_empty() || part.lines.iter().any(|&index| is_lost(old.words_of(index)));
        has_lost_text && self.find(&part).is_none()
    }

    /// Ticks the open checkboxes of the parts that are here. Returns the new content, unless that would be the same.
    #[must_use]
    pub fn tick<'a>(&self, parts: impl IntoIterator<Item = &'a Part>) -> Option<Vec<u8>> {
        let found = parts.into_iter().filter_map(|part| self.find(part));
        self.tick_boxes(found.flat_map(|part| part.lines))
    }

    /// Opens the checkboxes of the parts that are here, except those that were ticked in the `original` version
    /// already. Returns the new content, unless that would be the same.
    #[must_use]
    pub fn untick(&self, parts: &[&Part], original: Option<&Self>) -> Option<Vec<u8>> {
        let mut numbers = BTreeSet::new();
        for part in parts {
            let Some(here) = self.find(part) else { continue };
            let original_ticks = original
                .map(|original| original.list_tick_states(part))
                .unwrap_or_default();

            for (position, index) in here.lines.into_iter().enumerate() {
                let was_ticked = original_ticks.get(position) == Some(&true);
                if self.lines[index].is_ticked && !was_ticked {
                    numbers.insert(index + 1);
                }
            }
        }

        if numbers.is_empty() {
            return None;
        }
        untick_lines(&self.bytes, &Vec::from_iter(numbers))
    }

    /// Returns whether each of a part's lines is ticked. The list is empty if the part isn't here.
    fn list_tick_states(&self, part: &Part) -> Vec<bool> {
        let Some(found) = self.find(part) else {
            return Vec::new();
        };
        found.lines.iter().map(|index| self.lines[*index].is_ticked).collect()
    }

    /// Ticks the open checkboxes on the lines with these indices. Returns the new content, unless there are none.
    pub(super) fn tick_boxes(&self, lines: impl Iterator<Item = usize>) -> Option<Vec<u8>> {
        let open = lines.filter(|index| self.lines[*index].is_open);
        let numbers: BTreeSet<usize> = open.map(|index| index + 1).collect();
        if numbers.is_empty() {
            return None;
        }
        tick_lines(&self.bytes, &Vec::from_iter(numbers))
    }

    /// Returns the content as it was read.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the text, whatever its encoding and line endings were.
    #[must_use]
    pub fn to_text(&self) -> String {
        self.text.join("\n")
    }

    /// Returns its top-level heading, if it has exactly one.
    #[must_use]
    pub fn title(&self) -> Option<String> {
        let mut headings = (0..self.lines.len()).filter(|index| self.lines[*index].is_top_heading);
        match (headings.next(), headings.next()) {
            (Some(index), None) if !self.words_of(index).is_empty() => Some(self.title_of(index)),
            _ => None,
        }
    }

    /// Returns whether a part has any checkbox that's open.
    #[must_use]
    pub fn has_open_box(&self, part: &Part) -> bool {
        !self.list_open_boxes(part).is_empty()
    }

    /// Counts the ticked checkboxes.
    #[must_use]
    pub fn count_ticks(&self) -> usize {
        self.lines.iter().filter(|line| line.is_ticked).count()
    }

    /// Returns a digest of each line that belongs to none of the parts.
    #[must_use]
    pub fn digest_rest(&self, parts: &[Part]) -> BTreeSet<String> {
        self.list_rest(parts).map(|index| self.digest_line(index)).collect()
    }

    /// Returns the text that belongs to none of the parts, without ticked items.
    #[must_use]
    pub fn quote_rest(&self, parts: &[Part]) -> String {
        let rest = self.list_rest(parts).filter(|index| !self.lines[*index].is_ticked);
        rest.flat_map(|index| [&self.text[index], "\n"]).collect()
    }

    /// Lists the headings above the text that belongs to none of the parts, and isn't ticked.
    #[must_use]
    pub fn list_unused_headings(&self, parts: &[Part]) -> Vec<String> {
        let find_heading = |index: usize| self.lines[..index].iter().rfind(|line| line.is_heading)?.title.clone();
        let is_text = |index: &usize| {
            let line = &self.lines[*index];
            if line.is_heading || line.is_ticked {
                return false;
            }
            let is_code_fence = line.words.starts_with("```");
            !is_code_fence && line.words.contains(char::is_alphanumeric)
        };

        let mut headings: Vec<String> = self.list_rest(parts).filter(is_text).filter_map(find_heading).collect();
        headings.dedup();
        headings
    }

    /// Returns the numbers of the lines with a part's open checkboxes, counted from 1.
    pub(crate) fn list_open_boxes(&self, part: &Part) -> Vec<usize> {
        let open = part.lines.iter().filter(|index| self.lines[**index].is_open);
        open.map(|index| index + 1).collect()
    }

    /// Lists the lines that belong to none of the parts, and aren't blank.
    pub(super) fn list_rest(&self, parts: &[Part]) -> impl Iterator<Item = usize> {
        let taken: BTreeSet<usize> = parts.iter().flat_map(|part| part.lines.iter().copied()).collect();
        (0..self.lines.len()).filter(move |index| !taken.contains(index) && !self.words_of(*index).is_empty())
    }

    pub(super) fn digest_line(&self, index: usize) -> String {
        self.digest_lines(index..index + 1)[..12].to_owned()
    }

    /// Groups ascending lines into passages. Blank lines neither count nor divide.
    pub(super) fn group_lines(&self, lines: impl IntoIterator<Item = usize>) -> Vec<Range<usize>> {
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for index in lines.into_iter().filter(|index| !self.words_of(*index).is_empty()) {
            match ranges.last_mut() {
                // Equal offsets mean that there are only blank lines between the last passage and this line.
                Some(last) if self.offsets[last.end] == self.offsets[index] => last.end = index + 1,
                _ => ranges.push(index..index + 1),
            }
        }
        ranges
    }

    /// Digests the words of some lines, along with the headings and list items that the first one is under.
    pub(super) fn digest_lines(&self, range: Range<usize>) -> String {
        let context: String = self.lines[range.start].context.split_whitespace().collect();
        short_digest([
            &context,
            &self.words[self.offsets[range.start]..self.offsets[range.end]],
        ])
    }

    /// Describes a range of lines, so that it can be found in later versions.
    pub(super) fn to_passage(&self, range: &Range<usize>) -> Passage {
        let digest = self.digest_lines(range.clone());
        let bytes = self.offsets[range.end] - self.offsets[range.start];
        let twins = self.search(&digest, bytes).take_while(|twin| twin != range).count();
        Passage { digest, bytes, twins }
    }

    /// Cuts the text of an agent's part from the plan.
    pub(super) fn fill_in(&self, mut part: Part, ranges: &[Range<usize>]) -> Part {
        part.lines = ranges.iter().cloned().flatten().collect();
        let has_tick = part.lines.iter().any(|index| self.lines[*index].is_ticked);
        part.is_ticked = has_tick && self.list_open_boxes(&part).is_empty();

        if part.left_out.is_some() {
            self.describe_left_out(&mut part);
        }

        let passages: Vec<String> = ranges.iter().map(|range| self.text[range.clone()].join("\n")).collect();
        // `max_by_key` picks the last of several equally long passages, so reverse them to get the first.
        let longest = ranges
            .iter()
            .rev()
            .max_by_key(|range| self.offsets[range.end] - self.offsets[range.start]);
        part.start = longest.map_or(0, |range| range.start);
        let context = &self.lines[part.start].context;
        part.task = Some(describe_excerpt(
            &part.title,
            passages.join("\n\n"),
            context,
            &self.path,
        ));
        part
    }

    /// Names what's still open in a part that's left out. The person may have ticked some of it since the split.
    fn describe_left_out(&self, part: &mut Part) {
        let is_telling = |index: &&usize| {
            let line = &self.lines[**index];
            let is_ticked = line.checkbox.is_some_and(|checkbox| self.lines[checkbox].is_ticked);
            !is_ticked && line.words.contains(char::is_alphanumeric)
        };
        // The title comes from the first line that has text and isn't ticked, or failing that, from the very first.
        if let Some(first) = part.lines.iter().find(is_telling).or(part.lines.first()) {
            part.title = self.title_of(*first);
        }
        let open = self.list_open_boxes(part).into_iter();
        part.open_boxes = open.map(|number| self.title_of(number - 1)).collect();
    }

    /// Lists the ranges of whole lines whose words have this digest and are `bytes` long, however they're wrapped.
    fn search(&self, digest: &str, bytes: usize) -> impl Iterator<Item = Range<usize>> {
        let starts = (0..self.lines.len()).filter(|index| !self.words_of(*index).is_empty());
        let candidates = starts.filter_map(move |start| self.find_lines_of_length(start, bytes));
        candidates.filter(move |range| self.digest_lines(range.clone()) == digest)
    }

    /// Finds the lines from `start` onwards whose words add up to exactly `bytes`. Returns `None` if no line ends
    /// there.
    fn find_lines_of_length(&self, start: usize, bytes: usize) -> Option<Range<usize>> {
        let end_offset = self.offsets[start].checked_add(bytes)?;
        let end = self.offsets.partition_point(|offset| *offset < end_offset).max(start);
        (self.offsets.get(end) == Some(&end_offset)).then_some(start..end)
    }

    pub(super) fn words_of(&self, index: usize) -> &str {
        &self.lines[index].words
    }
}
