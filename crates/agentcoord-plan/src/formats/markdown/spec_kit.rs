//! The order of the tasks that Spec Kit writes: `- [ ] T014 [US1] Add a reader` comes after what stands before it in its phase or
//! story, and `- [ ] T005 [P] Add a page` only after the phase before. Stories run side by side.

use std::collections::BTreeMap;

use super::super::item::Item;

/// Adds the order of a plan of Spec Kit. Other plans stay as they are.
pub(super) fn order(items: &mut [Item]) {
    if !items
        .iter()
        .any(|item| is_numbered(&item.title) && is_parallel(&item.title))
    {
        return;
    }
    // What the present phase waits for, and the last tasks of each line of work in it.
    let (mut gate, mut last) = (Vec::new(), BTreeMap::<String, Vec<usize>>::new());
    let mut phase = None;
    for (i, item) in items
        .iter_mut()
        .enumerate()
        .filter(|(_, item)| is_numbered(&item.title))
    {
        let story = story(&item.title).map(ToOwned::to_owned);
        // All stories together are one phase.
        let here = if story.is_some() {
            None
        } else {
            Some(item.context.clone())
        };
        if phase.as_ref() != Some(&here) {
            if !last.is_empty() {
                gate = std::mem::take(&mut last).into_values().flatten().collect();
            }
            phase = Some(here);
        }
        let line = last.entry(story.unwrap_or_default()).or_default();
        if is_parallel(&item.title) {
            item.after.extend(&gate);
            line.push(i);
        } else {
            let before = std::mem::replace(line, vec![i]);
            item.after.extend(if before.is_empty() { &gate } else { &before });
        }
    }
}

fn is_numbered(title: &str) -> bool {
    title
        .strip_prefix('T')
        .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit() || c == 'X'))
}

fn is_parallel(title: &str) -> bool {
    title.split(' ').any(|word| word == "[P]")
}

fn story(title: &str) -> Option<&str> {
    title
        .split(' ')
        .find(|word| word.starts_with("[US") && word.ends_with(']'))
}
