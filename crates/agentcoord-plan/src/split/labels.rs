//! Gives each task of an agent's split a label, such as `T3`.

use std::collections::BTreeSet;

use super::file::PlanFile;
use super::part::Part;
use crate::formats::prose::Label;
use crate::title::{LabelledTitle, split_label};

impl PlanFile {
    /// Starts the title of each of the new `tasks` with its author's label, or else with a free one such as `T3`. The
    /// `kept` tasks already have theirs.
    pub(super) fn label_tasks(&self, kept: &[&Part], mut tasks: Vec<&mut Part>) {
        let kept_titles = kept.iter().filter_map(|part| split_label(&part.title));
        let mut used: BTreeSet<Label> = kept_titles.map(|title| title.label).collect();
        tasks.sort_by_key(|task| task.start);

        // If several tasks start with the same label, the first one gets it.
        let mut unlabelled = Vec::new();
        for task in tasks {
            match self.find_label(task) {
                Some(own) if !used.contains(&own.label) => {
                    apply_label(task, own.spelling);
                    used.insert(own.label);
                }
                _ => unlabelled.push(task),
            }
        }

        // A new label mustn't look like one that the plan uses for something else.
        let titles_in_plan = (0..self.lines.len()).filter_map(|index| self.read_label(index));
        used.extend(titles_in_plan.map(|title| title.label));

        let is_free = |spelling: &String| split_label(spelling).is_some_and(|title| !used.contains(&title.label));
        let free_labels = (1..).map(|number| format!("T{number}")).filter(is_free);
        for (task, spelling) in unlabelled.into_iter().zip(free_labels) {
            apply_label(task, &spelling);
        }
    }

    /// Finds the label that the plan's author gave a task.
    fn find_label(&self, task: &Part) -> Option<LabelledTitle<'_>> {
        if let Some(title) = self.read_label(task.start) {
            return Some(title);
        }

        // A label further down only counts if it's the only one of its kind. `Step 1` is just a step if `Step 2`
        // follows.
        let later_lines = task.lines.iter().filter(|&&index| index > task.start);
        let mut titles = later_lines.filter_map(|&index| self.read_label(index));
        let first = titles.next()?;
        let is_unique = titles.all(|other| other.label.kind != first.label.kind);
        is_unique.then_some(first)
    }

    /// Reads the label of the heading or list item that starts on a line.
    fn read_label(&self, index: usize) -> Option<LabelledTitle<'_>> {
        split_label(self.lines[index].title.as_ref()?)
    }
}

fn apply_label(task: &mut Part, spelling: &str) {
    task.rename(format!("{spelling}: {}", task.bare_title()));
}
