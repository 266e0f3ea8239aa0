//! Renders the task graph as cards, with a column for each layer. `charts.js` draws the edges between them.

use agentcoord::monitoring::task_state::TaskState;
use agentcoord_plan::{GraphProgress, Node, NodeState, TaskGraph};
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::text::count;
use maud::{Html, html};

use super::charts::{clip, render_empty_state};
use super::style::render_agent_link;
use crate::view::{View, ViewParams, details_url};

const MAX_CARDS: usize = 100;

/// Narrows the graph down to what fits on a page, and renders that.
pub(crate) fn render_graph(mut graph: TaskGraph, params: &ViewParams) -> Html {
    if !params.search.is_empty() {
        return render_search_results(&graph, params);
    }

    let is_paused = |node: &&Node| node.word() == TaskState::Paused.word();
    let paused = graph.nodes.iter().filter(is_paused).count();

    if !params.focus.is_empty() {
        graph.focus_on(&params.focus);
    } else if graph.nodes.is_empty() {
        let hint = html! { "Add some with " code { "agentcoord tasks add" } " or " code { "tasks import" } "." };
        return render_empty_state("No tasks yet", &hint);
    } else if graph.nodes.len() > MAX_CARDS {
        graph.hide_finished();
    }
    graph.truncate(MAX_CARDS);

    let progress = graph.progress.without_dropped();
    let columns = arrange_columns(&graph);
    let unconnected: Vec<&Node> = graph.nodes.iter().filter(|node| !is_connected(node)).collect();

    html! {
        @if progress.total() > 0 { (render_progress(&progress, paused)) }
        div.notes { (render_notes(&graph)) }

        @if !columns.is_empty() {
            div #graph {
                svg aria-hidden="true" {}
                @for column in &columns {
                    section.stage {
                        h2 { "Stage " (graph.nodes[column[0]].layer + 1) }
                        ul.cards { @for &node in column { (render_card(&graph, &graph.nodes[node])) } }
                    }
                }
            }
        }
        @if !unconnected.is_empty() {
            section #unconnected {
                @if !columns.is_empty() { h2 { "Other tasks" } }
                ul.cards { @for node in unconnected { (render_card(&graph, node)) } }
            }
        }
    }
}

fn is_connected(node: &Node) -> bool {
    !node.dependencies.is_empty() || !node.dependents.is_empty()
}

/// Returns the indexes of the connected nodes in each layer, each placed near its dependencies so that few edges cross.
fn arrange_columns(graph: &TaskGraph) -> Vec<Vec<usize>> {
    let nodes = &graph.nodes;
    let connected: Vec<usize> = (0..nodes.len()).filter(|&index| is_connected(&nodes[index])).collect();
    let mut columns: Vec<Vec<usize>> = connected
        .chunk_by(|&a, &b| nodes[a].layer == nodes[b].layer)
        .map(<[usize]>::to_vec)
        .collect();

    let mut rows = vec![0.0; nodes.len()];
    for column in &mut columns {
        let ideal_row = |index: usize| {
            let dependencies = &nodes[index].dependencies;
            dependencies.iter().map(|&from| rows[from]).sum::<f64>() / dependencies.len().max(1) as f64
        };
        column.sort_by(|&a, &b| ideal_row(a).total_cmp(&ideal_row(b)));

        for (row, &index) in column.iter().enumerate() {
            rows[index] = row as f64;
        }
    }
    columns
}

fn render_search_results(graph: &TaskGraph, params: &ViewParams) -> Html {
    let is_match = |node: &&Node| {
        let texts = [&node.key, node.title(), node.word(), node.agent().unwrap_or_default()];
        params.matches(&[&texts[..], &list_key_and_group(node)].concat())
    };
    let matches: Vec<&Node> = graph.nodes.iter().filter(is_match).collect();

    html! {
        @if matches.is_empty() { p.faint { "nothing found" } }
        @if matches.len() > MAX_CARDS { p.note { "Showing the first " (MAX_CARDS) " of " (matches.len()) " matches." } }
        ul.cards { @for node in matches.iter().take(MAX_CARDS) { (render_card(graph, node)) } }
    }
}

/// `paused` says how many of the blocked tasks are paused.
pub(crate) fn render_progress(progress: &GraphProgress, paused: usize) -> Html {
    let mut parts = progress.parts();
    if let Some(index) = parts.iter().position(|(.., state)| *state == NodeState::Blocked) {
        let paused = paused.min(parts[index].1);
        parts[index].1 -= paused;
        parts.insert(index, (TaskState::Paused.word(), paused, NodeState::Blocked));
    }
    parts.retain(|(_, number, state)| *state != NodeState::Cancelled && *number > 0);
    let share = |count: usize| format!("{:.2}", count as f64 * 100.0 / progress.total() as f64);

    html! {
        div #progress {
            p {
                b { (progress.percent()) "%" } " "
                (progress.done) " of " (count(progress.total() as u64, "task")) " done"
            }
            div.meter aria-hidden="true" {
                @for (_, count, state) in &parts { i class=(state_class(*state)) data-width=(share(*count)) {} }
            }
            ul.legend {
                @for (word, count, state) in &parts {
                    @let listed_as = if *state == NodeState::Stuck { TaskState::Blocked.word() } else { *word };
                    li class=(state_class(*state)) { a href=(ViewParams::default().tasks_url(listed_as)) { (count) " " (word) } }
                }
            }
        }
    }
}

