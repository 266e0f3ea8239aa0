//! Waits for an approval's verdict.

use std::time::Duration;

use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::op::Actor;
use agentcoord::internal::Asked;
use agentcoord_hooks::{Reach, track_approval};
use agentcoord_views::approvals::lookup::find_approval;
use agentcoord_views::approvals::view::OneApproval;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use tokio::time::Instant;

use crate::operations::waiting::interruptible;

/// Waits for the verdict, and consumes the approval if it's granted. Fails with `VOTES_NOT_VERIFIED` if the signatures
/// don't support the verdict.
pub(super) async fn wait_for_verdict(
    context: &Context,
    actor: &Actor,
    asked: &Asked,
    max_wait: Option<Duration>,
) -> Result<OneApproval, CliError> {
    let connection = context.connection().await?;
    let deadline = max_wait.map(|wait| Instant::now() + wait);

    // If the wait is cut short, the agent's hooks announce the decision instead.
    track(context, actor, asked, ApprovalStatus::Pending);
    let verdict = connection.verdict(actor, asked, deadline);
    let verdict = context.invocation().excusing_task(verdict);
    let verdict = interruptible(context, "a person's decision", max_wait, verdict).await?;
    track(context, actor, asked, verdict.status);

    if verdict.status == ApprovalStatus::Pending
        && let Actor::Session(session) = actor
        && Reach::read(&context.settings().state_dir, session).is_some_and(|reach| reach.is_wakeable)
    {
        context.note("instead of waiting, you can end your turn: you'll be woken by the decision");
    }

    let detail = find_approval(context, &verdict.key).await?;
    OneApproval::for_verdict(connection, detail, verdict.consumed).await
}

fn track(context: &Context, actor: &Actor, asked: &Asked, status: ApprovalStatus) {
    if let Actor::Session(session) = actor {
        track_approval(&context.settings().state_dir, session, asked.id(), status);
    }
}
