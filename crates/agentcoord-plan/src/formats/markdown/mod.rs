//! Markdown as a plan. Items with a check box are its tasks. Without any check box, its steps are: numbered headings, else
//! the items of numbered lists, else those of all lists, below the headings that name the plan.
//!
//! What encloses an item is its context, so an agent knows what "write tests" is about.

#[path = "checkbox.rs"]
mod mark;
#[path = "blocks.rs"]
mod parts;
#[cfg(test)]
#[path = "samples.rs"]
mod samples;
#[path = "spec_kit.rs"]
mod stages;
#[path = "title.rs"]
mod title;

use pulldown_cmark::HeadingLevel;

use self::mark::Mark;
use self::parts::{Kind, Part};
use super::item::{Item, LeftOut, State};

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) items: Vec<Item>,
    /// What was taken for tasks, unless the text has check boxes.
    pub(super) guess: Option<&'static str>,
    pub(super) left: LeftOut,
}

pub(super) fn read(text: &str) -> Plan {
    let text = &mark::spelled(text);
    let parts = parts::read(text);
    let (tasks, guess) = choose(&parts);
    let ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    let line = |part: &Part| ends.partition_point(|end| *end < part.range.start) + 1;
    let mut items: Vec<Item> = Vec::with_capacity(tasks.len());
    let mut signs = Vec::new();
    for (n, i) in tasks.iter().copied().enumerate() {
        let part = &parts[i];
        let state = match &part.mark {
            Some(Mark::Done) => State::Done,
            Some(Mark::Other(sign)) => {
                signs.push(format!("line {}: [{sign}] {}", line(part), part.title));
                State::Other
            }
            Some(Mark::Open) | None => State::Open,
        };
        let around: Vec<usize> = std::iter::successors(part.around, |i| parts[*i].around).collect();
        // A task comes after its parts. The search is binary, because the tasks are in the order of the text.
        if let Some(whole) = around.iter().find_map(|i| tasks[..n].binary_search(i).ok()) {
            items[whole].after.push(n);
        }
        let context: Vec<&str> = around
            .iter()
            .rev()
            .map(|i| parts[*i].title.as_str())
            .filter(|t| !t.is_empty())
            .collect();
        let inner = tasks[n + 1..]
            .iter()
            .map(|i| &parts[*i])
            .take_while(|inner| inner.range.start < part.range.end);
        let title = match part.kind {
            Kind::Heading(level) => part.title[mark::step(&part.title, level).unwrap_or(0)..].to_owned(),
            _ => part.title.clone(),
        };
        items.push(Item {
            state,
            context: context.join(" > "),
            description: description(text, part, inner),
            ..Item::titled(&title)
        });
    }
    stages::order(&mut items);
    let known: Vec<usize> = parts.iter().map(line).collect();
    let hidden = text.lines().enumerate().filter_map(|(n, line)| {
        let item = line.trim_start_matches([' ', '\t', '>', '|', '-', '*', '+']);
        let is_open = matches!(mark::boxed(item), Some((Mark::Open, length)) if !item[length..].trim().is_empty());
        (is_open && known.binary_search(&(n + 1)).is_err()).then(|| format!("line {}: {}", n + 1, line.trim()))
    });
    // Beside check boxes, numbered steps are often the plan itself.
    let is_step = |part: &&Part| guess.is_none() && part.kind == Kind::Number && part.mark.is_none();
    let in_task =
        |part: &Part| std::iter::successors(part.around, |i| parts[*i].around).any(|i| parts[i].mark.is_some());
    let steps = parts
        .iter()
        .filter(is_step)
        .filter(|part| !in_task(part) && !part.title.is_empty());
    let left = vec![
        ("items with other marks than [ ] and [x]", signs),
        ("items in code, quotes and comments", hidden.collect()),
        (
            "numbered steps without a check box",
            steps
                .map(|part| format!("line {}: {}", line(part), part.title))
                .collect(),
        ),
    ];
    Plan { items, guess, left }
}

/// Returns the parts that are tasks, and what they are if the text has no check box.
fn choose(parts: &[Part]) -> (Vec<usize>, Option<&'static str>) {
    let all = |is_task: &dyn Fn(&Part) -> bool| -> Vec<usize> {
        (0..parts.len())
            .filter(|i| !parts[*i].title.is_empty() && is_task(&parts[*i]))
            .collect()
    };
    if parts
        .iter()
        .any(|part| matches!(part.mark, Some(Mark::Open | Mark::Done)))
    {
        return (all(&|part| part.mark.is_some()), None);
    }
    let is_step = |part: &Part| matches!(part.kind, Kind::Heading(level) if mark::step(&part.title, level).is_some());
    // If some headings name the plan, only what is below them counts. The title of the text names all of it.
    let is_plan = |part: &Part| {
        matches!(part.kind, Kind::Heading(level) if level > HeadingLevel::H1)
            && mark::is_plan(&part.title)
            && !is_step(part)
    };
    let has_plan = parts.iter().any(is_plan);
    let around = |part: &Part| std::iter::successors(part.around, |i| parts[*i].around).map(|i| &parts[i]);
    let counts = |part: &Part| !has_plan || around(part).any(is_plan);
    let steps = all(&|part| is_step(part) && counts(part));
    // Deeper headings are parts of a step.
    let steps: Vec<usize> = steps
        .iter()
        .copied()
        .filter(|i| parts[*i].kind == parts[steps[0]].kind)
        .collect();
    if steps.len() > 1 {
        return (steps, Some("its numbered headings"));
    }
    // An item within another one is a detail of it.
    let is_first = |part: &Part| part.around.is_none_or(|i| matches!(parts[i].kind, Kind::Heading(_)));
    let numbers = all(&|part| part.kind == Kind::Number && is_first(part) && counts(part));
    if !numbers.is_empty() {
        return (numbers, Some("the items of its numbered lists"));
    }
    (
        all(&|part| part.kind == Kind::Bullet && is_first(part) && counts(part)),
        Some("the items of its lists"),
    )
}

/// Returns what a part says besides its title, without the tasks within it.
fn description<'a>(text: &str, part: &Part, inner: impl Iterator<Item = &'a Part>) -> Option<String> {
    let (mut at, mut left) = (part.description, String::new());
    for inner in inner {
        // A task within an inner one was cut out with that, and its slice would end before it begins.
        if inner.range.start >= at {
            left.push_str(&text[at..inner.range.start]);
            left.push_str(if text[inner.range.clone()].ends_with("\n\n") {
                "\n"
            } else {
                ""
            });
            at = inner.range.end;
        }
    }
    left.push_str(text.get(at..part.range.end).unwrap_or_default());
    // The first line may begin in the middle of one.
    let (first, rest) = left.split_once('\n').unwrap_or((&left, ""));
    let indent = |line: &&str| line.len() - line.trim_start_matches(' ').len();
    let least = rest
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(|line| indent(&line))
        .min()
        .unwrap_or(0);
    let rest = rest
        .lines()
        .map(|line| line.get(least..).unwrap_or_default().trim_end());
    let lines: Vec<&str> = std::iter::once(first.trim()).chain(rest).collect();
    let whole = lines.join("\n").trim_matches('\n').to_owned();
    (!whole.trim().is_empty()).then_some(whole)
}
