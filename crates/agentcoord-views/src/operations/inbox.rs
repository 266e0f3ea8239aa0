//! Reads what needs a person.

use agentcoord::core::agent::Agent;
use agentcoord::core::boxed;
use agentcoord::monitoring::attention::{BacklogReader, FailureGroup, Need, NeedKind, read_health};
use agentcoord::session::expired::ExpiredProcess;
use agentcoord::settings::keys::STUCK_AFTER;

use super::blocked::{Blocks, find_blocks, view_needs};
use super::runs::settle_reviews;
use crate::context::Context;
use crate::error::CliError;
use crate::output::inbox::Inbox;

/// The inbox, and what it was made from.
pub struct Survey {
    pub inbox: Inbox,
    /// In the same order as the inbox's.
    pub needs: Vec<Need>,
    pub failures: Vec<FailureGroup>,
    pub agents: Vec<Agent>,
    pub blocks: Blocks,
    pub expired: Vec<ExpiredProcess>,
    /// Whether it has ended a dead process's session, which outdates anything that was read meanwhile.
    pub(crate) has_evicted: bool,
}

pub async fn read_inbox(context: &Context) -> Result<Inbox, CliError> {
    Ok(survey(context).await?.inbox)
}

pub async fn survey(context: &Context) -> Result<Survey, CliError> {
    survey_up_to(context, &context.backlog, None).await
}

/// Like [`survey`], but only counts the approvals after the oldest `max_approvals`.
#[boxed]
pub(crate) async fn survey_up_to(
    context: &Context,
    reader: &BacklogReader,
    max_approvals: Option<usize>,
) -> Result<Survey, CliError> {
    let connection = context.connection().await?;
    let store = context.store().await?;
    let stuck_after = context.settings().duration(STUCK_AFTER);

    let mut has_evicted = false;
    let (mut agents, backlog, health) = loop {
        let (agents, backlog, health) = tokio::try_join!(
            biased;
            store.agents().list(false),
            reader.read_up_to(&store, max_approvals),
            read_health(connection, stuck_after),
        )?;
        // If the only worker has crashed, no other process is left to notice.
        if health.is_frozen || !connection.evict_ended(&agents).await {
            break (agents, backlog, health);
        }
        has_evicted = true;
    };

    context.add_prompts(&mut agents);
    let omitted = backlog.omitted();
    let failures = backlog.failure_groups().to_vec();
    let mut expired = backlog.expired().to_vec();
    let unread_approvals = backlog.count_unread_approvals();
    let ungrouped_failures = backlog.count_ungrouped_failures();
    let mut needs = backlog.into_needs(&store, &agents, stuck_after).await?;
    // No agent can send a heartbeat or make progress, through no fault of its own.
    if health.is_frozen {
        needs.retain(|need| !matches!(need.kind(), NeedKind::Silent | NeedKind::Stuck));
        expired.clear();
    }

    // An agent isn't stuck if it's waiting for one of the approvals that were left out.
    if unread_approvals > 0 && needs.iter().any(|need| need.kind() == NeedKind::Stuck) {
        let mut complete = survey_up_to(context, reader, None).await?;
        complete.has_evicted |= has_evicted;
        return Ok(complete);
    }

    let (needs, reviews) = settle_reviews(context, needs).await?;
    let blocks = find_blocks(&store, &agents).await?;

    let mut views = view_needs(&needs, &blocks, &reviews);
    for view in &mut views {
        if let Some(quietest) = view.hung_tasks.get(..1)
            && let Some(task) = store.task_records(quietest).await?.pop().flatten()
        {
            view.step = store.running_step(&task).await?;
        }
    }

    Ok(Survey {
        inbox: Inbox {
            unread_approvals,
            ungrouped_failures,
            ..Inbox::new(views, omitted, &health, &failures)
        },
        needs,
        failures,
        agents,
        blocks,
        expired,
        has_evicted,
    })
}
