//! Tests the task graph: its layers, what it leaves out, and its Mermaid source.

use agentcoord::core::record::{DependencyRecord, TaskRecord};
use agentcoord::core::table::Keyed;
use agentcoord::core::task::TaskStatus::{Blocked, Cancelled, Claimed, Completed, Failed, Pending};
use agentcoord::core::task::{DependencyState, TaskStatus};

use super::workspace::Workspace;
use crate::graph::{NodeState, TaskGraph};

fn task(key: &str, status: TaskStatus) -> Keyed<TaskRecord> {
    Keyed {
        key: key.to_owned(),
        record: TaskRecord {
            title: key.to_owned(),
            status,
            ..TaskRecord::default()
        },
    }
}

fn link(dependency: &str, dependent: &str, state: DependencyState) -> DependencyRecord {
    DependencyRecord {
        dependency: dependency.to_owned(),
        dependent: dependent.to_owned(),
        state,
        position: None,
    }
}

/// Builds a graph from each task's key, its status, and the keys of its dependencies.
fn build(tasks: &[(&str, TaskStatus, &str)]) -> TaskGraph {
    let state_of = |key| DependencyState::of(tasks.iter().find(|task| task.0 == key).expect("a task").1);
    let links = tasks.iter().flat_map(|&(key, _, dependencies)| {
        let dependencies = dependencies.split_whitespace();
        dependencies.map(move |other| link(other, key, state_of(other)))
    });

    let records = tasks.iter().map(|&(key, status, _)| task(key, status));
    TaskGraph::new(records.collect(), &Vec::from_iter(links))
}

/// Lists the layers, as in `a:done | b:ready c:ready`.
fn describe(graph: &TaskGraph) -> String {
    let layers = graph.layers().map(|layer| {
        let nodes = layer
            .iter()
            .map(|node| format!("{}:{}", node.title(), node.state.word()));
        Vec::from_iter(nodes).join(" ")
    });
    Vec::from_iter(layers).join(" | ")
}

/// Builds a chain in which the first `done` tasks have completed.
fn chain(length: usize, done: usize) -> TaskGraph {
    let status = |n: usize| match n {
        n if n < done => Completed,
        n if n == done => Pending,
        _ => Blocked,
    };
    let tasks = (0..length).rev().map(|n| task(&n.to_string(), status(n)));
    let links = (1..length).map(|n| link(&(n - 1).to_string(), &n.to_string(), DependencyState::of(status(n - 1))));
    TaskGraph::new(tasks.collect(), &Vec::from_iter(links))
}

#[test]
fn task_comes_after_its_longest_chain_of_dependencies() {
    let graph = build(&[
        ("d", Blocked, "a b c"),
        ("b", Claimed, "a"),
        ("c", Pending, "a"),
        ("a", Completed, ""),
    ]);

    assert_eq!(describe(&graph), "a:done | b:active c:ready | d:blocked");
    assert_eq!(Vec::from_iter(graph.edges()), [(0, 1), (0, 2), (0, 3), (1, 3), (2, 3)]);
    assert_eq!((graph.progress.total(), graph.progress.percent()), (4, 25));
}

#[test]
fn everything_behind_a_lost_task_is_stuck() {
    let graph = build(&[
        ("a", Failed, ""),
        ("x", Cancelled, ""),
        ("b", Blocked, "a"),
        ("y", Blocked, "x"),
        ("c", Blocked, "b"),
    ]);

    assert_eq!(describe(&graph), "a:failed x:cancelled | b:stuck y:stuck | c:stuck");
    assert_eq!(graph.progress.total(), 4);
}

#[test]
fn pruned_dependency_is_only_shown_if_it_still_blocks() {
    let links = [
        link("done", "a", DependencyState::Done),
        link("lost", "b", DependencyState::Lost),
    ];
    let graph = TaskGraph::new(vec![task("a", Pending), task("b", Blocked)], &links);

    assert_eq!(describe(&graph), "(pruned task):cancelled a:ready | b:stuck");
    assert_eq!(graph.omitted.pruned, 1);
}