fn render_notes(graph: &TaskGraph) -> Html {
    let omitted = [
        (graph.omitted.finished, "finished task"),
        (graph.omitted.over_limit, "more task"),
    ];
    let omitted: Vec<String> = omitted
        .into_iter()
        .filter(|(number, _)| *number > 0)
        .map(|(number, noun)| count(number as u64, noun))
        .collect();

    html! {
        @if let Some(key) = &graph.focus {
            p.note {
                @match graph.nodes.iter().find(|node| node.key == *key) {
                    Some(node) => { "Showing what comes before and after " b { (clip(node.title())) } ". " }
                    None => { "No task has the ID " (clip(key)) ". " }
                }
                a href=(View::Graph.url()) { "Show all tasks" }
            }
        }
        @if !omitted.is_empty() {
            p.note { "Not shown: " (omitted.join(" and ")) ". Search for a task, or select one to follow its dependencies." }
        }
    }
}

fn render_card(graph: &TaskGraph, node: &Node) -> Html {
    let dependencies = node.dependencies.iter().map(|&from| &graph.nodes[from]);
    let keys: Vec<&str> = dependencies.clone().map(|from| from.key.as_str()).collect();
    let blockers: Vec<&Node> = dependencies.filter(|from| from.state != NodeState::Done).collect();

    let is_focus = graph.focus.as_ref() == Some(&node.key);
    let focus_params = ViewParams {
        focus: node.key.clone(),
        ..ViewParams::default()
    };

    html! {
        li id={ "task-" (node.key) } class={ "card " (state_class(node.state)) } data-after=(keys.join(" "))
            aria-current=[is_focus.then_some("true")] {
            a.name href=(View::Graph.url_with(&focus_params)) { (clip(node.title())) }
            div.facts {
                span.standing { (node.word()) }
                @if let Some(agent) = node.agent() { (render_agent_link(agent)) }
                @if node.task.is_some() { a.id href=(details_url(RowKind::Task, &node.key)) { (node.key) } }
            }
            @for name in list_key_and_group(node) { div.key { (clip(name)) } }
            @if matches!(node.state, NodeState::Blocked | NodeState::Stuck) {
                (render_blockers(&blockers, node.hidden_blockers))
            }
        }
    }
}

fn list_key_and_group(node: &Node) -> Vec<&str> {
    let names = node
        .task
        .iter()
        .flat_map(|task| [task.facts().own_key(), task.facts().group()]);
    names.flatten().collect()
}

/// Names one of the tasks that are in the way, preferring one that will never finish, and counts the others.
fn render_blockers(blockers: &[&Node], hidden: usize) -> Html {
    let total = blockers.len() + hidden;
    let named = blockers.iter().min_by_key(|blocker| !blocker.state.is_dead_end());

    html! {
        @if let Some(blocker) = named {
            div.blockers { "Waits for " i { (clip(blocker.title())) } @if total > 1 { " and " (total - 1) " more" } }
        } @else if total > 0 {
            div.blockers { "Waits for " (count(total as u64, "task")) " not shown" }
        }
    }
}

fn state_class(state: NodeState) -> String {
    format!("node-{}", state.word())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds 100 chains of 100 tasks. The first 20 chains are done, and the others are ready to start.
    fn large_graph() -> TaskGraph {
        let nodes = (0..10_000).map(|index| {
            let layer = index / 100;
            let chain = index % 100;
            Node {
                key: format!("t{index:04}"),
                task: None,
                state: match (layer, chain) {
                    (_, ..20) => NodeState::Done,
                    (0, _) => NodeState::Ready,
                    _ => NodeState::Blocked,
                },
                layer,
                dependencies: Vec::from_iter((layer > 0).then(|| index - 100)),
                dependents: Vec::from_iter((layer < 99).then_some(index + 100)),
                hidden_blockers: 0,
            }
        });

        TaskGraph {
            nodes: nodes.collect(),
            ..TaskGraph::default()
        }
    }

    #[test]
    fn large_graph_is_cut_and_says_what_is_missing() {
        let page = render_graph(large_graph(), &ViewParams::default()).into_string();

        assert_eq!(page.matches("class=\"card ").count(), MAX_CARDS);
        assert!(
            page.contains("Not shown: 2000 finished tasks and 7900 more tasks."),
            "{page}"
        );
    }

    #[test]
    fn search_reaches_tasks_that_were_cut() {
        let search = |words: &str| {
            let params = ViewParams {
                search: words.to_owned(),
                ..ViewParams::default()
            };
            render_graph(large_graph(), &params).into_string()
        };

        assert!(search("t9999").contains("/graph?task=t9999"));
        assert!(search("blocked").contains("Showing the first 100 of 7920 matches"));
    }
}
