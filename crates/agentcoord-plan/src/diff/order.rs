//! Orders a plan's items so that each one comes after its dependencies.

use crate::item::Item;

/// The indices of items that wait for each other.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cycle(pub(super) Vec<usize>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Visit {
    NotStarted,
    InProgress,
    Finished,
}

/// An item on the current path of the depth-first search.
struct Frame {
    item: usize,
    visited_dependencies: usize,
}

impl Frame {
    fn new(item: usize) -> Self {
        Self {
            item,
            visited_dependencies: 0,
        }
    }
}

/// Returns the indices of the items, with each after the open items that it depends on.
pub(super) fn sort_topologically(items: &[Item]) -> Result<Vec<usize>, Cycle> {
    let mut visits = vec![Visit::NotStarted; items.len()];
    let mut order = Vec::with_capacity(items.len());

    for root in 0..items.len() {
        if visits[root] != Visit::NotStarted {
            continue;
        }

        // Recursion could overflow the stack, since each item of a long plan may wait for its neighbour.
        let mut path = vec![Frame::new(root)];
        while let Some(frame) = path.last_mut() {
            visits[frame.item] = Visit::InProgress;

            let Some(&dependency) = items[frame.item].dependencies.get(frame.visited_dependencies) else {
                visits[frame.item] = Visit::Finished;
                order.push(frame.item);
                path.pop();
                continue;
            };
            frame.visited_dependencies += 1;

            match visits[dependency] {
                _ if !items[dependency].is_open() => {}
                Visit::Finished => {}
                Visit::NotStarted => path.push(Frame::new(dependency)),
                Visit::InProgress => {
                    let path = path.iter().map(|frame| frame.item);
                    return Err(Cycle(path.skip_while(|&item| item != dependency).collect()));
                }
            }
        }
    }
    Ok(order)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::item::ItemState;

    fn items_waiting_for(dependencies: &[&[usize]]) -> Vec<Item> {
        let item = |dependencies: &&[usize]| Item {
            dependencies: dependencies.to_vec(),
            ..Item::default()
        };
        dependencies.iter().map(item).collect()
    }

    #[test]
    fn dependencies_come_first_and_the_rest_keep_their_order() {
        let items = items_waiting_for(&[&[2], &[], &[3], &[], &[0]]);
        assert_eq!(sort_topologically(&items), Ok(vec![3, 2, 0, 1, 4]));
    }

    #[test]
    fn a_cycle_only_counts_while_all_its_items_are_open() {
        let mut items = items_waiting_for(&[&[1], &[2], &[1]]);
        assert_eq!(sort_topologically(&items), Err(Cycle(vec![1, 2])));

        items[2].state = ItemState::Done;
        assert_eq!(sort_topologically(&items), Ok(vec![1, 0, 2]));
    }
}
