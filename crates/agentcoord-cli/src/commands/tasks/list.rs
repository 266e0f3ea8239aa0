//! `tasks list`.

use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord_views::clock::{Stamp, moment};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::search::criteria::select_tags;
use agentcoord_views::operations::tasks::search::{Criteria, StateFilter};
use agentcoord_views::output::Format;
use agentcoord_views::tasks::listing::TaskList;

use crate::number;
use crate::operations::agent_filter::AgentFilter;
use crate::operations::tasks::bulk;

/// Which tasks to list.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// Only list tasks in this state, such as ready, active, landing or done (repeatable)
    #[arg(long = "status", value_name = "STATE", value_parser = StateFilter::parse)]
    statuses: Vec<StateFilter>,
    /// Only list tasks with this tag; repeat to match any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Only list tasks in this group
    #[arg(long, value_name = "NAME", conflicts_with = "tags")]
    group: Option<String>,
    /// Only list tasks that were added with this key. End it with `*` to match a prefix
    #[arg(long, value_name = "KEY", value_parser = bulk::parse_filter)]
    key: Option<String>,
    /// Only list tasks that were added or finished since a time (yesterday 9:00) or within a duration (2h)
    #[arg(long, value_name = "DURATION|TIME", value_parser = moment::parse_past)]
    since: Option<Stamp>,
    /// Only list tasks that were added before this time, or longer ago than this
    #[arg(long, value_name = "DURATION|TIME", value_parser = moment::parse_past)]
    until: Option<Stamp>,
    #[command(flatten)]
    whose: AgentFilter,
    /// Only list tasks whose title contains this text
    #[arg(long, value_name = "TEXT")]
    text: Option<String>,
    /// Only list tasks whose error contains this text, in which `*` matches anything
    #[arg(long, value_name = "TEXT", value_parser = bulk::parse_filter, allow_hyphen_values = true)]
    error: Option<String>,
    /// Show at most this many tasks
    #[arg(long, value_name = "N", default_value = "50", value_parser = number::between::<u16>(1, 1000))]
    limit: u16,
    /// Continue from the cursor printed with the previous page
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
}

/// Lists tasks.
///
/// # Errors
/// `INVALID` for an invalid cursor.
pub(crate) async fn run(context: &Context, args: Args) -> Result<TaskList, CliError> {
    let mut list = read_list(context, args.clone()).await?;

    let wants = |status| args.statuses.iter().any(|state| state.statuses().contains(&status));
    if wants(TaskStatus::Failed) && !wants(TaskStatus::Dead) && context.options().format == Format::Table {
        let dead = Args {
            statuses: vec![StateFilter::Status(TaskStatus::Dead)],
            limit: 1,
            cursor: None,
            ..args
        };
        list.omits_dead = !read_list(context, dead).await?.is_empty();
    }
    Ok(list)
}

async fn read_list(context: &Context, args: Args) -> Result<TaskList, CliError> {
    // Scripts rely on the order of a plain listing, in which the latest tasks come last.
    if args.key.is_some() || args.since.is_some() || args.until.is_some() {
        let criteria = Criteria {
            states: args.statuses,
            tags: args.tags,
            group: args.group,
            claimed_by: args.whose.agent(context).await?,
            key: args.key,
            title: args.text.map(|text| text.to_lowercase()),
            error: args.error,
            since: args.since.map(|at| at.0),
            until: args.until.map(|at| at.0),
            ..Criteria::default()
        };
        return TaskList::search(context, &criteria, args.cursor.as_deref(), args.limit.into()).await;
    }

    let filter = TaskFilter {
        statuses: Vec::new(),
        tags: select_tags(args.tags, args.group)?,
        claimed_by: args.whose.agent(context).await?,
        text: args.text,
        limit: args.limit.into(),
        cursor: args.cursor,
    };
    TaskList::read(context, filter, &args.statuses, args.error.as_deref()).await
}
