//! Reads how an agent has split a plan. Nothing in its answer is trusted, and a task's text is cut from the plan here.
//!
//! An answer looks like this, where `K1` is the first task of the last run:
//!
//! ```json
//! {"tasks": [{"id": 1, "title": "Add a reader", "lines": [[10, 24]], "after": ["K1"]}],
//!  "skipped": [{"lines": [[80, 82]], "kind": "person", "why": "needs an account"}],
//!  "done": [{"id": "K1", "lines": [[3, 8]]}]}
//! ```
//!
//! Each entry is cut out as a [`Part`], those parts are merged with the earlier tasks, and the result is checked.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use agentcoord_util::text::{summarize, truncate};
use serde::Deserialize;
use serde_json::Value;

use super::earlier::{AgentSplit, EarlierRun, EarlierTask, Fate, Listed, Ruling, Standing};
use super::file::PlanFile;
use super::part::{LeftOut, Part, PartKey};
use super::prompt::name_earlier;
use crate::item::Item;
use crate::order::find_cycles;

const MAX_TITLE_CHARS: usize = 200;
const MAX_LISTED_LINES: usize = 50;

#[derive(Deserialize)]
struct Answer {
    tasks: Vec<Entry>,
    #[serde(default)]
    skipped: Vec<Entry>,
    #[serde(default)]
    done: Vec<Entry>,
}

/// A task, something that's skipped, or the text of an earlier task. IDs may be numbers or strings.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    id: Value,
    title: String,
    lines: Vec<Vec<usize>>,
    after: Vec<Value>,
    kind: String,
    why: String,
}

/// The parts of a split while it's being put together.
#[derive(Default)]
struct Assembly {
    parts: Vec<Part>,
    /// The positions of the parts that are new work, and so need a label.
    new: BTreeSet<usize>,
    /// What each ID in the answer refers to.
    targets: HashMap<String, Target>,
    rulings: BTreeMap<PartKey, Ruling>,
}

/// What an ID such as `1` or `K2` refers to.
#[derive(Clone, Copy)]
enum Target {
    /// The part at this position.
    Part(usize),
    /// A finished task that has no part today.
    Finished,
}

impl PlanFile {
    /// Returns today's parts: those that an answer lists, and the earlier tasks that stay.
    ///
    /// # Errors
    /// Describes the mistakes in the answer, for the agent to correct.
    pub fn read_split(&self, earlier: &EarlierRun<'_>, answer: &str) -> Result<AgentSplit, Vec<String>> {
        let answer = parse_answer(answer).map_err(|error| vec![format!("it isn't JSON of the right form: {error}")])?;
        let (listed, ids) = self.cut_listed(earlier, &answer)?;
        let mut assembly = self.assemble(earlier, listed, ids);

        let mut mistakes = assembly.add_waits(&answer.tasks);
        mistakes.extend(self.check_coverage(&assembly.parts));
        mistakes.extend(describe_duplicates(&assembly.parts));
        mistakes.extend(describe_cycles(&assembly.parts));
        if !mistakes.is_empty() {
            return Err(mistakes);
        }

        let mut kept = Vec::new();
        let mut new = Vec::new();
        for (position, part) in assembly.parts.iter_mut().enumerate() {
            if assembly.new.contains(&position) {
                new.push(part);
            } else if part.left_out.is_none() {
                kept.push(&*part);
            }
        }
        self.label_tasks(&kept, new);

        assembly.parts.sort_by_key(|part| part.start);
        Ok(AgentSplit {
            parts: assembly.parts,
            rulings: assembly.rulings,
        })
    }

    /// Cuts each entry's text from the plan. Also returns the IDs of the listed tasks, in the same order.
    fn cut_listed(&self, earlier: &EarlierRun<'_>, answer: &Answer) -> Result<(Listed, Vec<String>), Vec<String>> {
        let earlier_positions: HashMap<String, usize> = (0..earlier.tasks.len()).map(name_earlier).zip(0..).collect();
        let mut mistakes = Vec::new();

        let (tasks, ids) = self.cut_tasks(&answer.tasks, earlier, &earlier_positions, &mut mistakes);
        let skipped = self.cut_skipped(&answer.skipped, &mut mistakes);
        let done = self.cut_done(&answer.done, earlier, &earlier_positions, &mut mistakes);

        // Stop here, because the later checks would only report the consequences of these mistakes.
        if !mistakes.is_empty() {
            return Err(mistakes);
        }
        Ok((Listed { tasks, skipped, done }, ids))
    }

