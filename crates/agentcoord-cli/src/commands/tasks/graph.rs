//! `tasks graph`: shows task dependencies and overall progress.

use agentcoord_plan::{GraphProgress, Node, NodeState, Omitted, TaskGraph};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::lookup::resolve_task_ids;
use agentcoord_views::output::text::{count, task_label};
use agentcoord_views::output::{Page, Render, Tone, items};
use serde::Serialize;

use crate::number;

const DEFAULT_LIMIT: usize = 100;

/// The most blockers that are listed under one task.
const MAX_LISTED_BLOCKERS: usize = 5;

const PROGRESS_BAR_WIDTH: usize = 20;

/// Which tasks to show, and how.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only show this task, everything it waits for, and everything that waits for it
    id: Option<String>,
    /// Print a Mermaid flowchart
    #[arg(long)]
    mermaid: bool,
    /// Include finished tasks that are unrelated to the remaining work, and remove the default limit
    #[arg(long)]
    all: bool,
    /// Show at most this many tasks, keeping those closest to the current work [default: 100]
    #[arg(long, value_name = "N", value_parser = number::positive::<u32>)]
    limit: Option<u32>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<NodeView>,
    progress: ProgressView,
    omitted: Omitted,
    #[serde(skip_serializing_if = "Option::is_none")]
    mermaid: Option<String>,
    #[serde(skip)]
    graph: TaskGraph,
}

#[derive(Debug, Serialize)]
struct NodeView {
    id: String,
    /// `None` if the task has been pruned.
    title: Option<String>,
    state: NodeState,
    /// One more than the length of the longest chain of dependencies before it.
    stage: usize,
    claimed_by: Option<String>,
    percent: Option<u8>,
    /// Only the dependencies that are in `items`.
    depends_on: Vec<String>,
    hidden_blockers: usize,
}

#[derive(Debug, Serialize)]
struct ProgressView {
    total: usize,
    #[serde(flatten)]
    by_state: GraphProgress,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let focus = resolve_task_ids(context, args.id.as_slice()).await?.pop();
    let mut graph = TaskGraph::load(&context.store().await?).await?;

    match focus {
        Some(key) => graph.focus_on(&key),
        None if args.all => {}
        None => graph.hide_finished(),
    }
    match args.limit {
        Some(limit) => graph.truncate(limit as usize),
        None if args.all => {}
        None => graph.truncate(DEFAULT_LIMIT),
    }

    let mermaid = args.mermaid.then(|| draw_flowchart(context, &graph));
    Ok(View {
        items: graph.nodes.iter().map(|node| NodeView::new(node, &graph)).collect(),
        progress: ProgressView {
            total: graph.progress.total(),
            by_state: graph.progress,
        },
        omitted: graph.omitted,
        mermaid,
        graph,
    })
}

/// The chart usually goes into a file, so anything that the user should know about it goes to stderr.
fn draw_flowchart(context: &Context, graph: &TaskGraph) -> String {
    let flowchart = graph.to_mermaid();

    for omission in describe_omissions(graph.omitted) {
        context.note(&omission);
    }
    if flowchart.is_too_large {
        context.note("this chart is too large for Mermaid's default settings; name a task, or use a lower --limit");
    }
    flowchart.source
}

impl NodeView {
    fn new(node: &Node, graph: &TaskGraph) -> Self {
        Self {
            id: node.key.clone(),
            title: node.task.as_ref().map(|task| task.title.clone()),
            state: node.state,
            stage: node.layer + 1,
            claimed_by: node.agent().map(str::to_owned),
            percent: node.percent(),
            depends_on: node
                .dependencies
                .iter()
                .map(|&from| graph.nodes[from].key.clone())
                .collect::<Vec<_>>(),
            hidden_blockers: node.hidden_blockers,
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if let Some(mermaid) = &self.mermaid {
            return page.block(mermaid, 0);
        }
        if self.graph.progress == GraphProgress::default() {
            return page.line("no tasks");
        }

        page.line(describe_progress(self.graph.progress));

        for layer in self.graph.layers() {
            page.gap();
            page.toned(Tone::Strong, format!("stage {}", layer[0].layer + 1));
            for node in layer {
                print_node(node, &self.graph, page);
            }
        }

        let omissions = describe_omissions(self.omitted);
        if !omissions.is_empty() {
            page.gap();
        }
        for omission in omissions {
            page.toned(Tone::Faint, omission);
        }
    }

    items!(|node| node.id.clone());
}

/// Prints a task, followed by the tasks that it's still waiting for.
fn print_node(node: &Node, graph: &TaskGraph, page: &mut Page) {
    let (symbol, tone) = match node.state {
        NodeState::Done => ('✓', Tone::Faint),
        NodeState::Active => ('●', Tone::Added),
        NodeState::Ready => ('○', Tone::Plain),
        NodeState::Scheduled | NodeState::Blocked => ('·', Tone::Plain),
        NodeState::Stuck => ('!', Tone::Warn),
        NodeState::Failed => ('✗', Tone::Bad),
        NodeState::Cancelled => ('-', Tone::Faint),
    };
    page.toned(tone, format!("  {symbol} {}", describe_node(node)));

    if matches!(node.state, NodeState::Done | NodeState::Cancelled) {
        return;
    }

    let dependencies = node.dependencies.iter().map(|&from| &graph.nodes[from]);
    let mut blockers: Vec<&Node> = dependencies.filter(|other| other.state != NodeState::Done).collect();
    // The list may be cut short, and these are the ones that need a person.
    blockers.sort_by_key(|blocker| !blocker.state.is_dead_end());

    for blocker in blockers.iter().take(MAX_LISTED_BLOCKERS) {
        page.toned(Tone::Faint, format!("      waits for {}", describe_node(blocker)));
    }

    let unlisted = blockers.len().saturating_sub(MAX_LISTED_BLOCKERS) + node.hidden_blockers;
    if unlisted > 0 {
        let noun = if blockers.is_empty() {
            "hidden task"
        } else {
            "more task"
        };
        page.toned(Tone::Faint, format!("      waits for {}", count(unlisted as u64, noun)));
    }
}

fn describe_node(node: &Node) -> String {
    match &node.task {
        Some(task) => format!("{}  {}", task_label(&node.key, &task.title), node.describe_state()),
        None => format!("{} {}", node.key, node.title()),
    }
}

fn describe_progress(progress: GraphProgress) -> String {
    let kept = progress.without_dropped();
    let filled = kept.percent() * PROGRESS_BAR_WIDTH / 100;
    let bar = "█".repeat(filled) + &"░".repeat(PROGRESS_BAR_WIDTH - filled);
    let mut line = format!("{bar}  {} of {} done", kept.done, kept.total());

    for (word, number, _) in progress.parts().iter().filter(|part| part.2 != NodeState::Done) {
        line += &format!(", {number} {word}");
    }
    line
}

fn describe_omissions(omitted: Omitted) -> Vec<String> {
    let omissions = [
        (omitted.over_limit, "more task", "raise --limit, or name a task"),
        (omitted.finished, "finished task", "use --all"),
        (omitted.unrelated, "unrelated task", "leave out the ID"),
        (omitted.pruned, "completed dependency", "pruned from the history"),
    ];

    let omissions = omissions.into_iter().filter(|&(number, ..)| number > 0);
    omissions
        .map(|(number, noun, remark)| format!("{} not shown ({remark})", count(number as u64, noun)))
        .collect()
}
