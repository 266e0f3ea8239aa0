//! `store prune`: deletes old finished records and, on request, old events or chosen tasks.

use std::time::Duration;

use agentcoord::core::history::{PruneHistory, Pruned};
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::op::Actor;
use agentcoord_caller::{person_name, require_person};
use agentcoord_hooks::prune_hook_state;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::runs::save_run_outcomes;
use agentcoord_views::operations::tasks::lookup::resolve_task_ids;
use agentcoord_views::output::Fact;
use agentcoord_views::output::text::count;

/// What to keep.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Deletes finished tasks, resolved threads, decided approvals and ended sessions. It also deletes \
     hook data from past conversations, and database copies left behind by an upgrade or a Redis \
     failure. When an agent's last session is deleted, so is the agent. A task is kept until the tasks that depend on \
     it are completed or deleted, and the audit log is always kept. While agents, hooks, `mcp` or a dashboard are \
     running, old records are pruned automatically, according to the `retention` and `retained` settings.\n\n\
     To free a Redis server that's full, run `agentcoord store prune --older-than 0s --events`."
)]
pub(crate) struct Args {
    /// Delete only these finished tasks, with their steps, messages, approvals and subtasks
    #[arg(value_name = "ID", conflicts_with_all = ["older_than", "keep", "events"])]
    ids: Vec<String>,
    /// Delete records that finished more than this long ago [default: the `retention` setting, or 7d]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    older_than: Option<Duration>,
    /// Keep only N of each kind: tasks, threads, approvals and sessions. The oldest go first, and failed tasks last
    /// [default: the `retained` setting, or 100000]
    #[arg(long, value_name = "N")]
    keep: Option<u64>,
    /// Apply the same limits to the event log, which `log`, `report` and `watch` read
    #[arg(long)]
    events: bool,
}

/// Prunes in bounded transactions, until nothing is left to delete.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    require_person(context.settings(), "store prune")?;
    let actor = Actor::Human(person_name(None, context.environment())?);
    if !args.ids.is_empty() {
        return erase_tasks(context, &actor, &args.ids).await;
    }

    // The agents that prune in the background use the same settings.
    let retention = context.settings().retention();
    let older_than = args.older_than.map_or(retention.older_than, duration::millis);
    let body = PruneHistory {
        older_than,
        keep: args.keep.unwrap_or(retention.keep),
    };

    let connection = context.connection().await?;
    save_run_outcomes(context).await;

    let mut pruned = Pruned::default();
    loop {
        pruned.add(&connection.run(&actor, body).await?);
        // Each transaction is bounded, so that agents can work in between.
        if !pruned.more {
            break;
        }
    }

    // This comes second, because deleting records adds events.
    let events = if args.events {
        connection.trim_events(body).await?
    } else {
        0
    };

    let earlier_copy = connection.forget_earlier().await?;
    let conversations = prune_conversations(context, Duration::from_millis(older_than)).await?;

    let Pruned {
        tasks,
        threads,
        approvals,
        sessions,
        agents,
        ..
    } = pruned;
    let deleted = [
        (tasks, "task"),
        (threads, "thread"),
        (approvals, "approval"),
        (sessions, "session"),
        (agents, "agent"),
    ];
    let mut lines = vec![format!(
        "deleted: {}",
        deleted.map(|(number, noun)| count(number, noun)).join(", ")
    )];
    if args.events {
        lines.push(format!("deleted {} from the event log", count(events, "event")));
    }
    if earlier_copy {
        lines.push("deleted the old copy of the database".to_owned());
    }
    if conversations > 0 {
        lines.push(format!(
            "deleted the hook state of {}",
            count(conversations, "ended conversation")
        ));
    }

    let data = [
        ("conversations", conversations.into()),
        ("tasks", tasks.into()),
        ("threads", threads.into()),
        ("approvals", approvals.into()),
        ("sessions", sessions.into()),
        ("agents", agents.into()),
        ("events", events.into()),
        // Whether a copy left behind by an upgrade or a loss of Redis was deleted.
        ("earlier_copy", earlier_copy.into()),
    ];
    Ok(Fact::from_lines(lines, data))
}

async fn erase_tasks(context: &Context, actor: &Actor, typed_ids: &[String]) -> Result<Fact, CliError> {
    let keys = resolve_task_ids(context, typed_ids).await?;
    let ids = keys
        .iter()
        .map(|key| IdPrefix::parse("id", key))
        .collect::<Result<Vec<_>, _>>()?;

    save_run_outcomes(context).await;
    context.start_logging();
    let Pruned { tasks, approvals, .. } = context.connection().await?.erase_tasks(actor, &ids).await?;

    let lines = vec![
        format!("deleted: {}, {}", count(tasks, "task"), count(approvals, "approval")),
        "The event log keeps titles, keys, step names, notes, errors and approvals' descriptions until it's trimmed."
            .to_owned(),
        "The audit log keeps votes, approvals' descriptions, and failed tasks' titles and errors forever.".to_owned(),
        "A task's idempotency key still prevents a duplicate until it expires.".to_owned(),
        "Backups, Redis's own files and an inactive backend keep their copies until they're overwritten.".to_owned(),
    ];
    Ok(Fact::from_lines(
        lines,
        [("tasks", tasks.into()), ("approvals", approvals.into())],
    ))
}

/// Deletes the hook state of conversations that have ended, and returns how many there were.
async fn prune_conversations(context: &Context, older_than: Duration) -> Result<u64, CliError> {
    let agents = context.store().await?.agents().list(false).await?;
    let live_sessions = agents.into_iter().map(|agent| agent.session).collect();

    Ok(prune_hook_state(&context.settings().state_dir, older_than, &live_sessions) as u64)
}