    /// Cuts out the entries of `tasks`, and returns their parts and their IDs.
    fn cut_tasks(
        &self,
        entries: &[Entry],
        earlier: &EarlierRun<'_>,
        earlier_positions: &HashMap<String, usize>,
        mistakes: &mut Vec<String>,
    ) -> (Vec<Part>, Vec<String>) {
        let mut tasks = Vec::new();
        let mut ids = Vec::new();

        for entry in entries {
            let id = to_id(&entry.id);
            // An entry for an earlier task needs no lines or title. It may only say what that task has to wait for.
            let earlier_part = earlier_positions.get(&id).map(|&position| earlier.tasks[position].part);
            if earlier_part.is_some() && entry.lines.is_empty() {
                continue;
            }
            if ids.contains(&id) {
                mistakes.push(format!("several tasks have the ID {id}"));
                continue;
            }

            match self.cut(&entry.lines, &entry.title) {
                Err(problem) => mistakes.push(format!("task {id} {problem}")),
                Ok(part) if part.is_ticked => mistakes.push(format!("task {id} is already ticked")),
                Ok(part) if part.title.is_empty() => {
                    // Repeating an earlier task's own lines is harmless, but any other lines would be lost.
                    let unchanged = earlier_part.and_then(|old| self.find(old));
                    let is_repeat = unchanged.is_some_and(|old| self.has_same_text(&part, &old));
                    if !is_repeat {
                        mistakes.push(format!("task {id} has no title"));
                    }
                }
                Ok(part) => {
                    tasks.push(part);
                    ids.push(id);
                }
            }
        }
        (tasks, ids)
    }

    /// Cuts out the entries of `skipped`.
    fn cut_skipped(&self, entries: &[Entry], mistakes: &mut Vec<String>) -> Vec<Part> {
        let mut skipped = Vec::new();

        for entry in entries {
            match self.read_ranges(&entry.lines) {
                Ok(lines) => {
                    // An empty checkbox has no text to leave out.
                    if let Some(part) = self.cut_lines(lines, "", None) {
                        skipped.push(self.leave_out(part, entry));
                    }
                }
                Err(problem) => mistakes.push(format!("an entry in `skipped` {problem}")),
            }
        }
        skipped
    }

    /// Cuts out the entries of `done`, and returns their parts by the position of the earlier task.
    fn cut_done(
        &self,
        entries: &[Entry],
        earlier: &EarlierRun<'_>,
        earlier_positions: &HashMap<String, usize>,
        mistakes: &mut Vec<String>,
    ) -> BTreeMap<usize, Part> {
        // An agent may give several entries for one task.
        let mut ranges_by_id: BTreeMap<String, Vec<Vec<usize>>> = BTreeMap::new();
        for entry in entries {
            ranges_by_id
                .entry(to_id(&entry.id))
                .or_default()
                .extend(entry.lines.clone());
        }

        let mut done = BTreeMap::new();
        for (id, ranges) in ranges_by_id {
            let Some(&position) = earlier_positions.get(&id) else {
                mistakes.push(format!("`done` has {id}, which isn't an earlier task"));
                continue;
            };
            let task = &earlier.tasks[position];
            if task.standing == Standing::Unfinished {
                mistakes.push(format!("`done` has {id}, which was never finished"));
                continue;
            }

            match self.cut(&ranges, &task.part.title) {
                Ok(part) => {
                    done.insert(position, part);
                }
                Err(problem) => mistakes.push(format!("{id} in `done` {problem}")),
            }
        }
        done
    }