#[test]
fn cycle_loses_edges_but_no_tasks() {
    let graph = build(&[("a", Completed, "b"), ("b", Completed, "a"), ("c", Pending, "a")]);

    assert_eq!(graph.nodes.len(), 3);
    assert!(graph.edges().all(|(from, to)| from < to));
}

#[test]
fn focus_keeps_ancestors_and_descendants_but_not_siblings() {
    let mut graph = build(&[
        ("a", Completed, ""),
        ("other", Pending, ""),
        ("b", Pending, "a"),
        ("sibling", Pending, "a"),
        ("c", Blocked, "b sibling"),
    ]);
    graph.focus_on("b");

    assert_eq!(describe(&graph), "a:done | b:ready | c:blocked");
    assert_eq!((graph.omitted.unrelated, graph.progress.total()), (2, 3));
    assert_eq!(graph.nodes[2].hidden_blockers, 1);
}

#[test]
fn finished_tasks_stay_if_remaining_work_builds_on_them() {
    let mut graph = build(&[
        ("old", Completed, ""),
        ("older", Cancelled, "old"),
        ("a", Completed, ""),
        ("b", Pending, "a"),
    ]);
    graph.hide_finished();

    assert_eq!(describe(&graph), "a:done | b:ready");
    assert_eq!((graph.omitted.finished, graph.progress.done), (2, 2));
}

#[test]
fn long_chain_is_cut_down_to_where_the_work_stands() {
    let whole = chain(10_000, 5_000);
    assert_eq!(whole.nodes[9_999].layer, 9_999);
    assert_eq!(whole.to_mermaid().source.matches("-->").count(), 9_999);
    assert!(whole.to_mermaid().is_too_large);

    let mut graph = whole.clone();
    graph.truncate(3);
    assert_eq!(describe(&graph), "4999:done | 5000:ready | 5001:blocked");
    assert_eq!((graph.omitted.over_limit, graph.progress.percent()), (9_997, 50));
    assert!(!graph.to_mermaid().is_too_large);

    let mut graph = whole;
    graph.focus_on("9000");
    graph.truncate(3);
    assert_eq!(describe(&graph), "8999:blocked | 9000:blocked | 9001:blocked");
}

#[test]
fn title_cannot_leave_its_mermaid_label() {
    let titles = [
        (r#"a "b" [c] {d}"#, "a #34;b#34; #91;c#93; #123;d#125;"),
        ("%%{init}%% #35;", "%#37;#123;init#125;%#37; #35;35#59;"),
        ("<b>x</b> & `y`", "#60;b#62;x#60;/b#62; #38; #96;y#96;"),
        ("one\nend --> x", "one#92;nend --#62; x"),
        ("direction LR, www.a.b", "direction#32;LR, www#46;a.b"),
        ("Größe ändern (2.1)", "Größe ändern (2.1)"),
    ];

    for (title, label) in titles {
        let mut hostile = task("ab", Pending);
        hostile.record.title = title.to_owned();

        let source = TaskGraph::new(vec![hostile], &[]).to_mermaid().source;
        let expected = format!("    tab[\"ab {label}<br>ready\"]:::ready");
        assert_eq!(source.lines().nth(1), Some(expected.as_str()));
    }
}

#[tokio::test]
async fn phases_are_loaded_as_layers_and_drawn_through_one_junction() {
    let workspace = Workspace::new().await;
    let empty = TaskGraph::load(&workspace.store().await).await.expect("a graph");
    assert_eq!(empty, TaskGraph::default());

    let phase = |name: &str| (0..10).map(|n| format!("- [ ] {name} part {n}\n")).collect::<String>();
    let plan = format!("## Phase 1\n{}## Phase 2\n{}", phase("Build"), phase("Ship"));
    workspace.import(&plan).await;
    workspace.complete("Build part 3").await;

    let graph = TaskGraph::load(&workspace.store().await).await.expect("a graph");
    assert_eq!(Vec::from_iter(graph.layers().map(<[_]>::len)), [10, 10]);
    assert_eq!(graph.nodes[3].state, NodeState::Done);
    assert_eq!(graph.edges().count(), 100);
    assert_eq!(graph.to_mermaid().source.matches("-->").count(), 20);
}
