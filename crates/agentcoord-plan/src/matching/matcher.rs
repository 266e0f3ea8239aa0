//! Pairs items that have no ids with the tasks of earlier imports, even after the plan has been edited.

use std::collections::{BTreeMap, VecDeque};

use super::identity::{hash_context, hash_text};
use super::imported_task::ImportedTask;
use crate::item::Item;
use crate::progress::Progress;

/// The most tasks that an edited title is compared with.
const MAX_COMPARED_TASKS: usize = 50;

/// How a plan's items correspond to existing tasks.
#[derive(Debug)]
pub(crate) struct Matches {
    /// The task for each item, if it has one.
    pub(crate) by_item: Vec<Option<ImportedTask>>,
    /// The tasks whose items are gone.
    pub(crate) orphans: Vec<ImportedTask>,
}

/// Pairs the items that have no id with `candidates`, trying the most reliable rules first.
pub(super) fn match_by_text(
    items: &[Item],
    matched_by_id: Vec<Option<ImportedTask>>,
    candidates: Vec<ImportedTask>,
) -> Matches {
    let is_queued = |task: &&ImportedTask| task.progress() == Progress::Queued;
    let queued_count = candidates.iter().filter(is_queued).count();
    let mut matcher = TaskMatcher {
        items,
        matched: matched_by_id,
        candidates: candidates.into_iter().map(Some).collect(),
    };

    matcher.match_open_twins();
    matcher.match_unchanged_items();
    matcher.match_edited_descriptions();
    let unmatched = matcher.unmatched_indices();

    // These rules are only guesses. A closed item comes last, since it may be an earlier step with the same title.
    matcher.match_moved_items(Item::is_open);
    matcher.match_edited_titles();
    matcher.match_moved_items(|item| !item.is_open());
    matcher.match_renamed_sections();
    let mut matches = matcher.finish();

    // If most of the queued tasks have lost their items, the file now holds a different plan, and items that merely
    // resemble the old ones are new.
    let matched_count = matches.by_item.iter().flatten().filter(is_queued).count();
    if matched_count * 2 < queued_count {
        tracing::debug!(
            matched_count,
            queued_count,
            "most queued tasks have no item any more, so this is a new plan"
        );
        let guesses = unmatched.into_iter().filter_map(|index| matches.by_item[index].take());
        matches.orphans.extend(guesses);
    }
    matches
}

struct TaskMatcher<'a> {
    items: &'a [Item],
    /// The task for each item.
    matched: Vec<Option<ImportedTask>>,
    /// A task is taken out of here when it's matched.
    candidates: Vec<Option<ImportedTask>>,
}