    /// Merges what the answer lists with the earlier tasks. The listed tasks come first, in the order of `ids`.
    fn assemble(&self, earlier: &EarlierRun<'_>, listed: Listed, ids: Vec<String>) -> Assembly {
        let mut assembly = Assembly {
            parts: listed.tasks.clone(),
            new: (0..listed.tasks.len()).collect(),
            ..Assembly::default()
        };

        let finished_lines = self.place_earlier_tasks(&mut assembly, earlier, &listed);
        assembly.mark_repeats(&listed.tasks, &earlier.tasks);

        // If a listed task has reused an ID such as `K1`, it takes that ID over.
        for (position, id) in ids.into_iter().enumerate() {
            assembly.targets.insert(id, Target::Part(position));
        }

        // What's finished isn't left for anyone, even if it's in a section that's skipped as a whole.
        for skipped in listed.skipped {
            let lines = skipped
                .lines
                .iter()
                .copied()
                .filter(|index| !finished_lines.contains(index));
            if let Some(part) = self.cut_lines(lines, "", skipped.left_out) {
                assembly.parts.push(part);
            }
        }
        assembly.parts.extend(self.list_overlooked(earlier, &assembly.parts));
        assembly
    }

    /// Carries out the fate of each earlier task. Returns the indices of the lines whose work is finished.
    fn place_earlier_tasks(
        &self,
        assembly: &mut Assembly,
        earlier: &EarlierRun<'_>,
        listed: &Listed,
    ) -> BTreeSet<usize> {
        let mut finished_lines = BTreeSet::new();
        let mut new_keys = HashMap::new();

        for (number, task) in earlier.tasks.iter().enumerate() {
            let is_finished = task.standing != Standing::Unfinished;
            let fate = self.find_fate(earlier, number, listed);
            let Some(position) = assembly.place(fate, task.part) else {
                if is_finished {
                    assembly.targets.insert(name_earlier(number), Target::Finished);
                }
                continue;
            };
            assembly.targets.insert(name_earlier(number), Target::Part(position));

            let part = &assembly.parts[position];
            new_keys.insert(&task.part.key, part.key.clone());
            if is_finished && !assembly.new.contains(&position) {
                finished_lines.extend(part.lines.iter().copied());
            }
        }

        // A task's key changes with its text, but whatever waited for it still has the old key.
        for key in assembly.parts.iter_mut().flat_map(|part| &mut part.after) {
            if let Some(new) = new_keys.get(key) {
                key.clone_from(new);
            }
        }
        finished_lines
    }

    /// Lists the steps that the last run left for a person, and that none of `parts` mentions. They still need a
    /// person.
    fn list_overlooked(&self, earlier: &EarlierRun<'_>, parts: &[Part]) -> Vec<Part> {
        let needs_person = |part: &&Part| {
            let left_out = part.left_out.as_ref();
            part.is_from_agent() && left_out.is_some_and(|one| one.is_required && !one.is_deferred)
        };
        let rest: BTreeSet<usize> = self.list_rest(parts).collect();

        let unchanged = earlier
            .left_out
            .iter()
            .filter(needs_person)
            .filter_map(|part| self.find(part));
        unchanged
            .filter(|part| self.list_body(part).all(|index| rest.contains(&index)))
            .collect()
    }

    /// Makes a part of the lines that an entry cites. An error completes a sentence about that entry.
    fn cut(&self, ranges: &[Vec<usize>], title: &str) -> Result<Part, String> {
        let part = self.cut_lines(self.read_ranges(ranges)?, title, None);
        Ok(part.ok_or("has no lines with text")?)
    }

    /// Returns the indices of the lines that an entry cites. A range is `[first, last]` or `[line]`, counted from 1.
    fn read_ranges(&self, ranges: &[Vec<usize>]) -> Result<BTreeSet<usize>, String> {
        let count = self.lines.len();
        let mut lines = BTreeSet::new();
        for range in ranges {
            match range[..] {
                [first, last] | [first @ last] if 1 <= first && first <= last && last <= count => {
                    lines.extend(first - 1..last);
                }
                _ => {
                    return Err(format!(
                        "cites {range:?}, which isn't a range within lines 1 to {count}"
                    ));
                }
            }
        }
        Ok(lines)
    }

