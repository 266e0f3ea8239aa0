//! Reads how an agent has split a plan. Nothing in its answer is trusted, and a task's text is cut from the plan here.

use std::collections::{BTreeSet, HashMap};

use agentcoord_util::text::{summarize, truncate};
use serde::Deserialize;
use serde_json::Value;

use super::file::PlanFile;
use super::part::{LeftOut, Part, PartKey};
use super::prompt::name_kept;
use crate::formats::prose::{Label, parse_title_label};
use crate::item::Item;
use crate::order::find_cycles;

const MAX_TITLE_CHARS: usize = 200;
const MAX_LISTED_LINES: usize = 50;

#[derive(Deserialize)]
struct Answer {
    tasks: Vec<Entry>,
    #[serde(default)]
    skipped: Vec<Entry>,
}

/// A task, or something that's skipped. IDs may be numbers or strings.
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

impl PlanFile {
    /// Returns `kept` and the parts that an answer adds, in the plan's order.
    ///
    /// # Errors
    /// Describes the mistakes in the answer, for the agent to correct.
    pub fn read_split(&self, kept: Vec<Part>, answer: &str) -> Result<Vec<Part>, Vec<String>> {
        let answer = parse_answer(answer).map_err(|error| vec![format!("it isn't JSON of the right form: {error}")])?;
        let kept_count = kept.len();
        let mut index_by_id: HashMap<String, usize> = (0..kept_count).map(name_kept).zip(0..).collect();
        let mut parts = kept;
        let mut mistakes = Vec::new();

        for task in &answer.tasks {
            let id = to_id(&task.id);
            match (index_by_id.get(&id), self.cut(task)) {
                (Some(index), _) if *index < kept_count => {}
                (Some(_), _) => mistakes.push(format!("several tasks have the ID {id}")),
                (None, Err(problem)) => mistakes.push(format!("task {id} {problem}")),
                (None, Ok(part)) if part.is_ticked => mistakes.push(format!("task {id} is already ticked")),
                (None, Ok(part)) if part.title.is_empty() => mistakes.push(format!("task {id} has no title")),
                (None, Ok(part)) => {
                    index_by_id.insert(id, parts.len());
                    parts.push(part);
                }
            }
        }
        for skipped in &answer.skipped {
            match self.cut(skipped) {
                Ok(part) => parts.push(self.leave_out(part, skipped)),
                Err(problem) => mistakes.push(format!("an entry in `skipped` {problem}")),
            }
        }
        // Anything else would only follow from these.
        if !mistakes.is_empty() {
            return Err(mistakes);
        }

        for task in &answer.tasks {
            let id = to_id(&task.id);
            for other in task.after.iter().map(to_id) {
                match index_by_id.get(&other).map(|index| parts[*index].key.clone()) {
                    Some(key) => parts[index_by_id[&id]].after.push(key),
                    None => mistakes.push(format!("task {id} waits for {other}, which isn't a task")),
                }
            }
        }
        mistakes.extend(self.check_coverage(&parts));
        mistakes.extend(describe_cycles(&parts));
        if !mistakes.is_empty() {
            return Err(mistakes);
        }

        self.label_tasks(&mut parts, kept_count);
        parts.sort_by_key(|part| part.start);
        Ok(parts)
    }

    fn cut(&self, entry: &Entry) -> Result<Part, String> {
        let count = self.lines.len();
        let mut lines = BTreeSet::new();
        for range in &entry.lines {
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

        let ranges = self.group_lines(lines);
        let passages: Vec<_> = ranges.iter().map(|range| self.to_passage(range)).collect();
        let twins = passages.first().ok_or("has no lines with text")?.twins;
        let key = PartKey::derive(passages.iter().map(|passage| &passage.digest), twins);
        let part = Part {
            passages,
            ..Part::named(key, &to_title(&entry.title))
        };
        Ok(self.fill_in(part, &ranges))
    }

    /// An open checkbox is only excused if the importer agrees that the plan itself says so.
    fn leave_out(&self, mut part: Part, entry: &Entry) -> Part {
        let is_excused = |item: &&Part| item.is_ticked || item.left_out.as_ref().is_some_and(|one| !one.is_required);
        let excused = self.items.iter().filter(is_excused);
        let excused: BTreeSet<usize> = excused.flat_map(|item| self.list_open_boxes(item)).collect();
        let has_open_box = self.list_open_boxes(&part).iter().any(|line| !excused.contains(line));

        let has_words = |index: &&usize| self.lines[**index].words.contains(char::is_alphanumeric);
        let first = *part.lines.iter().find(has_words).unwrap_or(&part.start);
        part.title = to_title(self.lines[first].title.as_ref().unwrap_or(&self.text[first]));
        part.left_out = Some(LeftOut {
            reason: to_title(&entry.why),
            is_required: entry.kind != "deferred" || has_open_box,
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

    /// Finds the label that a task starts with. Under a heading without one, it has to be the only one of its kind.
    fn find_label(&self, task: &Part) -> Option<(Label, &str)> {
        let lines = task.lines.iter().filter(|index| **index >= task.start);
        let mut labels = lines.filter_map(|index| Some((*index, split_label(self.lines[*index].title.as_ref()?)?)));
        let (index, (label, text, _)) = labels.next()?;
        (index == task.start || labels.all(|(_, (other, ..))| other.kind != label.kind)).then_some((label, text))
    }

    /// Starts the title of each new task with its author's label, or else with a free one such as `T3`.
    fn label_tasks(&self, parts: &mut [Part], kept_count: usize) {
        let (kept, new) = parts.split_at_mut(kept_count);
        let mut used: BTreeSet<Label> = kept
            .iter()
            .filter_map(|part| Some(split_label(&part.title)?.0))
            .collect();
        let mut tasks: Vec<&mut Part> = new.iter_mut().filter(|part| part.left_out.is_none()).collect();

        tasks.sort_by_key(|task| task.start);

        let mut find_own = |task: &Part| {
            let (label, text) = self.find_label(task)?;
            used.insert(label).then_some(text)
        };
        let own: Vec<Option<&str>> = tasks.iter().map(|task| find_own(task)).collect();

        // A new label mustn't look like one that the plan uses for something else.
        used.extend(
            self.lines
                .iter()
                .filter_map(|line| Some(split_label(line.title.as_ref()?)?.0)),
        );
        let numbered = (1..).map(|number| format!("T{number}"));
        let mut free = numbered.filter(|text| split_label(text).is_some_and(|(label, ..)| !used.contains(&label)));

        for (task, own) in tasks.iter_mut().zip(own) {
            let label = own.map(str::to_owned).or_else(|| free.next()).unwrap_or_default();
            let title = split_label(&task.title).map_or(&task.title[..], |(.., rest)| rest);
            task.title = format!("{label}: {title}");
            if let Some(new_task) = &mut task.task {
                new_task.title.clone_from(&task.title);
            }
        }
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

/// Returns a title's label, how that's spelled, and the rest of the title. `OAuth2 login` has no label.
fn split_label(title: &str) -> Option<(Label, &str, &str)> {
    let (label, rest) = parse_title_label(title)?;
    let is_label = label.is_explicit() || label.is_bare() || rest.starts_with([':', '.']);
    let text = title[..title.len() - rest.len()].trim_start_matches(|letter: char| !letter.is_alphanumeric());
    is_label.then(|| (label, text, rest.trim_start_matches([':', '.', ')', '-', ' '])))
}

fn to_id(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn to_title(text: &str) -> String {
    let printable = text.replace(char::is_control, " ");
    truncate(&Item::titled(&printable).title, MAX_TITLE_CHARS)
}
