//! Narrows the task graph to the part that's worth showing, and counts what that leaves out.

use std::collections::VecDeque;

use super::model::{GraphProgress, Node, NodeState, TaskGraph};

impl TaskGraph {
    /// Keeps only the task with this short ID, its ancestors and its descendants. If there's no such task, the graph
    /// ends up empty.
    pub fn focus_on(&mut self, key: &str) {
        let is_focus = |node: &Node| node.key == key;
        let ancestors = self.measure_distances(is_focus, |node| [&node.dependencies, &[]]);
        let descendants = self.measure_distances(is_focus, |node| [&node.dependents, &[]]);

        self.omitted.unrelated += self.retain(|index| ancestors[index].or(descendants[index]).is_some());
        self.focus = Some(key.to_owned());
        self.progress = GraphProgress::count(&self.nodes);
    }

    /// Drops each group of connected tasks in which everything is done or cancelled. They still count as progress.
    pub fn hide_finished(&mut self) {
        let is_remaining = |node: &Node| !matches!(node.state, NodeState::Done | NodeState::Cancelled);
        let distances = self.measure_distances(is_remaining, neighbors);

        self.omitted.finished += self.retain(|index| distances[index].is_some());
    }

    /// Keeps at most `limit` tasks: those closest to the task in focus, or else to where the work currently stands.
    pub fn truncate(&mut self, limit: usize) {
        if self.nodes.len() <= limit {
            return;
        }

        let is_center = |node: &Node| match &self.focus {
            Some(key) => node.key == *key,
            None => self.is_at_front(node),
        };
        let distances = self.measure_distances(is_center, neighbors);

        let mut ranking = Vec::from_iter(0..self.nodes.len());
        ranking.sort_by_key(|&index| (distances[index].unwrap_or(usize::MAX), self.nodes[index].state));
        ranking.truncate(limit);
        ranking.sort_unstable();

        self.omitted.over_limit += self.retain(|index| ranking.binary_search(&index).is_ok());
    }

    /// Returns whether the work is currently at this task, or has stopped there.
    fn is_at_front(&self, node: &Node) -> bool {
        match node.state {
            NodeState::Active | NodeState::Ready | NodeState::Scheduled | NodeState::Failed => true,
            NodeState::Cancelled => node
                .dependents
                .iter()
                .any(|&to| self.nodes[to].state == NodeState::Stuck),
            NodeState::Blocked | NodeState::Stuck | NodeState::Done => false,
        }
    }

    /// Returns how many edges each node is from the nearest start, or `None` if `follow` never leads to it.
    fn measure_distances(
        &self,
        is_start: impl Fn(&Node) -> bool,
        follow: fn(&Node) -> [&[usize]; 2],
    ) -> Vec<Option<usize>> {
        let mut distances: Vec<_> = self.nodes.iter().map(|node| is_start(node).then_some(0)).collect();
        let starts = (0..distances.len()).filter(|&index| distances[index].is_some());
        let mut queue: VecDeque<_> = starts.map(|index| (index, 0)).collect();

        while let Some((index, distance)) = queue.pop_front() {
            for &next in follow(&self.nodes[index]).into_iter().flatten() {
                if distances[next].is_none() {
                    distances[next] = Some(distance + 1);
                    queue.push_back((next, distance + 1));
                }
            }
        }
        distances
    }

    /// Returns how many nodes were dropped.
    fn retain(&mut self, keep: impl Fn(usize) -> bool) -> usize {
        let kept: Vec<usize> = (0..self.nodes.len()).filter(|&index| keep(index)).collect();
        let dropped = self.nodes.len() - kept.len();

        self.rearrange(&kept);
        dropped
    }
}

fn neighbors(node: &Node) -> [&[usize]; 2] {
    [&node.dependencies, &node.dependents]
}