    /// Makes a part of the lines with these indices, unless they're all blank.
    fn cut_lines(
        &self,
        lines: impl IntoIterator<Item = usize>,
        title: &str,
        left_out: Option<LeftOut>,
    ) -> Option<Part> {
        let ranges = self.group_lines(lines);
        let passages: Vec<_> = ranges.iter().map(|range| self.to_passage(range)).collect();
        let twins = passages.first()?.twins;
        let key = PartKey::derive(passages.iter().map(|passage| &passage.digest), twins);
        let part = Part {
            passages,
            left_out,
            ..Part::named(key, &to_title(title))
        };
        Some(self.fill_in(part, &ranges))
    }

    /// Names a part after one of its lines.
    pub(super) fn retitle(&self, mut part: Part, index: usize) -> Part {
        part.rename(self.title_of(index));
        part
    }

    pub(super) fn title_of(&self, index: usize) -> String {
        to_title(self.lines[index].title.as_ref().unwrap_or(&self.text[index]))
    }

    /// Marks a part as left out, for the reason that its entry in `skipped` gives.
    fn leave_out(&self, mut part: Part, entry: &Entry) -> Part {
        let is_deferred = entry.kind == "deferred";
        let needs_person = !is_deferred && entry.kind != "finished";

        // The agent's word isn't enough to excuse an open checkbox. The importer has to agree that the plan says so.
        let excused = self.list_excused_boxes();
        let has_required_box = self
            .list_open_boxes(&part)
            .iter()
            .any(|number| !excused.contains(number));

        part.left_out = Some(LeftOut {
            reason: to_title(&entry.why),
            is_required: needs_person || has_required_box,
            is_deferred,
        });
        part
    }

    /// Returns the line numbers of the open checkboxes that the importer takes to be done or optional.
    fn list_excused_boxes(&self) -> BTreeSet<usize> {
        let is_optional = |item: &Part| item.left_out.as_ref().is_some_and(|left_out| !left_out.is_required);
        let excused = self.items.iter().filter(|item| item.is_ticked || is_optional(item));
        excused.flat_map(|item| self.list_open_boxes(item)).collect()
    }

    /// Checks that each open checkbox with any text belongs to exactly one part, and returns the mistakes.
    fn check_coverage(&self, parts: &[Part]) -> Vec<String> {
        let mut uses = vec![0; self.lines.len()];
        for number in parts.iter().flat_map(|part| self.list_open_boxes(part)) {
            uses[number - 1] += 1;
        }

        let mut omitted = Vec::new();
        let mut repeated = Vec::new();
        for (index, line) in self.lines.iter().enumerate() {
            if !line.is_open || line.words.is_empty() {
                continue;
            }
            match uses[index] {
                0 => omitted.push(index + 1),
                1 => {}
                _ => repeated.push(index + 1),
            }
        }

        let mut mistakes = Vec::new();
        for (numbers, problem) in [(omitted, "aren't listed"), (repeated, "are listed more than once")] {
            if !numbers.is_empty() {
                let numbers = summarize(numbers, MAX_LISTED_LINES);
                mistakes.push(format!("the unchecked checkboxes on these lines {problem}: {numbers}"));
            }
        }
        mistakes
    }
}

impl Assembly {
    /// Carries out the fate of an earlier task. Returns the position of the part that stands for it, if any does.
    fn place(&mut self, fate: Fate, old: &Part) -> Option<usize> {
        let end = self.parts.len();
        let (position, ruling) = match fate {
            Fate::Dropped => return None,
            Fate::Unmentioned(part) => {
                self.parts.push(part);
                (end, None)
            }
            Fate::Relisted(part, position) => {
                self.parts[position] = part;
                self.new.remove(&position);
                (position, None)
            }
            // Another task with the same words has got there first.
            Fate::Moved(position) if !self.new.contains(&position) => return None,
            Fate::Moved(position) => {
                self.parts[position].rename(old.title.clone());
                self.new.remove(&position);
                (position, Some(Ruling::Same(old.key.clone())))
            }
            // Two finished tasks may have been summed up in the same words, and one part is enough for those.
            Fate::Same(part) if matches!(self.rulings.get(&part.key), Some(Ruling::Same(_))) => return None,
            Fate::Same(part) => {
                self.parts.push(part);
                (end, Some(Ruling::Same(old.key.clone())))
            }
            Fate::Reworded(part) => {
                self.parts.push(part);
                self.new.insert(end);
                (end, Some(Ruling::Again(old.key.clone())))
            }
            // Whoever waits for the earlier task means its finished work, and not the task that repeats it.
            Fate::Repeated(position) => {
                self.rulings
                    .insert(self.parts[position].key.clone(), Ruling::Again(old.key.clone()));
                return None;
            }
        };

        if let Some(ruling) = ruling {
            self.rulings.insert(self.parts[position].key.clone(), ruling);
        }
        Some(position)
    }

