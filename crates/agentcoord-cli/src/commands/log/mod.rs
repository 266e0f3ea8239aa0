//! `log`: shows what agents and people have done. Given paths, it also lists the commits that changed them.

mod commits;
mod entry;
mod events;
mod folding;
mod query;

use agentcoord::core::ids::Csn;
use agentcoord::core::task::TaskDetail;
use agentcoord_history::narration::Detail;
use agentcoord_history::story::Story;
use agentcoord_views::clock::moment;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::{Grid, Page, Render, Stamp, Tone, json};
use serde::Serialize;

use self::entry::Entry;
use self::query::Query;
use crate::operations::agent_filter::AgentFilter;
use crate::operations::locks::suggest::warn_about_typos;

/// Which files, which agent, and since when.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The log keeps up to 100,000 of the latest events. It also shows the commits on the current branch. \
        If an agent on this machine made a commit, the log names that agent. To identify agents that commit from other \
        clones, set `commit.trailer`, which adds the agent's name to each commit message. With --agent, the log shows \
        what that agent did and what happened to it."
)]
pub(crate) struct Args {
    /// Show the edits, commits, refusals and conflicts involving these files or directories, or the history of a task
    /// [default: show all activity]
    #[arg(value_name = "PATH|TASK")]
    paths: Vec<String>,
    /// How far back to go: a time (9:00, yesterday) or a duration (2h)
    #[arg(long, value_name = "TIME|DURATION", value_parser = moment::parse_past, allow_hyphen_values = true)]
    since: Option<Stamp>,
    #[command(flatten)]
    agent: AgentFilter,
    /// Also show internal locks, helper sessions and renewals
    #[arg(long)]
    all: bool,
    /// Maximum number of entries to show
    #[arg(short = 'n', long, value_name = "N", default_value = "50")]
    limit: usize,
}

/// The log entries, newest first.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<Entry>,
    /// Set if earlier entries may be missing, because their events have been pruned.
    #[serde(skip_serializing_if = "Option::is_none")]
    complete_since: Option<Stamp>,
}

impl View {
    /// `since` is the earliest time that an entry could have.
    async fn new(context: &Context, items: Vec<Entry>, since: Stamp, limit: usize) -> Result<Self, CliError> {
        let mut complete_since = None;
        if items.len() < limit {
            let oldest = context.store().await?.events(Csn(0), 1).await?.pop();
            let first_kept = oldest.filter(|event| event.csn > Csn(1));
            complete_since = first_kept.map(|event| Stamp(event.at)).filter(|at| *at > since);
        }
        Ok(Self { items, complete_since })
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["WHEN", "BY", "WHAT", "COMMIT", "FILES"])
            .prose(["WHAT", "FILES"])
            .path("FILES");
        // A column that repeats the same files in every row would only take room from what has happened.
        let has_same_paths = self.items.windows(2).all(|two| two[0].paths == two[1].paths);
        for entry in &self.items {
            let files = if has_same_paths {
                String::new()
            } else {
                entry.paths.join(", ")
            };
            let commit = entry.commit.clone().unwrap_or_default();
            let tone = if commit.is_empty() { Tone::Plain } else { Tone::Strong };
            grid.row(
                tone,
                [
                    entry.at.local(),
                    entry.who().to_owned(),
                    entry.what.clone(),
                    commit,
                    files,
                ],
            );
        }
        page.grid(grid.or_line("no recorded activity"), usize::MAX, "agentcoord log");
        if let Some(since) = self.complete_since {
            page.line(format!("events before {} have been pruned", since.local()));
        }
    }

    fn lines(&self) -> Option<json::Lines> {
        json::lines(&self.items)
    }
}

/// Reads the log.
///
/// # Errors
/// `INVALID` if an argument isn't a valid path.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let query = Query {
        paths: context.lock_paths(&args.paths)?,
        agent: args.agent.agent(context).await?,
        since: args.since.unwrap_or(Stamp(0)),
        limit: args.limit,
        detail: Detail::from_flag(args.all),
    };

    let mut items = events::read(context, &query).await?;
    if !query.paths.is_empty() {
        items.extend(commits::read(context, &query)?);
        items.sort_by_key(|entry| std::cmp::Reverse(entry.at));
        items.truncate(query.limit);
    }

    // If no file of that name has a history, the word may stand for a task.
    if let ([], [word]) = (&items[..], &args.paths[..])
        && let Some(task) = find_named_task(context, word).await?
    {
        let story = Story::read(context.connection().await?, (&task.task).into()).await?;
        let entries = story.entries.into_iter().rev().map(Entry::from);
        let is_wanted = |entry: &Entry| entry.at >= query.since && query.includes_author(entry);
        let items = entries.filter(is_wanted).take(query.limit).collect();
        return View::new(
            context,
            items,
            query.since.max(Stamp(task.task.created_at)),
            query.limit,
        )
        .await;
    }

    if items.is_empty() {
        warn_about_typos(context, &args.paths).await?;
    }
    View::new(context, items, query.since, query.limit).await
}

/// Returns `None` unless the word stands for a task. It may be the name of a file that nobody has touched.
async fn find_named_task(context: &Context, word: &str) -> Result<Option<TaskDetail>, CliError> {
    match find_task(context, word).await {
        Ok(task) => Ok(Some(task)),
        Err(error) if error.is_ambiguous() && !context.settings().cwd.join(word).exists() => Err(error),
        Err(error) if matches!(error.exit, Exit::NotFound | Exit::Invalid) => Ok(None),
        Err(error) => Err(error),
    }
}
