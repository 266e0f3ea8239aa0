//! Gives each task of an agent's split a label, such as `T3`.

use std::collections::BTreeSet;

use super::file::PlanFile;
use super::part::Part;
use crate::formats::prose::Label;
use crate::title::split_label;

impl PlanFile {
    /// Finds the label that a task starts with. Under a heading without one, it has to be the only one of its kind.
    fn find_label(&self, task: &Part) -> Option<(Label, &str)> {
        let lines = task.lines.iter().filter(|index| **index >= task.start);
        let mut labels = lines.filter_map(|index| Some((*index, split_label(self.lines[*index].title.as_ref()?)?)));
        let (index, (label, text, _)) = labels.next()?;
        (index == task.start || labels.all(|(_, (other, ..))| other.kind != label.kind)).then_some((label, text))
    }

    /// Starts the title of each new task with its author's label, or else with a free one such as `T3`.
    pub(super) fn label_tasks(&self, kept: &[&Part], mut tasks: Vec<&mut Part>) {
        let mut used: BTreeSet<Label> = kept
            .iter()
            .filter_map(|part| Some(split_label(&part.title)?.0))
            .collect();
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
            task.rename(format!("{label}: {}", task.bare_title()));
        }
    }
}
