//! Reads how an agent has split a plan. Nothing in its answer is trusted, and a task's text is cut from the plan here.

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
    /// The positions of those that are new work, and so need a label.
    new: BTreeSet<usize>,
    /// Where each ID in the answer leads. That's nowhere for a finished task that has no part today.
    positions: HashMap<String, Option<usize>>,
    rulings: BTreeMap<PartKey, Ruling>,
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

    /// Cuts each entry's text from the plan. Also returns the IDs of the tasks.
    fn cut_listed(&self, earlier: &EarlierRun<'_>, answer: &Answer) -> Result<(Listed, Vec<String>), Vec<String>> {
        let known: HashMap<String, usize> = (0..earlier.tasks.len()).map(name_earlier).zip(0..).collect();
        let mut listed = Listed::default();
        let mut ids = Vec::new();
        let mut mistakes = Vec::new();

        for task in &answer.tasks {
            let id = to_id(&task.id);
            // Such an entry only says what an earlier task has to wait for.
            if task.lines.is_empty() && known.contains_key(&id) {
                continue;
            }
            match self.cut(&task.lines, &task.title) {
                _ if ids.contains(&id) => mistakes.push(format!("several tasks have the ID {id}")),
                Err(problem) => mistakes.push(format!("task {id} {problem}")),
                Ok(part) if part.is_ticked => mistakes.push(format!("task {id} is already ticked")),
                Ok(part) if part.title.is_empty() && !known.contains_key(&id) => {
                    mistakes.push(format!("task {id} has no title"));
                }
                Ok(part) if part.title.is_empty() => {}
                Ok(part) => {
                    listed.tasks.push(part);
                    ids.push(id);
                }
            }
        }
        for skipped in &answer.skipped {
            match self.read_ranges(&skipped.lines) {
                // An empty checkbox has no text to leave out.
                Ok(lines) => {
                    let part = self.cut_lines(lines, "", None);
                    listed.skipped.extend(part.map(|part| self.leave_out(part, skipped)));
                }
                Err(problem) => mistakes.push(format!("an entry in `skipped` {problem}")),
            }
        }

        let mut claims: BTreeMap<String, Vec<Vec<usize>>> = BTreeMap::new();
        for entry in &answer.done {
            claims.entry(to_id(&entry.id)).or_default().extend(entry.lines.clone());
        }
        for (id, lines) in claims {
            let Some(&position) = known.get(&id) else {
                mistakes.push(format!("`done` has {id}, which isn't an earlier task"));
                continue;
            };
            let task = &earlier.tasks[position];
            match self.cut(&lines, &task.part.title) {
                _ if task.standing == Standing::Unfinished => {
                    mistakes.push(format!("`done` has {id}, which was never finished"));
                }
                Ok(part) => drop(listed.done.insert(position, part)),
                Err(problem) => mistakes.push(format!("{id} in `done` {problem}")),
            }
        }

        // Anything else would only follow from these.
        if mistakes.is_empty() {
            Ok((listed, ids))
        } else {
            Err(mistakes)
        }
    }

    fn assemble(&self, earlier: &EarlierRun<'_>, listed: Listed, ids: Vec<String>) -> Assembly {
        let mut assembly = Assembly {
            parts: listed.tasks.clone(),
            new: (0..listed.tasks.len()).collect(),
            ..Assembly::default()
        };
        let mut finished_lines = BTreeSet::new();
        let mut new_keys = HashMap::new();

        for (number, task) in earlier.tasks.iter().enumerate() {
            let fate = self.find_fate(earlier, number, &listed);
            let position = assembly.place(fate, task.part);

            if let Some(position) = position {
                let part = &assembly.parts[position];
                new_keys.insert(&task.part.key, part.key.clone());
                if task.standing != Standing::Unfinished && !assembly.new.contains(&position) {
                    finished_lines.extend(part.lines.iter().copied());
                }
            }
            if position.is_some() || task.standing != Standing::Unfinished {
                assembly.positions.insert(name_earlier(number), position);
            }
        }
        assembly.positions.extend(ids.into_iter().zip((0..).map(Some)));

        for key in assembly.parts.iter_mut().flat_map(|part| &mut part.after) {
            if let Some(new) = new_keys.get(key) {
                key.clone_from(new);
            }
        }
        // A new task can have the key of a finished one that has moved, if their texts are the same.
        for part in &listed.tasks {
            let is_twin = |task: &&EarlierTask<'_>| task.standing == Standing::Done && task.part.key == part.key;
            if let Some(twin) = earlier.tasks.iter().find(is_twin) {
                assembly
                    .rulings
                    .insert(part.key.clone(), Ruling::Again(twin.part.key.clone()));
            }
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

    /// Lists the steps that were left for a person, and that an answer with these `parts` passes over. They still are.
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

    fn cut(&self, ranges: &[Vec<usize>], title: &str) -> Result<Part, String> {
        let part = self.cut_lines(self.read_ranges(ranges)?, title, None);
        Ok(part.ok_or("has no lines with text")?)
    }

    /// Returns the indices of the lines that an entry cites.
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

    /// An open checkbox is only excused if the importer agrees that the plan itself says so.
    fn leave_out(&self, mut part: Part, entry: &Entry) -> Part {
        let is_excused = |item: &&Part| item.is_ticked || item.left_out.as_ref().is_some_and(|one| !one.is_required);
        let excused = self.items.iter().filter(is_excused);
        let excused: BTreeSet<usize> = excused.flat_map(|item| self.list_open_boxes(item)).collect();
        let has_open_box = self.list_open_boxes(&part).iter().any(|line| !excused.contains(line));

        let is_deferred = entry.kind == "deferred";
        let needs_person = !is_deferred && entry.kind != "finished";
        part.left_out = Some(LeftOut {
            reason: to_title(&entry.why),
            is_required: needs_person || has_open_box,
            is_deferred,
        });
        part
    }

    fn check_coverage(&self, parts: &[Part]) -> Vec<String> {
        let mut uses = vec![0; self.lines.len() + 1];
        for number in parts.iter().flat_map(|part| self.list_open_boxes(part)) {
            uses[number] += 1;
        }

        let mut mistakes = Vec::new();
        let open = (1..=self.lines.len()).filter(|number| self.lines[number - 1].is_open);
        let open = open.filter(|number| !self.lines[number - 1].words.is_empty());
        let wrong = open.filter(|number| uses[*number] != 1);
        let (omitted, repeated): (Vec<_>, Vec<_>) = wrong.partition(|number| uses[*number] == 0);
        for (numbers, problem) in [(omitted, "aren't listed"), (repeated, "are listed more than once")] {
            if !numbers.is_empty() {
                let numbers = summarize(numbers, MAX_LISTED_LINES);
                mistakes.push(format!("the unchecked checkboxes on these lines {problem}: {numbers}"));
            }
        }

        let mut keys = BTreeSet::new();
        let twins = parts.iter().filter(|part| !keys.insert(&part.key));
        mistakes.extend(twins.map(|part| format!("`{}` has exactly the same lines as another entry", part.title)));
        mistakes
    }
}

impl Assembly {
    /// Carries out the fate of an earlier task. Returns the position of the part that stands for it.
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

    /// Has the tasks wait for what the answer says, and returns its mistakes.
    fn add_waits(&mut self, tasks: &[Entry]) -> Vec<String> {
        let mut mistakes = Vec::new();
        for task in tasks {
            let id = to_id(&task.id);
            let Some(&Some(position)) = self.positions.get(&id) else {
                continue;
            };
            for other in task.after.iter().map(to_id) {
                match self.positions.get(&other) {
                    Some(&Some(awaited)) => {
                        let key = self.parts[awaited].key.clone();
                        if !self.parts[position].after.contains(&key) {
                            self.parts[position].after.push(key);
                        }
                    }
                    Some(None) => {}
                    None => mistakes.push(format!("task {id} waits for {other}, which isn't a task")),
                }
            }
        }
        mistakes
    }
}

/// Finds the JSON among whatever else the agent has said.
fn parse_answer(text: &str) -> serde_json::Result<Answer> {
    let parse = |start: usize| Answer::deserialize(&mut serde_json::Deserializer::from_str(&text[start..]));
    let mut attempts = text.match_indices('{').map(|(start, _)| parse(start));

    let first = attempts.next().unwrap_or_else(|| serde_json::from_str(text));
    first.or_else(|error| attempts.find_map(Result::ok).ok_or(error))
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