    /// Marks the listed tasks that do a completed task again. A new task can have the key of a completed one that has
    /// moved, if their texts are the same.
    fn mark_repeats(&mut self, listed: &[Part], earlier: &[EarlierTask<'_>]) {
        for part in listed {
            let is_twin = |task: &EarlierTask<'_>| task.standing == Standing::Done && task.part.key == part.key;
            if earlier.iter().any(is_twin) {
                self.rulings.insert(part.key.clone(), Ruling::Again(part.key.clone()));
            }
        }
    }

    /// Makes each task wait for what its entry lists in `after`, and returns the mistakes.
    fn add_waits(&mut self, tasks: &[Entry]) -> Vec<String> {
        let mut mistakes = Vec::new();
        for task in tasks {
            let id = to_id(&task.id);
            let Some(&Target::Part(position)) = self.targets.get(&id) else {
                continue;
            };
            for other in task.after.iter().map(to_id) {
                match self.targets.get(&other) {
                    Some(&Target::Part(awaited)) => {
                        let key = self.parts[awaited].key.clone();
                        if !self.parts[position].after.contains(&key) {
                            self.parts[position].after.push(key);
                        }
                    }
                    Some(Target::Finished) => {}
                    None => mistakes.push(format!("task {id} waits for {other}, which isn't a task")),
                }
            }
        }
        mistakes
    }
}

/// Finds the JSON among whatever else the agent has said, by trying each `{`. If none works, returns the first error.
fn parse_answer(text: &str) -> serde_json::Result<Answer> {
    let mut first_error = None;

    for (start, _) in text.match_indices('{') {
        // Unlike `serde_json::from_str`, this ignores any text after the JSON.
        match Answer::deserialize(&mut serde_json::Deserializer::from_str(&text[start..])) {
            Ok(answer) => return Ok(answer),
            Err(error) if first_error.is_none() => first_error = Some(error),
            Err(_) => {}
        }
    }

    match first_error {
        Some(error) => Err(error),
        // There's no object at all, so let the parser say what it finds instead.
        None => serde_json::from_str(text),
    }
}

fn describe_duplicates(parts: &[Part]) -> Vec<String> {
    let mut keys = BTreeSet::new();
    let mut mistakes = Vec::new();

    for part in parts {
        if !keys.insert(&part.key) {
            mistakes.push(format!("`{}` has exactly the same lines as another entry", part.title));
        }
    }
    mistakes
}

fn describe_cycles(parts: &[Part]) -> Vec<String> {
    let index_by_key: HashMap<&PartKey, usize> = parts.iter().map(|part| &part.key).zip(0..).collect();
    let to_item = |part: &Part| Item {
        dependencies: part
            .after
            .iter()
            .filter_map(|key| index_by_key.get(key).copied())
            .collect(),
        ..Item::default()
    };
    let items: Vec<Item> = parts.iter().map(to_item).collect();

    let describe = |cycle: Vec<usize>| {
        let titles: Vec<&str> = cycle.iter().map(|index| parts[*index].title.as_str()).collect();
        format!("these tasks wait for each other in a cycle: {}", titles.join("; "))
    };
    find_cycles(&items).into_iter().map(describe).collect()
}

fn to_id(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn to_title(text: &str) -> String {
    let printable = text.replace(char::is_control, " ");
    truncate(&Item::titled(&printable).title, MAX_TITLE_CHARS)
}
