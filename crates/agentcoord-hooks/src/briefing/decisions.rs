//! Tells the model what has become of the approvals that it requested and didn't wait for.

use agentcoord::Error;
use agentcoord::core::approval::{Approval, ApprovalStatus};
use agentcoord::core::ids::IdPrefix;
use agentcoord_util::escape::{mention_author, quote, quote_excerpt};

use crate::context::agent::Agent;
use crate::context::error::Result;

/// Lists the agent's approvals that are no longer pending, unless it already knows.
pub(super) async fn fetch_decisions(agent: &Agent) -> Result<Vec<Approval>> {
    let mut decided = Vec::new();

    for id in agent.file.read().approvals {
        match agent
            .store()
            .await?
            .approvals()
            .find(&IdPrefix::parse("id", &id)?)
            .await
        {
            Ok(approval) if approval.status != ApprovalStatus::Pending => decided.push(approval),
            Ok(_) | Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(decided)
}

/// Describes a decision, unless another hook has just done so.
pub(super) fn announce_decision(agent: &Agent, approval: &Approval) -> Option<String> {
    let id = &approval.key;
    let (is_news, _) = agent.file.update_and_hold(|session| session.approvals.remove(id))?;
    if !is_news {
        return None;
    }

    let mut line = format!(
        "Your approval request {id} ({}) is now marked as {}",
        quote_excerpt(&approval.description),
        approval.status.word()
    );
    if let Some(vote) = approval.deciding_vote() {
        let note = vote.note.as_ref().map(|note| format!(": {}", quote(note)));
        line = format!("{line} by {}{}", mention_author(&vote.by), note.unwrap_or_default());
    }
    if approval.status != ApprovalStatus::Approved {
        return Some(format!("{line}. Don't go ahead."));
    }

    if approval.requested_by != agent.board_address() {
        return Some(format!(
            "{line}. An earlier conversation asked for it, so tell your user instead of going ahead."
        ));
    }

    // Only waiting verifies the votes' signatures, and uses up the approval.
    let wait = agent
        .audience
        .name_action(&format!("approvals wait {id}"), "approval_wait");
    Some(format!("{line}. Confirm that with {wait} before you go ahead."))
}