impl TaskMatcher<'_> {
    /// If identical items outnumber their tasks, the open ones get the unfinished tasks. A ticked one may never have had
    /// a task, or its task may have been pruned, and giving it another's would complete that.
    fn match_open_twins(&mut self) {
        let mut surplus: BTreeMap<String, isize> = BTreeMap::new();
        for index in self.unmatched_indices() {
            *surplus.entry(hash_text(&self.items[index])).or_default() += 1;
        }
        for task in self.candidates.iter().flatten() {
            *surplus.entry(task.fingerprint.text_hash.clone()).or_default() -= 1;
        }

        self.match_by_key(
            |item| Some(hash_text(item)).filter(|hash| item.is_open() && surplus[hash] > 0),
            |task| (!task.record.status.is_final()).then(|| task.fingerprint.text_hash.clone()),
        );
    }

    fn match_unchanged_items(&mut self) {
        self.match_by_key(
            |item| Some(hash_text(item)),
            |task| Some(task.fingerprint.text_hash.clone()),
        );
    }

    /// Matches items that kept their title and context.
    fn match_edited_descriptions(&mut self) {
        self.match_by_key(
            |item| Some((item.title.clone(), hash_context(item))),
            |task| Some((task.record.title.clone(), task.fingerprint.context_hash.clone())),
        );
    }

    /// Matches items that kept their title but have another heading. A task that was started or finished under a
    /// different heading doesn't count, because plans often end with the same steps.
    fn match_moved_items(&mut self, is_eligible: fn(&Item) -> bool) {
        self.match_by_key(
            |item| is_eligible(item).then(|| item.title.clone()),
            |task| task.is_waiting().then(|| task.record.title.clone()),
        );
    }

    /// Matches the claimed tasks of a heading that has changed, say to `Phase 1 (in progress)`. The tasks of the other
    /// items under it show what it used to be.
    fn match_renamed_sections(&mut self) {
        let pairs = self.items.iter().zip(&self.matched);
        let former_contexts: BTreeMap<&str, String> = pairs
            .filter_map(|(item, task)| Some((item.context.as_str(), task.as_ref()?.fingerprint.context_hash.clone())))
            .collect();

        self.match_by_key(
            |item| Some((item.title.clone(), former_contexts.get(item.context.as_str())?.clone())),
            |task| {
                let is_claimed = task.progress() == Progress::Claimed;
                is_claimed.then(|| (task.record.title.clone(), task.fingerprint.context_hash.clone()))
            },
        );
    }

    /// Matches each item with the most similar title in the same context.
    fn match_edited_titles(&mut self) {
        // Pruned tasks pile up, so one of them would eventually resemble any title.
        let mut by_context =
            self.group_candidates(|task| (!task.is_pruned).then(|| task.fingerprint.context_hash.clone()));

        for index in self.unmatched_indices() {
            let item = &self.items[index];
            let Some(neighbours) = by_context.get_mut(&hash_context(item)) else {
                continue;
            };

            let closest = (0..neighbours.len().min(MAX_COMPARED_TASKS))
                .filter_map(|position| {
                    let task = self.candidates[neighbours[position]].as_ref()?;
                    Some((task.title_distance(item)?, position))
                })
                .min();
            if let Some(candidate) = closest.and_then(|(_, position)| neighbours.remove(position)) {
                self.matched[index] = self.candidates[candidate].take();
            }
        }
    }

    /// Matches items and tasks that have equal keys. If several share a key, they're paired in order.
    fn match_by_key<K: Ord>(
        &mut self,
        item_key: impl Fn(&Item) -> Option<K>,
        task_key: impl Fn(&ImportedTask) -> Option<K>,
    ) {
        let mut by_key = self.group_candidates(task_key);

        for index in self.unmatched_indices() {
            if let Some(key) = item_key(&self.items[index])
                && let Some(candidate) = by_key.get_mut(&key).and_then(VecDeque::pop_front)
            {
                self.matched[index] = self.candidates[candidate].take();
            }
        }
    }

    /// Groups the indices of the remaining candidates by a key, keeping their order.
    fn group_candidates<K: Ord>(&self, task_key: impl Fn(&ImportedTask) -> Option<K>) -> BTreeMap<K, VecDeque<usize>> {
        let mut groups: BTreeMap<K, VecDeque<usize>> = BTreeMap::new();

        for (index, candidate) in self.candidates.iter().enumerate() {
            if let Some(key) = candidate.as_ref().and_then(&task_key) {
                groups.entry(key).or_default().push_back(index);
            }
        }
        groups
    }

    /// The indices of the items that have neither an id nor a task.
    fn unmatched_indices(&self) -> Vec<usize> {
        (0..self.items.len())
            .filter(|&index| !self.items[index].is_group())
            .filter(|&index| self.items[index].id.is_none() && self.matched[index].is_none())
            .collect()
    }

    fn finish(self) -> Matches {
        Matches {
            by_item: self.matched,
            orphans: self.candidates.into_iter().flatten().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use agentcoord::core::record::TaskRecord;
    use agentcoord::core::table::Keyed;
    use agentcoord::core::task::TaskStatus;

    use super::*;
    use crate::formats::markdown::parse_document;
    use crate::matching::identity::fingerprint_item;
    use crate::order::Phases;

    fn import(position: usize, item: &Item, status: TaskStatus) -> ImportedTask {
        ImportedTask {
            record: Keyed {
                key: position.to_string(),
                record: TaskRecord {
                    title: item.title.clone(),
                    status,
                    ..TaskRecord::default()
                },
            },
            fingerprint: fingerprint_item(item),
            is_pruned: false,
        }
    }

    /// Matches the items of `after` with tasks that were imported from `before` and now have `status`. For each item,
    /// the result has the position of its task in `before`, or `-` if it's new.
    fn match_plans(before: &str, status: TaskStatus, after: &str) -> String {
        let parse = |text| Vec::from_iter(parse_document(text, Phases::InOrder).expect("a plan").tasks().cloned());
        let before = parse(before);
        let tasks = (0..before.len()).map(|n| import(n, &before[n], status)).collect();

        let items = parse(after);
        let matches = match_by_text(&items, items.iter().map(|_| None).collect(), tasks);

        let positions = matches.by_item.iter().map(Option::as_ref);
        positions
            .map(|task| task.map_or("-", |task| &task.record.key))
            .collect()
    }

    #[test]
    fn queued_tasks_follow_their_items_through_edits() {
        let cases = [
            ("[ ] Read\n[ ] Write", "[ ] Write\n[ ] Deploy it\n[ ] Read", "1-0"),
            ("[ ] Test\n[ ] Test", "[ ] Test\n[ ] Test\n[ ] Test", "01-"),
            ("[ ] Test\n[ ] Test", "[x] Test\n[ ] Test", "01"),
            ("[ ] Test", "[x] Test\n[ ] Test", "-0"),
            ("[ ] Read", "[ ] Read\n  Use serde.", "0"),
            ("# A\n[ ] Read", "# B\n[ ] Read\n  Use serde.", "0"),
            ("[ ] Add a reader\n[ ] Add a writer", "[ ] Add the writer", "1"),
            (
                "[ ] T1 Add the alpha model\n[ ] T2 Add the beta page (depends on T1)",
                "[ ] T2 Add the beta page",
                "1",
            ),
            (
                "[ ] T1 Add the alpha model\n[ ] T2 Add the beta page (depends on T1)",
                "[ ] T1 Add the beta page",
                "1",
            ),
            ("[ ] Add a reader test\n[ ] Add a reader", "[ ] Add a readr", "1"),
            ("# A\n[ ] Add a reader", "# B\n[ ] Add the reader", "-"),
            ("[ ] Read", "[x] Read, done with serde", "0"),
            ("[ ] Read", "[x] Lead", "-"),
            ("# A\n[ ] Read", "# Done\n[x] Read\n  With serde.", "0"),
            ("# B\n[ ] Test\n  Twice.", "# A\n[x] Test\n# C\n[ ] Test", "-0"),
            (
                "# B\n[ ] Test it\n  Twice.",
                "# A\n[x] Test it\n# B\n[ ] Test all",
                "-0",
            ),
        ];

        for (before, after, expected) in cases {
            assert_eq!(match_plans(before, TaskStatus::Pending, after), expected, "{after}");
        }
    }

    #[test]
    fn a_claimed_task_follows_a_renamed_heading() {
        let parse = |text| Vec::from_iter(parse_document(text, Phases::InOrder).expect("a plan").tasks().cloned());
        // In an import, the heading is part of the description, so that changes too.
        let before = parse("## Build\n- [ ] Read\n  From Build\n- [ ] Write");
        let after = parse("## Build (in progress)\n- [ ] Read\n- [ ] Write");

        let tasks = vec![
            import(0, &before[0], TaskStatus::Claimed),
            import(1, &before[1], TaskStatus::Pending),
        ];
        assert!(match_by_text(&after, vec![None, None], tasks).orphans.is_empty());
    }

    #[test]
    fn finished_tasks_only_survive_typo_fixes() {
        let cases = [
            ("[ ] Fix the lgoin", "[ ] Fix the login", "0"),
            ("[ ] Fix the login", "[ ] Fix the logout page", "-"),
            ("[ ] Release 1", "[ ] Release 2", "-"),
            ("# A\n[ ] Test", "# B\n[ ] Test\n  With Redis.", "-"),
        ];

        for (before, after, expected) in cases {
            assert_eq!(match_plans(before, TaskStatus::Completed, after), expected, "{after}");
        }
    }

    #[test]
    fn guesses_are_dropped_when_the_file_holds_a_different_plan() {
        let before = "[ ] Add a reader\n[ ] Buy milk\n[ ] Call Ann";

        assert_eq!(match_plans(before, TaskStatus::Pending, "[ ] Add a header"), "-");
        assert_eq!(
            match_plans(before, TaskStatus::Pending, "[ ] Add a header\n[ ] Buy milk"),
            "01"
        );
    }
}
